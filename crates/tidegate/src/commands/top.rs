//! `tidegate top`: provider health and traffic, live in a terminal.

mod sample;
mod screen;

use std::io::IsTerminal;
use std::process::ExitCode;
use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};

use self::sample::Sample;
use self::screen::Screen;
use crate::admin_client::{AdminClient, ControlPlane};

/// `tidegate top`.
#[derive(Debug, Args)]
#[command(after_help = "\
It reads the admin API every 2 seconds. Without a control node on this machine, it asks the edge at http://127.0.0.1:9090.
Keys: arrows scroll the providers, q quits.

Examples:
  tidegate top
  tidegate top --control https://control.internal:7203 --identity certs/admin")]
pub(crate) struct TopArgs {
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn run(args: &TopArgs) -> anyhow::Result<ExitCode> {
    if args.plane.json || !std::io::stdout().is_terminal() {
        bail!("`tidegate top` needs a terminal; for a script, use `tidegate health --json` and `tidegate usage --json`");
    }
    // An error is shown on the screen, and the next sample is the retry.
    let client = AdminClient::for_reads(&ControlPlane { timeout: 0, ..args.plane.clone() })?;
    let mut screen = Screen::new(client.url().to_owned(), Sample::load(&client)?);
    let (sender, samples) = mpsc::sync_channel(1);
    // On a thread, so that a slow node does not block the keyboard. It ends when nobody receives.
    std::thread::spawn(move || {
        std::thread::sleep(EVERY);
        while sender.send(Sample::load(&client)).is_ok() {
            std::thread::sleep(EVERY);
        }
    });
    let shown = show(&mut ratatui::try_init().context("take over the terminal")?, &mut screen, &samples);
    ratatui::restore();
    shown.map(|()| ExitCode::SUCCESS)
}

fn show(terminal: &mut DefaultTerminal, screen: &mut Screen, samples: &mpsc::Receiver<anyhow::Result<Sample>>) -> anyhow::Result<()> {
    loop {
        samples.try_iter().for_each(|sample| screen.update(sample));
        terminal.draw(|frame| screen.draw(frame))?;
        if !event::poll(Duration::from_millis(200))? {
            continue;
        }
        let Event::Key(key) = event::read()? else { continue };
        match key.code {
            KeyCode::Char('q') | KeyCode::Esc => return Ok(()),
            KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => return Ok(()),
            KeyCode::Down | KeyCode::Char('j') => screen.scroll(1),
            KeyCode::Up | KeyCode::Char('k') => screen.scroll(-1),
            _ => {}
        }
    }
}

const EVERY: Duration = Duration::from_secs(2);
