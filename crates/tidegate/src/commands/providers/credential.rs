//! Reads a provider credential from a file, standard input or a prompt. It is never an argument, which other users could see.

use std::io::{IsTerminal, stdin};
use std::path::PathBuf;

use anyhow::{Context, bail};
use clap::{Args, ValueHint};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};
use secrecy::SecretString;
use tidegate_runtime::text_file;

use crate::output::Output;

#[derive(Debug, Args)]
pub(crate) struct CredentialFile {
    /// File with the provider credential, or `-` for standard input.
    #[arg(long = "credential-file", value_name = "FILE", value_hint = ValueHint::FilePath)]
    path: Option<PathBuf>,
}

impl CredentialFile {
    pub(super) fn read(&self) -> anyhow::Result<Option<SecretString>> {
        let Some(path) = &self.path else { return Ok(None) };
        let text = if path.as_os_str() == "-" {
            std::io::read_to_string(stdin()).context("read standard input")?
        } else {
            text_file::read(path).with_context(|| format!("read {}", path.display()))?
        };
        not_empty(&text).map(Some)
    }
}

/// Asks on the terminal, without echo. `variable` is the environment variable that would have done as well.
pub(super) fn ask(provider: &str, variable: Option<&str>, output: &mut Output) -> anyhow::Result<SecretString> {
    if !stdin().is_terminal() {
        let or_variable = variable.map(|name| format!("set {name}, or ")).unwrap_or_default();
        bail!("the provider credential of {provider} is missing: {or_variable}give --credential-file");
    }
    let usual = tcgetattr(stdin())?;
    let mut hidden = usual.clone();
    // Ctrl-C ends the line instead of the process, which would leave the terminal without echo.
    hidden.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
    hidden.special_codes[SpecialCodeIndex::VEOL] = CONTROL_C;
    tcsetattr(stdin(), OptionalActions::Flush, &hidden)?;
    output.note_text(format_args!("Provider credential of {provider} (not shown): "));
    // A terminal returns one line per read.
    let mut line = [0; 4_096];
    let length = rustix::io::read(stdin(), &mut line);
    tcsetattr(stdin(), OptionalActions::Now, &usual)?;
    output.note("");
    let line = &line[..length?];
    if line.contains(&CONTROL_C) {
        bail!("nothing was changed");
    }
    not_empty(std::str::from_utf8(line).context("the provider credential is not UTF-8")?)
}

fn not_empty(text: &str) -> anyhow::Result<SecretString> {
    match text_file::without_mark(text).trim() {
        "" => bail!("the provider credential is empty"),
        secret => Ok(secret.into()),
    }
}

const CONTROL_C: u8 = 3;
