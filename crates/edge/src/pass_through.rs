//! Relays the paths that an operator has listed for a pass-through provider. Bodies are neither read nor changed, and nothing is retried.

mod response;

use std::sync::Arc;
use std::time::Duration;

use http::{HeaderName, HeaderValue, Method};
use tidegate_http::Head;
use tidegate_ledger::Money;
use tidegate_routing::{AttemptEnd, Intent, ModelIndex, Needs, Next, Plan, Timestamp};
use tidegate_runtime::paths::decoded;
use tidegate_wire::{Api, ErrorType, FailureKind, RequestError, Texts};

use crate::active_config::auth::{Account, Caller};
use crate::active_config::inquiry::Inquiry;
use crate::active_config::state::RoutingState;
use crate::config::PassThrough;
use crate::context::Arrived;
use crate::error::{EdgeError, FailedAttempts};
use crate::health::failure::{AttemptFailure, seen};
use crate::net::reply::Reply;
use crate::net::request::{ConnectionInfo, Request};
use crate::pipeline::admit::{Admissible, Admitted, Subject, admit};
use crate::pipeline::receive::{Received, Sender, receive};
use crate::pipeline::relayed::Relayed;
use crate::pipeline::{attempt, refuse};
use crate::records::times::Times;
use crate::spend::quota::{FixedDemand, ReservationGuard};
use crate::worker::Worker;

/// Serves `/pass-through/NAME/PATH`. `is_own` says whether a path at the vendor is one that the gateway serves itself.
pub(crate) async fn respond(
    worker: &Arc<Worker>,
    connection: &ConnectionInfo,
    arrived: Arrived,
    request: Request,
    is_own: fn(&str) -> bool,
) -> Result<Reply, EdgeError> {
    let (shared, arrived) = (&worker.shared, Arrived { api: Api::PassThrough, ..arrived });
    let Received { state, caller, account, head, hints, body, request_bytes, received, complete, timeout, place } =
        receive(worker, Sender::Client(connection), Api::PassThrough, request).await.map_err(|not_received| {
            shared.rejected(&arrived, not_received.1.as_deref(), None, &not_received.0);
            not_received.0
        })?;
    let rejected = |error: &EdgeError| shared.rejected(&arrived, Some(&caller), None, error);
    let route = Route::of(&state, (&caller, &account), &head, is_own).inspect_err(rejected)?;
    let deadline = received + timeout;
    let mut call = Call { worker, state: &state, caller: &caller, account, id: &arrived.id, route: &route, deadline, timeout };
    let Admitted { route: plan, held, .. } = admit(&mut call).await.inspect_err(rejected)?;
    let (account, times, headers) = (call.account, Times::of(received, complete), &head.fields);
    let (state, caller, account, model) = (&state, &caller, &*account, route.model);
    let relayed =
        Relayed { worker, state, caller, account, arrived, headers, hints, model, request_bytes, prompt_tokens: 0, times, deadline, place };
    let (mut generation, mut failures) = (relayed.begin(Some(plan), held), FailedAttempts::new());
    let next = generation.next();
    if let Some(Next::Attempt(attempt)) = next {
        generation.sent(None);
        let sent = async {
            let provider = &state.target(attempt.endpoint).provider;
            let mut inquiry =
                Inquiry::of(&worker.pool, provider, &state.config.providers, shared.clock.unix_seconds()).ok_or_else(|| {
                    AttemptFailure::of(AttemptEnd::Unauthorized, seen(FailureKind::Unauthorized, "it has no usable credential"))
                })?;
            inquiry.headers = forwarded_headers(&head);
            inquiry.headers.retain(|(name, _)| provider.headers.iter().all(|(own, _)| own != name));
            // The pool sends a request again if a kept-alive connection closes without a response.
            let origin = if head.method == Method::GET { &provider.origin } else { provider.unpooled() };
            let opened = inquiry.open(origin, head.method.clone(), &route.uri, Some(body).filter(|body| !body.is_empty())).await;
            response::accept(opened.map_err(|error| attempt::not_inquired(&error, state.target(attempt.endpoint)))?)
        };
        let timed_out =
            |_| Err(AttemptFailure::of(AttemptEnd::FirstTokenTimeout, seen(FailureKind::Timeout, "the provider did not respond in time")));
        match tokio::time::timeout(timeout, Box::pin(sent)).await.unwrap_or_else(timed_out) {
            Ok(upstream) => return Ok(response::relay(generation, upstream, route.price)),
            Err(mut failure) => {
                // A client's own short timeout must not open the circuit breaker for everyone.
                if failure.end == AttemptEnd::FirstTokenTimeout && timeout < state.config.defaults.deadline {
                    failure.end = AttemptEnd::Cancelled;
                }
                attempt::note(&mut generation, &mut failures, (attempt, failure));
            }
        }
    }
    let (models, id) = (vec![state.model(model).slug.to_string()], Arc::clone(&generation.context.arrived.id));
    let error = failures.exhausted(next, models, generation.now());
    Ok(refuse(&mut generation, &error).with_id(&id))
}

/// A listed route of a provider that the caller is granted.
struct Route {
    provider: String,
    model: ModelIndex,
    /// From the root of the vendor's host, with the query.
    uri: String,
    price: Option<Money>,
}

impl Route {
    fn of(state: &RoutingState, (caller, account): (&Caller, &Account), head: &Head, is_own: fn(&str) -> bool) -> Result<Self, EdgeError> {
        let below = head.path().strip_prefix(Api::PassThrough.path()).and_then(|below| below.strip_prefix('/')).unwrap_or_default();
        let (name, path) = below.split_at(below.find('/').unwrap_or(below.len()));
        let is_granted = |config: &PassThrough| {
            account.workspace.as_deref() == Some(&config.workspace)
                && !caller.public_id.is_empty()
                && config.keys.iter().any(|id| **id == *caller.public_id)
        };
        let provider = state.config.providers.iter().find(|provider| provider.info.slug == name);
        let granted = provider.and_then(|provider| Some((provider, provider.pass_through.as_ref().filter(|config| is_granted(config))?)));
        let model = state.snapshot.model(&format!("pass-through/{name}"));
        let endpoint = model.and_then(|model| state.snapshot.endpoints_of(model).first());
        let (Some((provider, config)), Some(model), Some(endpoint)) = (granted, model, endpoint) else {
            return Err(denied(format!(
                "This API key has no grant for a pass-through provider `{name:.64}`. An operator adds its ID `{}` to `pass_through.keys`, for the \
                 key's own workspace.",
                caller.counted_as()
            )));
        };
        if provider.shares_account_with(&state.config.providers).is_some() {
            return Err(denied(format!("The credential of `{name}` also serves another workspace. An operator must give each its own.")));
        }
        if !PassThrough::is_plain(path) {
            let message = "the path may have only letters, digits and `-._~:@=,` in segments that are not empty and do not end in a dot";
            return Err(RequestError::invalid("path", message).into());
        }
        let mut uri = format!("{}{path}", state.target(*endpoint).provider.origin.base_path);
        if is_own(&uri) {
            return Err(denied(format!(
                "`{path:.100}` is of a kind that the gateway serves itself, so pass-through would bypass its prices and guardrails."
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
            return Err(denied("This route has no `price`, and this gateway rejects what it cannot price.".to_owned()));
        }
        let price = route.price.map(|micro_dollars| Money::from_picodollars(i128::from(micro_dollars) * 1_000_000));
        Ok(Self { provider: name.to_owned(), model, uri, price })
    }
}

struct Call<'a> {
    worker: &'a Arc<Worker>,
    state: &'a Arc<RoutingState>,
    caller: &'a Arc<Caller>,
    account: Arc<Account>,
    id: &'a Arc<str>,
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
            let (model, provider) = (self.state.model(self.route.model).as_limited(), &self.route.provider);
            limits.as_ref().is_some_and(|limits| !limits.select_spend(model, provider).is_empty())
        };
        let reason = if rules.as_ref().is_some_and(|rules| rules.guardrails.is_some()) {
            "guardrails, which cannot read a pass-through call"
        } else if restrictions.limits_models() {
            "a list of models, and a pass-through call can name any model"
        } else if self.route.price.is_none() && has_budget() {
            "a budget, and this route has no `price`"
        } else {
            return Ok(());
        };
        Err(denied(format!("This API key has {reason}.")))
    }

    fn subject(&self) -> Subject<'_> {
        let (Self { worker, state, caller, account, id, .. }, model) = (self, Some(&self.state.model(self.route.model).slug));
        Subject { worker, state, caller, account, id, model, user: None, is_handshake: false }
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
        let (model, provider) = (self.state.model(self.route.model), Some(self.route.provider.as_str()));
        let demand = FixedDemand {
            model,
            provider,
            price: self.route.price.unwrap_or_default(),
            tokens: (0, 0),
            id: self.id,
            timeout: self.timeout,
        };
        Ok(self.worker.shared.quotas.reserve_fixed((self.caller, &self.account), demand).await?)
    }

    fn route(&mut self) -> Result<Box<Plan>, EdgeError> {
        let intent = Intent {
            preferences: Arc::clone(&self.account.restrictions.preferences),
            is_shortened: self.timeout < self.state.config.defaults.deadline,
            needs: Needs { buffered: true, ..Needs::default() },
            max_attempts: 1,
            ..Intent::new(self.route.model, self.deadline, fastrand::u64(..))
        };
        let models = || vec![self.state.model(self.route.model).slug.to_string()];
        Plan::new(&self.state.snapshot, intent).map(Box::new).map_err(|why| EdgeError::NoRoute {
            why: Box::new(why),
            models: models(),
            metadata: None,
        })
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
