//! One HTTP request of an MCP client, and the servers that it can name.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_http::Head;
use tidegate_routing::{EndpointIndex, ModelIndex, Timestamp};
use tidegate_runtime::client_address::ClientAddress;
use tidegate_wire::{ErrorType, Task};

use super::access::Access;
use super::failure::{Failure, Result};
use crate::active_config::auth::{Account, Principal};
use crate::active_config::state::{RoutingState, Target};
use crate::context::Stamp;
use crate::pipeline::authentication::credential_of;
use crate::pipeline::load_shedding::InFlight;
use crate::shared::Shared;
use crate::storage::Name;
use crate::worker::Worker;

/// Lives until the response has ended.
pub(super) struct Client {
    pub(super) worker: Arc<Worker>,
    pub(super) state: Arc<RoutingState>,
    pub(super) principal: Arc<Principal>,
    pub(super) account: Arc<Account>,
    pub(super) head: Box<Head>,
    /// `gen-…`.
    pub(super) id: Arc<str>,
    pub(super) address: ClientAddress,
    pub(super) stamp: Stamp,
    pub(super) received: Timestamp,
    /// When the last byte of the body was read.
    pub(super) complete: Timestamp,
    pub(super) timeout: Duration,
    /// Its place among the requests in flight, until a generation takes it over.
    pub(super) place: Mutex<Option<InFlight>>,
}

/// A configured MCP server.
#[derive(Clone)]
pub(super) struct Server {
    pub(super) model: ModelIndex,
    pub(super) endpoint: EndpointIndex,
    pub(super) target: Arc<Target>,
}

impl Client {
    pub(super) fn shared(&self) -> &Shared {
        &self.worker.shared
    }

    pub(super) fn now(&self) -> Timestamp {
        Timestamp(self.shared().clock.micros())
    }

    pub(super) fn deadline(&self) -> Timestamp {
        self.received + self.timeout
    }

    pub(super) fn time_left(&self) -> Duration {
        self.deadline().since(self.now())
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.head.fields.text(name)
    }

    /// The client's JWT. An API key is none, and never leaves the edge.
    pub(super) fn token(&self) -> Option<&[u8]> {
        credential_of(self.shared(), &self.head.fields, None).filter(|_| self.principal.is_person() && !self.principal.is_personal_key)
    }

    /// Whether a generation counts and logs this request.
    pub(super) fn has_record(&self) -> bool {
        self.place.lock().is_none()
    }

    /// Says what happened, for `explain`.
    pub(super) fn note(&self, note: String) {
        self.shared().records.notes.add(&self.id, note);
    }

    /// A key or a name in the storage that belongs to this client alone.
    pub(super) fn derive(&self, parts: &[&str]) -> Name {
        let own = ["mcp", self.account.organisation.as_deref().unwrap_or_default(), self.principal.counted_as()];
        self.shared().storage.derive(&own.iter().chain(parts).map(|part| part.as_bytes()).collect::<Vec<_>>())
    }

    pub(super) fn access(&self) -> Access<'_> {
        Access(self.account.rules.as_ref().map_or(&[], |rules| &rules.mcp_tools))
    }

    /// The servers of which the client may use anything.
    pub(super) fn servers(&self) -> Vec<Server> {
        let providers = self.state.config.providers.iter().filter(|provider| provider.token_exchange.is_none() || self.token().is_some());
        providers.filter_map(|provider| self.find(&provider.info.slug)).collect()
    }

    /// A server that the client may not use looks like one that does not exist.
    pub(super) fn server(&self, name: &str) -> Result<Server> {
        self.find(name).ok_or_else(|| {
            let names = self.servers().iter().map(Server::name).collect::<Vec<_>>().join("`, `");
            let help = match names.is_empty() {
                true => "It may use none: the operator sets `service: mcp` and `rules.mcp_tools`.".to_owned(),
                false => format!("It may use `{names}`."),
            };
            let message = format!("There is no MCP server `{name:.64}` for this API key. {help}");
            Failure::of(ErrorType::NotFound, "mcp_server_not_found", message)
        })
    }

    fn find(&self, name: &str) -> Option<Server> {
        let model = self.state.snapshot.model(&format!("mcp/{name}")).filter(|model| self.state.model(*model).serves(Task::Tools))?;
        let endpoint = *self.state.snapshot.endpoints_of(model).first()?;
        let server = Server { model, endpoint, target: Arc::clone(self.state.target(endpoint)) };
        (server.name() == name && self.access().may_reach(name)).then_some(server)
    }
}

impl Server {
    #[expect(clippy::misnamed_getters, reason = "a server is named by its slug; `info.name` is a title")]
    pub(super) fn name(&self) -> &str {
        &self.target.provider.info.slug
    }

    pub(super) fn url(&self) -> &str {
        &self.target.provider.info.base_url
    }
}
