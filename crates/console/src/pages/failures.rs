//! What clients got in the last minutes: a banner for each cause of failed requests, and charts per minute.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::read::{Failure, FailureCause, FailureList, Minute};

use super::traffic::quantile;
use crate::access::Right;
use crate::catalog::Catalog;
use crate::context::Context;
use crate::ui::charts::{self, Axis, Mark, Series};
use crate::ui::{self, format};

/// Requests that fail now, for one cause in one region.
#[derive(Debug, Serialize)]
pub(super) struct Problem {
    cause: FailureCause,
    region: String,
    /// What is wrong, for people.
    sentence: String,
    models: Vec<String>,
    /// In this minute and the one before.
    requests: u64,
    /// What clients got, such as `503 provider_overloaded`.
    responses: Vec<String>,
    /// The most edges that saw one kind of these failures.
    edges: u32,
    /// The generation id of the last request.
    last_id: String,
}

/// The problems with the most requests first. A provider fails now and then, so its errors count only when they are frequent.
pub(super) fn problems(list: &FailureList, catalog: &Catalog, now_ms: u64) -> Vec<Problem> {
    use FailureCause::{CutOff, ProviderError, Throttled, Timeout};
    let mut groups = BTreeMap::<_, Vec<&Failure>>::new();
    for failure in
        list.failures.iter().filter(|one| one.is_frequent || ![ProviderError, Timeout, CutOff, Throttled].contains(&one.kind.cause))
    {
        groups.entry((failure.kind.cause, &failure.kind.region)).or_default().push(failure);
    }
    let problem = |((cause, region), failures): ((FailureCause, &String), Vec<&Failure>)| {
        let last = failures.iter().max_by_key(|one| one.last_ms).filter(|last| last.last_ms + OVER_AFTER_MS > now_ms)?;
        let models = distinct(failures.iter().map(|one| one.kind.model.clone()));
        let mut providers = distinct(failures.iter().map(|one| one.kind.provider.clone()));
        if providers.is_empty() {
            // None was tried, because all of them are blocked.
            providers = distinct(models.iter().flat_map(|model| catalog.offers_of(model)).map(|offer| offer.provider_name.to_owned()));
        }
        Some(Problem {
            cause,
            region: region.clone(),
            sentence: sentence(cause, &providers, region),
            requests: failures.iter().map(|one| one.requests).sum(),
            responses: distinct(failures.iter().map(|one| format!("{} {}", one.kind.status, one.kind.error_type))),
            edges: failures.iter().map(|one| one.edges).max().unwrap_or_default(),
            last_id: last.last_id.clone(),
            models,
        })
    };
    let mut problems: Vec<Problem> = groups.into_iter().filter_map(problem).collect();
    problems.sort_by_key(|problem| std::cmp::Reverse(problem.requests));
    problems
}

/// In their order, without empty ones.
fn distinct(names: impl Iterator<Item = String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    names.filter(|name| !name.is_empty() && seen.insert(name.clone())).collect()
}

fn sentence(cause: FailureCause, providers: &[String], region: &str) -> String {
    let providers = if providers.is_empty() { "providers".to_owned() } else { format::list(providers, 3) };
    let why = match cause {
        FailureCause::ProviderError => format!("errors at {providers}"),
        FailureCause::Timeout => format!("no response in time from {providers}"),
        FailureCause::CutOff => format!("streams from {providers} break off"),
        FailureCause::Throttled => format!("the rate limit at {providers} is reached"),
        FailureCause::Credential => format!("the provider credential is rejected by {providers}"),
        FailureCause::NoEndpoint => "all endpoints of the model are drained or removed".to_owned(),
        FailureCause::QuotaStore => "Redis does not respond, and these API keys fail closed".to_owned(),
        FailureCause::ControlPlane => "edges cannot check API keys without the control plane".to_owned(),
        FailureCause::Saturated => "edges or endpoints are at their limit of concurrent requests".to_owned(),
        FailureCause::Guardrail => "a guardrail's service does not respond".to_owned(),
        FailureCause::Storage => "the store of responses cannot be read".to_owned(),
        FailureCause::Other => "an error in the gateway".to_owned(),
    };
    format!("Requests fail in {region}: {why}.")
}

pub(super) fn label(cause: FailureCause) -> &'static str {
    match cause {
        FailureCause::ProviderError => "Provider error",
        FailureCause::Timeout => "Timeout",
        FailureCause::CutOff => "Stream cut off",
        FailureCause::Throttled => "Provider rate limit",
        FailureCause::Credential => "Credential rejected",
        FailureCause::NoEndpoint => "No endpoint",
        FailureCause::QuotaStore => "Redis",
        FailureCause::ControlPlane => "Control plane",
        FailureCause::Saturated => "Saturated",
        FailureCause::Guardrail => "Guardrail service",
        FailureCause::Storage => "Response store",
        FailureCause::Other => "Gateway error",
    }
}

pub(super) fn banners(cx: &Context<'_>, problems: &[Problem], recent: &FailureList) -> Markup {
    html! {
        @for problem in problems.iter().take(MOST_BANNERS) {
            div.notice.bad {
                (ui::state("bad", ""))
                p.text {
                    strong { (problem.sentence) } " "
                    (format::count(problem.requests as usize, "request"))
                    @if !problem.models.is_empty() { " for " (format::list(&problem.models, 3)) }
                    " failed in the last 2 minutes."
                    small { "Clients got " (format::list(&problem.responses, 2)) ", at " (problem.edges) " of " (format::count(recent.edges_in(&problem.region) as usize, "edge")) " there." }
                }
                // The last request may be a colleague's, which a member cannot open.
                @if cx.rights.has(Right::AllDetails) { a.button href=(cx.link_to("/requests", &problem.last_id)) { "Show the last one" } }
            }
        }
        @if problems.len() > MOST_BANNERS { p.notice.bad { (format::count(problems.len() - MOST_BANNERS, "more problem")) ": see the JSON of this page." } }
    }
}

/// The last hour: all requests and their latency, unless they include those of other tenants, and the failed ones by cause.
pub(super) fn cards(list: &FailureList, marks: &[Mark], now_ms: u64) -> Markup {
    let starts_ms: Vec<u64> = (0..60).rev().map(|back| (now_ms / MINUTE_MS).saturating_sub(back) * MINUTE_MS).collect();
    let series = |name: &str, value: &dyn Fn(&Minute) -> Option<f64>| {
        let at = |start_ms: &u64| list.minutes.iter().find(|minute| minute.start_ms == *start_ms).and_then(value);
        Series { name: name.to_owned(), values: starts_ms.iter().map(at).collect() }
    };
    let causes: BTreeSet<FailureCause> = list.minutes.iter().flat_map(|minute| minute.failed.keys().copied()).collect();
    let of_cause =
        |cause: &FailureCause| series(label(*cause), &|minute| Some(minute.failed.get(cause).map_or(0.0, |count| *count as f64)));
    let failed: Vec<Series> = causes.iter().map(of_cause).collect();
    let unserved = |minute: &Minute| minute.failed.values().sum::<u64>();
    let all = [
        series("Responded", &|minute| Some(minute.requests?.saturating_sub(unserved(minute)) as f64)),
        series(charts::FAILED, &|minute| Some(unserved(minute) as f64)),
    ];
    let latency = [("p50", 0.5), ("p95", 0.95)]
        .map(|(name, share)| series(name, &|minute| quantile(share, &minute.first_token, &list.first_token_bounds_ms)));
    let (axis, has_all) = (Axis::of(&starts_ms).with_marks(marks), list.minutes.iter().any(|minute| minute.requests.is_some()));
    let note = "From the memory of the edges, since their start.";
    html! {
        div.columns {
            @if has_all { (ui::card("Requests per minute", note, html! { (charts::legend(&all)) (charts::stacked("Requests per minute", &axis, &all, format::compact)) })) }
            (ui::card("Failed requests per minute", "Without errors that clients caused, such as a 400.", html! {
                @if failed.is_empty() { (ui::empty("None in the last hour", note)) }
                @else { (charts::legend(&failed)) (charts::stacked("Failed requests per minute by cause", &axis, &failed, format::compact)) }
            }))
            @if has_all {
                (ui::card("Latency per minute", "To the first token, or to the end without a stream.", charts::lines("Latency per minute", &axis, &latency, format::latency)))
            }
        }
        @if let Some(last) = marks.iter().find(|mark| mark.at_ms >= starts_ms[0]) {
            p.note { "Dashed lines are drains and changes of the configuration. The last: " (format::utc(last.at_ms, "%H:%M")) " " (last.label) "." }
        }
    }
}

const MINUTE_MS: u64 = 60_000;
/// A problem is over when no request has failed because of it for this long.
const OVER_AFTER_MS: u64 = 60_000;
const MOST_BANNERS: usize = 4;
