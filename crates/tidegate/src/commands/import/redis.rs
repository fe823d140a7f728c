//! `tidegate import redis`: sends control nodes the usage that only a region's Redis has.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::{Args, ValueHint};
use tidegate_config::{Environment, Secrets};
use tidegate_edge::{RedisImport, Services, import_from_redis};
use tidegate_runtime::Tasks;

use crate::commands::edge::follow;
use crate::commands::{BAD_CONFIG, show_problems};
use crate::output::Output;

/// `tidegate import redis`.
#[derive(Debug, Args)]
#[command(after_help = "\
Run it once in each region, after the old edges have stopped and the control nodes have started with `--migrate`.
It only reads Redis. Repeating or interrupting it counts nothing twice. See docs/operate/upgrades.md.

Examples:
  tidegate import redis --config tidegate.yaml")]
pub(crate) struct RedisArgs {
    /// The configuration file of an edge of the region. It names Redis, the control nodes and the certificate.
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    config: PathBuf,
    /// How long to retry while Redis or the control nodes do not respond.
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    timeout: u64,
}

pub(super) fn run(args: &RedisArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let (config, report) = crate::config_file::load(&args.config, &Environment::of_process(), Secrets::Required);
    show_problems(&report, output);
    let Some(config) = config else { return Ok(ExitCode::from(BAD_CONFIG)) };
    let files = config.process.control.as_ref().context("the file has no `control`: use that of an edge in the mesh")?;
    let region = &config.edge.region;

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("start the runtime")?;
    let imported = runtime.block_on(async {
        let tasks = Tasks::new();
        let (dial, _) = follow::dial(files, &Services::default(), &tasks)?;
        import_from_redis(&config.edge, dial, Duration::from_secs(args.timeout)).await.map_err(anyhow::Error::from_boxed)
    });
    output.line(match imported.with_context(|| format!("import the Redis of region {region}"))? {
        RedisImport::Nothing => format!("region {region}: Redis has no usage to import"),
        RedisImport::AlreadyImported(requests) => format!("region {region}: the usage of {requests} requests was already imported"),
        RedisImport::Imported(requests) => format!("region {region}: imported the usage of {requests} requests"),
    });
    Ok(ExitCode::SUCCESS)
}
