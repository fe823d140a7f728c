//! The phases of the pipeline, and the request value that they share. No phase calls another; `pipeline::begin` has their order.

pub(super) mod attempt;
pub(super) mod authenticate;
pub(super) mod policy;
pub(super) mod read;
pub(super) mod reserve;
pub(super) mod route;
pub(super) mod settle;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use http::HeaderValue;
use smallvec::SmallVec;
use tidegate_http::Head;
use tidegate_routing::{ModelIndex, Plan, Preferences, SortBy, Timestamp};
use tidegate_wire::Call;

use crate::active_config::auth::Caller;
use crate::active_config::state::RoutingState;
use crate::context::{Arrived, Live, RequestContext};
use crate::error::EdgeError;
use crate::hints::Hints;
use crate::net::reply::{Reply, UNKNOWN};
use crate::pipeline::admission::Admitted;
use crate::pipeline::attempt::AttemptInput;
use crate::pipeline::generation::{Admission, Generation};
use crate::pipeline::relay::Attempts;
use crate::pipeline::trace::RequestTrace;
use crate::records::content::Captured;
use crate::records::times::Times;
use crate::spend::quota::{LimitHeaders, ReservationGuard};
use crate::worker::Worker;

/// A request between `read` and its first attempt. Dropping it releases its in-flight slot and its reservation.
///
/// Fields are grouped by the phase that sets them, and are empty until that phase has run.
pub(crate) struct ModelRequest<'a> {
    // read
    pub(super) worker: &'a Arc<Worker>,
    /// The configuration that this request uses from start to end.
    pub(super) state: Arc<RoutingState>,
    pub(super) caller: Arc<Caller>,
    pub(super) arrived: Arrived,
    pub(super) head: Box<Head>,
    pub(super) hints: Hints,
    /// The parsed body, with its preset merged in. Providers receive what this holds when the attempts start.
    pub(super) call: Call,
    /// The model as the caller wrote it; kept only for router metadata.
    pub(super) requested: Option<Box<str>>,
    pub(super) preset: Option<Arc<str>>,
    /// Size of the body as received, before decompression.
    pub(super) request_bytes: usize,
    pub(super) received: Timestamp,
    /// When the last byte of the body was read.
    pub(super) complete: Timestamp,
    /// Total time that the caller allows.
    pub(super) timeout: Duration,
    pub(super) place: Admitted,

    // policy
    /// The models that may serve, in the caller's order. `policy` finds at least one; a phase that would remove the last must reject instead.
    pub(super) models: SmallVec<[ModelIndex; 2]>,
    /// The sort order that a model variant such as `:nitro` selects.
    pub(super) variant_sort: Option<SortBy>,
    /// Provider preferences of key and request together; `None` when those of the key apply unchanged.
    pub(super) preferences: Option<Arc<Preferences>>,
    /// Value of the response header that lists unknown fields.
    pub(super) unknown: Option<HeaderValue>,

    // reserve
    pub(super) held: Option<ReservationGuard>,
    /// Rate limit headers for the response, if the caller asked for them.
    pub(super) limit_headers: Option<Box<LimitHeaders>>,

    // route
    /// Key in the affinity table; `None` when sticky routing is off.
    pub(super) conversation: Option<u64>,
    /// The caller named a session, so any success makes the endpoint sticky.
    pub(super) session_named: bool,
}

impl ModelRequest<'_> {
    /// Keeps the rejection of this request for the list of recent requests, and returns its error.
    #[cold]
    pub(super) fn rejected(&self, error: EdgeError) -> EdgeError {
        self.worker.shared.rejections.keep(&self.arrived, Some(&self.caller), self.call.model(), &error);
        error
    }

    /// Opens the generation of this request. From here on the request gets a record, however it ends. `plan` is `None` if no provider is called.
    #[inline]
    fn open(mut self, plan: Option<Box<Plan>>) -> (Box<Generation>, Box<AttemptInput>, ResponseHeaders) {
        let (shared, call) = (&self.worker.shared, self.call);
        let headers = ResponseHeaders { id: Arc::clone(&self.arrived.id), limits: self.limit_headers, unknown: self.unknown };
        let admission = Admission {
            conversation: self.conversation,
            session_named: self.session_named,
            prompt_tokens: call.prompt_tokens_estimate(),
            deadline: self.received + self.timeout,
            trace: RequestTrace::begin(&shared.telemetry, &self.head.fields),
            place: self.place,
            held: self.held.unwrap_or_else(|| ReservationGuard::nothing(&shared.quotas)),
            captured: (shared.content.is_on() && self.caller.stores_content()).then(|| Box::new(Captured::of(call.body().clone()))),
        };
        let anthropic_beta = self.hints.anthropic_beta.take();
        let context = RequestContext {
            model: self.models[0],
            requested: self.requested,
            paid: call.paid_options().cloned().map(Box::new),
            streamed: call.stream(),
            session_id: call.session_id().map(str::to_owned).or_else(|| self.hints.session.take()),
            user: call.user().map(str::to_owned),
            preset: self.preset,
            request_bytes: self.request_bytes,
            is_probe: false,
            live: Live::default(),
            state: self.state,
            caller: self.caller,
            arrived: self.arrived,
            hints: self.hints,
        };
        let user = call.user().map(|user| context.caller.hashed_user(user));
        let input = Box::new(AttemptInput { user, anthropic_beta, call, without_reasoning: AtomicBool::new(false) });
        let times = Times::of(self.received, self.complete);
        (Generation::begin(Arc::clone(self.worker), context, plan, times, admission), input, headers)
    }
}

/// The result of the phases before the first attempt, unless one of them rejected the request.
pub(crate) enum Begun {
    Attempting(Attempting),
    /// A phase responded, and the request is settled. Boxed: a reply is large, and this variant is rare.
    Responded(Box<Reply>),
}

/// A request that goes to a provider.
pub(crate) struct Attempting {
    pub(super) attempts: Attempts,
    pub(super) streamed: bool,
    pub(super) body_bytes: usize,
    pub(super) headers: ResponseHeaders,
}

/// Headers that the phases add to the response.
pub(crate) struct ResponseHeaders {
    id: Arc<str>,
    limits: Option<Box<LimitHeaders>>,
    unknown: Option<HeaderValue>,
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
