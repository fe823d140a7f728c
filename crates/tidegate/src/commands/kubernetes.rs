//! `tidegate kubernetes …`: creates what a Kubernetes release needs and neither Helm nor kubectl can create.
//!
//! The chart runs these commands in its pods, except for `invite`. They are idempotent: whatever is already valid is left unchanged.

mod api;
mod invite;
pub(super) mod keys;
mod lineage;
mod objects;
mod pod_dialer;
mod poll;
mod reconcile;
mod redis_password;
mod rotation;
mod scale;
mod secrets;
mod team_keys;
mod wait;

use std::process::ExitCode;

use clap::{Args, Subcommand, ValueHint};
use tidegate_runtime::signals::StopSignals;

use crate::output::Output;

pub(crate) use pod_dialer::PodDialer;
pub(crate) use scale::stops_for_good;

/// `tidegate kubernetes …`.
#[derive(Debug, Subcommand)]
pub(crate) enum KubernetesCommand {
    /// Create a release's certificates and key-encryption key, and renew certificates that expire soon.
    Secrets(secrets::SecretsArgs),
    /// Create NAME-redis-password, with the password of the chart's bundled Redis.
    #[command(after_help = "\
An existing password is never replaced.

Example:
  kubectl proxy &
  tidegate kubernetes redis-password --api http://127.0.0.1:8001 --namespace llm")]
    RedisPassword(Cluster),
    /// Hand a running region's Secrets and values to a new region, which joins the mesh with them.
    Invite(invite::InviteArgs),
    /// Create and update API keys, each in its own Secret.
    Keys(keys::KeysArgs),
    /// Apply a configuration and create API keys, and do so again whenever the files or their Secrets change.
    Reconcile(reconcile::ReconcileArgs),
    /// Give each `ApiKey` resource in the namespaces of teams an API key and a Secret, and revoke the keys of deleted ones.
    TeamKeys(team_keys::TeamKeysArgs),
    /// Wait until `reconcile` has applied its configuration, or show why it cannot.
    Wait(wait::WaitArgs),
    /// Do nothing until stopped. It keeps a pod running for `kubectl exec`.
    Idle,
}

/// Where objects are made.
#[derive(Debug, Args)]
#[command(next_help_heading = "Kubernetes")]
pub(crate) struct Cluster {
    /// Namespace of the release.
    #[arg(long, value_name = "NAMESPACE")]
    namespace: String,
    /// Name prefix of the release's objects.
    #[arg(long, value_name = "NAME", default_value = "tidegate")]
    name: String,
    /// URL of the Kubernetes API server, such as that of `kubectl proxy`. Default: in-cluster, with the pod's service account.
    #[arg(long, value_name = "URL", value_hint = ValueHint::Url)]
    api: Option<String>,
}

pub(super) fn run(command: &KubernetesCommand, output: &mut Output) -> anyhow::Result<ExitCode> {
    match command {
        KubernetesCommand::Secrets(args) => secrets::run(args, output),
        KubernetesCommand::RedisPassword(cluster) => redis_password::run(cluster, output),
        KubernetesCommand::Keys(args) => keys::run(args, output),
        KubernetesCommand::Reconcile(args) => reconcile::run(args, output),
        KubernetesCommand::TeamKeys(args) => team_keys::run(args, output),
        KubernetesCommand::Wait(args) => wait::run(args, output),
        KubernetesCommand::Invite(args) => invite::run(args, output),
        KubernetesCommand::Idle => tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            StopSignals::install()?.next().await;
            Ok(ExitCode::SUCCESS)
        }),
    }
}
