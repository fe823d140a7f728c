//! What clients got in the last minutes: a banner for each cause of failed requests, and charts per minute.

use std::collections::BTreeSet;

use maud::{Markup, html};
use tidegate_admin::read::{FailingRequests, FailureCause, FailureList, Minute, ProcessProblem};

use super::traffic::quantile;
use crate::access::Right;
use crate::catalog::Catalog;
use crate::context::Context;
use crate::ui::charts::{self, Axis, Mark, Series};
use crate::ui::{self, format};

pub(super) fn problems(list: &FailureList, catalog: &Catalog, now_ms: u64) -> Vec<FailingRequests> {
    list.failing(now_ms, &|model| catalog.offers_of(model).map(|offer| offer.provider_name.to_owned()).collect())
}

/// What is wrong with the processes themselves, for those who can repair it.
pub(super) fn of_processes(cx: &Context<'_>, list: &FailureList) -> Vec<String> {
    let sentence = |problem: &ProcessProblem| {
        if cx.is_one_server() || problem.edge.is_empty() {
            problem.message.clone()
        } else {
            format!("{}: {}", problem.edge, problem.message)
        }
    };
    list.process_problems.iter().filter(|_| cx.rights.has(Right::ReadMesh)).take(MOST_BANNERS).map(sentence).collect()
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
        FailureCause::SpendUnknown => "Spend not restored",
        FailureCause::GlobalBudget => "No share of a global budget",
        FailureCause::ControlPlane => "Control plane",
        FailureCause::Saturated => "Saturated",
        FailureCause::Guardrail => "Guardrail service",
        FailureCause::Storage => "Response store",
        FailureCause::Unreachable => "No connection to providers",
        FailureCause::Other => "Gateway error",
    }
}

pub(super) fn banners(cx: &Context<'_>, problems: &[FailingRequests], recent: &FailureList) -> Markup {
    html! {
        @for problem in problems.iter().take(MOST_BANNERS) {
            div.notice.bad {
                (ui::state("bad", ""))
                p.text {
                    strong { (problem.sentence) } " "
                    (problem.extent())
                    @if !problem.responses.is_empty() {
                        small {
                            "Clients got " (format::list(&problem.responses, 2))
                            @if !cx.is_one_server() { ", at " (problem.edges) " of " (format::count(recent.edges_in(&problem.region) as usize, "edge")) " there" }
                            "."
                        }
                    }
                }
                // The last request may be a colleague's, which a member cannot open.
                @if cx.rights.has(Right::AllDetails) && !problem.last_id.is_empty() { a.button href=(cx.link_to("/requests", &problem.last_id)) { "Show the last one" } }
            }
        }
        @if problems.len() > MOST_BANNERS { p.notice.bad { (format::count(problems.len() - MOST_BANNERS, "more problem")) ": see the JSON of this page." } }
    }
}

/// The last hour: all requests and their latency, unless they include those of other tenants, and the failed ones by cause.
pub(super) fn cards(cx: &Context<'_>, list: &FailureList, marks: &[Mark]) -> Markup {
    let starts_ms: Vec<u64> = (0..60).rev().map(|back| (cx.now_ms / MINUTE_MS).saturating_sub(back) * MINUTE_MS).collect();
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
    let axis = Axis::of(&starts_ms).with_marks(marks);
    let has_all = list.minutes.iter().any(|minute| minute.requests.is_some());
    let note = cx.say("Since the start of the server.", "From the memory of the edges, since their start.");
    html! {
        div.columns {
            @if has_all { (ui::card("Requests per minute", note, html! { (charts::legend(&all)) (charts::stacked("Requests per minute", &axis, &all, format::compact)) })) }
            (ui::card("Failed requests per minute", "Without errors that clients caused, such as a 400.", html! {
                @if failed.is_empty() { (ui::empty("None in the last hour", note)) }
                @else { (charts::legend(&failed)) (charts::stacked("Failed requests per minute by cause", &axis, &failed, format::compact)) }
            }))
            @if has_all {
                (ui::card("Latency per minute", "What clients waited for the first token, or for the end without a stream.", charts::lines("Latency per minute", &axis, &latency, format::latency)))
            }
        }
        @if let Some(last) = marks.iter().find(|mark| mark.at_ms >= starts_ms[0]) {
            p.note { "Dashed lines are drains and changes of the configuration. The last: " (format::utc(last.at_ms, "%H:%M")) " " (last.label) "." }
        }
    }
}

const MINUTE_MS: u64 = 60_000;
const MOST_BANNERS: usize = 4;
