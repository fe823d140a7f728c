//! Providers that are unreachable, down, blocked, throttled, degraded or drained now, and their banners.

use std::collections::BTreeSet;

use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::read::{FailureList, Health, ProviderState, RegionFault, RegionRow, RegionState, fault_sentence, in_region};
use tidegate_routing::{OutageCause, StateReason};

use super::health::incidents;
use super::impact::Impact;
use super::matrix::{self, Present};
use crate::access::Right;
use crate::catalog::{Catalog, Offer};
use crate::context::Context;
use crate::data::Uptime;
use crate::ui::{self, format};

/// A provider with endpoints that do not work as they should in one region.
#[derive(Serialize)]
pub(super) struct Trouble {
    /// Empty for a fault of the whole region.
    provider: String,
    name: String,
    region: String,
    /// The worst of its endpoints.
    pub(super) state: ProviderState,
    /// Such as `not_responding` or `credit_exhausted`.
    reason: Option<String>,
    /// What is wrong, for people.
    sentence: String,
    /// Whose fault an outage is, and a sentence that says why.
    cause: Option<OutageCause>,
    evidence: Option<String>,
    /// Those in that state.
    endpoints: Vec<String>,
    /// Absent until the first minute is recorded.
    since_ms: Option<u64>,
    /// The providers whose endpoints for the same models are up or degraded there.
    served_by: Vec<String>,
    /// Models that have no such endpoint there.
    unserved_models: Vec<String>,
    /// The number of edges that have seen it. 0 if that is not known.
    edges: u32,
    /// Since it began, or in the last minutes. Only in the scope of all organisations.
    impact: Option<Impact>,
}

/// The worst first. `history` must be in minutes.
pub(super) fn all(
    cx: &Context<'_>,
    catalog: &Catalog,
    health: &Health,
    present: &Present<'_>,
    history: &Uptime,
    recent: &FailureList,
) -> Vec<Trouble> {
    let mut all: Vec<Trouble> =
        health.table.regions.iter().filter_map(|row| of_region(cx, catalog, row, health, history, recent)).collect();
    let regions = cx.region_names();
    for ((slug, offers), region) in matrix::by_provider(catalog).iter().flat_map(|one| regions.iter().map(move |region| (one, region))) {
        let worst = offers.iter().map(|offer| present.shown(*offer, region)).min();
        let Some(state) = worst.filter(|state| (ProviderState::Down..ProviderState::Up).contains(state)) else { continue };
        let affected: Vec<Offer<'_>> = offers.iter().copied().filter(|offer| present.shown(*offer, region) == state).collect();
        let (served_by, unserved_models) = alternatives(catalog, &affected, region, present);
        let ongoing =
            incidents::of_provider(&affected, std::slice::from_ref(region), present, history, cx.now_ms).pop().filter(|row| row.ongoing);
        let since_ms = ongoing.map(|row| row.incident.start_ms);
        let from_ms = since_ms.unwrap_or_else(|| likely_start(history, &[slug], region, cx.now_ms));
        let impact = Impact::of(&cx.data.detours(from_ms, recent), &[(*slug).to_owned()], region, &(from_ms..u64::MAX));
        let rows = || affected.iter().filter_map(|offer| present.row(&offer.endpoint.name, region));
        let unusable = recent.unusable.iter().find(|one| (&*one.provider, &one.region, one.state) == (*slug, region, state));
        let observed = || rows().find_map(|row| row.reason).map(|reason| StateReason::label(Some(reason)).to_owned());
        let name = affected[0].provider_name.to_owned();
        let reason = unusable.map(|one| one.reason.clone()).or_else(observed);
        let witnesses = rows().map(|row| row.reporters).chain(impact.as_ref().map(|impact| impact.edges));
        all.push(Trouble {
            provider: (*slug).to_owned(),
            region: region.clone(),
            sentence: sentence(&name, region, state, reason.as_deref(), since_ms),
            cause: rows().find_map(|row| row.cause),
            evidence: rows().find_map(|row| row.evidence.clone()),
            endpoints: affected.iter().map(|offer| offer.endpoint.name.to_string()).collect(),
            edges: unusable.map(|one| one.edges).or_else(|| witnesses.max()).unwrap_or_default().min(recent.edges_in(region)),
            name,
            state,
            reason,
            since_ms,
            served_by,
            unserved_models,
            impact,
        });
    }
    all.sort_by_key(|trouble| (!trouble.provider.is_empty(), trouble.unserved_models.is_empty(), trouble.state));
    all
}

/// The one trouble of all providers that a fault of their region has hit.
fn of_region(
    cx: &Context<'_>,
    catalog: &Catalog,
    row: &RegionRow,
    health: &Health,
    history: &Uptime,
    recent: &FailureList,
) -> Option<Trouble> {
    let RegionRow { region, fault: Some(fault), state } = row else { return None };
    let ongoing = incidents::of_network(std::slice::from_ref(region), health, history, cx.now_ms).pop().filter(|row| row.ongoing);
    let since_ms = ongoing.map(|row| row.incident.start_ms);
    let from_ms = since_ms.unwrap_or_else(|| likely_start(history, &fault.providers, region, cx.now_ms));
    let named =
        RegionFault { providers: fault.providers.iter().map(|slug| catalog.provider_name(slug).to_owned()).collect(), ..fault.clone() };
    let withdrawn = if *state == RegionState::Withdrawn { " The region has withdrawn from its balancer." } else { "" };
    let out = health.table.rows.iter().filter(|row| row.region == *region && row.cause > Some(OutageCause::Provider));
    Some(Trouble {
        provider: String::new(),
        name: String::new(),
        region: region.clone(),
        state: ProviderState::Unreachable,
        reason: None,
        sentence: fault_sentence(&named, region) + withdrawn,
        cause: Some(fault.cause),
        evidence: Some(fault.evidence.clone()),
        endpoints: out.map(|row| row.endpoint.clone()).collect(),
        since_ms,
        served_by: Vec::new(),
        unserved_models: Vec::new(),
        edges: 0,
        impact: Impact::of(&cx.data.detours(from_ms, recent), &fault.providers, region, &(from_ms..u64::MAX)),
    })
}

/// From when to count the requests of a trouble that has no incident yet. Those of the minutes of earlier incidents are theirs.
fn likely_start(history: &Uptime, providers: &[impl AsRef<str>], region: &str, now_ms: u64) -> u64 {
    // Those of the network have no provider.
    let earlier = providers.iter().map(AsRef::as_ref).chain([""]).flat_map(|provider| history.incidents(provider, region));
    earlier.map(|incident| incident.end_ms.next_multiple_of(60_000)).fold(now_ms.saturating_sub(RECENT_MS), u64::max)
}

/// The other providers that serve the models of these endpoints, and the models that nobody can serve.
fn alternatives(catalog: &Catalog, affected: &[Offer<'_>], region: &str, present: &Present<'_>) -> (Vec<String>, Vec<String>) {
    use ProviderState::{Degraded, Unknown, Up};
    let mut served_by = BTreeSet::new();
    let mut unserved = BTreeSet::new();
    for offer in affected {
        let states = || catalog.offers_of(&offer.endpoint.model).map(|other| (other, present.shown(other, region)));
        let serving = states().filter(|(other, state)| other.provider != offer.provider && [Up, Degraded].contains(state));
        served_by.extend(serving.map(|(other, _)| other.provider_name.to_owned()));
        unserved.extend(states().all(|(_, state)| ![Up, Degraded, Unknown].contains(&state)).then(|| offer.endpoint.model.to_string()));
    }
    (served_by.into_iter().collect(), unserved.into_iter().collect())
}

fn sentence(name: &str, region: &str, state: ProviderState, reason: Option<&str>, since_ms: Option<u64>) -> String {
    let since = since_ms.map(|since| format!(" since {}", format::utc(since, "%H:%M"))).unwrap_or_default();
    let (what, why) = match (state, reason) {
        (ProviderState::Throttled, _) => ("throttled", ": its rate limit is reached"),
        (ProviderState::Blocked, Some(reason)) if reason.contains("credit") => ("blocked", ": the account has no credit"),
        (ProviderState::Blocked, _) => ("blocked", ": it rejects the provider credential"),
        (ProviderState::Degraded, Some("slow")) => ("slow", ""),
        // The failure rate fades over minutes, in which every request may be served.
        (ProviderState::Degraded, Some("not_responding")) => (state.label(), ": recent requests to it have hung"),
        (ProviderState::Degraded, Some(_)) => (state.label(), ": recent requests to it have failed"),
        (_, Some("not_responding")) => (state.label(), ": it does not respond"),
        (_, Some(_)) => (state.label(), ": requests to it fail"),
        (_, None) => (state.label(), ""),
    };
    format!("{name} is {what}{}{since}{why}.", in_region(region))
}

pub(super) fn banners(cx: &Context<'_>, troubles: &[Trouble], recent: &FailureList) -> Markup {
    html! {
        @for trouble in troubles.iter().take(MOST_BANNERS) {
            @let class = matrix::words(trouble.state).0;
            div class={ "notice " (class) } {
                (ui::state(class, ""))
                p.text {
                    strong { (trouble.sentence) " " }
                    @if !trouble.served_by.is_empty() { "Traffic goes to " (format::list(&trouble.served_by, 3)) ". " }
                    @if !trouble.unserved_models.is_empty() { "No other provider can serve " (format::list(&trouble.unserved_models, 3)) "." }
                    small {
                        @if let Some(evidence) = &trouble.evidence { (evidence) " " }
                        @if trouble.edges > 0 && !cx.is_one_server() { "Seen by " (trouble.edges) " of " (format::count(recent.edges_in(&trouble.region) as usize, "edge")) " there. " }
                        @if let Some(impact) = &trouble.impact { (impact.sentences()) }
                    }
                    @if !trouble.endpoints.is_empty() {
                        small.optional { (format::count(trouble.endpoints.len(), "endpoint")) ": " (format::list(&trouble.endpoints, 2)) }
                    }
                }
                @if cx.rights.has(Right::Details) {
                    a.button href=(cx.link("/requests").with("provider", &trouble.name).with("region", &trouble.region)) { "Show requests" }
                }
                @if cx.may(Right::Operate) && !trouble.provider.is_empty() { a.button href={ (cx.link_to("/health", &trouble.provider).with("region", &trouble.region)) "#override" } { "Drain…" } }
            }
        }
        @if troubles.len() > MOST_BANNERS { p.notice.warn { (format::count(troubles.len() - MOST_BANNERS, "more provider problem")) ": see the table of providers." } }
    }
}

/// A provider with endpoints that an operator has drained or disabled.
#[derive(Serialize)]
pub(super) struct Drain {
    provider: String,
    name: String,
    regions: Vec<String>,
    /// Models of which all endpoints are drained in one of these regions.
    pub(super) unserved_models: Vec<String>,
}

pub(super) fn drains(catalog: &Catalog, regions: &[String], present: &Present<'_>) -> Vec<Drain> {
    let of_provider = |(slug, offers): (&str, Vec<Offer<'_>>)| {
        let mut drained_in = BTreeSet::new();
        let mut unserved = BTreeSet::new();
        for region in regions {
            for offer in offers.iter().filter(|offer| present.is_taken_out(**offer, region)) {
                drained_in.insert(region.clone());
                let is_last = catalog.offers_of(&offer.endpoint.model).all(|other| present.shown(other, region) == ProviderState::Drained);
                unserved.extend(is_last.then(|| offer.endpoint.model.to_string()));
            }
        }
        (!drained_in.is_empty()).then(|| Drain {
            provider: slug.to_owned(),
            name: offers[0].provider_name.to_owned(),
            regions: drained_in.into_iter().collect(),
            unserved_models: unserved.into_iter().collect(),
        })
    };
    let mut drains: Vec<Drain> = matrix::by_provider(catalog).into_iter().filter_map(of_provider).collect();
    drains.sort_by_key(|drain| drain.unserved_models.is_empty());
    drains
}

pub(super) fn drain_notices(cx: &Context<'_>, drains: &[Drain]) -> Markup {
    html! {
        @for drain in drains.iter().take(MOST_BANNERS) {
            @let class = if drain.unserved_models.is_empty() { "off" } else { "warn" };
            div class={ "notice " (class) } {
                (ui::state(class, ""))
                p.text {
                    strong { "Endpoints of " (drain.name) " are drained" (in_region(&format::list(&drain.regions, 3))) ". " }
                    @if !drain.unserved_models.is_empty() { "No other provider can serve " (format::list(&drain.unserved_models, 3)) "." }
                }
                a.button href=(cx.link_to("/health", &drain.provider)) { "Show the provider" }
            }
        }
        @if drains.len() > MOST_BANNERS { p.notice.off { (format::count(drains.len() - MOST_BANNERS, "more drained provider")) ": see Provider health." } }
    }
}

const MOST_BANNERS: usize = 4;
/// How far back a banner counts requests if the start of its trouble is not known.
const RECENT_MS: u64 = 300_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_provider_that_is_down_is_said_to_fail_now() {
        let table = [
            (ProviderState::Degraded, "not_responding", "A is degraded in eu: recent requests to it have hung."),
            (ProviderState::Degraded, "errors", "A is degraded in eu: recent requests to it have failed."),
            (ProviderState::Down, "not_responding", "A is down in eu: it does not respond."),
            (ProviderState::Down, "errors", "A is down in eu: requests to it fail."),
        ];
        for (state, reason, expected) in table {
            assert_eq!(sentence("A", "eu", state, Some(reason), None), expected);
        }
    }
}
