//! One cell: a request, and what became of it.

use serde_json::{Value, json};

use super::feature::{Expectation, Feature};
use super::fleet::{CatalogEndpoint, Fleet};
use super::reply::Reply;
use crate::caller::Caller;

/// What became of a wish at one provider's model.
#[derive(Debug, Clone)]
pub struct Cell {
    /// Who was asked.
    pub served: CatalogEndpoint,
    /// What was asked for.
    pub ask: &'static str,
    /// Whether a stream was asked for.
    pub stream: bool,
    /// How it ended.
    pub outcome: Outcome,
}

/// How a wish ended. The last four are faults of the edge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// Served as asked.
    CatalogEndpoint,
    /// Served by the nearest possible request: these members were changed, and the caller was told.
    Nearest(String),
    /// Refused by the edge, which named the field.
    Refused,
    /// Answered, but nobody has looked up what this vendor refuses.
    Unknown,
    /// The vendor refused what the edge sent.
    VendorRefused(String),
    /// Answered without what was asked for, and the caller was not told.
    Silent(String),
    /// Refused by the edge without the field's name.
    Unnamed(String),
    /// Anything else.
    Broken(String),
}

impl Outcome {
    /// Whether this outcome is allowed.
    #[must_use]
    pub fn is_good(&self) -> bool {
        matches!(self, Self::CatalogEndpoint | Self::Nearest(_) | Self::Refused | Self::Unknown)
    }
}

impl Cell {
    /// Asks, and looks at the answer and at what the provider got.
    pub async fn fill(edge: &Caller, fleet: &Fleet, served: &CatalogEndpoint, ask: &Feature, stream: bool) -> Self {
        let sim = fleet.sim(&served.provider);
        let before = sim.stats().requests;
        let mut body = ask.body.clone();
        body["model"] = json!(served.model);
        body["provider"] = json!({ "only": [served.provider], "allow_fallbacks": false });
        body["stream"] = json!(stream);
        let mut reply = Reply::to(edge, &body).await;
        if let Some(next) = &ask.then
            && reply.status == 200
        {
            reply = Reply::to(edge, &reply.continued(body, next)).await;
        }
        let refusal = sim.refusals().into_iter().rfind(|refusal| refusal.request > before);
        let outcome = match refusal {
            Some(refusal) => Outcome::VendorRefused(format!("{} {} [{}]", refusal.status, refusal.message, refusal.source)),
            None => judge(ask, &reply, &sim.last_request().map(|request| request.json()).unwrap_or_default(), is_strict(&served.provider)),
        };
        Self { served: served.clone(), ask: ask.name, stream, outcome }
    }
}

fn is_strict(provider: &str) -> bool {
    tidegate_provider_sim::Vendor::named(provider).is_some()
}

fn judge(ask: &Feature, reply: &Reply, sent: &Value, strict: bool) -> Outcome {
    if let Some(error) = &reply.error {
        let text = error.to_string();
        return match reply.status {
            400..500 if text.contains(ask.member) => Outcome::Refused,
            400..500 => Outcome::Unnamed(text),
            _ => Outcome::Broken(text),
        };
    }
    if reply.status != 200 {
        return Outcome::Broken(format!("status {} without an error", reply.status));
    }
    if let Some(changed) = &reply.changed {
        return Outcome::Nearest(changed.clone());
    }
    match missing(&ask.kept, reply, sent) {
        Some(missing) => Outcome::Silent(missing),
        None if strict => Outcome::CatalogEndpoint,
        None => Outcome::Unknown,
    }
}

/// What was asked for and did not happen.
fn missing(kept: &Expectation, reply: &Reply, sent: &Value) -> Option<String> {
    match kept {
        Expectation::Answered => None,
        Expectation::Sent(value) => (!holds(sent, value)).then(|| format!("{value} did not reach the provider")),
        Expectation::Calls(least, most) => {
            let calls = reply.calls().len();
            (!(*least..=*most).contains(&calls)).then(|| format!("{calls} calls instead of {least} to {most}"))
        }
        Expectation::Members(names) => {
            let text = reply.message["content"].as_str().unwrap_or_default();
            let answer: Value = serde_json::from_str(text).unwrap_or_default();
            let fits = answer.is_object() && names.iter().all(|name| answer.get(name).is_some());
            (!fits).then(|| format!("not the JSON that was asked for: {}", text.chars().take(60).collect::<String>()))
        }
        Expectation::Thought(wanted) => {
            let thought = reply.reasoning_tokens > 0;
            (thought != *wanted).then(|| if *wanted { "it did not think".to_owned() } else { "it thought".to_owned() })
        }
    }
}

/// Whether a text is in any text of the request, or a number among its numbers.
fn holds(body: &Value, wanted: &Value) -> bool {
    match (body, wanted) {
        (Value::String(text), Value::String(wanted)) => text.contains(wanted.as_str()),
        (Value::Number(number), Value::Number(wanted)) => number.as_f64() == wanted.as_f64(),
        (Value::Array(items), _) => items.iter().any(|item| holds(item, wanted)),
        (Value::Object(fields), _) => fields.values().any(|field| holds(field, wanted)),
        _ => false,
    }
}
