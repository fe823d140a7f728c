//! `tidegate kubernetes reconcile`: applies the `mesh` and `keys` values of a release, and again whenever they or their Secrets change.
//!
//! It is a long-running process and not a Job, because a Job runs once per name and cannot notice a changed Secret. Its readiness says whether the
//! current inputs are applied, which is what Helm, `kubectl rollout status` and GitOps tools wait for. It does not undo changes that were made in
//! the control plane since, such as a rollback.

mod mesh;
mod secret_env;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::{Args, ValueHint};
use tidegate_config::Environment;
use tidegate_runtime::ops::{Condition, Readiness};

use super::Cluster;
use super::api::ApiServer;
use super::keys::{KeyOutcome, KeyPass, Undeclared, Unstored};
use super::lineage::Lineage;
use super::poll::{self, API_TIMEOUT};
use crate::admin_client::{AdminClient, ControlPlane, Reason, is_unavailable};
use crate::output::Output;
use secret_env::SecretEnv;

/// `tidegate kubernetes reconcile`.
#[derive(Debug, Args)]
#[command(after_help = "\
Runs until it is stopped. `/readyz` returns 200 while the current files and Secrets are applied, and otherwise 503 with the reason. The
Secret NAME-applied records the last configuration; delete it to apply the same one again at the next start.

Example:
  tidegate kubernetes reconcile -f mesh.yaml --keys keys.json --namespace llm --control https://control.example.org:7203 --identity certs/admin")]
pub(crate) struct ReconcileArgs {
    /// The configuration, as `tidegate apply` takes it.
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    file: Option<PathBuf>,
    /// Delete resources that are not in the configuration, and revoke the API keys that were removed from `--keys`. Without it, those keys are disabled.
    #[arg(long)]
    prune: bool,
    /// Take over the fields that the console or the API has set to other values.
    #[arg(long)]
    force_conflicts: bool,
    /// Name of the configuration's field manager. Default: `file`.
    #[arg(long, value_name = "NAME", requires = "file")]
    manager: Option<String>,
    /// API keys, as `tidegate kubernetes keys` takes them.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    keys: Option<PathBuf>,
    /// JSON with a container's `env` and `envFrom`. Variables that come from Secrets follow the Secrets' current values.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    env: Option<PathBuf>,
    /// File with the reason for the audit log, in place of `--reason`. It is read for each change.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "reason")]
    reason_file: Option<PathBuf>,
    /// Address of the operations port.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:9090")]
    operations: SocketAddr,
    #[command(flatten)]
    reason: Reason,
    #[command(flatten)]
    cluster: Cluster,
    #[command(flatten)]
    plane: ControlPlane,
}

impl ReconcileArgs {
    fn reason(&self) -> anyhow::Result<Reason> {
        let Some(path) = &self.reason_file else { return Ok(self.reason.clone()) };
        let text = std::fs::read_to_string(path).with_context(|| format!("read {}", path.display()))?;
        Ok(Reason { reason: Some(text.trim().to_owned()).filter(|text| !text.is_empty()) })
    }
}

pub(super) fn run(args: &ReconcileArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let readiness = Readiness::new();
    let mut reconciler = Reconciler::new(args, &readiness)?;
    poll::until_stopped(args.operations, readiness, &mut || reconciler.step(output))
}

struct Reconciler<'a> {
    args: &'a ReconcileArgs,
    server: ApiServer,
    unstored: Unstored,
    readiness: Readiness,
    /// The digest of the inputs that were tried last, and what came of it.
    last: Option<(blake3::Hash, ReconcileOutcome)>,
    /// The last problem that was logged.
    logged: String,
    applied: Condition,
    accepted: Condition,
}

enum ReconcileOutcome {
    Applied(Applied),
    /// The cause may be outside of the inputs, such as a feature level or a permission, so they are tried again.
    Rejected {
        retry_at: Instant,
    },
}

#[derive(Clone)]
struct Applied {
    cluster: Lineage,
    /// About the configuration.
    warning: Option<String>,
    check_at: Instant,
}

impl<'a> Reconciler<'a> {
    fn new(args: &'a ReconcileArgs, readiness: &Readiness) -> anyhow::Result<Self> {
        let applied = readiness.condition("waiting");
        let accepted = readiness.condition(REJECTED);
        accepted.met();
        let server = ApiServer::of(&args.cluster, API_TIMEOUT)?;
        Ok(Self {
            args,
            server,
            unstored: Unstored::new(),
            readiness: readiness.clone(),
            last: None,
            logged: String::new(),
            applied,
            accepted,
        })
    }

    /// Reads the inputs, and applies them if that is due.
    fn step(&mut self, output: &mut Output) {
        let (environment, digest) = match self.read_inputs() {
            Ok(inputs) => inputs,
            Err(error) => {
                // What is applied stays so while the API server is away.
                let reason = self.log(&error, output);
                if !matches!(self.last, Some((_, ReconcileOutcome::Applied(_)))) {
                    self.applied.unmet(reason);
                }
                return;
            }
        };
        match &mut self.last {
            Some((tried, ReconcileOutcome::Applied(applied))) if *tried == digest => {
                if Instant::now() < applied.check_at {
                    return;
                }
                applied.check_at = Instant::now() + RETRY;
                let applied = applied.clone();
                // It also stays so while the control plane is away.
                if self.still_holds(applied, output).map_err(|error| self.log(&error, output)) != Ok(false) {
                    return;
                }
            }
            Some((tried, ReconcileOutcome::Rejected { retry_at })) if *tried == digest && Instant::now() < *retry_at => return,
            Some(_) | None => {}
        }
        match self.apply(&environment, output) {
            Ok(applied) => {
                output.line("the configuration is applied");
                self.logged.clear();
                self.last = Some((digest, ReconcileOutcome::Applied(applied)));
                self.applied.met();
                self.accepted.met();
            }
            Err(error) if is_unavailable(&error) => {
                self.last = None;
                let reason = self.log(&error, output);
                self.applied.unmet(reason);
                self.accepted.met();
            }
            Err(error) => {
                self.last = Some((digest, ReconcileOutcome::Rejected { retry_at: Instant::now() + RETRY }));
                let reason = self.log(&error, output);
                self.accepted.unmet(reason);
                self.applied.met();
            }
        }
    }

    /// The environment with the Secrets' current values, and a digest of it and of the files.
    fn read_inputs(&self) -> anyhow::Result<(Environment, blake3::Hash)> {
        let mut environment = Environment::of_process();
        if let Some(path) = &self.args.env {
            SecretEnv::read(path)?.update(&mut environment, |name| Ok(self.server.secret(name)?.map(|secret| secret.content)))?;
        }
        let mut digest = blake3::Hasher::new();
        digest.update(&serde_json::to_vec(&environment.0)?);
        for path in self.args.file.iter().chain(&self.args.keys) {
            let content = std::fs::read(path).with_context(|| format!("read {}", path.display()))?;
            digest.update(blake3::hash(&content).as_bytes());
        }
        Ok((environment, digest.finalize()))
    }

    fn apply(&mut self, environment: &Environment, output: &mut Output) -> anyhow::Result<Applied> {
        // A new client each time, because certificates are renewed while this process runs.
        let control = AdminClient::new(&self.args.plane)?;
        let cluster = Lineage::of(&control)?;
        let source = mesh::Source { environment, args: self.args, is_repeated: false };
        let mesh = source.apply(&self.server, &control, output);
        if mesh.as_ref().is_err_and(|error| !is_unavailable(error)) {
            self.repair_keys(&control, output);
        }
        let mesh = mesh?;
        let keys = self.apply_keys(&control, self.args.force_conflicts, output)?;
        // A prune leaves the workspaces and organizations that still have keys.
        if self.args.prune && mesh.is_new && keys.has_changed_keys {
            mesh::Source { is_repeated: true, ..source }.apply(&self.server, &control, output)?;
        }
        self.warn(mesh.warning.clone(), keys, output);
        Ok(Applied { cluster, warning: mesh.warning, check_at: Instant::now() + RETRY })
    }

    /// False after a recovery or a restore. Until then, it records what becomes of the keys.
    fn still_holds(&mut self, applied: Applied, output: &mut Output) -> anyhow::Result<bool> {
        let control = AdminClient::new(&ControlPlane { timeout: 0, ..self.args.plane.clone() })?;
        if Lineage::of(&control)? != applied.cluster {
            return Ok(false);
        }
        let keys = self.apply_keys(&control, false, output)?;
        self.warn(applied.warning, keys, output);
        Ok(true)
    }

    fn apply_keys(&mut self, control: &AdminClient, force: bool, output: &mut Output) -> anyhow::Result<KeyOutcome> {
        let ReconcileArgs { keys: Some(path), cluster, prune, .. } = self.args else { return Ok(KeyOutcome::default()) };
        let reason = &self.args.reason()?;
        let undeclared = if *prune { Undeclared::Revoke } else { Undeclared::Disable };
        KeyPass { cluster, reason, server: &self.server, control, undeclared, force, only_repairs: false }.run(
            path,
            &mut self.unstored,
            output,
        )
    }

    /// A rejected configuration must not keep alive the keys that a restore has brought back. Its error is the one to report.
    fn repair_keys(&mut self, control: &AdminClient, output: &mut Output) {
        let ReconcileArgs { keys: Some(path), cluster, .. } = self.args else { return };
        let Ok(reason) = &self.args.reason() else { return };
        let pass =
            KeyPass { cluster, reason, server: &self.server, control, undeclared: Undeclared::Disable, force: false, only_repairs: true };
        let _ = pass.run(path, &mut self.unstored, output);
    }

    fn warn(&self, about_mesh: Option<String>, KeyOutcome { mut warnings, .. }: KeyOutcome, output: &mut Output) {
        warnings.extend(about_mesh);
        let known = self.readiness.warnings();
        warnings.iter().filter(|warning| !known.contains(warning)).for_each(|warning| output.note(format_args!("warning: {warning}")));
        self.readiness.set_warnings(warnings);
    }

    /// Logs a problem unless it is the last one again, and returns its text.
    fn log(&mut self, error: &anyhow::Error, output: &mut Output) -> String {
        let reason = format!("{error:#}");
        if reason != self.logged {
            output.bad(if is_unavailable(error) { "waiting" } else { "error" }, &reason);
            self.logged.clone_from(&reason);
        }
        reason
    }
}

/// The readiness condition that fails while the inputs are invalid. `tidegate kubernetes wait` looks for it.
pub(super) const REJECTED: &str = "rejected";
/// A plan makes a control node compile the whole configuration, so rejected inputs are not tried at every poll. Nor are the keys.
const RETRY: Duration = Duration::from_secs(15);
