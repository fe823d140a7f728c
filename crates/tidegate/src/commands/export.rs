//! `tidegate export`: the applied configuration as a file.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, ValueHint};
use tidegate_admin::api::{IdView, ResourceList, ResourceView};
use tidegate_config::export::{self, CatalogEntries, Specs};
use tidegate_config::server::EXPORTED;
use tidegate_proto::Kind;

use crate::admin_client::{AdminClient, ControlPlane};
use crate::output::Output;

/// `tidegate export`.
#[derive(Debug, Args)]
#[command(after_help = "\
Writes the whole configuration, whoever made it, as YAML that `tidegate apply` takes back without a change. It has no API keys and no
secrets: a provider credential is written as `secret: sealed`, which means the one that is stored. To apply the file elsewhere, replace
that with `env:NAME` or `file:PATH`.

Examples:
  tidegate export -o mesh.yaml
  tidegate export --expand")]
pub(crate) struct ExportArgs {
    /// File to write. Default: standard output.
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    output: Option<PathBuf>,
    /// List the catalog's models and endpoints, in place of `catalog: shipped`.
    #[arg(long)]
    expand: bool,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn run(args: &ExportArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let ResourceList { revision, resources } = AdminClient::new(&args.plane)?.get("/resources?configuration=true")?.body;
    let mut specs = Specs::new();
    for ResourceView { id: IdView { kind, name }, spec, .. } in resources {
        let kind = kind.parse::<Kind>().context("this version cannot export the configuration: upgrade it")?;
        specs.insert((kind, name), spec);
    }
    let entries = if args.expand { CatalogEntries::Expanded } else { CatalogEntries::Compact };
    let document = export::document(&specs, entries);

    let text = if args.plane.json { format!("{document:#}\n") } else { format!("{EXPORTED} {revision}.\n{}", export::yaml(&document)) };
    match &args.output {
        Some(path) => {
            std::fs::write(path, text).with_context(|| format!("write {}", path.display()))?;
            output.note(format_args!("wrote revision {revision} to {}", path.display()));
        }
        None => output.text(text),
    }
    Ok(ExitCode::SUCCESS)
}
