//! A routing decision in a few sentences and one table.

use serde::{Deserialize, Serialize};

use super::render::measured_by;
use crate::record::{Choice, Considered, Decision, Pick};
use crate::{AttemptEnd, BlockReason, EndpointIndex, Gate, Mode, Snapshot};

/// Why a request went where it did.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Summary {
    /// One sentence for each choice.
    pub text: String,
    /// Those that were tried first, in their order.
    pub candidates: Vec<Candidate>,
}

/// One endpoint, as the first choice saw it. One that cannot serve the request has no figures.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Candidate {
    /// Its name.
    pub endpoint: String,
    /// Whether the request was sent to it.
    pub was_tried: bool,
    /// How its attempts ended, or why it had none.
    pub result: String,
    /// The expected price of the request.
    pub price_usd: Option<f64>,
    /// The recent share of successes, from 0 to 1.
    pub success: Option<f32>,
    /// The expected time to the first token.
    pub first_token_ms: Option<f32>,
}

pub(super) fn summary(decision: &Decision, snapshot: &Snapshot) -> Summary {
    let name = |endpoint: EndpointIndex| snapshot.endpoints().get(endpoint.get()).map_or("?", |endpoint| &endpoint.name).to_owned();
    let attempts_at = |endpoint| decision.attempts.iter().filter(move |choice| choice.chosen.is_some_and(|one| one.endpoint == endpoint));
    let mut considered: Vec<&Considered> = decision.attempts.first().map_or(&[][..], |first| first.considered(decision)).iter().collect();
    considered.sort_by_key(|one| attempts_at(one.endpoint).next().map_or(u8::MAX, |choice| choice.number));
    let candidate = |one: &Considered| {
        let attempts: Vec<String> = attempts_at(one.endpoint).map(|choice| format!("Attempt {}: {}", choice.number, end(choice))).collect();
        Candidate {
            endpoint: name(one.endpoint),
            was_tried: !attempts.is_empty(),
            result: match one.gate {
                _ if !attempts.is_empty() => attempts.join("; "),
                Gate::Open if one.poor > 0 => "Avoided: too many of its responses are invalid".to_owned(),
                Gate::Open if one.degraded => "Avoided: too many of its attempts fail".to_owned(),
                Gate::Open if one.is_behind_for_training() => "Avoided: it may train on prompts".to_owned(),
                Gate::Open if one.slow > 0 || one.halvings > 0 => format!("Avoided: it is slower, as measured by {}", measured_by(one)),
                Gate::Open if one.far => "Avoided: another one is nearer, or preferred in this region".to_owned(),
                other => gate(other).to_owned(),
            },
            price_usd: Some(one.price / 1e12),
            success: (one.samples > 0.0).then_some(one.success),
            first_token_ms: one.first_token.map(|seconds| seconds * 1e3),
        }
    };
    let excluded = decision.excluded.iter().map(|excluded| Candidate {
        endpoint: name(excluded.endpoint),
        result: format!("Excluded: {}", excluded.reason.label().replace('_', " ")),
        ..Candidate::default()
    });
    let sentence = |choice: &Choice| match choice.chosen {
        Some(chosen) => {
            let result = if choice.end == Some(AttemptEnd::Success) {
                "It served the request".to_owned()
            } else {
                format!("Result: {}", end(choice))
            };
            format!("{} was chosen {}. {result}.", name(chosen.endpoint), why(decision, choice, chosen.pick))
        }
        None if choice.number <= 1 => "No endpoint could be used.".to_owned(),
        None => "No other endpoint could be used.".to_owned(),
    };
    Summary {
        text: decision.attempts.iter().map(sentence).collect::<Vec<_>>().join(" "),
        candidates: considered.into_iter().map(candidate).chain(excluded).collect(),
    }
}

fn why(decision: &Decision, choice: &Choice, pick: Pick) -> String {
    let open = choice.considered(decision).iter().filter(|one| matches!(one.gate, Gate::Open | Gate::HalfOpen)).count();
    let rule = match pick {
        Pick::Sticky => return "because the conversation was there, with its prompt cache".to_owned(),
        Pick::OtherCredential => return "again, with another credential or for its prompt cache".to_owned(),
        Pick::Probe => return "to find out whether it works again".to_owned(),
        Pick::Exploration => return "because too little was known about it".to_owned(),
        Pick::Strategy if choice.hedge => return "as a hedge, because the first token was late".to_owned(),
        Pick::Strategy if open == 0 => return "as a last resort, because no healthy endpoint was left".to_owned(),
        Pick::Strategy if open == 1 && choice.number > 1 => return "as the only healthy endpoint that was left".to_owned(),
        Pick::Strategy if open == 1 && choice.considered(decision).len() > 1 => return "as the only healthy endpoint".to_owned(),
        Pick::Strategy if open == 1 => return "as the only endpoint that could be used".to_owned(),
        Pick::Strategy => match decision.strategy.mode {
            Mode::Balanced | Mode::Exacto => "price, failure score and speed",
            Mode::Simple | Mode::Price => "price",
            Mode::Latency => "time to first token",
            Mode::Throughput => "output speed",
            Mode::Order => "the configured order",
            Mode::Sticky => "the conversation's hash",
        },
    };
    let ranks = || choice.considered(decision).iter().map(|one| one.rank);
    let order = if ranks().min() == ranks().max() { "" } else { "the order of preference, then by " };
    format!("from {open} endpoints by {order}{rule}")
}

fn end(choice: &Choice) -> String {
    choice.end.map_or("unfinished", AttemptEnd::label).replace('_', " ")
}

fn gate(gate: Gate) -> &'static str {
    match gate {
        Gate::Open | Gate::Tried => "Available, but not chosen",
        Gate::HalfOpen => "Recovering from an outage",
        Gate::ModelClosed => "Its model cannot serve this request",
        Gate::NoFallback => "Fallbacks are not allowed",
        Gate::Blocked { reason: BlockReason::RateLimited, .. }
        | Gate::Denied { reason: BlockReason::RateLimited, .. }
        | Gate::BackingOff { .. } => "Throttled: it asked to wait",
        Gate::Blocked { .. } | Gate::Denied { .. } | Gate::CredentialsTried => "Blocked: it rejects the provider credential",
        Gate::BreakerOpen { .. } => "Failing: its circuit breaker is open",
        Gate::TimedOut => "Avoided: the same request has just timed out there",
        Gate::RemoteEjected => "Avoided: it is down in another region",
        Gate::Outage => "Down: it has an outage",
        Gate::Full => "At its limit of concurrent requests",
        Gate::Late => "Too slow for the deadline",
    }
}
