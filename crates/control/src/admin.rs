//! The admin API of a control node: HTTP and JSON over the replicated state. `routes.rs` lists the routes.
//!
//! Any node serves it. Reads are linearizable unless the client passes `stale=true`. Writes go to the leader and return their revision. The
//! audit log has the client and the reason of every change.

mod backup;
mod builtin_providers;
mod catalog_refresh;
mod change;
mod cluster;
mod configuration;
mod credentials;
mod credits;
mod declared_keys;
mod edge_queries;
mod embedded;
mod error;
mod faults;
mod feature_level;
mod final_records;
mod float_noise;
mod history;
mod key_lifetime;
mod keys;
pub(crate) mod links;
mod management;
mod overrides;
mod people;
mod planning;
mod privileges;
mod read;
mod recovery;
mod regions;
mod request;
mod requests;
mod resources;
mod rollouts;
mod routes;
mod scim;
mod sign_ins;
mod status;
mod team_metrics;
#[cfg(test)]
mod tests;
mod usage;
mod validation;
mod views;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::middleware::map_response;
use axum::response::Response;
use secrecy::SecretString;
use tidegate_admin::{AdminError, InProcess, ServerLimits};
use tidegate_proto::Problem;
use tidegate_proto::v1::{Applied, Command, Note, command};
use tidegate_runtime::mesh::Accept;
use tidegate_runtime::sealing::PublicKeyring;
use tidegate_runtime::{Clock, Tasks};
use tokio::time::timeout;

pub use builtin_providers::OfferedProvider;
pub(crate) use embedded::Embedded;
pub use embedded::KnownKey;
pub use history::audit_entry;
pub use privileges::{Inspect, Inspection};
pub use routes::openapi_document;
pub use tidegate_admin::{Access, Certificate, Role, Token};
pub use validation::Proposal;

use request::{Consistency, WriteContext};

use crate::cluster::standing::Standing;
use crate::cluster::upgrade::Upgrades;
use crate::health::FleetService;
use crate::log::proposer::{Proposer, SubmitError};
use crate::log::published::Published;
use crate::log::relay::Peers;
use crate::log::state::State;
use crate::requests::MeshRequests;
use crate::sync::edges::Edges;
use crate::usage::MeshUsage;

/// Longest wait until this node has applied the index in `x-min-index`.
const MIN_INDEX_TIMEOUT: Duration = Duration::from_secs(2);

/// Says whether a set of declared resources can be used, and everything that is wrong with it. This crate does not know what is in them.
pub type Validate = Arc<dyn Fn(&Proposal) -> Result<(), Vec<Problem>> + Send + Sync>;

/// Says whether the policy of a key can be used.
pub type ValidatePolicy = Arc<dyn Fn(&[u8]) -> Result<(), Vec<Problem>> + Send + Sync>;

/// What the admin API works with.
pub struct AdminParts {
    /// How changes get agreed on.
    pub proposer: Proposer,
    /// The agreed state.
    pub published: Published,
    /// Other control nodes.
    pub peers: Arc<Peers>,
    /// Edges of all nodes.
    pub edges: Edges,
    /// Health of this node's region and the others; empty until the node has a place in a cluster.
    pub fleet: Arc<OnceLock<FleetService>>,
    /// The usage totals of the mesh; `None` on a node without a disk.
    pub usage: Option<MeshUsage>,
    /// The list of single requests.
    pub requests: MeshRequests,
    /// Who may do what.
    pub access: Access,
    /// Rules of declared things.
    pub validate: Validate,
    /// Rules of keys.
    pub validate_policy: ValidatePolicy,
    /// Finds the restrictions that do not do what they say.
    pub audit: tidegate_spec::fault::AuditResources,
    /// Reads what a resource does with secrets, and what it leaves unrestricted.
    pub inspect: Inspect,
    /// Seals providers' credentials; without it none can be put.
    pub keyring: Option<PublicKeyring>,
    /// The secret with which clients' keys are hashed; edges have the same.
    pub pepper: Option<SecretString>,
    /// Version of this build.
    pub build: String,
    /// The node's clock.
    pub clock: Clock,
    /// Owns the connections' tasks.
    pub tasks: Tasks,
}

/// The admin API of one node. Clones share everything.
#[derive(Clone)]
pub struct Admin {
    parts: Arc<AdminParts>,
    sign_ins: Arc<sign_ins::Pending>,
    last_audit: Arc<faults::LastAudit>,
    last_directory: Arc<people::LastDirectory>,
    /// Set if the only edge runs in this process.
    embedded: Option<Arc<Embedded>>,
    /// `None` without Raft.
    standing: Option<Arc<Standing>>,
}

/// Serves until the admin's tasks are asked to stop or the listener is closed.
pub async fn serve(admin: Admin, listener: Arc<dyn Accept>) {
    let AdminParts { access, published, tasks, .. } = &*admin.parts;
    let published = published.clone();
    let add_index = move |mut response: Response| {
        response.headers_mut().insert("x-index", published.load().applied().into());
        std::future::ready(response)
    };
    let router = routes::all().with_state(admin.clone()).into_router(access.clone()).layer(map_response(add_index));
    tidegate_admin::serve(router, listener, ServerLimits::ADMIN, tasks.clone()).await;
}

impl Admin {
    /// An API over these parts.
    pub fn new(parts: AdminParts) -> Admin {
        Admin {
            parts: Arc::new(parts),
            sign_ins: Arc::default(),
            last_audit: Arc::default(),
            last_directory: Arc::default(),
            embedded: None,
            standing: None,
        }
    }

    pub(crate) fn with_standing(self, standing: Arc<Standing>) -> Self {
        Self { standing: Some(standing), ..self }
    }

    /// See [`Standing::fence`].
    fn fence(&self) -> Option<String> {
        self.standing.as_ref()?.fence()
    }

    /// Whether this node's disk is nearly full.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.parts.proposer.agreement().room() == tidegate_consensus::Room::None
    }

    /// The routes, for clients in this process.
    pub fn in_process(&self) -> InProcess {
        routes::api().with_state(self.clone()).in_process()
    }

    /// Adds a line to the audit log for something that changes no resource.
    pub async fn audit(&self, actor: &str, action: &str) -> Result<(), AdminError> {
        let request_id = format!("note-{:032x}", fastrand::u128(..));
        let body = command::Body::Note(Note { action: action.to_owned() });
        let command = Command { actor: actor.to_owned(), request_id, body: Some(body), ..Command::default() };
        self.parts.proposer.submit(command).await?;
        Ok(())
    }

    pub(crate) fn upgrades(&self) -> Upgrades {
        Upgrades::new(self.parts.proposer.clone(), self.parts.published.clone(), self.parts.edges.clone())
    }

    pub(crate) fn hears_leader(&self) -> bool {
        self.parts.proposer.agreement().status().hears_leader()
    }

    /// The state that a read may be served from.
    async fn read(&self, consistency: Consistency) -> Result<Arc<State>, AdminError> {
        if let Some(index) = consistency.min_index
            && timeout(MIN_INDEX_TIMEOUT, self.parts.published.reached(index)).await.is_err()
        {
            let has = self.parts.published.load().applied();
            return Err(AdminError::unavailable(
                "behind",
                format!("this node has index {has}, not yet {index}: ask again, or ask another"),
            ));
        }
        if let Some(why) = self.fence().filter(|_| !consistency.stale) {
            return Err(SubmitError::Stopped(why).into());
        }
        let agreement = self.parts.proposer.agreement();
        if !consistency.stale
            && let Err(error) = agreement.read_barrier().await
        {
            let status = agreement.status();
            if status.role == tidegate_consensus::Role::Removed {
                return Err(SubmitError::Removed(status.cluster_id).into());
            }
            let help = "Try again, and see `tidegate control status`. In the admin API, `?stale=true` reads this node's own copy";
            return Err(AdminError::unavailable("no_leader", format!("this control node may be out of date: {error}. {help}")));
        }
        Ok(self.parts.published.load())
    }

    /// Gets a command agreed on in the client's name.
    async fn write(&self, context: &WriteContext, body: command::Body) -> Result<Applied, SubmitError> {
        if let Some(why) = self.fence() {
            return Err(SubmitError::Stopped(why));
        }
        let applied = self.parts.proposer.submit(self.command(context, body)).await?;
        if let Some(client) = &context.client {
            client.log_change(applied.revision, self.changed_by(&context.request_id));
        }
        self.wait_for_embedded_edge(applied.revision).await;
        Ok(applied)
    }

    /// The resources of a request that was just applied, as `KIND/NAME`.
    fn changed_by(&self, request_id: &str) -> String {
        let state = self.parts.published.load();
        let entry = state.audit().entries().rev().take(100).find(|entry| entry.request_id == request_id);
        let ids = entry.iter().flat_map(|entry| &entry.changes).filter_map(|change| change.id.as_ref());
        tidegate_admin::words::list(&ids.map(|id| format!("{}/{}", id.kind, id.name)).collect::<Vec<_>>(), 20)
    }

    fn command(&self, context: &WriteContext, body: command::Body) -> Command {
        Command {
            actor: context.principal.name.clone(),
            reason: context.reason.clone(),
            request_id: context.request_id.clone(),
            request_digest: context.digest.clone(),
            body: Some(body),
            ..Command::default()
        }
    }
}
