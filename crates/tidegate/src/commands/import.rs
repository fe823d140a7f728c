//! `tidegate import …`: converts another gateway's configuration, or imports usage from Redis.

mod redis;

use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use aws_lc_rs::digest::{SHA256, digest};
use clap::{Args, Subcommand, ValueHint};
use tidegate_config::Environment;
use tidegate_config::import::litellm::{Input, convert};
use tidegate_config::import::{ImportOutcome, Imported, Text};
use tidegate_runtime::text_file;

use super::BAD_CONFIG;
use crate::output::Output;

/// `tidegate import …`.
#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// Convert LiteLLM's `config.yaml`, also inside Helm values or a ConfigMap, and the keys in its database.
    Litellm(LitellmArgs),
    /// Send control nodes the usage that only a region's Redis has, after a migration.
    Redis(redis::RedisArgs),
}

/// `tidegate import litellm`.
#[derive(Debug, Args)]
#[command(after_help = "\
Run it with LiteLLM's environment variables: addresses and regions are read from them. Secrets are not copied.
Settings that were not carried over exactly are listed by line. docs/start/migration.md has the query that exports the keys.
Exit codes: 0 written, 2 the input cannot be converted.

Examples:
  tidegate import litellm config.yaml
  tidegate import litellm config.yaml --keys keys.jsonl --output -")]
pub(crate) struct LitellmArgs {
    /// LiteLLM's configuration file.
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    file: PathBuf,
    /// Export of LiteLLM's keys, as JSON lines.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    keys: Option<PathBuf>,
    /// LiteLLM's `model_prices_and_context_window.json`, for the prices of models that the catalog lacks.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    prices: Option<PathBuf>,
    /// The file to write, or `-` for standard output.
    #[arg(long, short, value_name = "FILE", default_value = "tidegate.yaml", value_hint = ValueHint::FilePath)]
    output: PathBuf,
    /// Overwrite the output file if it exists.
    #[arg(long)]
    force: bool,
}

pub(super) fn run(command: &ImportCommand, output: &mut Output) -> anyhow::Result<ExitCode> {
    match command {
        ImportCommand::Litellm(args) => run_litellm(args, output),
        ImportCommand::Redis(args) => redis::run(args, output),
    }
}

fn run_litellm(args: &LitellmArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let Imported { yaml, findings, summary } = match litellm(args) {
        Ok(imported) => imported,
        Err(problem) => {
            output.bad("error", problem);
            return Ok(ExitCode::from(BAD_CONFIG));
        }
    };
    if args.output == Path::new("-") {
        output.text(yaml);
    } else {
        let path = args.output.display();
        anyhow::ensure!(args.force || !args.output.exists(), "{path} exists: choose another `--output`, or overwrite it with `--force`");
        let file = OpenOptions::new().write(true).create(true).truncate(true).open(&args.output);
        file.and_then(|mut file| file.write_all(yaml.as_bytes())).with_context(|| format!("write {path}"))?;
    }
    findings.iter().for_each(|finding| output.note(finding));
    let count = |outcome| findings.iter().filter(|finding| finding.outcome == outcome).count();
    let todo = count(ImportOutcome::Todo);
    let changed = count(ImportOutcome::Changed);
    let dropped = count(ImportOutcome::Dropped);
    output.note(format_args!("wrote {}: {summary}; {todo} todo, {changed} changed, {dropped} dropped", args.output.display()));
    Ok(ExitCode::SUCCESS)
}

fn litellm(args: &LitellmArgs) -> Result<Imported, String> {
    convert(&Input {
        check: tidegate_edge::check,
        config: &read(&args.file)?,
        include: &|name| read(&args.file.parent().unwrap_or(Path::new("")).join(name)),
        keys: args.keys.as_deref().map(read).transpose()?.as_ref(),
        prices: args.prices.as_deref().map(read).transpose()?.as_ref(),
        environment: &Environment::of_process(),
        sha256: |text| data_encoding::HEXLOWER.encode(digest(&SHA256, text.as_bytes()).as_ref()),
    })
}

fn read(path: &Path) -> Result<Text, String> {
    let name = path.display().to_string();
    let text = text_file::read(path).map_err(|error| format!("cannot read {name}: {error}"))?;
    Ok(Text { name, text })
}
