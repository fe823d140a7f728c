//! The table of incidents.

use maud::{Markup, html};
use tidegate_admin::read::Detour;
use tidegate_compact::CompactSort;
use tidegate_routing::StateReason;

use crate::catalog::Catalog;
use crate::context::Context;
use crate::pages::impact::{self, Impact};
use crate::pages::matrix::IncidentRow;
use crate::source::Resolution;
use crate::ui::{self, format};
use crate::uptime::{Incident, Outage, Span};

/// Ongoing ones first, then the newest.
pub(in crate::pages) fn newest(mut all: Vec<IncidentRow>) -> Vec<IncidentRow> {
    all.compact_sort_by_key(|row| (!row.ongoing, std::cmp::Reverse(row.incident.outage.start_ms)));
    all.truncate(MOST);
    all
}

/// The newest of these incidents and of those that only the detours show, each with what it did to requests.
pub(super) fn with_impact(mut all: Vec<IncidentRow>, detours: &[Detour], now_ms: u64) -> Vec<IncidentRow> {
    all.extend(impact::rejections(detours).into_iter().map(|(provider, region, time)| IncidentRow {
        provider: provider.to_owned(),
        region: region.to_owned(),
        incident: Incident { outage: Outage { start_ms: time.start, end_ms: time.end, ..Outage::default() }, endpoints: Vec::new() },
        ongoing: time.end + REJECTION_LAG_MS > now_ms,
        rejected: true,
        impact: None,
    }));
    let mut all = newest(all);
    for row in &mut all {
        let end_ms = if row.ongoing { u64::MAX } else { row.incident.outage.end_ms };
        row.impact = Impact::of(detours, &row.provider, &row.region, &(row.incident.outage.start_ms..end_ms));
    }
    all
}

/// How long it lasted, and what it was.
pub(in crate::pages) fn cells(IncidentRow { incident: Incident { outage, .. }, ongoing, rejected, impact, .. }: &IncidentRow) -> Markup {
    let response = impact.as_ref().and_then(|impact| impact.responses.first());
    let (seconds, what) = match (outage.down_seconds, rejected) {
        (0, true) if response.is_some_and(|response| response.starts_with("429")) => (None, "Throttled".to_owned()),
        (0, true) => (None, "Blocked".to_owned()),
        (0, false) => (None, "Slow".to_owned()),
        (down, _) => {
            let reason = outage.reason.map(|reason| format!(": {}", StateReason::label(Some(reason)).replace('_', " ")));
            (Some(down), format!("Down{}", reason.unwrap_or_default()))
        }
    };
    html! {
        td.loss[*ongoing] { (format::duration(seconds.unwrap_or((outage.end_ms - outage.start_ms) / 1_000))) @if *ongoing { ", ongoing" } }
        td { (what) @if let Some(response) = response { small { (response) } } }
    }
}

pub(super) fn card(cx: &Context<'_>, catalog: &Catalog, incidents: &[IncidentRow], span: Span) -> Markup {
    let has_impact = incidents.iter().any(|row| row.impact.is_some());
    let columns =
        ["Started", "Provider", "Region", "Duration", "What", "Endpoints", "#Failed attempts", "#Edges", "#Saved", "#Lost", "#Detour cost"];
    let rows = html! {
        (cx.head(&columns[..if has_impact { columns.len() } else { 7 }]))
        tbody {
            @for row in incidents {
                @let outage = &row.incident.outage;
                tr {
                    td { (format::time(outage.start_ms)) }
                    td { a href=(cx.link_to("/health", &row.provider)) { (catalog.provider_name(&row.provider)) } }
                    (cx.mesh_cell(&row.region))
                    (cells(row))
                    td.muted.clip.short title=(row.incident.endpoints.join(", ")) { (format::list(&row.incident.endpoints, 1)) }
                    // A standalone edge keeps no count.
                    td.num { (format::or_dash(Some(outage.failed_attempts).filter(|count| *count > 0), format::grouped)) }
                    @if let Some(impact) = &row.impact {
                        @for count in [impact.edges.into(), impact.saved, impact.lost].into_iter().skip(cx.is_one_server().into()) { td.num { (format::grouped(count)) } }
                        td.num { (ui::money(impact.cost)) }
                    } @else if has_impact {
                        @for _ in usize::from(cx.is_one_server())..4 { td.num { (format::DASH) } }
                    }
                }
            }
        }
    };
    let precision = if span.resolution == Resolution::Hour { "Start times are rounded down to the hour. " } else { "" };
    let more = if incidents.len() == MOST { format!("These are the newest {MOST}.") } else { String::new() };
    let body = match incidents {
        [] => ui::empty(
            "No incidents in this time range",
            "An incident is a run of minutes in which an endpoint was down, slow, throttled or blocked. A new one appears within two minutes.",
        ),
        _ => ui::table("Incidents by time", rows),
    };
    ui::card("Incidents", format!("{precision}{more}").trim_end(), body)
}

const MOST: usize = 25;
/// The next minute has no count until a request comes.
const REJECTION_LAG_MS: u64 = 30_000;
