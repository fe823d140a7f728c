//! `tidegate control backup`, `fetch-backup` and `restore`.

mod bucket;
pub(in crate::commands) mod files;
mod origin;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::{Args, ValueHint};
use http::Method;
use serde_json::{Value, json};
use tidegate_admin::api::Restored;
use tidegate_admin::api::requests::OnlyReason;

use self::bucket::Location;
use self::origin::Retention;
use super::cluster::done;
use super::restore_report::{self, Installation};
use crate::admin_client::{AdminClient, ControlPlane, Reason, encode};
use crate::output::Output;

/// `tidegate control backup`.
#[derive(Debug, Args)]
#[command(after_help = "\
A bucket needs AWS_REGION, and either AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or the IAM role of a pod. AWS_ENDPOINT_URL names a store
other than Amazon's.

Examples:
  tidegate control backup --output mesh.backup
  tidegate control backup --output s3://backups/tidegate/monday.backup --keep 14")]
pub(crate) struct BackupArgs {
    /// Output file, or `s3://BUCKET/NAME`.
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    output: PathBuf,
    /// Number of backups to keep. The cluster's oldest backups with the same suffix in the output directory are deleted.
    #[arg(long, value_name = "NUMBER")]
    keep: Option<NonZeroUsize>,
    /// Take what the target node knows, without a quorum. The newest changes may be missing.
    #[arg(long)]
    stale: bool,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn create(BackupArgs { output: path, keep, stale, plane }: &BackupArgs, output: &mut Output) -> anyhow::Result<()> {
    let keep = keep.map(|most| files::ending(path).map(|ending| (ending, most))).transpose()?;
    let bucket = Location::parse(path)?;
    let client = AdminClient::new(plane)?;
    let backup = client.download(if *stale { "/cluster/backup?stale=true" } else { "/cluster/backup" })?;
    let (bytes, retention) = match &bucket {
        Some(bucket) => (bucket.write(backup)?, keep.map(|(ending, most)| bucket.keep(ending, most))),
        None => (files::write(path, backup)?, keep.map(|(_, most)| files::keep(path, most))),
    };
    if !stale
        && let Err(error) =
            client.send_json::<Value>(Method::POST, "/cluster/backed-up", &OnlyReason { reason: "tidegate control backup".to_owned() })
    {
        output.note(format_args!("warning: the cluster has not recorded the time of this backup: {error:#}"));
    }
    let Retention { deleted, foreign } = retention.transpose().context("delete older backups")?.unwrap_or_default();
    if foreign > 0 {
        output.note(format_args!("warning: files beside it that are not backups of this cluster, and are never deleted: {foreign}"));
    }
    let response = json!({ "file": path, "bytes": bytes, "deleted": deleted });
    if path != Path::new("/dev/stdout") {
        done(output, plane, &response, |_| format!("{bytes} bytes in {}", path.display()));
    }
    output.note(SEALING_KEY_OMITTED);
    Ok(())
}

/// `tidegate control fetch-backup`.
#[derive(Debug, Args)]
#[command(after_help = "\
A bucket takes the same variables as for `tidegate control backup`.

Example:
  tidegate control fetch-backup s3://backups/tidegate --output mesh.backup")]
pub(crate) struct FetchArgs {
    /// A file or `s3://BUCKET/NAME`. Of a directory or a prefix, the newest `*.backup` is taken, unless it would hide another cluster's.
    #[arg(value_name = "SOURCE", env = "TIDEGATE_BACKUPS", value_hint = ValueHint::AnyPath)]
    source: PathBuf,
    /// Output file, or `/dev/stdout`.
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    output: PathBuf,
}

pub(super) fn fetch(FetchArgs { source, output: path }: &FetchArgs, output: &mut Output) -> anyhow::Result<()> {
    let bucket = Location::parse(source)?;
    let (name, backup) = if let Some(bucket) = &bucket {
        bucket.read()?
    } else {
        let file = if source.is_dir() {
            origin::newest(files::list(source, EXTENSION)?)?.map(|newest| newest.place)
        } else {
            Some(source.clone())
        };
        let file = file.with_context(|| format!("{} has no `*.{EXTENSION}`", source.display()))?;
        (file.display().to_string(), files::read(&file)?)
    };
    let bytes = files::write(path, backup)?;
    output.note(format_args!("fetched {name}: {bytes} bytes"));
    Ok(())
}

/// `tidegate control restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// Backup file.
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    file: PathBuf,
    /// Name of the new cluster.
    #[arg(long, value_name = "NAME")]
    cluster_id: String,
    #[command(flatten)]
    reason: Reason,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn restore(RestoreArgs { file, cluster_id, reason, plane }: &RestoreArgs, output: &mut Output) -> anyhow::Result<()> {
    ensure!(!file.starts_with("s3:") && !file.is_dir(), "{} is not a file: use `tidegate control fetch-backup` first", file.display());
    let backup = files::read(file)?;
    let path = format!("/cluster/restore?cluster_id={}&reason={}", encode(cluster_id), encode(&reason.or("tidegate control restore")));
    let response = AdminClient::new(plane)?.upload::<Restored>(&path, backup)?;
    done(output, plane, &response, |response| match response.restored {
        false => format!("node {} belongs to cluster {cluster_id} already: nothing was restored", response.node_id),
        true => {
            let report = restore_report::lines(response, Installation::Mesh).join("\n");
            format!("cluster {cluster_id} has node {} as its first voter\n{report}", response.node_id)
        }
    });
    Ok(())
}

const EXTENSION: &str = "backup";
const SEALING_KEY_OMITTED: &str = "The backup omits the sealing key, without which its provider credentials cannot be decrypted. Keep a copy of \
                                   that elsewhere: `secrets/sealing-key` in the data directory of `tidegate serve`, or the edges' `kek`.";
