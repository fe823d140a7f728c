//! The phases of a model request, and the value that they share. No phase calls another; `admissible` assigns them to the steps of admission.

pub(super) mod admissible;
pub(super) mod attempt;
pub(super) mod background;
pub(super) mod cache;
pub(super) mod filter;
pub(super) mod internal;
pub(super) mod policy;
pub(super) mod read;
pub(super) mod reserve;
pub(super) mod route;
pub(super) mod settle;
pub(crate) mod vendor_batch;

use std::sync::Arc;
use std::time::Duration;

use http::HeaderValue;
use smallvec::SmallVec;
use tidegate_http::Head;
use tidegate_routing::{ModelIndex, Plan, SortBy, Timestamp};
use tidegate_runtime::telemetry::TraceEnd;
use tidegate_spec::residency::first_violated;
use tidegate_wire::{Call, RequestError, Task};

use self::filter::ResponseFilter;
use crate::active_config::auth::{Account, Principal};
use crate::active_config::state::RoutingState;
use crate::context::{Arrived, Live, RequestContext, Retention};
use crate::error::EdgeError;
use crate::forecast::Forecast;
use crate::hints::Hints;
use crate::net::reply::{Reply, UNKNOWN};
use crate::pipeline::admit::Permit;
use crate::pipeline::attempt_input::AttemptInput;
use crate::pipeline::effective_policy::EffectivePolicy;
use crate::pipeline::generation::{Admission, Deferral, Generation, Part};
use crate::pipeline::guarding::Guard;
use crate::pipeline::load_shedding::InFlight;
use crate::pipeline::model_name::ModelName;
use crate::pipeline::relay::Attempts;
use crate::pipeline::trace::RequestTrace;
use crate::pipeline::user::end_user;
use crate::records::content::Captured;
use crate::records::times::Times;
use crate::spend::containers;
use crate::spend::quota::{LimitHeaders, ReservationGuard};
use crate::traffic::conversations::Identity;
use crate::worker::Worker;

/// A request between `read` and its first attempt. Dropping it releases its in-flight slot.
///
/// Fields are grouped by the phase that sets them, and are empty until that phase has run.
pub(crate) struct ModelRequest<'a> {
    // read
    pub(super) worker: &'a Arc<Worker>,
    /// The configuration that this request uses from start to end.
    pub(super) state: Arc<RoutingState>,
    pub(super) principal: Arc<Principal>,
    /// Who pays. `user` replaces it by the account of an end user.
    pub(super) account: Arc<Account>,
    pub(super) arrived: Arrived,
    pub(super) head: Box<Head>,
    pub(super) hints: Hints,
    /// The parsed body, with its preset merged in. Providers receive what this holds when the attempts start.
    pub(super) call: Call,
    pub(super) policy: EffectivePolicy,
    /// The model as the client wrote it; kept only for router metadata.
    pub(super) requested: Option<Box<str>>,
    pub(super) preset: Option<Arc<str>>,
    /// Size of the body as received, before decompression.
    pub(super) request_bytes: usize,
    pub(super) received: Timestamp,
    /// When the last byte of the body was read.
    pub(super) complete: Timestamp,
    /// Total time that the client allows.
    pub(super) timeout: Duration,
    pub(super) place: InFlight,
    /// Set for a line of a batch.
    pub(super) deferral: Option<Arc<Deferral>>,

    // policy
    /// The models that may serve, in the client's order. `policy` finds at least one; a phase that would remove the last must reject instead.
    pub(super) models: SmallVec<ModelIndex, 2>,
    /// The sort order that a model variant such as `:nitro` selects.
    pub(super) variant_sort: Option<SortBy>,
    /// Value of the response header that lists unknown fields.
    pub(super) unknown: Option<HeaderValue>,
    /// Its part in an experiment.
    pub(super) part: Option<Box<Part>>,

    // reserve
    pub(super) forecast: Forecast,
    /// The response, if the cache has it.
    pub(super) hit: Option<Box<cache::Hit>>,
    /// Rate limit headers for the response, if the client asked for them.
    pub(super) limit_headers: Option<Box<LimitHeaders>>,

    // route
    /// See [`RequestContext::conversation`].
    pub(super) conversation_id: u64,
    /// Key in the affinity table; `None` when sticky routing is off.
    pub(super) conversation: Option<u64>,
    /// The client named a session, so any success makes the endpoint sticky.
    pub(super) session_named: bool,
    /// A class chose the model, so the conversation stays there even without a prompt cache.
    pub(super) is_of_class: bool,

    // any phase
    filter: Option<Box<ResponseFilter>>,
}

impl ModelRequest<'_> {
    /// Keeps the rejection of this request for the list of recent requests, and returns its error. Sets `id` to that of the request.
    #[cold]
    pub(super) fn rejected(&self, error: EdgeError, id: &mut Arc<str>) -> EdgeError {
        id.clone_from(&self.arrived.id);
        let user = end_user(&self.account, &self.head.fields, Some(&self.call));
        self.worker.shared.rejected_for(user.as_deref(), &self.arrived, Some(&self.principal), self.call.model(), &error);
        error
    }

    /// Keeps the guardrails of the request for its response.
    pub(super) fn guard_response(&mut self, mut guard: Box<Guard>) -> Result<(), EdgeError> {
        if let Some(summary) = guard.summary() {
            self.filter().header(GUARDRAILS, &summary);
        }
        if !guard.turn_to_response() {
            return Ok(());
        }
        if let Call::Media(call) = &self.call
            && let Some(field) = call.uncheckable_field()
        {
            let message =
                format!("the guardrails of this API key cannot check a transcript with this `{field}`. Ask for JSON with whole segments");
            return Err(RequestError::invalid(field, message).into());
        }
        self.filter().guard = Some(guard);
        self.filter().reads_error_chunk = self.hints.reads_error_chunk();
        Ok(())
    }

    /// Whether it says `background: true`.
    #[inline]
    pub(super) fn is_background(&self) -> bool {
        self.filter.as_ref().and_then(|filter| filter.store.as_ref()).is_some_and(|pending| pending.background.is_some())
    }

    /// What happens to the response. The first call creates it.
    pub(super) fn filter(&mut self) -> &mut ResponseFilter {
        self.filter.get_or_insert_with(|| Box::new(ResponseFilter::new(self.worker, &self.arrived)))
    }

    /// Gives the request another id, before anything is reserved under it.
    fn rename(&mut self, id: Arc<str>) {
        self.worker.shared.records.notes.rename(&self.arrived.id, &id);
        self.worker.shared.records.remarks.rename(&self.arrived.id, &id);
        self.filter.iter_mut().for_each(|filter| filter.id = Arc::clone(&id));
        self.arrived.id = id;
    }

    /// Says what a policy did, for `explain`.
    fn note(&self, note: String) {
        self.worker.shared.records.notes.add(&self.arrived.id, note);
    }

    /// Finds out which conversation this is, and sets the affinity key: account, conversation, and the `class` or else the first model.
    fn identify_conversation(&mut self, class: Option<&str>) {
        let Self { worker, state, principal, call, hints, models, received, .. } = self;
        let identity = worker.shared.health.quality.conversations.identify(principal.salt, call, hints.session.as_deref(), *received);
        let variant = call.model().and_then(|name| ModelName::parse(name).sort).map_or(0u8, |sort| sort as u8 + 1);
        let model = class.unwrap_or_else(|| &state.model(models[0]).slug);
        let is_sticky = class.is_some() || state.config.defaults.sticky;
        self.conversation = is_sticky.then(|| identity.hash([&principal.salt.to_le_bytes(), model.as_bytes(), &[variant]]));
        self.conversation_id = identity.id(principal.salt);
        self.session_named = matches!(identity, Identity::Session(_));
    }

    /// Opens the generation of this request. From here on the request gets a record, however it ends. `plan` is `None` if no provider is called.
    #[inline]
    fn open(mut self, (permit, held): Granted, plan: Option<Box<Plan>>) -> (Box<Generation>, Arc<AttemptInput>, ResponseHeaders) {
        let shared = &self.worker.shared;
        let call = self.call;
        let review = self.filter.as_mut().and_then(|filter| filter.begin_review());
        let headers =
            ResponseHeaders { id: Arc::clone(&self.arrived.id), limits: self.limit_headers, unknown: self.unknown, filter: self.filter };
        let admission = Admission {
            conversation: self.conversation,
            session_named: self.session_named,
            is_of_class: self.is_of_class,
            review,
            prompt_tokens: call.prompt_tokens_estimate(),
            deadline: self.received + self.timeout,
            trace: RequestTrace::begin(&shared.telemetry, &self.head.fields),
            place: self.place,
            held,
            captured: shared.archives(&self.principal).then(|| Box::new(Captured::of(call.body().clone()))),
        };
        let retention = Retention::of(self.policy.preferences());
        let whose_text = if let Some(Part::Copy { on_behalf_of, .. }) = self.part.as_deref() { on_behalf_of } else { &self.account };
        let is_traced = whose_text.rules.as_ref().is_some_and(|rules| rules.trace_content)
            && retention != Retention::Nowhere
            && call.api().task() == Task::Converse
            && shared.telemetry.wants(admission.trace.context, TraceEnd::Well)
            && shared.telemetry.receiver_region().is_none_or(|region| {
                first_violated(region, &self.policy.preferences().data_regions, &self.state.config.defaults.jurisdictions).is_none()
            });
        let traced_for = is_traced.then(|| Arc::clone(whose_text));
        let anthropic_beta = self.hints.anthropic_beta.take();
        let context = RequestContext {
            model: self.models[0],
            requested: self.requested,
            names: self.policy.names.clone(),
            paid: containers::paid_options(&call),
            streamed: call.stream(),
            session_id: call.session_id().map(str::to_owned).or_else(|| self.hints.session.take()),
            conversation: self.conversation_id,
            user: end_user(&self.account, &self.head.fields, Some(&call)).map(Into::into),
            forecast: self.forecast,
            preset: self.preset,
            request_bytes: self.request_bytes,
            is_internal: matches!(self.part.as_deref(), Some(Part::Copy { .. })),
            is_recorded: is_traced || self.part.as_deref().is_some_and(Part::is_recorded),
            retention,
            unpriced_name: self.policy.vendor_names.iter().find(|name| name.is_unpriced()).cloned().map(Box::new),
            route_price: None,
            has_level_8: false,
            month: String::new(),
            live: Live::default(),
            state: self.state,
            principal: self.principal,
            arrived: self.arrived,
            hints: self.hints,
        };
        let user = call.user().map(|user| context.principal.hashed_user(user));
        let input = Arc::new(AttemptInput { permit, call, policy: self.policy, user, anthropic_beta, without_reasoning: false.into() });
        let times = Times::of(self.received, self.complete);
        let mut generation = Generation::begin(Arc::clone(self.worker), context, plan, times, admission);
        if let Some(deferral) = self.deferral {
            generation.defer_charge(deferral);
        }
        if is_traced || self.part.is_some() {
            generation.observe(&input, self.part, traced_for);
        }
        (generation, input, headers)
    }
}

/// What admission gives a request besides its route.
pub(super) type Granted = (Permit, ReservationGuard);

/// The response header with the findings of guardrails in the request.
pub(super) const GUARDRAILS: &str = "x-tidegate-guardrails";

/// The result of the phases before the first attempt, unless one of them rejected the request.
pub(crate) enum Begun {
    Attempting(Attempting),
    /// A phase responded, and the request is settled. Boxed: a reply is large, and this variant is rare.
    Responded(Box<Reply>),
}

/// A request that goes to a provider.
pub(crate) struct Attempting {
    pub(super) attempts: Attempts,
    /// Set if the response is a stream.
    pub(super) streamed: Option<Arc<RequestContext>>,
    pub(super) body_bytes: usize,
    pub(super) headers: ResponseHeaders,
}

/// Headers that the phases add to the response.
pub(crate) struct ResponseHeaders {
    id: Arc<str>,
    limits: Option<Box<LimitHeaders>>,
    unknown: Option<HeaderValue>,
    /// To be taken and applied after them.
    pub(super) filter: Option<Box<ResponseFilter>>,
}

impl ResponseHeaders {
    #[inline]
    pub(super) fn add_to(self, mut reply: Reply) -> Reply {
        if let Some(limits) = self.limits {
            reply.headers.extend(*limits);
        }
        if let Some(unknown) = self.unknown {
            reply.headers.insert(UNKNOWN, unknown);
        }
        reply.id = Some(self.id);
        reply
    }
}
