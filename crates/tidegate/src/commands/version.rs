//! `tidegate version`, and what `--version` says.

use std::process::ExitCode;
use std::sync::LazyLock;

use crate::output::Output;

pub(super) fn run(output: &mut Output) -> ExitCode {
    output.line(format_args!("tidegate {VERSION}"));
    if let Some(commit) = COMMIT {
        output.line(format_args!("commit {commit}"));
    }
    ExitCode::SUCCESS
}

/// On one line: `0.2.0 (commit 86da43600d1f)`.
pub(crate) fn with_commit() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| match COMMIT {
        Some(commit) => format!("{VERSION} (commit {commit})"),
        None => VERSION.to_owned(),
    });
    &TEXT
}

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The commit, which release builds set as an environment variable. It is empty after a `docker build` without that argument.
const COMMIT: Option<&str> = match option_env!("TIDEGATE_COMMIT") {
    Some(commit) if !commit.is_empty() => Some(commit),
    _ => None,
};
