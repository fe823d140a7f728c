//! The table of incidents.

use maud::{Markup, html};
use tidegate_routing::StateReason;

use crate::catalog::Catalog;
use crate::context::Context;
use crate::pages::matrix::IncidentRow;
use crate::source::Resolution;
use crate::ui::{self, format};
use crate::uptime::Span;

/// Ongoing ones first, then the newest.
pub(super) fn newest(mut all: Vec<IncidentRow>) -> Vec<IncidentRow> {
    all.sort_by_key(|row| (!row.ongoing, std::cmp::Reverse(row.incident.outage.start_ms)));
    all.truncate(MOST);
    all
}

pub(super) fn card(cx: &Context<'_>, catalog: &Catalog, incidents: &[IncidentRow], span: Span) -> Markup {
    let rows = html! {
        (ui::head(&["Started", "Provider", "Region", "Downtime", "Reason", "Endpoints", "#Failed attempts"]))
        tbody {
            @for IncidentRow { provider, region, incident, ongoing } in incidents {
                tr {
                    td { (format::time(incident.outage.start_ms)) }
                    td { a href=(cx.link_to("/health", provider)) { (catalog.provider_name(provider)) } }
                    td { (region) }
                    @if incident.outage.down_seconds > 0 {
                        td.loss[*ongoing] { (format::duration(incident.outage.down_seconds)) @if *ongoing { ", ongoing" } }
                        td { (format::or_dash(incident.outage.reason, |reason| StateReason::label(Some(reason)).replace('_', " "))) }
                    } @else {
                        td.muted { "none" }
                        td { "slow" @if *ongoing { ", ongoing" } @else { " until " (format::utc(incident.outage.end_ms, "%H:%M")) } }
                    }
                    td.muted { (format::list(&incident.endpoints, 2)) }
                    // A standalone edge keeps no count.
                    td.num { (format::or_dash(Some(incident.outage.failed_attempts).filter(|count| *count > 0), format::grouped)) }
                }
            }
        }
    };
    let precision = if span.resolution == Resolution::Hour { "Start times are rounded down to the hour. " } else { "" };
    let more = if incidents.len() == MOST { format!("These are the newest {MOST}.") } else { String::new() };
    let body = match incidents {
        [] => ui::empty(
            "No incidents in this time range",
            "An incident is a run of minutes in which an endpoint was down or slow. A new one appears within two minutes.",
        ),
        _ => ui::table("Incidents by time", rows),
    };
    ui::card("Incidents", format!("{precision}{more}").trim_end(), body)
}

const MOST: usize = 25;
