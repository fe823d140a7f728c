//! The quality of responses: banners and incidents for findings, and the cells of valid responses.

use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::read::{FindingRow, QualityTable};
use tidegate_quality::{Action, Estimate, Example, ValidResponses};

use crate::access::{Right, Scope};
use crate::catalog::{Catalog, Offer};
use crate::context::Context;
use crate::ui::{self, format};

/// The sampled responses of some endpoints, in the last day.
#[derive(Clone, Copy, Serialize)]
pub(super) struct Valid {
    pub(super) samples: u64,
    pub(super) share: Estimate,
    pub(super) cost_per_valid_usd: Option<f64>,
}

impl Valid {
    /// `None` without a sample.
    pub(super) fn of(table: &QualityTable, offers: &[Offer<'_>]) -> Option<Self> {
        let counts = offers.iter().filter_map(|offer| table.valid(offer.provider, &offer.endpoint.name)).reduce(ValidResponses::plus)?;
        Some(Self { samples: counts.samples, share: counts.share(), cost_per_valid_usd: counts.cost_per_valid() })
    }
}

/// The share, with its interval and sample size.
pub(super) fn share(valid: Option<Valid>) -> Markup {
    html! {
        @if let Some(Valid { samples, share, .. }) = valid {
            (format!("{:.1}%", share.value * 100.0))
            small { (format!("{:.0}–{:.0}%, n = ", (share.low * 100.0).floor(), (share.high * 100.0).ceil())) (format::compact(samples as f64)) }
        } @else { (format::DASH) }
    }
}

pub(super) fn cost(valid: Option<Valid>) -> String {
    format::or_dash(valid.and_then(|valid| valid.cost_per_valid_usd), format::precise_dollars)
}

/// The findings that lasted beyond `since_ms`. One that affects a single tenant is shown only to it and to roles of the admin API.
pub(super) fn findings(cx: &Context<'_>, table: &QualityTable, since_ms: u64) -> Vec<FindingRow> {
    let shown = table.findings.iter().filter(|row| is_visible(cx, row.tenant.as_deref()) && row.ended_ms.is_none_or(|end| end > since_ms));
    let mut shown: Vec<FindingRow> = shown.cloned().collect();
    let catalog = cx.catalog().ok();
    // As on the page Requests, where a member sees only their own.
    let may_open = |example: &Example| {
        let workspace = example.workspace.as_deref();
        let organisation = workspace.zip(catalog.as_ref()).and_then(|(workspace, catalog)| catalog.organisation_of(workspace));
        cx.rights.has(Right::AllDetails) && cx.scope.contains(&Scope::of(organisation, workspace))
    };
    shown.iter_mut().for_each(|row| row.examples.retain(may_open));
    shown
}

/// Whether the viewer may know of a finding that affects this tenant, or everybody.
pub(super) fn is_visible(cx: &Context<'_>, tenant: Option<&str>) -> bool {
    tenant.is_none() || cx.rights.has(Right::ReadMesh) || tenant == cx.scope.workspace.as_deref()
}

fn examples(cx: &Context<'_>, row: &FindingRow) -> Markup {
    html! {
        @if !row.examples.is_empty() {
            small.links {
                "Examples: "
                @for (example, number) in row.examples.iter().zip(1..) {
                    a href=(cx.link_to("/requests", &example.generation)) title=(example.generation) { "request " (number) } " "
                }
            }
        }
    }
}

/// For the open findings. One that affects everybody stands for those of single tenants.
pub(super) fn banners(cx: &Context<'_>, catalog: &Catalog, findings: &[FindingRow]) -> Markup {
    let open = || findings.iter().filter(|row| row.ended_ms.is_none());
    let is_covered = |row: &FindingRow| open().any(|all| all.tenant.is_none() && (&all.endpoint, all.check) == (&row.endpoint, row.check));
    let shown: Vec<_> = open().filter(|row| row.tenant.is_none() || !is_covered(row)).collect();
    html! {
        @for row in shown.iter().take(MOST_BANNERS) {
            div.notice.warn {
                (ui::state("warn", ""))
                p.text {
                    strong { (catalog.provider_name(&row.provider)) " responds with " (row.description) @if let Some(tenant) = &row.tenant { ", in " (tenant) } ". " }
                    (row.action.consequence())
                    small { (row.endpoint) ", since " (format::time(row.since_ms)) }
                    (examples(cx, row))
                }
                a.button href=(cx.link_to("/health", &row.provider)) { "Show the provider" }
            }
        }
        @if shown.len() > MOST_BANNERS { p.notice.warn { (format::count(shown.len() - MOST_BANNERS, "more quality incident")) ": see Provider health." } }
    }
}

/// Nothing without a finding.
pub(super) fn incidents(cx: &Context<'_>, catalog: &Catalog, findings: &[FindingRow]) -> Markup {
    let rows = html! {
        (ui::head(&["Started", "Provider", "Endpoint", "Duration", "What", "Affected", "Routing"]))
        tbody {
            @for row in findings.iter().take(MOST_INCIDENTS) {
                @let seconds = row.ended_ms.unwrap_or(cx.now_ms).saturating_sub(row.since_ms) / 1_000;
                tr {
                    td { (format::time(row.since_ms)) }
                    td { a href=(cx.link_to("/health", &row.provider)) { (catalog.provider_name(&row.provider)) } }
                    td.muted.clip.short title=(row.endpoint) { (row.endpoint) }
                    td.loss[row.ended_ms.is_none()] { (format::duration(seconds)) @if row.ended_ms.is_none() { ", ongoing" } }
                    td.wrap { (row.description) small { "Expected: at most " (format::percent(row.expected)) } (examples(cx, row)) }
                    td { (row.tenant.as_deref().unwrap_or("Everybody")) }
                    td title=(row.action.consequence()) {
                        (match row.action {
                            Action::Alert => "Unchanged",
                            Action::Compare => "Compared",
                            Action::Demote => "Demoted",
                            Action::Reprice => "Repriced",
                        })
                    }
                }
            }
        }
    };
    let more = if findings.len() > MOST_INCIDENTS { format!(" These are the newest {MOST_INCIDENTS}.") } else { String::new() };
    let note = format!("Responses that arrive but are unusable or overpriced. They do not count as downtime.{more}");
    html! { @if !findings.is_empty() { (ui::card("Quality incidents", &note, ui::table("Quality incidents by time", rows))) } }
}

const MOST_BANNERS: usize = 3;
const MOST_INCIDENTS: usize = 25;
