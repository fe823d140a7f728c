//! The terminal output of `tidegate dev`: its addresses, how to call it, and live events.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidegate_runtime::logging::BoxedLayer;
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::{Context, Layer};

use super::fleet::VENDORS;
use super::sample::EdgeSample;

/// What the first screen says.
pub(super) struct Welcome<'a> {
    pub(super) http: &'a str,
    pub(super) https: &'a str,
    pub(super) ops: &'a str,
    /// A sign-in link.
    pub(super) console: &'a str,
    pub(super) key: &'a str,
    pub(super) ca: &'a Path,
    /// Slugs of real providers that are switched on, with the variable that did it.
    pub(super) real: &'a [(String, String)],
    pub(super) model: &'a str,
}

/// Prints the first screen. What is needed longest stands last: with the story below it, a terminal of 24 lines still shows it.
pub(super) fn welcome(welcome: &Welcome<'_>) -> io::Result<()> {
    let Welcome { http, https, ops, console, key, ca, real, model } = welcome;
    let mut text = String::from("\n  Simulated providers:\n");
    // Writing to a String cannot fail.
    for vendor in &VENDORS {
        let _ = writeln!(text, "    {:<12} {:<19} {}", vendor.slug, vendor.dialect.as_str(), vendor.about);
    }
    if real.is_empty() {
        let _ = writeln!(text, "  Real providers: none; OPENAI_API_KEY, ANTHROPIC_API_KEY or others bring them.");
    } else {
        let _ = writeln!(text, "  Real providers:");
        for (slug, variable) in *real {
            let _ = writeln!(text, "    {slug:<12} by {variable}");
        }
    }
    let _ = writeln!(text, "\n  Tidegate is up.\n");
    let _ = writeln!(text, "  API         {http}/v1  {https}/v1");
    let _ = writeln!(text, "  CA          {}", ca.display());
    let _ = writeln!(text, "  Operations  {ops}  (/metrics /livez /readyz)");
    let _ = writeln!(text, "  Console     {console}");
    let _ = writeln!(text, "\n  Try it in another terminal:\n");
    let _ = writeln!(text, "    export TIDEGATE_KEY={key}");
    let _ = writeln!(text, "    curl {http}/v1/chat/completions \\");
    let _ = writeln!(text, "      -H \"Authorization: Bearer $TIDEGATE_KEY\" \\");
    let _ = writeln!(text, "      -d '{{\"model\":\"{model}\",\"messages\":[{{\"role\":\"user\",\"content\":\"Hi\"}}]}}'");
    let _ = writeln!(text, "    {} explain <generation ID> --url {ops}", super::program());
    let _ = writeln!(text, "\n  Ctrl-C stops, and discards changes and usage; `serve` keeps them. What happens:\n");
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())?;
    out.flush()
}

/// The newest lines of the story and the counts. On a terminal they keep their place, so that key and commands stay in sight; elsewhere each
/// line of the story is written once.
pub(super) struct LiveView {
    in_place: bool,
    story: VecDeque<String>,
    /// The lines that are on the terminal now.
    drawn: Vec<String>,
    /// The log has written below these lines.
    interrupted: Arc<AtomicBool>,
}

impl LiveView {
    pub(super) fn new(plain: bool, interrupted: Arc<AtomicBool>) -> Self {
        Self { in_place: !plain && io::stdout().is_terminal(), story: VecDeque::new(), drawn: Vec::new(), interrupted }
    }

    /// Adds lines to the story and shows where things stand.
    pub(super) fn show(&mut self, lines: Vec<String>, pulse: &EdgeSample) -> io::Result<()> {
        let mut out = io::stdout().lock();
        if !self.in_place {
            for line in lines {
                writeln!(out, "{line}")?;
            }
            return out.flush();
        }
        self.story.extend(lines);
        self.story.drain(..self.story.len().saturating_sub(STORY_LINES));
        let width = width();
        let counts = format!("  {} requests, {} rescued by another provider, {} failed", pulse.requests, pulse.failovers, pulse.failed);
        let lines: Vec<String> = self.story.iter().chain([&counts]).map(|line| cut(line, width)).collect();
        if self.interrupted.swap(false, Ordering::Relaxed) && io::stderr().is_terminal() {
            self.drawn.clear();
        }
        if lines != self.drawn {
            out.write_all(redraw(&self.drawn, &lines, width).as_bytes())?;
            self.drawn = lines;
        }
        out.flush()
    }
}

/// The text that replaces `before` on the terminal. The old lines take more rows now if the terminal has become narrower.
fn redraw(before: &[String], lines: &[String], width: usize) -> String {
    let rows: usize = before.iter().map(|line| line.chars().count().div_ceil(width).max(1)).sum();
    // Moves the cursor up to the first of those rows and clears everything below.
    let mut text = if rows > 0 { format!("\x1b[{rows}F\x1b[J") } else { String::new() };
    for line in lines {
        text.push_str(line);
        text.push('\n');
    }
    text
}

/// The line as far as it fits into a row, with a sign that there was more.
fn cut(line: &str, width: usize) -> String {
    if line.chars().count() <= width {
        return line.to_owned();
    }
    line.chars().take(width.saturating_sub(1)).chain(['…']).collect()
}

/// Columns of the terminal.
fn width() -> usize {
    let columns = rustix::termios::tcgetwinsize(io::stdout()).map_or(0, |size| usize::from(size.ws_col));
    if columns == 0 { USUAL_WIDTH } else { columns }
}

/// Notices when the log writes a line, because it lands where the story is.
pub(super) fn interruptions(interrupted: Arc<AtomicBool>) -> BoxedLayer {
    Box::new(Interruptions(interrupted).with_filter(LevelFilter::WARN))
}

struct Interruptions(Arc<AtomicBool>);

impl<S: Subscriber> Layer<S> for Interruptions {
    fn on_event(&self, _: &Event<'_>, _: Context<'_, S>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Enough lines to tell how one provider goes down and comes back.
const STORY_LINES: usize = 5;
/// Columns of a terminal that does not tell its width.
const USUAL_WIDTH: usize = 80;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_line_is_wider_than_the_terminal_and_what_was_drawn_is_covered_after_it_became_narrower() {
        let line = "x".repeat(50);
        assert_eq!(cut(&line, 50), line);
        assert_eq!(cut(&line, 20), format!("{}…", "x".repeat(19)));
        let drawn = [line, "short".to_owned()];
        assert_eq!(redraw(&drawn, &["new".to_owned()], 60), "\x1b[2F\x1b[Jnew\n");
        assert_eq!(redraw(&drawn, &["new".to_owned()], 20), "\x1b[4F\x1b[Jnew\n");
        assert_eq!(redraw(&[], &["new".to_owned()], 20), "new\n");
    }
}
