//! The table of incidents. Outages are those of the report.

use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::read::{Detour, Health, ReportedIncident};
use tidegate_routing::{ObservedState, OutageCause, StateReason};

use crate::catalog::{Catalog, Offer};
use crate::context::Context;
use crate::data::Uptime;
use crate::pages::impact::{self, Impact};
use crate::pages::matrix::Present;
use crate::source::Resolution;
use crate::ui::{self, format};
use crate::uptime::{self, Span};

#[derive(Serialize)]
pub(in crate::pages) struct IncidentRow {
    pub(in crate::pages) provider: String,
    pub(in crate::pages) region: String,
    #[serde(flatten)]
    pub(in crate::pages) incident: ReportedIncident,
    pub(in crate::pages) ongoing: bool,
    /// The provider limited or rejected the gateway's account, which is no downtime.
    #[serde(rename = "refused")]
    rejected: bool,
    /// Only in the scope of all organisations, and for a week.
    impact: Option<Impact>,
}

/// The incidents of the provider of these endpoints. For each region, its slowdowns come before its outages, and the oldest of each first.
pub(in crate::pages) fn of_provider(
    offers: &[Offer<'_>],
    regions: &[String],
    present: &Present<'_>,
    history: &Uptime,
    now_ms: u64,
) -> Vec<IncidentRow> {
    let mut rows = Vec::new();
    let provider = offers[0].provider;
    for region in regions {
        let states = || offers.iter().filter_map(|offer| present.row(&offer.endpoint.name, region));
        let is_slow = states().any(|row| row.reason == Some(StateReason::Slow));
        let is_down = states().any(|row| row.state == ObservedState::Down || (row.state == ObservedState::Drained && row.reason.is_some()));
        let series = offers.iter().filter_map(|offer| Some((&*offer.endpoint.name, history.get(&offer.endpoint.name, region)?)));
        for (incidents, is_present) in
            [(uptime::slowdowns(series), is_slow), (history.incidents(provider, region).cloned().collect(), is_down)]
        {
            rows.extend(incidents.into_iter().map(|incident| IncidentRow {
                provider: provider.to_owned(),
                region: region.clone(),
                ongoing: is_present && incident.end_ms + HISTORY_LAG_MS > now_ms,
                incident,
                rejected: false,
                impact: None,
            }));
        }
    }
    rows
}

/// The incidents that are no provider's fault. They have an empty `provider`.
pub(in crate::pages) fn of_network(regions: &[String], health: &Health, history: &Uptime, now_ms: u64) -> Vec<IncidentRow> {
    let all = regions.iter().flat_map(|region| history.incidents("", region).map(move |incident| (region, incident)));
    let row = |(region, incident): (&String, &ReportedIncident)| {
        let is_present = health.table.rows.iter().any(|row| row.region == *region && row.cause > Some(OutageCause::Provider));
        let ongoing = is_present && incident.end_ms + HISTORY_LAG_MS > now_ms;
        IncidentRow { provider: String::new(), region: region.clone(), incident: incident.clone(), ongoing, rejected: false, impact: None }
    };
    all.map(row).collect()
}

/// The display name of its provider, or those of all that it has hit.
pub(in crate::pages) fn providers(catalog: &Catalog, provider: &str, incident: &ReportedIncident) -> String {
    let names: Vec<&str> = incident.providers.iter().map(|slug| catalog.provider_name(slug)).collect();
    if provider.is_empty() { format::list(&names, 3) } else { catalog.provider_name(provider).to_owned() }
}

/// Its cause in a few words.
pub(super) fn cause(incident: &ReportedIncident) -> String {
    match incident.cause {
        OutageCause::Provider => format!("Down: {}", incident.reason.replace('_', " ")),
        OutageCause::Unknown => "Unknown cause".to_owned(),
        OutageCause::OurNetwork => "Our network".to_owned(),
    }
}

/// Ongoing ones first, then the newest.
pub(in crate::pages) fn newest(mut all: Vec<IncidentRow>) -> Vec<IncidentRow> {
    all.sort_by_key(|row| (!row.ongoing, std::cmp::Reverse(row.incident.start_ms)));
    all.truncate(MOST);
    all
}

/// The newest of these incidents and of those that the detours show of all providers or `only` one, each with what it did to requests.
pub(super) fn with_impact(cx: &Context<'_>, mut all: Vec<IncidentRow>, detours: &[Detour], only: Option<&str>) -> Vec<IncidentRow> {
    let rejections = impact::rejections(detours).into_iter().filter(|(provider, ..)| only.is_none_or(|only| only == *provider));
    // A CDN's page or an overload may have the status of a rejection.
    let is_outage = |(provider, region, time): &(&str, &str, std::ops::Range<u64>)| {
        let mut here = all.iter().filter(|row| row.provider == *provider && row.region == *region && row.incident.down_seconds > 0);
        here.any(|row| row.incident.start_ms < time.end && (row.ongoing || time.start < row.incident.end_ms))
    };
    let rejections: Vec<_> = rejections.filter(|rejection| !is_outage(rejection)).collect();
    all.extend(rejections.into_iter().map(|(provider, region, time)| IncidentRow {
        provider: provider.to_owned(),
        region: region.to_owned(),
        incident: ReportedIncident { start_ms: time.start, end_ms: time.end, ..ReportedIncident::default() },
        ongoing: time.end + REJECTION_LAG_MS > cx.now_ms,
        rejected: true,
        impact: None,
    }));
    let mut all = newest(all);
    for IncidentRow { provider, region, incident, ongoing, impact, .. } in &mut all {
        let providers = if provider.is_empty() { &incident.providers[..] } else { std::slice::from_ref(provider) };
        *impact = Impact::of(detours, providers, region, &(incident.start_ms..if *ongoing { u64::MAX } else { incident.end_ms }));
        // Edges count each request once, and the record follows them by 2 minutes. It outlasts their restarts.
        match impact {
            Some(impact) if *ongoing || incident.down_seconds == 0 => (incident.saved, incident.lost) = (impact.saved, impact.lost),
            Some(impact) => (impact.saved, impact.lost) = (incident.saved, incident.lost),
            None => {}
        }
    }
    all
}

/// How long it lasted, and what it was.
pub(in crate::pages) fn cells(IncidentRow { incident, ongoing, rejected, impact, .. }: &IncidentRow) -> Markup {
    let response = impact.as_ref().and_then(|impact| impact.responses.first());
    let (seconds, what) = match (incident.down_seconds, rejected) {
        (0, true) if response.is_some_and(|response| response.starts_with("429")) => (None, "Throttled".to_owned()),
        (0, true) => (None, "Blocked".to_owned()),
        (0, false) => (None, "Slow".to_owned()),
        (down, _) => (Some(down), cause(incident)),
    };
    html! {
        td.loss[*ongoing] { (format::duration(seconds.unwrap_or((incident.end_ms - incident.start_ms) / 1_000))) @if *ongoing { ", ongoing" } }
        td title=[Some(&incident.evidence).filter(|evidence| !evidence.is_empty())] { (what) @if let Some(response) = response { small { (response) } } }
    }
}

/// A count that opens to all their names.
fn teams(incident: &ReportedIncident) -> Markup {
    let at_least = if incident.has_more_teams { "At least " } else { "" };
    html! {
        @if incident.teams.len() > NAMED_TEAMS {
            details.teams { summary { (at_least) (format::count(incident.teams.len(), "team")) } (incident.teams.join(", ")) }
        } @else if !incident.teams.is_empty() {
            small title=(incident.teams.join(", ")) { (format::list(&incident.teams, NAMED_TEAMS)) }
        }
    }
}

pub(super) fn card(cx: &Context<'_>, catalog: &Catalog, incidents: &[IncidentRow], span: Span) -> Markup {
    let has_impact = incidents.iter().any(|row| row.impact.is_some());
    let columns =
        ["Started", "Provider", "Region", "Duration", "What", "Affected", "#Failed attempts", "#Saved", "#Lost", "#Edges", "#Detour cost"];
    let rows = html! {
        (cx.head(&columns[..if has_impact { columns.len() } else { 9 }]))
        tbody {
            @for row in incidents {
                @let incident = &row.incident;
                tr {
                    td {
                        a href=(cx.link("/health").with("month", format::utc(incident.start_ms, "%Y-%m"))) { (format::time(incident.start_ms)) }
                        @if !row.ongoing { small { "to " (format::time(incident.end_ms)) } }
                    }
                    @let names = providers(catalog, &row.provider, incident);
                    td { @if row.provider.is_empty() { (names) } @else { a href=(cx.link_to("/health", &row.provider)) { (names) } } }
                    (cx.mesh_cell(&row.region))
                    (cells(row))
                    td.muted.clip.short title=(incident.endpoints.join(", ")) {
                        (format::list(&incident.endpoints, 1))
                        (teams(incident))
                    }
                    @for count in [incident.failed_attempts, incident.saved, incident.lost] {
                        td.num { (format::or_dash(Some(count).filter(|count| *count > 0 || row.impact.is_some()), format::grouped)) }
                    }
                    @if has_impact {
                        @if !cx.is_one_server() { td.num { (format::or_dash(row.impact.as_ref().map(|impact| impact.edges.into()), format::grouped)) } }
                        td.num { @if let Some(impact) = &row.impact { (ui::money(impact.cost)) } @else { (format::DASH) } }
                    }
                }
            }
        }
    };
    let precision = if span.resolution == Resolution::Hour { "Slowdowns are rounded to the hour. " } else { "" };
    let more = if incidents.len() == MOST { format!("These are the newest {MOST}.") } else { String::new() };
    let body = match incidents {
        [] => ui::empty(
            "No incidents in this time range",
            "An incident is a time in which an endpoint was down, slow, throttled or blocked. A new one appears within two minutes.",
        ),
        _ => ui::table("Incidents by time", rows),
    };
    ui::card("Incidents", format!("{precision}{more}").trim_end(), body)
}

const MOST: usize = 25;
/// The next minute has no count until a request comes.
const REJECTION_LAG_MS: u64 = 30_000;
/// A minute is recorded when it is over, and the history is cached.
const HISTORY_LAG_MS: u64 = 150_000;

const NAMED_TEAMS: usize = 2;
