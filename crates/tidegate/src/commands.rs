//! One file per command.

mod api_client;
pub(crate) mod apply;
pub(crate) mod ask;
pub(crate) mod batches;
pub(crate) mod capacity;
mod catalog;
pub(crate) mod certs;
mod check;
mod completions;
pub(crate) mod console;
pub(crate) mod control;
pub(crate) mod credits;
pub(crate) mod dev;
mod edge;
mod edges_wait;
pub(crate) mod experiments;
mod explain;
pub(crate) mod export;
pub(crate) mod files;
pub(crate) mod health;
pub(crate) mod import;
pub(crate) mod kek;
mod key;
pub(crate) mod keys;
pub(crate) mod kubernetes;
pub(crate) mod login;
mod operations;
pub(crate) mod overrides;
pub(crate) mod people;
pub(crate) mod providers;
mod quota;
pub(crate) mod rankings;
pub(crate) mod requests;
mod schema;
pub(crate) mod serve;
mod status;
pub(crate) mod top;
mod usage;
pub(crate) mod version;
pub(crate) mod whoami;

use std::process::ExitCode;

use crate::cli::{CatalogCommand, Cli, Command, KeyCommand, QuotaCommand};
use crate::output::Output;
use tidegate_config::Report;

/// Exit status when a configuration is not good. Clap uses the same one for wrong arguments.
const BAD_CONFIG: u8 = 2;

/// Does what the command line asks.
pub(crate) fn run(cli: Cli, output: &mut Output) -> anyhow::Result<ExitCode> {
    let Cli { global, command } = cli;
    global.demo_member.map(dev::DemoMember::join_network).transpose().map_err(anyhow::Error::msg)?;
    match command {
        Command::Serve(args) => serve::run(&args, &global, output),
        Command::Dev(args) => dev::run(&args, &global, output),
        Command::Edge(args) => edge::run(&args, &global, output),
        Command::Control(args) => control::run(&args, &global, output),
        Command::Apply(args) => apply::apply(&args, output),
        Command::Diff(args) => apply::diff(&args, output),
        Command::Export(args) => export::run(&args, output),
        Command::History(args) => apply::history(&args, output),
        Command::Rollback(args) => apply::rollback(&args, output),
        Command::Providers(command) => providers::run(&command, output),
        Command::Keys(command) => keys::run(&command, output),
        Command::Credits(command) => credits::run(&command, output),
        Command::People(command) => people::run(&command, output),
        Command::Drain(args) => overrides::drain(&args, output),
        Command::Pin(args) => overrides::pin(&args, output),
        Command::Health(args) => health::run(&args, output),
        Command::Edges(args) => apply::edges(&args, output),
        Command::Import(command) => import::run(&command, output),
        Command::Login(args) => login::login(&args, output),
        Command::Token(args) => login::token(&args, output),
        Command::Logout(args) => login::logout(&args, output),
        Command::Whoami(args) => whoami::run(&args, output),
        Command::Check(args) => check::run(&args, output),
        Command::Schema { of } => schema::run(of, output),
        Command::Catalog(CatalogCommand::Import(args)) => catalog::import(&args, output),
        Command::Catalog(CatalogCommand::List(args)) => catalog::list(&args, output),
        Command::Catalog(CatalogCommand::Update(args)) => catalog::update(&args, output),
        Command::Catalog(CatalogCommand::Show) => Ok(catalog::show(output)),
        Command::Ask(args) => ask::run(&args, output),
        Command::Kubernetes(command) => kubernetes::run(&command, output),
        Command::Requests(args) => requests::run(&args, output),
        Command::Explain(args) => explain::run(&args, output),
        Command::Key(KeyCommand::New(args)) => key::new(&args, output),
        Command::Key(KeyCommand::Digest(args)) => key::digest(&args, output),
        Command::Certs(command) => certs::run(&command, output),
        Command::Kek(command) => kek::run(&command, output),
        Command::Status(args) => status::run(&args, output),
        Command::Usage(args) => usage::run(&args, output),
        Command::Rankings(args) => rankings::run(&args, output),
        Command::Capacity(args) => capacity::run(&args, output),
        Command::Files(args) => files::run(&args, output),
        Command::Batches(args) => batches::run(&args, output),
        Command::Experiments(args) => experiments::run(&args, output),
        Command::Top(args) => top::run(&args),
        Command::Console(command) => console::run(&command, output),
        Command::Quota(QuotaCommand::Explain(args)) => quota::explain(&args, output),
        Command::Completions { shell } => Ok(completions::run(shell, output)),
        Command::Version => Ok(version::run(output)),
    }
}

/// How this program was called, for commands that people copy: a program that was just built is not on the search path.
fn program() -> String {
    std::env::args().next().unwrap_or_else(|| "tidegate".to_owned())
}

/// Shows what is wrong with a configuration, and how much.
fn show_problems(report: &Report, output: &mut Output) {
    let colour = output.colour_err();
    output.note_text(report.render(colour));
    let errors = report.errors();
    let warnings = report.warnings();
    let count = |number: usize, what: &str| format!("{number} {what}{}", if number == 1 { "" } else { "s" });
    match (errors, warnings) {
        (0, 0) => {}
        (0, _) => output.note(count(warnings, "warning")),
        (_, 0) => output.note(count(errors, "error")),
        _ => output.note(format_args!("{}, {}", count(errors, "error"), count(warnings, "warning"))),
    }
}
