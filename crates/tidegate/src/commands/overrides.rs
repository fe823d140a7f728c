//! `tidegate drain` and `tidegate pin`: operator overrides for a provider or an endpoint, which take precedence over measured health.

use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, ValueEnum};
use http::Method;
use serde_json::{Value, json};

use crate::admin_client::{AdminClient, ControlPlane, Reason, encode};
use crate::output::{Output, moment, table};

/// `tidegate drain`.
#[derive(Debug, Args)]
#[command(after_help = "\
A drained target gets no new requests, and in-flight requests finish. The drain reaches every edge immediately. It survives restarts
until it is lifted or expires.

Examples:
  tidegate drain provider groq --reason 'their status page'
  tidegate drain provider groq --region eu --minutes 30
  tidegate drain endpoint acme/one@groq
  tidegate drain provider groq --lift
  tidegate drain --list")]
pub(crate) struct DrainArgs {
    #[command(flatten)]
    order: OverrideRequest,
}

/// `tidegate pin`.
#[derive(Debug, Args)]
#[command(after_help = "\
Neither circuit breakers nor regional health verdicts eject a pinned target. Use it for a provider that you know is healthy, or that
has no alternative. Failover and rate limits still apply. The pin reaches every edge immediately. It survives restarts until it is
lifted or expires. A target cannot be both drained and pinned: the later command wins.

Examples:
  tidegate pin provider groq --minutes 60 --reason 'false alarm, asked them'
  tidegate pin endpoint acme/one@groq --region eu
  tidegate pin endpoint acme/one@groq --region eu --lift
  tidegate pin --list")]
pub(crate) struct PinArgs {
    #[command(flatten)]
    order: OverrideRequest,
}

/// What is meant, where, and for how long.
#[derive(Debug, Args)]
struct OverrideRequest {
    /// Type of the target.
    #[arg(value_enum, required_unless_present = "list")]
    kind: Option<Target>,
    /// Slug of the provider or name of the endpoint.
    #[arg(required_unless_present = "list")]
    name: Option<String>,
    /// Only in this region.
    #[arg(long)]
    region: Option<String>,
    /// Duration in minutes. Default: until lifted.
    #[arg(long, conflicts_with = "lift")]
    minutes: Option<u64>,
    /// Remove the override.
    #[arg(long)]
    lift: bool,
    /// List active overrides with their author, reason, start and expiry.
    #[arg(long, conflicts_with_all = ["kind", "name", "region", "minutes", "lift", "reason"])]
    list: bool,
    #[command(flatten)]
    reason: Reason,
    #[command(flatten)]
    plane: ControlPlane,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Target {
    /// A provider with all its endpoints.
    Provider,
    /// One endpoint.
    Endpoint,
}

impl Target {
    fn as_str(self) -> &'static str {
        match self {
            Target::Provider => "provider",
            Target::Endpoint => "endpoint",
        }
    }
}

/// What an operator can force, as the API names it.
const DRAIN: &str = "drain";
const PIN: &str = "pin";

pub(super) fn drain(args: &DrainArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    args.order.run(DRAIN, output)
}

pub(super) fn pin(args: &PinArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    args.order.run(PIN, output)
}

impl OverrideRequest {
    fn run(&self, action: &str, output: &mut Output) -> anyhow::Result<ExitCode> {
        let client = AdminClient::new(&self.plane)?;
        let mut known = client.get("/overrides")?;
        // The arguments are there unless a list is asked for.
        let (Some(kind), Some(name)) = (self.kind.map(Target::as_str), &self.name) else {
            if let Some(overrides) = known["overrides"].as_array_mut() {
                overrides.retain(|forced| forced["spec"]["action"] == action);
            }
            output.text(if self.plane.json { format!("{known}\n") } else { listed(action, &known) });
            return Ok(ExitCode::SUCCESS);
        };
        let mut specs = known["overrides"].as_array().into_iter().flatten().map(|forced| &forced["spec"]);
        let before =
            specs.find(|spec| spec["kind"] == kind && spec["target"] == name.as_str() && spec["region"].as_str() == self.region.as_deref());
        let other = before.filter(|spec| spec["action"] != action);
        let place = self.region.as_ref().map_or_else(|| "everywhere".to_owned(), |region| format!("in {region}"));
        let reason = self.reason.or(format!("tidegate {action} {kind} {name}{}", if self.lift { " --lift" } else { "" }));
        let response = if self.lift {
            if let Some(other) = other {
                bail!("there is no {action} to lift: {}", sentence(other));
            }
            let at = self.region.as_ref().map(|region| format!("@{region}")).unwrap_or_default();
            let path = format!("/overrides?name={}&reason={}", encode(&format!("{kind}/{name}{at}")), encode(&reason));
            client.send_json(Method::DELETE, &path, &json!({}))?
        } else {
            let body = json!({
                "kind": kind, "target": name, "action": action, "region": self.region.clone().unwrap_or_default(),
                "expires_in_seconds": self.minutes.map(|minutes| minutes.saturating_mul(60)), "reason": reason,
            });
            client.send_json(Method::PUT, "/overrides", &body)?
        };
        super::apply::rejections::check(&response, &client, output)?;
        if self.plane.json {
            output.line(&response);
            return Ok(ExitCode::SUCCESS);
        }
        let what = match (action, self.lift) {
            (DRAIN, false) => "gets no new requests",
            (DRAIN, true) => "serves again",
            (_, false) => "is not taken out by breakers or verdicts",
            (_, true) => "is judged by its health again",
        };
        output.line(format_args!("{kind} {name} {what} {place} (revision {})", response["revision"]));
        if let Some(other) = other {
            output.note(format_args!("this takes the place of an earlier order: {}", sentence(other)));
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn listed(action: &str, known: &Value) -> String {
    let rows: Vec<Vec<String>> = known["overrides"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|forced| {
            let spec = &forced["spec"];
            let text = |field: &str, without: &str| spec[field].as_str().unwrap_or(without).to_owned();
            let time = |field: &str, without: &str| spec[field].as_u64().map_or_else(|| without.to_owned(), moment);
            vec![
                format!("{} {}", text("kind", "-"), text("target", "-")),
                text("region", "every"),
                time("started_at", "-"),
                time("expires_at", "lifted"),
                text("actor", "-"),
                text("reason", "-"),
            ]
        })
        .collect();
    if rows.is_empty() {
        return format!("nothing is {}\n", done(action));
    }
    table(&["WHAT", "REGION", "SINCE", "UNTIL", "BY", "REASON"], rows.into_iter())
}

/// An override as a line for people: `spec` is what the API says of it.
pub(super) fn sentence(spec: &Value) -> String {
    let text = |field: &str| spec[field].as_str().unwrap_or_default();
    let time = |field: &str| spec[field].as_u64().map(moment);
    let place = spec["region"].as_str().map(|region| format!(" in {region}")).unwrap_or_default();
    let since = time("started_at").map(|since| format!(" since {since}")).unwrap_or_default();
    let until = time("expires_at").unwrap_or_else(|| "it is lifted".to_owned());
    let kind = text("kind");
    let target = text("target");
    let done = done(text("action"));
    format!("{kind} {target} is {done}{place}{since} until {until}, by {}: {}", text("actor"), tidegate_config::visible(text("reason")))
}

/// One such line for each override in a response.
pub(super) fn sentences(response: &Value) -> impl Iterator<Item = String> {
    response["overrides"].as_array().into_iter().flatten().map(|forced| sentence(&forced["spec"]))
}

fn done(action: &str) -> &str {
    match action {
        DRAIN => "drained",
        PIN => "pinned",
        "disable" => "disabled",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_says_who_why_since_when_and_until_when() {
        let spec = |action: &str, region: Value, expires_at: Value| {
            json!({ "spec": {
                "kind": "provider", "target": "groq", "action": action, "region": region, "reason": "status page", "actor": "alice",
                "started_at": 0, "expires_at": expires_at,
            }})
        };
        let known = json!({ "overrides": [spec(DRAIN, Value::Null, Value::Null), spec(DRAIN, json!("eu"), json!(3_600))] });
        let text = listed(DRAIN, &known);
        let lines: Vec<Vec<&str>> =
            text.lines().map(|line| line.split("  ").filter(|cell| !cell.is_empty()).map(str::trim).collect()).collect();
        assert_eq!(lines[1], ["provider groq", "every", "1970-01-01T00:00:00Z", "lifted", "alice", "status page"]);
        assert_eq!(lines[2], ["provider groq", "eu", "1970-01-01T00:00:00Z", "1970-01-01T01:00:00Z", "alice", "status page"]);
        assert_eq!(listed(PIN, &json!({ "overrides": [] })), "nothing is pinned\n");
        assert_eq!(
            sentences(&known).nth(1).unwrap(),
            "provider groq is drained in eu since 1970-01-01T00:00:00Z until 1970-01-01T01:00:00Z, by alice: status page"
        );
    }
}
