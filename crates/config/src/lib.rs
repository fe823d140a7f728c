//! Parses and validates configuration files, and reports every problem with its line.
//!
//! A file is read in three steps. `tree` keeps the position of each value, `read` gives the raw [`file::File`] that the schema is made from, and
//! [`lower`] applies the rules. `tidegate check` and `tidegate edge` take the same steps; they differ in whether a secret may be missing.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod catalog;
mod de;
mod escape;
pub mod file;
pub mod import;
pub mod lower;
mod mapping;
mod mask;
mod permissive;
pub mod problem;
mod read;
pub mod resources;
mod scalar;
mod suggest;
#[cfg(test)]
mod tests;
mod tree;
mod typing;
mod yaml;

use std::ops::Range;
use std::path::Path;

use tidegate_runtime::text_file;

pub use escape::visible;
pub use lower::{Config, Secrets};
pub use problem::Report;
pub use read::Environment;

use problem::{Problem, Source};

/// Largest file that is read. A mesh of 10 000 endpoints takes about 6 MB.
const MAX_FILE_BYTES: u64 = 64 * 1024 * 1024;

/// Reads and checks a file. The report holds every problem; the configuration is there when none of them is an error.
pub fn load(path: &Path, environment: &Environment, secrets: Secrets) -> (Option<Config>, Report) {
    match text_of(path) {
        Ok(text) => parse(&path.display().to_string(), text, environment, secrets),
        Err(report) => (None, *report),
    }
}

/// Reads and checks the file of a control node.
pub fn load_control(path: &Path, environment: &Environment, secrets: Secrets) -> (Option<lower::ControlNode>, Report) {
    match text_of(path) {
        Ok(text) => lower::control_node(&path.display().to_string(), text, environment, secrets),
        Err(report) => (None, *report),
    }
}

/// Whether a file is for a control node: only such files have a section `raft`.
pub fn is_control(path: &Path) -> bool {
    let Ok(text) = text_of(path) else { return false };
    // A large file that does not contain the word need not be parsed.
    text.contains("raft") && tree::Node::read(&text, 0, &mut Vec::new()).is_some_and(|tree| tree.get("raft").is_some())
}

/// Checks a text. `name` is what messages call it.
pub fn parse(name: &str, text: impl Into<String>, environment: &Environment, secrets: Secrets) -> (Option<Config>, Report) {
    match read::read(name, text.into(), environment) {
        // Neither the file nor an environment variable says anything: an editor or an unfinished copy may have emptied the file.
        Ok(mut reading) if reading.tree.entries().is_empty() && !reading.report.has_errors() => {
            let problem = Problem::at(&reading.tree, &reading.tree, "the file is empty: an edge would reject every request");
            reading.report.problems.push(problem.help("`docs/configuration.md` has an example; was the file being written just now?"));
            (None, reading.report)
        }
        Ok(reading) => lower::lower(reading, environment, secrets),
        Err(report) => (None, report),
    }
}

/// The text of a file, or why there is none.
fn text_of(path: &Path) -> Result<String, Box<Report>> {
    let name = path.display();
    let report = |text: String, at: Range<usize>, message: String, help: &str| {
        let mut sources = vec![Source { name: name.to_string(), text }];
        mask::unreadable(&mut sources);
        let problem = Problem::error(tree::Span::new(0, at), message).help(help);
        Box::new(Report { sources, problems: vec![problem], files: Vec::new() })
    };
    let unreadable = |reason: String| report(String::new(), 0..0, reason, "check the path, and that this user may read it");
    let length = std::fs::metadata(path).map_err(|error| unreadable(format!("cannot read {name}: {error}")))?.len();
    if length > MAX_FILE_BYTES {
        return Err(unreadable(format!("{name} has {length} bytes; at most {MAX_FILE_BYTES} are read")));
    }
    let bytes = std::fs::read(path).map_err(|error| unreadable(format!("cannot read {name}: {error}")))?;
    text_file::decode(bytes).map_err(|error| {
        let (message, remedy) = (error.to_string(), error.remedy());
        let end = error.text[error.at..].chars().next().map_or(error.at, |first| error.at + first.len_utf8());
        report(error.text, error.at..end, message, remedy)
    })
}
