//! Implements each step of [`admit`] for a voice session and for each of its turns.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidegate_http::Head;
use tidegate_ledger::{Billable, Invoice, Metered, PriceTime, Usage};
use tidegate_routing::{EndpointIndex, Intent, ModelIndex, Needs, Plan, Timestamp};
use tidegate_runtime::client_address::ClientAddress;
use tidegate_wire::voice::VoiceApi;
use tidegate_wire::{Api, Dialect, ErrorType, RequestError, Task, Texts};

use crate::active_config::auth::{Account, Principal};
use crate::active_config::state::{RoutingState, Target};
use crate::context::{Arrived, RequestedNames};
use crate::error::EdgeError;
use crate::hints::Hints;
use crate::net::memory::{Room, Urgency};
use crate::pipeline::admit::{Admissible, Admitted, Permit, Subject, admit};
use crate::pipeline::arrive;
use crate::pipeline::load_shedding::InFlight;
use crate::pipeline::model_name::{ModelName, no_route, not_allowed, unknown_model};
use crate::pipeline::relayed::{Relayed, RelayedRequest};
use crate::pipeline::session::{Credential, LIFETIME};
use crate::records::times::Times;
use crate::spend::invoice::requested;
use crate::spend::ledger::micro_dollars;
use crate::spend::quota::{FixedDemand, ReservationGuard, ServedBy, request_id};
use crate::worker::Worker;

/// Who holds a session.
pub(super) struct Client {
    pub(super) api: VoiceApi,
    pub(super) worker: Arc<Worker>,
    /// Endpoints and prices stay those of the session's start. The key's policy is always the current one.
    pub(super) state: Arc<RoutingState>,
    pub(super) credential: Credential,
    pub(super) address: ClientAddress,
    /// Of the handshake.
    pub(super) head: Box<Head>,
    /// The model that its client secret is for.
    pub(super) only_model: Option<String>,
    /// Of the session's model, and of the one that transcribes.
    pub(super) names: Mutex<RequestedNames>,
}

/// What is asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Demand {
    /// That of the session, or the one that transcribes its input.
    pub(super) model: ModelIndex,
    /// Set once the provider is chosen.
    pub(super) endpoint: Option<EndpointIndex>,
    /// Each turn is billed for the whole conversation before it.
    pub(super) context_tokens: u64,
}

/// What was admitted, and for whom.
pub(super) struct Granted {
    pub(super) principal: Arc<Principal>,
    pub(super) account: Arc<Account>,
    pub(super) model: ModelIndex,
    pub(super) admitted: Admitted<Box<Plan>>,
}

impl Client {
    /// The holder of the credential as they are now.
    pub(super) fn holder(&self) -> Result<(Arc<Principal>, Arc<Account>), EdgeError> {
        let principal = self.credential.principal(&self.worker.shared)?;
        let account = principal.charged(&self.worker.shared.state.load().owners).map_err(EdgeError::Auth)?;
        Ok((principal, account))
    }

    /// For its large frames.
    pub(super) fn room(&self) -> Result<Room, EdgeError> {
        Ok(self.worker.shared.room(self.holder()?.1.workspace.as_deref(), Urgency::Foreground))
    }

    /// Reserves one turn under the ID `id`.
    pub(super) async fn admit(&self, demand: Demand, id: &Arc<str>) -> Result<Granted, EdgeError> {
        let (principal, account) = self.holder()?;
        let mut turn = Turn { client: self, principal, account, demand, id };
        let admitted = admit(&mut turn).await?;
        Ok(Granted { principal: turn.principal, account: turn.account, model: demand.model, admitted })
    }

    /// Applies the key's present policy, and reserves nothing.
    pub(super) fn check_policy(&self, demand: Demand) -> Result<(), EdgeError> {
        let (principal, account) = self.holder()?;
        let mut turn = Turn { client: self, principal, account, demand, id: &Arc::default() };
        turn.apply_policy()?;
        turn.route().map(drop)
    }

    /// Where a turn may go under the policy of `account`.
    pub(super) fn plan(&self, principal: &Arc<Principal>, account: &Arc<Account>, demand: Demand) -> Result<Box<Plan>, EdgeError> {
        Turn { client: self, principal: Arc::clone(principal), account: Arc::clone(account), demand, id: &Arc::default() }.route()
    }

    /// For a turn that the provider has begun by itself. Nothing more is sent for it, so no policy applies, and budgets only count it.
    pub(super) async fn grant_for_record(&self, principal: &Arc<Principal>, demand: Demand) -> Option<Granted> {
        let shared = &self.worker.shared;
        let account = principal.account();
        let names = self.names.lock().clone();
        let served = ServedBy {
            model: self.state.model(demand.model).as_limited(names.of(demand.model)),
            provider: &self.state.target(demand.endpoint?).provider.info.slug,
        };
        let id = request_id(&arrive(shared, Api::Realtime).id);
        let held = shared.spend.quotas.reserve_spend(principal, &account, served, id, LIFETIME, 0).await;
        let deadline = Timestamp(shared.clock.micros()) + self.state.config.defaults.deadline();
        let admitted = Admitted {
            permit: Permit::WITHOUT_CLIENT_DATA,
            route: Box::new(Plan::new(&self.state.snapshot, Intent::new(demand.model, deadline, 0)).ok()?),
            held: held.unwrap_or_else(|_| ReservationGuard::nothing(&shared.spend.quotas)),
            guard: None,
        };
        Some(Granted { principal: Arc::clone(principal), account, model: demand.model, admitted })
    }

    /// Opens the record of a session or a turn.
    pub(super) fn begin(&self, granted: Granted, arrived: Arrived, hints: Hints, prompt_tokens: u64, place: InFlight) -> Relayed {
        let now = Timestamp(self.worker.shared.clock.micros());
        let request = RelayedRequest {
            worker: &self.worker,
            state: &self.state,
            principal: &granted.principal,
            account: &granted.account,
            arrived,
            headers: &self.head.fields,
            hints,
            model: granted.model,
            names: self.names.lock().clone(),
            body: &Bytes::new(),
            prompt_tokens: u32::try_from(prompt_tokens).unwrap_or(u32::MAX),
            route_price: None,
            times: Times::of(now, now),
            deadline: now + self.state.config.defaults.deadline(),
            place,
        };
        Relayed::begin(request, granted.admitted)
    }

    /// The model that the client names.
    pub(super) fn model(&self, name: &str) -> Result<ModelIndex, EdgeError> {
        let model = named(&self.state, name)?;
        match &self.only_model {
            Some(only) if named(&self.state, only).ok() != Some(model) => {
                Err(RequestError::of(ErrorType::PermissionDenied, format!("The client secret is only for the model `{only}`.")).into())
            }
            _ => Ok(model),
        }
    }

    /// Remembers how the client has written a model.
    pub(super) fn note_name(&self, model: ModelIndex, written: &str) {
        self.names.lock().set(model, self.state.given_name(slug_in(written)));
    }

    /// Whether an endpoint has this session's API. Vertex AI and Bedrock have other protocols.
    fn is_spoken_at(&self, target: &Target) -> bool {
        let info = &target.provider.info;
        let api = match info.dialect {
            Dialect::OpenaiChat | Dialect::OpenaiResponses => Some(VoiceApi::Realtime),
            Dialect::Gemini => Some(VoiceApi::Live),
            Dialect::AnthropicMessages | Dialect::BedrockConverse => None,
        };
        api == Some(self.api) && info.cloud.is_none()
    }
}

/// The voice model of this name. Google's clients put `models/` before it.
pub(super) fn named(state: &RoutingState, name: &str) -> Result<ModelIndex, EdgeError> {
    let name = slug_in(name);
    let name = &name[..name.floor_char_boundary(256)];
    let index = state.named(name).ok_or_else(|| unknown_model(state, name))?;
    let model = state.model(index);
    match &model.config.successor {
        Some(successor) => Err(EdgeError::ModelDeprecated { model: model.slug.to_string(), successor: successor.clone() }),
        None if model.task != Task::Realtime => Err(EdgeError::OtherTask { model: model.slug.to_string(), task: model.task }),
        None => Ok(index),
    }
}

pub(super) fn slug_in(written: &str) -> &str {
    ModelName::parse(written.strip_prefix("models/").unwrap_or(written)).slug
}

struct Turn<'a> {
    client: &'a Client,
    principal: Arc<Principal>,
    account: Arc<Account>,
    demand: Demand,
    id: &'a Arc<str>,
}

impl Turn<'_> {
    fn endpoints(&self) -> impl Iterator<Item = EndpointIndex> {
        self.client.state.snapshot.endpoints_of(self.demand.model).iter().copied()
    }

    fn is_transcription(&self) -> bool {
        self.client.state.model(self.demand.model).task != Task::Realtime
    }

    fn speaks(&self, endpoint: EndpointIndex) -> bool {
        self.demand.endpoint.is_none_or(|only| only == endpoint) && self.client.is_spoken_at(self.client.state.target(endpoint))
    }

    fn may_use(&self, endpoint: EndpointIndex) -> bool {
        let is_priced = || self.most_at(endpoint).0.itemization.unpriced.is_empty();
        self.speaks(endpoint) && (!self.client.state.config.defaults.refuse_unpriced || is_priced())
    }

    /// The cost and the tokens of a turn in which everything is audio, and the response is as long as it can be.
    fn most_at(&self, endpoint: EndpointIndex) -> (Invoice, (u64, u64)) {
        let state = &self.client.state;
        let prompt = self.demand.context_tokens.saturating_add(NEW_INPUT);
        let target = state.target(endpoint);
        let output = u64::from(state.endpoint(endpoint).max_output.unwrap_or(OUTPUT).min(OUTPUT));
        let (output, metered) = if self.is_transcription() {
            let is_by_time = target.prices.has_unit(Metered::INPUT_SECONDS);
            (TRANSCRIPT, Metered { unit: Metered::INPUT_SECONDS.into(), quantity: if is_by_time { NEW_SECONDS } else { 0 } })
        } else {
            (output, Metered { unit: Metered::AUDIO_OUTPUT.into(), quantity: output })
        };
        let audio_tokens = if self.is_transcription() && target.prices.audio.is_none() { 0 } else { prompt };
        let usage = Usage { prompt_tokens: prompt, audio_tokens, completion_tokens: output, ..Usage::default() };
        let metered = [metered];
        let utc_hhmm = PriceTime::at(self.client.worker.shared.clock.unix_seconds()).utc_hhmm;
        let prices = if state.config.defaults.refuse_unpriced { &target.prices } else { state.likely_prices(target) };
        let mut invoice = Invoice::default();
        invoice.add(prices, &Billable { usage: &usage, metered: &metered, options: requested(None, target), utc_hhmm, source: None });
        (invoice, (prompt, output))
    }
}

impl Admissible for Turn<'_> {
    type Route = Box<Plan>;
    type Error = EdgeError;

    fn apply_policy(&mut self) -> Result<(), EdgeError> {
        let state = &self.client.state;
        let model = self.demand.model;
        let slug = &state.model(model).slug;
        if !self.account.restrictions.allows(&state.snapshot, model, self.client.names.lock().of(model)) {
            return Err(not_allowed(state, &self.account.restrictions, slug));
        }
        if self.account.rules.as_ref().is_some_and(|rules| rules.guardrails.is_some()) {
            return Err(unreadable());
        }
        if self.client.worker.shared.archives(&self.principal) {
            let message = "This API key has `store_content`, and speech cannot be archived. Use a key without it for voice.".to_owned();
            return Err(EdgeError::Policy { error_type: ErrorType::PermissionDenied, reason: "archive_unsupported", message });
        }
        if !self.endpoints().any(|endpoint| self.speaks(endpoint)) {
            let api = if self.client.api == VoiceApi::Live { "Gemini Live" } else { "OpenAI's Realtime API" };
            return Err(RequestError::invalid(
                "model",
                format!("no provider of `{slug}` supports {api}, and voice APIs are not translated"),
            )
            .into());
        }
        if !self.endpoints().any(|endpoint| self.may_use(endpoint)) {
            let message = format!("`{slug}` has no price for audio, and this gateway rejects unpriced requests");
            return Err(RequestError::invalid("model", message).into());
        }
        Ok(())
    }

    fn subject(&self) -> Subject<'_> {
        let Client { worker, state, .. } = self.client;
        let Self { principal, account, id, .. } = self;
        Subject {
            worker,
            state,
            principal,
            account,
            id,
            client: self.client.address,
            model: Some(&state.model(self.demand.model).slug),
            data_regions: &account.restrictions.preferences.data_regions,
            headers: &self.client.head.fields,
            call: None,
            is_handshake: false,
        }
    }

    fn charge_to(&mut self, account: Arc<Account>) {
        self.account = account;
    }

    async fn texts(&mut self) -> Result<Texts, EdgeError> {
        Err(unreadable())
    }

    async fn replace_texts(&mut self, _: Texts) -> Result<(), EdgeError> {
        Ok(())
    }

    async fn reserve(&mut self) -> Result<ReservationGuard, EdgeError> {
        let Client { worker, state, .. } = self.client;
        let turns = self.endpoints().filter(|one| self.may_use(*one)).map(|one| self.most_at(one));
        let (price, tokens) = turns.map(|(invoice, tokens)| (invoice.charge.total, tokens)).max().unwrap_or_default();
        let provider = self.demand.endpoint.map(|endpoint| state.target(endpoint).provider.info.slug.as_str());
        let names = self.client.names.lock().clone();
        let model = state.model(self.demand.model).as_limited(names.of(self.demand.model));
        if let Some(provider) = provider.filter(|_| self.is_transcription()) {
            let most = micro_dollars(self.account.fee.most(price));
            let served = ServedBy { model, provider };
            return Ok(worker
                .shared
                .spend
                .quotas
                .reserve_spend(&self.principal, &self.account, served, request_id(self.id), LIFETIME, most)
                .await?);
        }
        let demand =
            FixedDemand { model, provider, price, tokens, id: self.id, timeout: LIFETIME, max_wait: crate::spend::quota::BRIEF_WAIT };
        Ok(worker.shared.spend.quotas.reserve_fixed(&self.principal, &self.account, demand).await?)
    }

    fn route(&mut self) -> Result<Box<Plan>, EdgeError> {
        let state = &self.client.state;
        let now = Timestamp(self.client.worker.shared.clock.micros());
        let intent = Intent {
            preferences: Arc::clone(&self.account.restrictions.preferences),
            needs: Needs { buffered: true, ..Needs::default() },
            rejecting: self.endpoints().filter(|endpoint| !self.may_use(*endpoint)).map(|endpoint| (endpoint, "model")).collect(),
            mode: self.principal.mode().unwrap_or(state.config.defaults.mode),
            tenant: self.account.tenant,
            max_attempts: state.config.defaults.max_attempts,
            ..Intent::new(self.demand.model, now + state.config.defaults.deadline(), fastrand::u64(..))
        };
        let models = || vec![state.model(self.demand.model).slug.to_string()];
        Plan::new(&state.snapshot, intent).map(Box::new).map_err(|why| no_route(state, why, models(), None))
    }
}

fn unreadable() -> EdgeError {
    let message = "This API key has guardrails, which cannot read audio. Use a key without them for voice.".to_owned();
    EdgeError::Policy { error_type: ErrorType::PermissionDenied, reason: "guardrail_unsupported", message }
}

/// Tokens that are reserved for what the client says in a turn: more than a minute of speech.
pub(super) const NEW_INPUT: u64 = 2_000;
/// The same in seconds, and the tokens of its transcript.
pub(super) const NEW_SECONDS: u64 = 60;
const TRANSCRIPT: u64 = 300;
/// Tokens that are reserved for a response: 3 minutes of speech.
const OUTPUT: u32 = 4_096;
