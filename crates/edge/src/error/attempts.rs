//! Collects the failed attempts of a request, and chooses the client's error if all of them fail.

use std::sync::Arc;
use std::time::Duration;

use tidegate_admin::read::FailureCause;
use tidegate_capacity::Priority;
use tidegate_ledger::UnixMillis;
use tidegate_routing::{AttemptEnd, BlockReason, ModelIndex, Next, Reason, Timestamp};
use tidegate_wire::{ErrorType, Failure, FailureKind, PreviousError};

use super::EdgeError;
use super::fault::Fault;
use crate::spend::quota::Rejected;
use crate::traffic::failure::{AttemptFailure, LOCAL_SHORTAGE};

/// How the attempts of one request failed.
#[derive(Debug)]
pub(crate) struct FailedAttempts {
    /// Empty, hence without memory of its own, until something fails.
    tried: Vec<Tried>,
    why: Option<Reason>,
    blocked_by: Option<BlockReason>,
    /// Time until the first blocked account can be used again.
    unblocked_in: Option<Duration>,
    models: Vec<String>,
    /// The day on which the first of them retires, in Unix seconds.
    pub(crate) retires: Option<u64>,
    /// Whether the region cannot reach its providers.
    pub(crate) is_region_cut_off: bool,
    /// The stream had begun.
    midstream: bool,
    /// The rejection by a client's limit for a provider or a model; of several, the one whose limit has room again first.
    rejected: Option<Box<Rejected>>,
    /// The last failure allows no further attempt.
    pub(crate) is_final: bool,
    no_capacity: Option<NoCapacity>,
}

/// A vendor's limit had no room for a request in time.
#[derive(Debug)]
pub(crate) struct NoCapacity {
    /// `None` if the limit was learned.
    pub(crate) pool: Option<Arc<str>>,
    pub(crate) priority: Priority,
    pub(crate) retry_after: Duration,
}

#[derive(Debug)]
struct Tried {
    end: AttemptEnd,
    /// None once the stream had begun.
    model: Option<ModelIndex>,
    provider: String,
    is_of_author: bool,
    failure: Failure,
    param: Option<String>,
}

impl FailedAttempts {
    pub(crate) fn new() -> Self {
        Self {
            tried: Vec::new(),
            why: None,
            blocked_by: None,
            unblocked_in: None,
            models: Vec::new(),
            retires: None,
            is_region_cut_off: false,
            midstream: false,
            rejected: None,
            is_final: false,
            no_capacity: None,
        }
    }

    pub(crate) fn take(&mut self) -> Self {
        std::mem::replace(self, Self::new())
    }

    /// A stream that failed after its first byte.
    pub(crate) fn midstream(end: AttemptEnd, provider: String, failure: Failure) -> Self {
        Self {
            tried: vec![Tried { end, model: None, provider, is_of_author: false, failure, param: None }],
            midstream: true,
            ..Self::new()
        }
    }

    pub(crate) fn push(&mut self, provider: &str, model: ModelIndex, is_of_author: bool, failed: AttemptFailure) {
        if let Some(rejected) = failed.rejected {
            let wait = |rejected: &Rejected| rejected.rejection.retry_after.unwrap_or(Duration::MAX);
            if self.rejected.as_ref().is_none_or(|first| wait(&rejected) < wait(first)) {
                self.rejected = Some(rejected);
            }
            return;
        }
        let provider = provider.to_owned();
        self.tried.push(Tried {
            end: failed.end,
            model: Some(model),
            provider,
            is_of_author,
            failure: failed.failure,
            param: failed.param,
        });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tried.is_empty()
    }

    pub(crate) fn last_retry_after(&self) -> Option<Duration> {
        self.tried.last()?.failure.retry_after
    }

    /// The only endpoints that are left have no room.
    pub(crate) fn without_capacity(self, full: NoCapacity, models: Vec<String>) -> EdgeError {
        EdgeError::Attempts(Box::new(Self { no_capacity: Some(full), models, ..self }))
    }

    /// No attempt is left.
    pub(crate) fn exhausted(mut self, why: Option<Next>, models: Vec<String>, now: Timestamp) -> EdgeError {
        if let Some(Next::Exhausted(why)) = why {
            self.why = Some(why.reason);
            self.blocked_by = why.blocked_by;
            self.unblocked_in = match why.reason {
                Reason::Blocked { until } => Some(until - now),
                _ => None,
            };
        }
        // A provider that was asked and failed says more than one that could not be asked.
        if self.tried.is_empty()
            && let Some(rejected) = self.rejected
        {
            return EdgeError::Quota(rejected);
        }
        self.models = models;
        EdgeError::Attempts(Box::new(self))
    }
}

impl FailedAttempts {
    pub(super) fn fault(&self, raw: bool) -> Fault {
        if let Some(full) = &self.no_capacity {
            return Fault { previous: self.tried.iter().map(Tried::as_previous).collect(), ..self.no_room(full) };
        }
        let Some(last) = self.tried.last() else { return self.nothing_tried() };
        let last = self.decisive(last);
        let previous: Vec<PreviousError> = self.tried.iter().map(Tried::as_previous).collect();
        // A provider that rejects our credential or lacks the model does not hide that another may soon serve.
        let is_transient = self.tried.iter().any(|tried| tried.end.is_transient());
        let telling = || self.tried.iter().filter(|tried| tried.end.is_transient() || !is_transient);
        let retry_after = telling().map(|tried| tried.failure.retry_after).min().flatten();
        let all = |is: fn(AttemptEnd) -> bool| telling().all(|tried| is(tried.end));
        let mut fault = if let Some(status) = last.rejected_as() {
            // The official SDKs retry a conflict.
            Fault {
                status,
                param: last.param.clone(),
                is_transient: status == 409,
                ..Fault::of(last.failure.error_type, last.failure.public_message())
            }
        } else if self.midstream {
            // What an upstream says about its internals is not for clients.
            Fault::of(broken_type(&last.failure), last.failure.public_message())
        } else if self.why == Some(Reason::Deadline) {
            Fault::of(ErrorType::Timeout, "The request timed out before a provider responded.")
        } else if let Some(short) = self.tried.iter().find(|tried| tried.is_local_shortage()) {
            let message = format!("A provider could not be called, because {}. Try again shortly.", short.failure.message);
            Fault { retry_after: Some(SHORTAGE_WAIT), reason: Some(LOCAL_SHORTAGE), ..Fault::of(ErrorType::ProviderOverloaded, message) }
        } else if all(|end| matches!(end, AttemptEnd::RateLimited | AttemptEnd::OverLimit)) {
            let of_own_queue = all(|end| end == AttemptEnd::OverLimit).then_some(SHORTAGE_WAIT);
            self.rate_limited(retry_after.or(of_own_queue))
        } else if all(|end| end == AttemptEnd::ModelNotFound) {
            let date = self.retires.map(|day| format!(" Its retirement date is {}.", UnixMillis(day.saturating_mul(1_000)).date()));
            Fault::of(ErrorType::NotFound, format!("No provider of this model serves it at the moment.{}", date.unwrap_or_default()))
                .available("model_unavailable_upstream", self.models.clone())
        } else if all(is_outage) {
            Fault {
                retry_after: retry_after.or(self.is_region_cut_off.then_some(BALANCER_WAIT)),
                is_transient,
                ..Fault::of(ErrorType::ProviderOverloaded, "Every provider of this model that was tried failed.")
            }
            .available("temporarily_unavailable", self.models.clone())
        } else {
            Fault {
                retry_after: retry_after.filter(|_| is_transient),
                is_transient,
                ..Fault::of(ErrorType::ProviderUnavailable, "No provider returned a usable response.")
            }
        };
        fault = fault.adjust(|availability| {
            for tried in &self.tried {
                if !availability.affected_providers.contains(&tried.provider) {
                    availability.affected_providers.push(tried.provider.clone());
                }
            }
        });
        fault.provider_name = Some(last.provider.clone());
        fault.provider_code.clone_from(&last.failure.provider_code);
        // Agents stop at the code of a policy. They would also stop at one about our account, and they act on ours for limits and overload.
        fault.passes_code_on = last.failure.error_type == ErrorType::ContentPolicyViolation
            || (self.midstream && (last.failure.kind == FailureKind::Server || last.failure.error_type == ErrorType::InvalidRequest));
        if raw {
            fault.raw.clone_from(&last.failure.raw);
        }
        fault.budget = self.why == Some(Reason::Budget);
        fault.previous = previous;
        fault
    }

    /// `None` if a provider has rejected the request itself.
    pub(super) fn cause(&self) -> Option<FailureCause> {
        use AttemptEnd as End;
        if self.no_capacity.is_some() {
            return Some(FailureCause::Throttled);
        }
        let Some(last) = self.tried.last() else {
            return Some(match (self.why, self.blocked_by) {
                (Some(Reason::Deadline), _) => FailureCause::Timeout,
                (_, Some(BlockReason::RateLimited)) => FailureCause::Throttled,
                (_, Some(_)) => FailureCause::Credential,
                (Some(Reason::Full), None) => FailureCause::Saturated,
                (_, None) => FailureCause::ProviderError,
            });
        };
        Some(match self.decisive(last).end {
            End::Rejected(_) | End::TooLargeForAccount | End::Cancelled => return None,
            _ if self.midstream => FailureCause::CutOff,
            End::RateLimited => FailureCause::Throttled,
            End::OverLimit => FailureCause::Saturated,
            End::FirstTokenTimeout | End::IdleTimeout => FailureCause::Timeout,
            End::CreditExhausted | End::Unauthorized | End::AccountDisabled | End::KeyLeaked | End::WrongRegion => FailureCause::Credential,
            _ => FailureCause::ProviderError,
        })
    }

    /// Whether a configured pool had no room. A limit that was learned from 429s is the provider's.
    pub(super) fn is_over_pool(&self) -> bool {
        self.no_capacity.as_ref().is_some_and(|full| full.pool.is_some())
    }

    /// What the provider said whose failure decides the error, or what happened to the connection.
    pub(super) fn provider_message(&self) -> Option<&str> {
        Some(self.decisive(self.tried.last()?).failure.message.as_str()).filter(|message| !message.is_empty())
    }

    /// If a provider of the last model refused the request itself, the client learns that, unless the model's author has only failed in passing.
    /// Any account that has failed in passing may have what the others did not find.
    fn decisive<'a>(&'a self, last: &'a Tried) -> &'a Tried {
        let rejected = self.tried.iter().find(|tried| tried.model == last.model && tried.rejected_as().is_some());
        let of_author = self.tried.iter().rfind(|tried| tried.model == last.model && tried.is_of_author);
        let passing = match rejected.map(|tried| tried.end) {
            Some(AttemptEnd::Rejected(404)) => self.tried.iter().rfind(|tried| tried.end.is_transient()),
            _ => of_author.filter(|tried| tried.end.is_transient()),
        };
        rejected.filter(|_| !self.is_final).map_or(last, |rejected| passing.unwrap_or(rejected))
    }

    fn rate_limited(&self, retry_after: Option<Duration>) -> Fault {
        let message = "Every provider of this model is limiting the rate of requests.";
        Fault { retry_after, is_transient: true, ..Fault::of(ErrorType::RateLimitExceeded, message) }
            .available("capacity_exhausted", self.models.clone())
    }

    fn no_room(&self, NoCapacity { pool, priority, retry_after }: &NoCapacity) -> Fault {
        let fault = self.rate_limited(Some((*retry_after).max(LEAST_WAIT)));
        let Some(pool) = pool else { return Fault { reason: Some("provider_throttled"), ..fault } };
        let message =
            format!("The capacity pool `{pool}` has no room for more {} requests of this API key. Try again later.", priority.as_str());
        Fault { message, reason: Some("pool_exhausted"), ..fault }
    }

    /// Everything is blocked, or the time was up before the first try.
    fn nothing_tried(&self) -> Fault {
        let retry_after = self.unblocked_in;
        match self.why {
            Some(Reason::Deadline) => Fault::of(ErrorType::Timeout, "The request timed out before a provider could be called."),
            // No provider was asked, because the response is known: it is the one that the last request got.
            _ if self.blocked_by == Some(BlockReason::RateLimited) => self.rate_limited(retry_after),
            _ => Fault {
                retry_after: retry_after.or(Some(OUTAGE_WAIT)),
                ..Fault::of(ErrorType::ProviderOverloaded, "Every provider of this model is unavailable at the moment.")
            }
            .available("temporarily_unavailable", self.models.clone()),
        }
    }
}

impl Tried {
    fn is_local_shortage(&self) -> bool {
        self.end == AttemptEnd::OverLimit && self.failure.provider_code.as_deref() == Some(LOCAL_SHORTAGE)
    }

    /// The status with which the provider rejected the request itself, if it did.
    fn rejected_as(&self) -> Option<u16> {
        match self.end {
            AttemptEnd::Rejected(status) => Some(status),
            AttemptEnd::TooLargeForAccount => Some(self.failure.error_type.status()),
            _ => None,
        }
    }

    fn as_previous(&self) -> PreviousError {
        PreviousError {
            provider: self.provider.clone(),
            code: self.failure.provider_code.clone().unwrap_or_else(|| self.end.label().to_owned()),
            status: self.failure.status.unwrap_or(0),
        }
    }
}

/// Five-hundreds and silence: waiting may help.
fn is_outage(end: AttemptEnd) -> bool {
    matches!(
        end,
        AttemptEnd::Connect | AttemptEnd::FirstTokenTimeout | AttemptEnd::Server(_) | AttemptEnd::Overloaded | AttemptEnd::IdleTimeout
    )
}

fn broken_type(failure: &Failure) -> ErrorType {
    match failure.kind {
        FailureKind::Cut | FailureKind::Malformed | FailureKind::Empty => ErrorType::ProviderUnavailable,
        _ => failure.error_type,
    }
}

/// The `Retry-After` when no provider could be asked.
const OUTAGE_WAIT: Duration = Duration::from_secs(5);
/// The same when this edge is short of connections, or its queue for a server is full.
const SHORTAGE_WAIT: Duration = Duration::from_secs(1);
/// The same when the region is cut off. By then, a load balancer has moved the client to another one.
const BALANCER_WAIT: Duration = Duration::from_secs(10);
/// SDKs take a shorter `Retry-After` for none.
const LEAST_WAIT: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_region_that_is_cut_off_asks_clients_to_wait_for_their_balancer() {
        for (is_region_cut_off, expected) in [(true, Some(Duration::from_secs(10))), (false, None)] {
            let failure = Failure::seen(FailureKind::Server, "no connection");
            let tried = Tried { end: AttemptEnd::Connect, model: None, provider: "a".into(), is_of_author: false, failure, param: None };
            let fault = FailedAttempts { tried: vec![tried], is_region_cut_off, ..FailedAttempts::new() }.fault(false);
            assert_eq!(fault.status, 503);
            assert_eq!(fault.retry_after, expected);
        }
    }
}
