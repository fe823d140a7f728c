//! The `tidegate` binary: converts arguments and files into domain configurations, and starts a role.
//!
//! Everything that decides or serves lives in the library crates; here is what touches the command line, the environment, files and
//! the terminal.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod admin_client;
mod blocking_client;
mod cli;
mod commands;
mod config_file;
mod console;
mod data_dir;
mod key;
mod needs;
mod node_token;
mod open_files;
mod output;
mod price_jump;
mod watch;

use std::process::ExitCode;

use clap::FromArgMatches;

use cli::Cli;
use mimalloc as _;
use output::{Colour, Output};

/// Every request makes a few dozen small allocations on one thread and frees them there, which is what mimalloc is made for. It replaces the system's
/// `malloc`, so that C libraries use it too. If it were the global allocator under its own name, every call would ask for an alignment, which is
/// slower.
#[global_allocator]
static ALLOCATOR: std::alloc::System = std::alloc::System;

fn main() -> ExitCode {
    keep_pages_small();
    let parsed = cli::help::command().try_get_matches().and_then(|matches| Cli::from_arg_matches(&matches));
    let cli = parsed.unwrap_or_else(|error| cli::help::with_tips(error).exit());
    let colour = if cli.global.no_color { Colour::Never } else { Colour::Auto };
    let no_color_set = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let mut output = Output::of_process(colour, no_color_set);
    let outcome = commands::run(cli, &mut output);
    tidegate_runtime::security::report_suppressed();
    match outcome {
        Ok(code) => code,
        Err(error) => {
            output.bad("error", format_args!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

/// No transparent huge pages: a kernel may use them unasked, and clearing two megabytes for a few objects costs start-up time, ten
/// megabytes of idle memory and a quarter of the memory per stream.
fn keep_pages_small() {
    // This fails where the kernel has no such pages; then nothing needs to be done.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}
