//! `tidegate kubernetes team-keys`: the controller of `ApiKey` resources, with which teams declare API keys in their own namespaces.
//!
//! It keeps no record and sets no finalizer. A key's ID follows from the UID of its resource, and the key names this controller as its source. So
//! a key without a resource is found and revoked, also after downtime or a restore, and the deletion of a namespace never waits for Tidegate.

mod resource;
mod sync;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use http::Method;
use tidegate_admin::api::requests::Revoke;
use tidegate_admin::api::{KeyList, KeyView, NodeStatus, SecretState, Written};
use tidegate_runtime::Clock;
use tidegate_runtime::ops::{Condition, Readiness};

use self::resource::{KeyResource, KeyState, Status};
use self::sync::KeySync;
use super::api::ApiServer;
use super::poll::{self, API_TIMEOUT};
use super::{Cluster, keys};
use crate::admin_client::{AdminClient, ControlPlane, encode, if_found, is_unavailable};
use crate::output::Output;

/// `tidegate kubernetes team-keys`.
#[derive(Debug, Args)]
#[command(after_help = "\
Runs until it is stopped. `/readyz` returns 200 while it reaches the API server and the control plane.

Example:
  tidegate kubernetes team-keys --bind search-prod=search --region eu --namespace llm --control https://control.example.org:7203 --identity certs/admin")]
pub(crate) struct TeamKeysArgs {
    /// A namespace, and the workspace that its keys belong to. Repeatable. The keys of other namespaces are disabled.
    #[arg(long, value_name = "NAMESPACE=WORKSPACE", value_parser = parse_binding)]
    bind: Vec<(String, String)>,
    /// Region of the release. With `--name`, it tells this controller's keys from those of other Kubernetes clusters.
    #[arg(long, value_name = "REGION")]
    region: String,
    /// Address of the operations port.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:9090")]
    operations: SocketAddr,
    #[command(flatten)]
    cluster: Cluster,
    #[command(flatten)]
    plane: ControlPlane,
}

fn parse_binding(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((namespace, workspace)) if !namespace.is_empty() && !workspace.is_empty() => Ok((namespace.to_owned(), workspace.to_owned())),
        Some(_) | None => Err("write a namespace and a workspace, such as `search-prod=search`".to_owned()),
    }
}

pub(super) fn run(args: &TeamKeysArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let readiness = Readiness::new();
    let mut controller = Controller {
        plane: ControlPlane { timeout: 0, ..args.plane.clone() },
        server: ApiServer::of(&args.cluster, API_TIMEOUT)?,
        workspaces: args.bind.iter().cloned().collect(),
        source: tidegate_config::chart::source_of_team_keys(&args.region, &args.cluster.name),
        manager: format!("{}/{}", args.cluster.namespace, args.cluster.name),
        seen: BTreeMap::new(),
        resync_at: Instant::now(),
        listed: None,
        ready: readiness.condition("waiting"),
        logged: String::new(),
    };
    poll::until_stopped(args.operations, readiness, &mut || controller.step(output))
}

struct Controller {
    plane: ControlPlane,
    server: ApiServer,
    /// By namespace.
    workspaces: BTreeMap<String, String>,
    /// What the control plane knows this controller by.
    source: String,
    /// What the Kubernetes cluster knows it by.
    manager: String,
    /// The resources of the last pass, by the IDs of their keys.
    seen: BTreeMap<String, Seen>,
    /// When all resources are compared again, whether they have changed or not.
    resync_at: Instant,
    /// The cluster's UID and revision, and the keys that it had then.
    listed: Option<((String, u64), BTreeMap<String, KeyView>)>,
    ready: Condition,
    /// The last problem that was logged.
    logged: String,
}

struct Seen {
    generation: u64,
    /// See [`KeySync::compared`].
    compared: Option<(blake3::Hash, SecretState)>,
}

impl Controller {
    fn step(&mut self, output: &mut Output) {
        match self.pass(output) {
            Ok(()) => {
                self.logged.clear();
                self.ready.met();
            }
            Err(error) => {
                let reason = format!("{error:#}");
                if reason != self.logged {
                    output.bad(if is_unavailable(&error) { "waiting" } else { "error" }, &reason);
                }
                self.logged.clone_from(&reason);
                self.ready.unmet(reason);
                self.resync_at = Instant::now();
            }
        }
    }

    fn pass(&mut self, output: &mut Output) -> anyhow::Result<()> {
        let all: Vec<KeyResource> = self.server.list(resource::ALL)?;
        let live = all.into_iter().filter(|resource| resource.metadata.deletion_timestamp.is_none());
        let resources: BTreeMap<String, KeyResource> = live.map(|resource| (resource.key_id(), resource)).collect();
        let is_resync = Instant::now() >= self.resync_at;
        let has_changed =
            |id: &String, resource: &KeyResource| self.seen.get(id).is_none_or(|seen| seen.generation != resource.metadata.generation);
        let due: Vec<_> = resources.iter().filter(|(id, resource)| is_resync || has_changed(id, resource)).collect();
        if !is_resync && due.is_empty() && self.seen.len() == resources.len() {
            return Ok(());
        }

        // A new client each time, because certificates are renewed while this process runs.
        let control = AdminClient::new(&self.plane)?;
        let (cluster_uid, stored) = match self.stored_keys(&control, &resources) {
            Ok(found) => found,
            Err(error) => {
                self.report_pending(resources.values(), output);
                return Err(error);
            }
        };
        for (id, view) in &stored {
            if !resources.contains_key(id) && self.is_own(view) {
                let body = Revoke { kill_streams: false, reason: format!("ApiKey {} was deleted", view.key.name) };
                if_found(control.send_json::<Written>(Method::POST, &format!("/keys/{}/revoke", encode(id)), &body))?;
                output.line(format_args!("{}  key {id} revoked", view.key.name));
            }
        }
        self.seen.retain(|id, _| resources.contains_key(id));

        for (id, resource) in due {
            let workspace = self.workspaces.get(&resource.metadata.namespace);
            let mut sync = KeySync {
                server: &self.server,
                control: &control,
                source: &self.source,
                cluster_uid: &cluster_uid,
                resource,
                id,
                stored: stored.get(id).cloned(),
                compared: self.seen.get(id).and_then(|seen| seen.compared),
                changes: Vec::new(),
            };
            let is_of_another = resource.status.is_of_another(&self.manager);
            let status = match workspace {
                // Two releases that bind one namespace must not take turns in its Secret.
                Some(_) if is_of_another && resource.status.key_id.is_some() => None,
                Some(workspace) => Some(sync.bound(workspace)?),
                None => {
                    let status = sync.unbound()?;
                    (!is_of_another).then_some(status)
                }
            };
            for change in &sync.changes {
                output.line(format_args!("{}  key {id} {change}", resource.key_name()));
            }
            let compared = sync.compared;
            let is_reported = status.is_none_or(|status| self.report(resource, status, output));
            // No resource has the generation 0, so it is due again.
            let generation = if is_reported { resource.metadata.generation } else { 0 };
            self.seen.insert(id.clone(), Seen { generation, compared });
        }
        if is_resync {
            self.resync_at = Instant::now() + RESYNC;
        }
        Ok(())
    }

    /// The UID of the cluster, and by ID the keys of this controller and of these resources.
    fn stored_keys(
        &mut self,
        control: &AdminClient,
        resources: &BTreeMap<String, KeyResource>,
    ) -> anyhow::Result<(String, BTreeMap<String, KeyView>)> {
        // The status is that of one node, which may be behind or cut off. A list is that of the cluster.
        let revision = control.get::<KeyList>("/keys?limit=0")?.revision;
        let cluster_uid = control.get::<NodeStatus>("/status")?.body.cluster_uid;
        let version = (cluster_uid.clone(), revision);
        if let Some((listed_at, keys)) = &self.listed
            && *listed_at == version
        {
            return Ok((cluster_uid, keys.clone()));
        }
        let found = keys::list(control, &|view| self.is_own(view) || resources.contains_key(&view.key.id))?;
        let keys: BTreeMap<String, KeyView> = found.into_iter().map(|view| (view.key.id.clone(), view)).collect();
        self.listed = Some((version, keys.clone()));
        Ok((cluster_uid, keys))
    }

    fn is_own(&self, view: &KeyView) -> bool {
        view.key.declaration.as_ref().is_some_and(|declaration| declaration.source == self.source)
    }

    /// Tells the owners of new and edited resources why nothing happens. The other keys go on working.
    fn report_pending<'a>(&self, resources: impl Iterator<Item = &'a KeyResource>, output: &mut Output) {
        for resource in resources {
            let is_own = self.workspaces.contains_key(&resource.metadata.namespace) && !resource.status.is_of_another(&self.manager);
            if is_own && resource.status.observed_generation != resource.metadata.generation {
                self.report(resource, resource.status.clone().with(KeyState::Pending), output);
            }
        }
    }

    /// Writes the status if it has changed. False if that has failed.
    fn report(&self, resource: &KeyResource, status: Status, output: &mut Output) -> bool {
        let status = status.after(resource, &self.manager, Clock::start().unix_seconds());
        if status == resource.status {
            return true;
        }
        if let Some(problem) = status.problem() {
            output.note(format_args!("warning: {}: {problem}", resource.key_name()));
        }
        let written = self.server.put_status(&resource.path(), &resource.with_status(&status));
        written.inspect_err(|error| output.note(format_args!("warning: {}: {error:#}", resource.key_name()))).is_ok()
    }
}

/// A resync reads one Secret for each resource. It notices lost Secrets and the changes of administrators, and retries what was rejected.
const RESYNC: Duration = Duration::from_secs(15);
