//! Implements each step of [`admit`] for a client's MCP message.

use std::sync::Arc;

use tidegate_ledger::Money;
use tidegate_routing::Plan;
use tidegate_wire::Texts;
use tidegate_wire::mcp::message::{CALL, HEADER_MISMATCH, INVALID_REQUEST, LIST, Message, Object, PARAM, decode_header, encode_header};

use super::attempt::{self, Attempt};
use super::client::{Client, Server};
use super::failure::{Failure, Result};
use super::guard::{self, MessageGuard};
use super::tools::not_allowed;
use super::upstream::Headers;
use crate::active_config::auth::Account;
use crate::error::EdgeError;
use crate::pipeline::admit::{Admissible, Permit, Subject, admit};
use crate::spend::quota::{FixedDemand, ReservationGuard};

/// A message that may be sent.
pub(super) struct Cleared {
    pub(super) permit: Permit,
    pub(super) attempt: Attempt,
    pub(super) guard: MessageGuard,
    /// The client's `Mcp-Param-*` headers. They repeat arguments, so they have the same placeholders.
    pub(super) headers: Headers,
}

/// Admits a request of the client, and edits its message.
pub(super) async fn clear(client: &Arc<Client>, server: &Server, message: Option<&mut Message>) -> Result<Cleared> {
    let kind = message.as_deref().map_or(Kind::Reply, Kind::of);
    let mut params = Vec::new();
    let has_params = message.is_some() && kind != Kind::Protocol;
    for (name, value) in client.head.fields.iter().filter(|(name, _)| has_params && name.starts_with(PARAM.as_bytes())) {
        let name = String::from_utf8_lossy(name).into_owned();
        let value =
            decode_header(value).ok_or_else(|| Failure::invalid(HEADER_MISMATCH, format!("The header `{name}` is not UTF-8 text.")))?;
        params.push((name, value));
    }
    let mut outgoing = Outgoing { client, server, account: Arc::clone(&client.account), kind, message, params };
    let mut admitted = admit(&mut outgoing).await.map_err(|failure| failure.about(&server.target))?;
    let permit = admitted.permit;
    let guard = admitted.guard.take();
    let attempt = match (kind, &outgoing.message) {
        (Kind::Call, Some(message)) => Box::pin(Attempt::recorded(client, server, message, admitted)).await?,
        (Kind::Protocol, _) => Attempt::observed(client, server, admitted.route)?,
        _ => Attempt::Unobserved,
    };
    let headers = outgoing.params.into_iter().map(|(name, value)| (name, encode_header(&value))).collect();
    Ok(Cleared { permit, attempt, guard: MessageGuard::for_responses(guard), headers })
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Work for the server: a tool call, a read of a resource, or any method that is not known here.
    Call,
    /// A handshake, a ping or a list.
    Protocol,
    /// Asks for a stream of notifications.
    Listen,
    /// Expects no response.
    Reply,
}

impl Kind {
    pub(super) fn of(message: &Message) -> Self {
        match message.method.as_str() {
            _ if message.request_id().is_none() => Self::Reply,
            "initialize" | "server/discover" | "ping" | "logging/setLevel" => Self::Protocol,
            LIST | "prompts/list" | "resources/list" | "resources/templates/list" => Self::Protocol,
            "subscriptions/listen" => Self::Listen,
            _ => Self::Call,
        }
    }
}

struct Outgoing<'a> {
    client: &'a Client,
    server: &'a Server,
    account: Arc<Account>,
    kind: Kind,
    /// `None` for `GET` and `DELETE`.
    message: Option<&'a mut Message>,
    params: Headers,
}

impl Admissible for Outgoing<'_> {
    type Route = Box<Plan>;
    type Error = Box<Failure>;

    fn apply_policy(&mut self) -> Result<()> {
        let (Some(message), access, name) = (&self.message, self.client.access(), self.server.name()) else { return Ok(()) };
        if message.method == CALL && !access.may_call(name, &message.tool()?) {
            return Err(not_allowed(self.server, &message.tool()?));
        }
        if !is_about_tools(message) && !access.may_use_all(name) {
            return Err(not_allowed(self.server, "*"));
        }
        Ok(())
    }

    fn subject(&self) -> Subject<'_> {
        let Client { worker, state, principal, id, .. } = self.client;
        let model = Some(&self.server.target.model);
        Subject {
            worker,
            state,
            principal,
            account: &self.account,
            id,
            client: self.client.address,
            model,
            data_regions: &self.account.restrictions.preferences.data_regions,
            headers: &self.client.head.fields,
            call: None,
            is_handshake: self.kind == Kind::Protocol,
        }
    }

    fn charge_to(&mut self, account: Arc<Account>) {
        self.account = account;
    }

    async fn texts(&mut self) -> Result<Texts> {
        let Some(message) = &self.message else { return Ok(Texts::default()) };
        let mut document = message.outcome.clone();
        if let Some(params) = &message.params {
            document.set("params", params);
        }
        if self.kind == Kind::Protocol && message.params.as_ref().is_some_and(|params| params.has(CURSOR)) {
            document.edit("params", |params| params.retain(|name| name != CURSOR));
        }
        document.set("headers", &self.params);
        guard::texts_of(&document).await.ok_or_else(too_deep)
    }

    async fn replace_texts(&mut self, edited: Texts) -> Result<()> {
        let Some(message) = &mut self.message else { return Ok(()) };
        let mut document = guard::object_of(edited).await.ok_or_else(too_deep)?;
        if let Some(cursor) = message.params.as_ref().and_then(|params| params.raw(CURSOR)).filter(|_| self.kind == Kind::Protocol) {
            document.edit("params", |params| params.set(CURSOR, cursor));
        }
        message.params = document.get("params");
        self.params = document.get("headers").unwrap_or_default();
        document.retain(|name| name == "result" || name == "error");
        message.outcome = document;
        Ok(())
    }

    async fn reserve(&mut self) -> Result<ReservationGuard> {
        let Client { state, principal, id, timeout, .. } = self.client;
        let quotas = &self.client.shared().spend.quotas;
        if self.kind != Kind::Call {
            return Ok(ReservationGuard::nothing(quotas));
        }
        let model = state.model(self.server.model);
        let provider = Some(self.server.name());
        let price = Money::from_picodollars(model.ceiling.request.into());
        let demand = FixedDemand {
            model: model.as_limited(""),
            provider,
            price,
            tokens: (0, 0),
            id,
            timeout: *timeout,
            max_wait: crate::spend::quota::max_wait(*timeout),
        };
        Ok(quotas.reserve_fixed(principal, &self.account, demand).await.map_err(EdgeError::from)?)
    }

    fn route(&mut self) -> Result<Box<Plan>> {
        attempt::plan(self.client, self.server)
    }
}

/// Whether a client needs it who may use only some tools.
fn is_about_tools(message: &Message) -> bool {
    match message.method.as_str() {
        _ if message.request_id().is_none() => true,
        CALL | LIST | "initialize" | "server/discover" | "ping" | "logging/setLevel" => true,
        "subscriptions/listen" => !message.param::<Object>("notifications").unwrap_or_default().has("resourceSubscriptions"),
        _ => false,
    }
}

fn too_deep() -> Box<Failure> {
    Failure::invalid(INVALID_REQUEST, "The message is nested too deeply for guardrails to check it.")
}

/// The server has issued a list's cursor, and it may look like a token.
const CURSOR: &str = "cursor";
