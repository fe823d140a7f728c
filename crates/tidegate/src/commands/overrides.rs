//! `tidegate drain` and `tidegate pin`: operator overrides for a provider, an endpoint or a region, which take precedence over measured health.

use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, ValueEnum};
use http::Method;
use tidegate_admin::OverrideView;
use tidegate_admin::api::requests::{Action, NewOverride, OnlyReason};
use tidegate_admin::api::{Effect, OverrideList, OverrideWritten, Received, TargetKind};
use tidegate_admin::read::OverrideEntry;

use crate::admin_client::{AdminClient, ControlPlane, Reason, encode};
use crate::output::{Output, moment, or_dash, table};

/// `tidegate drain`.
#[derive(Debug, Args)]
#[command(after_help = "\
A drained target gets no new requests, and in-flight requests finish. The drain reaches every edge immediately. It survives restarts
until it is lifted or expires.

A drained region fails `GET /health/region`, so that your global load balancer sends clients elsewhere. It serves those that still come.

Examples:
  tidegate drain region eu --reason 'cluster upgrade'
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
Neither its state nor its failure score holds a pinned target back. Use it for a provider that you know is healthy, or that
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
    /// Slug of the provider, or name of the endpoint or region.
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
    /// A whole region, which can only be drained.
    Region,
}

impl From<Target> for TargetKind {
    fn from(target: Target) -> Self {
        match target {
            Target::Provider => Self::Provider,
            Target::Endpoint => Self::Endpoint,
            Target::Region => Self::Region,
        }
    }
}

pub(super) fn drain(args: &DrainArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    args.order.run(Action::Drain, output)
}

pub(super) fn pin(args: &PinArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    args.order.run(Action::Pin, output)
}

impl OverrideRequest {
    fn run(&self, asked: Action, output: &mut Output) -> anyhow::Result<ExitCode> {
        let action = Effect::from(asked.as_str());
        let client = AdminClient::new(&self.plane)?;
        let mut known = client.get::<OverrideList>("/overrides")?;
        // The arguments are there unless a list is asked for.
        let (Some(kind), Some(name)) = (self.kind.map(TargetKind::from), &self.name) else {
            known.retain("/overrides", &|forced: &OverrideEntry| forced.spec.action == action)?;
            output.text(if self.plane.json { format!("{known}\n") } else { listed(action, &known) });
            return Ok(ExitCode::SUCCESS);
        };
        let mut specs = known.overrides.iter().map(|forced| &forced.spec);
        let other = specs.find(|spec| spec.kind == kind && spec.target == *name && spec.region == self.region && spec.action != action);
        let place = self.region.as_ref().map_or_else(|| "everywhere".to_owned(), |region| format!("in {region}"));
        let reason = self.reason.or(format!("tidegate {action} {kind} {name}{}", if self.lift { " --lift" } else { "" }));
        let response: Received<OverrideWritten> = if self.lift {
            if let Some(other) = other {
                bail!("there is no {action} to lift: {}", sentence(other));
            }
            let at = self.region.as_ref().map(|region| format!("@{region}")).unwrap_or_default();
            let path = format!("/overrides?name={}&reason={}", encode(&format!("{kind}/{name}{at}")), encode(&reason));
            client.send_json(Method::DELETE, &path, &OnlyReason::default())?
        } else {
            let body = NewOverride {
                kind,
                target: name.clone(),
                action: asked,
                region: self.region.clone().unwrap_or_default(),
                expires_at: None,
                expires_in_seconds: self.minutes.map(|minutes| minutes.saturating_mul(60)),
                reason,
            };
            client.send_json(Method::PUT, "/overrides", &body)?
        };
        let revision = response.configured.written.revision;
        super::apply::rejections::check(revision, &response.configured.rejecting_edges, &client, output)?;
        if self.plane.json {
            output.line(&response);
            return Ok(ExitCode::SUCCESS);
        }
        let what = match (action, self.lift) {
            (_, false) if self.kind == Some(Target::Region) => {
                "now asks the load balancer, by /health/region, to send clients to another region that can serve".to_owned()
            }
            (_, true) if self.kind == Some(Target::Region) => "takes clients again".to_owned(),
            (Effect::Drain, false) => format!("gets no new requests {place}"),
            (Effect::Drain, true) => format!("serves again {place}"),
            (_, false) => format!("is not taken out by breakers or verdicts {place}"),
            (_, true) => format!("is judged by its health again {place}"),
        };
        output.line(format_args!("{kind} {name} {what} (revision {revision})"));
        if !response.models_without_provider.is_empty() {
            let models = response.models_without_provider.join(", ");
            output.note(format_args!(
                "warning: these models have no other provider, and their requests get 503 until the drain ends: {models}"
            ));
        }
        if let Some(other) = other {
            output.note(format_args!("this takes the place of an earlier order: {}", sentence(other)));
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn listed(action: Effect, known: &OverrideList) -> String {
    let rows = known.overrides.iter().map(|forced| {
        let OverrideView { kind, target, region, started_at, expires_at, actor, reason, .. } = forced.spec.clone();
        let until = expires_at.map_or_else(|| "no end".to_owned(), moment);
        vec![
            format!("{kind} {target}"),
            region.unwrap_or_else(|| if kind == TargetKind::Region { target } else { "every".to_owned() }),
            or_dash(started_at.map(moment)),
            until,
            actor,
            reason,
        ]
    });
    if known.overrides.is_empty() {
        return format!("nothing is {}\n", done(action));
    }
    table(&["WHAT", "REGION", "SINCE", "UNTIL", "BY", "REASON"], rows)
}

/// An override as a line for people.
pub(super) fn sentence(OverrideView { kind, target, action, region, started_at, expires_at, actor, reason }: &OverrideView) -> String {
    let place = region.as_ref().map(|region| format!(" in {region}")).unwrap_or_default();
    let since = started_at.map(|since| format!(" since {}", moment(since))).unwrap_or_default();
    let until = expires_at.map_or_else(|| "it is lifted".to_owned(), moment);
    format!("{kind} {target} is {}{place}{since} until {until}, by {actor}: {}", done(*action), tidegate_config::visible(reason))
}

/// One such line for each override in a response.
pub(super) fn sentences(overrides: &[OverrideEntry]) -> impl Iterator<Item = String> {
    overrides.iter().map(|forced| sentence(&forced.spec))
}

fn done(action: Effect) -> &'static str {
    match action {
        Effect::Drain => "drained",
        Effect::Pin => "pinned",
        Effect::Disable => "disabled",
        Effect::Unknown => "overridden",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_list_says_who_why_since_when_and_until_when() {
        let spec = |action: Effect, region: Value, expires_at: Value| {
            json!({ "spec": {
                "kind": "provider", "target": "groq", "action": action, "region": region, "reason": "status page", "actor": "alice",
                "started_at": 0, "expires_at": expires_at,
            }})
        };
        let known = json!({ "overrides": [spec(Effect::Drain, Value::Null, Value::Null), spec(Effect::Drain, json!("eu"), json!(3_600))] });
        let known = Received::<OverrideList>::read(known).unwrap();
        let text = listed(Effect::Drain, &known);
        let lines: Vec<Vec<&str>> =
            text.lines().map(|line| line.split("  ").filter(|cell| !cell.is_empty()).map(str::trim).collect()).collect();
        assert_eq!(lines[1], ["provider groq", "every", "1970-01-01T00:00:00Z", "no end", "alice", "status page"]);
        assert_eq!(lines[2], ["provider groq", "eu", "1970-01-01T00:00:00Z", "1970-01-01T01:00:00Z", "alice", "status page"]);
        assert_eq!(listed(Effect::Pin, &OverrideList::default()), "nothing is pinned\n");
        assert_eq!(
            sentences(&known.overrides).nth(1).unwrap(),
            "provider groq is drained in eu since 1970-01-01T00:00:00Z until 1970-01-01T01:00:00Z, by alice: status page"
        );
    }
}
