//! A line of a batch that a vendor's own batch API serves. It passes admission twice: before it is sent, and with its result, whose guardrails
//! need to know what was masked.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use smallvec::SmallVec;
use tidegate_routing::{AttemptPlan, DataCollection, EndpointIndex, Next, Plan, Timestamp};
use tidegate_wire::Texts;

use super::admissible::Source;
use super::read::{self, Purpose};
use super::{ModelRequest, reserve, settle};
use crate::active_config::auth::Account;
use crate::context::Arrived;
use crate::error::{EdgeError, FailedAttempts};
use crate::net::reply::Reply;
use crate::net::request::Request;
use crate::pipeline::admit::{Admissible, Admitted, Permit, Subject, admit};
use crate::pipeline::attempt::{Committed, vendor_batch};
use crate::pipeline::attempt_input::AttemptInput;
use crate::pipeline::model_name::ModelName;
use crate::pipeline::receive::{BatchLine, Sender};
use crate::pipeline::vendor_batch_terms::{Agreed, Destination, Terms};
use crate::spend::quota::{Quotas, ReservationGuard, ServedBy, request_id};
use crate::worker::Worker;

/// A request as the vendor gets it, after the guardrails.
pub(crate) struct Encoded {
    pub(crate) destination: Destination,
    pub(crate) body: Vec<u8>,
    /// The most that it can cost, in micro-dollars.
    pub(crate) highest_cost: u64,
}

/// `None` if no vendor's batch can serve the line.
pub(crate) async fn encode(worker: &Arc<Worker>, line: &BatchLine, http: (Arrived, Request)) -> Result<Option<Encoded>, EdgeError> {
    let (arrived, http) = http;
    let mut request = read::run(worker, Sender::Batch(line), arrived, http, Purpose::Generate).await?;
    let state = Arc::clone(&request.state);
    let call = &request.call;
    let model = call.model().and_then(|name| state.resolve(ModelName::parse(name).slug)).map(|(model, _)| model);
    let has_batches = |endpoint: &EndpointIndex| state.target(*endpoint).provider.batch_price.is_some();
    // The discount does not cover tools and tiers.
    let may_be_stored = request.policy.preferences().data_collection != Some(DataCollection::Deny) && call.paid_options().is_none();
    if !may_be_stored || !model.is_some_and(|model| state.snapshot.endpoints_of(model).iter().any(has_batches)) {
        return Ok(None);
    }
    let defaults = read::defaults_of(&request);
    let Admitted { permit, route: Source::Providers(mut plan), .. } = admit(&mut request).await? else { return Ok(None) };
    let Some(attempt) = choose(&request, &mut plan).filter(|_| request.part.is_none()) else { return Ok(None) };
    let percent = state.target(attempt.endpoint).provider.batch_price.unwrap_or(100);
    let highest_cost = Quotas::highest_cost(&reserve::demand(&request, 0)).saturating_mul(percent.into()).div_ceil(100);
    let user = request.call.user().map(|user| request.principal.hashed_user(user));
    let ask =
        AttemptInput { permit, call: request.call, policy: request.policy, user, anthropic_beta: None, without_reasoning: false.into() };
    let (path, body) = vendor_batch::encode(&worker.shared, &state, &ask, &attempt)?;
    let endpoint = state.target(attempt.endpoint).id;
    let credential = state.credential_name(attempt.credential).to_string();
    let terms = Some(Terms::of(&state, attempt.endpoint, attempt.credential, defaults, ask.policy.names.of(attempt.model)));
    Ok(Some(Encoded { destination: Destination { endpoint, credential, path, terms }, body, highest_cost }))
}

/// The best endpoint of the first model whose provider has batches. An explicit order is kept, and a discount is no reason to send prompts
/// where they may be trained on.
fn choose(request: &ModelRequest<'_>, plan: &mut Plan) -> Option<AttemptPlan> {
    let ModelRequest { state, policy, models, received, .. } = request;
    let mut has_private_endpoint = false;
    while let Next::Attempt(attempt) = plan.next(&state.snapshot, &state.health, *received) {
        if attempt.model == models[0] {
            let may_train = plan.is_behind_for_training(attempt.endpoint);
            if state.target(attempt.endpoint).provider.batch_price.is_some() && !(may_train && has_private_endpoint) {
                return Some(attempt);
            }
            has_private_endpoint |= !may_train;
        }
        plan.hold_back(&attempt);
        if !policy.preferences().order.is_empty() {
            break;
        }
    }
    None
}

/// The response to a line, from the `body` that the vendor's batch has for it. It is charged even if the line would no longer be admitted.
pub(crate) async fn collect(
    worker: &Arc<Worker>,
    line: &BatchLine,
    http: (Arrived, Request),
    &Agreed { endpoint, credential, ref name, .. }: &Agreed,
    body: Bytes,
) -> Result<Reply, EdgeError> {
    let (arrived, http) = http;
    let mut request = read::run(worker, Sender::Batch(line), arrived, http, Purpose::Generate).await?;
    let model = request.state.endpoint(endpoint).model();
    request.models = SmallVec::from([model]);
    request.policy.names.set(model, name.clone());
    request.hints.is_native_batch = true;
    let mut served = Served { request, endpoint };
    let (held, rejection) = match admit(&mut served).await {
        Ok(Admitted { held, guard, .. }) => (held, guard.and_then(|guard| served.request.guard_response(guard).err())),
        Err(error) if error.plain_fault(false).status >= 500 => return Err(error),
        Err(error) => (served.reserve().await?, Some(error)),
    };
    let started = Timestamp(worker.shared.clock.micros());
    let (mut generation, ask, mut headers) = served.request.open((Permit::WITHOUT_CLIENT_DATA, held), None);
    let never = Duration::ZERO;
    let attempt = AttemptPlan {
        number: 1,
        model,
        endpoint,
        credential,
        first_token_timeout: never,
        check_after: never,
        idle_timeout: never,
        probe: false,
        started,
    };
    let reply = settle::whole(match vendor_batch::read(&mut generation, &ask, attempt, body).await {
        Some(response) => Ok(Committed { generation, response }),
        None => Err((generation, EdgeError::Attempts(Box::new(FailedAttempts::new())))),
    });
    match (rejection, headers.filter.take()) {
        (Some(error), _) => Err(error),
        (None, Some(filter)) => Ok(filter.apply(reply).await),
        (None, None) => Ok(reply),
    }
}

/// A request that has been served. Only guardrails have anything left to do.
struct Served<'a> {
    request: ModelRequest<'a>,
    endpoint: EndpointIndex,
}

impl Admissible for Served<'_> {
    type Route = ();
    type Error = EdgeError;

    fn apply_policy(&mut self) -> Result<(), EdgeError> {
        Ok(())
    }

    fn subject(&self) -> Subject<'_> {
        self.request.subject()
    }

    fn charge_to(&mut self, account: Arc<Account>) {
        self.request.charge_to(account);
    }

    async fn texts(&mut self) -> Result<Texts, EdgeError> {
        self.request.texts().await
    }

    async fn replace_texts(&mut self, edited: Texts) -> Result<(), EdgeError> {
        self.request.replace_texts(edited).await
    }

    /// Reserves nothing, so that the cost is settled with the budgets. One that is spent learns of it from the ledger.
    async fn reserve(&mut self) -> Result<ReservationGuard, EdgeError> {
        let ModelRequest { worker, state, principal, account, arrived, models, policy, .. } = &self.request;
        let quotas = &worker.shared.spend.quotas;
        let model = state.model(models[0]).as_limited(policy.names.of(models[0]));
        let served = ServedBy { model, provider: &state.target(self.endpoint).provider.info.slug };
        let held = quotas.reserve_spend(principal, account, served, request_id(&arrived.id), Duration::ZERO, 0).await;
        Ok(held.unwrap_or_else(|_| ReservationGuard::nothing(quotas)))
    }

    fn route(&mut self) -> Result<(), EdgeError> {
        Ok(())
    }
}
