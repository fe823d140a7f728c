//! Relays the paths that an operator has listed for a pass-through provider. Bodies are neither read nor changed, and nothing is retried.

mod response;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method};
use tidegate_http::Head;
use tidegate_ledger::{Money, Rate};
use tidegate_routing::{AttemptEnd, AttemptPlan, Intent, ModelIndex, Needs, Plan, Timestamp};
use tidegate_runtime::client_address::ClientAddress;
use tidegate_runtime::paths::decoded;
use tidegate_wire::{Api, ErrorType, FailureKind, RequestError, Texts};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::active_config::auth::{Account, Principal};
use crate::active_config::state::RoutingState;
use crate::config::PassThrough;
use crate::context::{Arrived, RequestedNames, RoutePrice};
use crate::error::EdgeError;
use crate::net::public_url::base_url;
use crate::net::reply::Reply;
use crate::net::request::{ConnectionInfo, Request};
use crate::pipeline::admit::{Admissible, Subject, admit};
use crate::pipeline::attempt;
use crate::pipeline::generation::{LONGEST_READ, LONGEST_READ_IN_DRAIN};
use crate::pipeline::model_name::no_route;
use crate::pipeline::receive::{Received, Sender, receive};
use crate::pipeline::relayed::{Relayed, RelayedRequest};
use crate::records::times::Times;
use crate::spend::quota::{FixedDemand, ReservationGuard};
use crate::traffic::failure::{AttemptFailure, seen};
use crate::worker::Worker;
use response::Upstream;

/// Serves `/pass-through/NAME/PATH`. `is_own` says whether a path at the vendor is one that the gateway serves itself.
pub(crate) async fn respond(
    worker: &Arc<Worker>,
    connection: &ConnectionInfo,
    arrived: Arrived,
    request: Request,
    is_own: fn(&str) -> bool,
) -> Result<Reply, EdgeError> {
    let shared = &worker.shared;
    let arrived = Arrived { api: Api::PassThrough, ..arrived };
    let Received { state, principal, account, head, hints, body, request_bytes: _, received, complete, timeout, place } =
        receive(worker, Sender::Client(connection), Api::PassThrough, request).await.map_err(|not_received| {
            shared.rejected(&arrived, not_received.1.as_deref(), None, &not_received.0);
            not_received.0
        })?;
    let rejected = |error: &EdgeError| shared.rejected(&arrived, Some(&principal), None, error);
    let route = Route::of(&state, &principal, &account, &head, is_own).inspect_err(rejected)?;
    let deadline = received + timeout;
    let mut call = Call {
        worker,
        state: &state,
        principal: &principal,
        account,
        id: &arrived.id,
        client: arrived.client,
        head: &head,
        route: &route,
        deadline,
        timeout,
    };
    let admitted = admit(&mut call).await.inspect_err(rejected)?;
    let account = call.account;
    let request = RelayedRequest {
        worker,
        state: &state,
        principal: &principal,
        account: &account,
        arrived,
        headers: &head.fields,
        hints,
        model: route.model,
        names: RequestedNames::default(),
        body: &body,
        prompt_tokens: 0,
        route_price: Some(route.price),
        times: Times::of(received, complete),
        deadline,
        place,
    };
    let mut relayed = Relayed::begin(request, admitted);
    let attempt = match relayed.attempt().await {
        Ok(attempt) => attempt,
        Err(error) => return Ok(relayed.reject(&error)),
    };
    let own_url =
        format!("{}{}/{}", base_url(&shared.config, connection, &head).unwrap_or_default(), Api::PassThrough.path(), route.provider);
    let left = deadline.since(relayed.generation.now());
    let is_shortened = timeout < state.config.defaults.deadline();
    let silence = state.config.defaults.deadline.unwrap_or(Plan::MAX_SILENCE);
    // A client's own short timeout must not open the circuit breaker for everyone. It ends only the client's wait.
    let (send_timeout, timed_out) =
        if is_shortened { (left + LONGEST_READ, AttemptEnd::Cancelled) } else { (left.min(silence), AttemptEnd::FirstTokenTimeout) };
    let call = async move {
        let sent = tokio::time::timeout(send_timeout, Box::pin(send(&relayed, &attempt, &head, &route.uri, &body))).await;
        match sent
            .unwrap_or_else(|_| Err(AttemptFailure::of(timed_out, seen(FailureKind::Timeout, "the provider did not respond in time"))))
        {
            Ok(upstream) => response::relay(relayed, &attempt, upstream, &own_url),
            Err(failure) => relayed.fail(attempt, failure).await,
        }
    };
    let reply = outliving_client(worker, call);
    let late = |_| EdgeError::Policy { error_type: ErrorType::Timeout, reason: "deadline", message: TOO_LATE.to_owned() };
    let reply = if is_shortened { tokio::time::timeout(left, reply).await.map_err(late)? } else { reply.await };
    reply.ok_or_else(EdgeError::drained)
}

const TOO_LATE: &str = "The provider did not respond within `x-request-timeout`. The call continues, and is charged if it succeeds.";

/// Runs `call` to its end also if the client leaves, because only the vendor's status says whether it is billed.
async fn outliving_client(worker: &Arc<Worker>, call: impl Future<Output = Reply> + Send + 'static) -> Option<Reply> {
    let (mut sender, receiver) = oneshot::channel();
    let own = Arc::clone(worker);
    worker.spawn_detached(&Handle::current(), "pass-through-call", async move {
        let mut call = pin!(call);
        tokio::select! {
            reply = &mut call => drop(sender.send(reply)),
            () = sender.closed() => {
                if own.draining.or(call.as_mut()).await.is_none() && !own.draining.is_over() {
                    drop(tokio::time::timeout(LONGEST_READ_IN_DRAIN, call).await);
                }
            }
        }
    });
    receiver.await.ok()
}

async fn send(relayed: &Relayed, attempt: &AttemptPlan, head: &Head, uri: &str, body: &Bytes) -> Result<Upstream, Box<AttemptFailure>> {
    let state = &relayed.generation.context.state;
    let target = state.target(attempt.endpoint);
    let mut http_client = relayed.http_client(attempt, state.credential_name(attempt.credential))?;
    http_client.on_sent = relayed.on_sent();
    http_client.headers = forwarded_headers(head);
    http_client.headers.retain(|(name, _)| target.provider.headers.iter().all(|(own, _)| own != name));
    // The pool sends a request again if a kept-alive connection closes without a response.
    let origin = if head.method == Method::GET { &target.provider.origin } else { target.provider.unpooled() };
    let opened = http_client.open(origin, head.method.clone(), uri, Some(body.clone()).filter(|body| !body.is_empty())).await;
    response::accept(opened.map_err(|error| attempt::not_inquired(&error, target))?)
}

/// A listed route of a provider that the client is granted.
struct Route {
    provider: String,
    model: ModelIndex,
    /// From the root of the vendor's host, with the query.
    uri: String,
    price: RoutePrice,
}

impl Route {
    fn of(
        state: &RoutingState,
        principal: &Principal,
        account: &Account,
        head: &Head,
        is_own: fn(&str) -> bool,
    ) -> Result<Self, EdgeError> {
        let below = head.path().strip_prefix(Api::PassThrough.path()).and_then(|below| below.strip_prefix('/')).unwrap_or_default();
        let (name, path) = below.split_at(below.find('/').unwrap_or(below.len()));
        let is_granted = |config: &PassThrough| {
            account.workspace.as_deref() == Some(&config.workspace)
                && !principal.public_id.is_empty()
                && config.keys.iter().any(|id| **id == *principal.public_id)
        };
        let provider = state.config.providers.iter().find(|provider| provider.info.slug == name);
        let granted = provider.and_then(|provider| Some((provider, provider.pass_through.as_ref().filter(|config| is_granted(config))?)));
        let model = state.snapshot.model(&format!("pass-through/{name}"));
        let endpoint = model.and_then(|model| state.snapshot.endpoints_of(model).first());
        let (Some((provider, config)), Some(model), Some(endpoint)) = (granted, model, endpoint) else {
            return Err(denied(format!(
                "This API key has no grant for a pass-through provider `{name:.64}`. Ask an operator to add the key's ID `{}` to \
                 `pass_through.keys` of a provider in the key's own workspace.",
                principal.counted_as()
            )));
        };
        if provider.shares_account_with(&state.config.providers).is_some() {
            return Err(denied(format!(
                "The credential of `{name}` also serves other workspaces. An operator must give this provider a dedicated credential."
            )));
        }
        if !PassThrough::is_plain(path) {
            let message = "the path may have only letters, digits and `-._~:@=,` in segments that are not empty and do not end in a dot";
            return Err(RequestError::invalid("path", message).into());
        }
        let mut uri = format!("{}{path}", state.target(*endpoint).provider.origin.base_path);
        if is_own(&uri) {
            return Err(denied(format!(
                "`{path:.100}` is an API that the gateway serves itself, so pass-through would bypass its prices and guardrails."
            )));
        }
        let route = config.route(&head.method, path);
        let route = route.ok_or_else(|| denied(format!("`{} {path:.100}` is not among the routes of `{name}`.", head.method)))?;
        let mut names = head.query().split(['&', ';']).map(|pair| decoded(pair.split('=').next().unwrap_or_default()).to_ascii_lowercase());
        if let Some(name) = names.find(|name| name.starts_with(['$', '_']) || SELECT_ACCOUNT.contains(&name.as_str())) {
            let message = format!("the query parameter `{name:.64}` could select another account or method. Leave it out");
            return Err(RequestError::invalid("query", message).into());
        }
        if !head.query().is_empty() {
            uri.extend(["?", head.query()]);
        }
        if route.price.is_none() && state.config.defaults.refuse_unpriced {
            return Err(denied("This route has no `price`, and this gateway rejects unpriced requests.".to_owned()));
        }
        let per_call = |micro_dollars: u64| RoutePrice::PerCall(Rate::from_picodollars(micro_dollars.saturating_mul(1_000_000)));
        let price = route.price.map_or(RoutePrice::Unknown, per_call);
        Ok(Self { provider: name.to_owned(), model, uri, price })
    }
}

struct Call<'a> {
    worker: &'a Arc<Worker>,
    state: &'a Arc<RoutingState>,
    principal: &'a Arc<Principal>,
    account: Arc<Account>,
    id: &'a Arc<str>,
    client: ClientAddress,
    head: &'a Head,
    route: &'a Route,
    deadline: Timestamp,
    timeout: Duration,
}

impl Admissible for Call<'_> {
    type Route = Box<Plan>;
    type Error = EdgeError;

    /// Rejects what cannot be enforced without reading the call. The plan enforces residency and retention.
    fn apply_policy(&mut self) -> Result<(), EdgeError> {
        let Account { rules, restrictions, limits, .. } = &*self.account;
        let has_budget = || {
            let model = self.state.model(self.route.model).as_limited("");
            let provider = &self.route.provider;
            limits.as_ref().is_some_and(|limits| !limits.select_spend(model, Some(provider)).is_empty())
        };
        let reason = if rules.as_ref().is_some_and(|rules| rules.guardrails.is_some()) {
            "guardrails, which cannot read a pass-through call"
        } else if restrictions.limits_models() {
            "a list of models, and a pass-through call can name any model"
        } else if self.route.price == RoutePrice::Unknown && has_budget() {
            "a budget, and this route has no `price`"
        } else {
            return Ok(());
        };
        Err(denied(format!("This API key has {reason}.")))
    }

    fn subject(&self) -> Subject<'_> {
        let Self { worker, state, principal, account, id, .. } = self;
        let model = Some(&self.state.model(self.route.model).slug);
        Subject {
            worker,
            state,
            principal,
            account,
            id,
            client: self.client,
            model,
            data_regions: &account.restrictions.preferences.data_regions,
            headers: &self.head.fields,
            call: None,
            is_handshake: false,
        }
    }

    fn charge_to(&mut self, account: Arc<Account>) {
        self.account = account;
    }

    async fn texts(&mut self) -> Result<Texts, EdgeError> {
        Err(denied("Guardrails cannot read a pass-through call.".to_owned()))
    }

    async fn replace_texts(&mut self, _: Texts) -> Result<(), EdgeError> {
        Ok(())
    }

    async fn reserve(&mut self) -> Result<ReservationGuard, EdgeError> {
        let model = self.state.model(self.route.model);
        let provider = Some(self.route.provider.as_str());
        let demand = FixedDemand {
            model: model.as_limited(""),
            provider,
            price: if let RoutePrice::PerCall(rate) = self.route.price { rate.times(1) } else { Money::ZERO },
            tokens: (0, 0),
            id: self.id,
            timeout: self.timeout,
            max_wait: crate::spend::quota::max_wait(self.timeout),
        };
        Ok(self.worker.shared.spend.quotas.reserve_fixed(self.principal, &self.account, demand).await?)
    }

    fn route(&mut self) -> Result<Box<Plan>, EdgeError> {
        let intent = Intent {
            preferences: Arc::clone(&self.account.restrictions.preferences),
            is_shortened: self.timeout < self.state.config.defaults.deadline(),
            max_silence: self.state.config.defaults.deadline,
            needs: Needs { buffered: true, ..Needs::default() },
            max_attempts: 1,
            ..Intent::new(self.route.model, self.deadline, fastrand::u64(..))
        };
        let models = || vec![self.state.model(self.route.model).slug.to_string()];
        Plan::new(&self.state.snapshot, intent).map(Box::new).map_err(|why| no_route(self.state, why, models(), None))
    }
}

/// Of the client's headers, only these are sent: no key, and none that selects an account or overrides the method.
fn forwarded_headers(head: &Head) -> Vec<(HeaderName, HeaderValue)> {
    let names = ["content-type", "accept", "range", "idempotency-key", "openai-beta", "anthropic-beta", "anthropic-version"];
    let header = |name| Some((HeaderName::from_static(name), HeaderValue::from_bytes(head.fields.get(name)?).ok()?));
    names.into_iter().filter_map(header).collect()
}

fn denied(message: String) -> EdgeError {
    EdgeError::Policy { error_type: ErrorType::PermissionDenied, reason: "pass_through_denied", message }
}

const SELECT_ACCOUNT: [&str; 6] = ["key", "api-key", "api_key", "apikey", "access_token", "subscription-key"];
