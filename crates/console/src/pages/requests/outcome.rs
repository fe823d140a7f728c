//! How a request ended, and what it cost.

use maud::{Markup, html};
use tidegate_admin::read::{FailureCause, RequestSummary};
use tidegate_ledger::Money;

use crate::pages::failures;
use crate::ui;

pub(super) fn label(request: &RequestSummary) -> Markup {
    let error = request.error_type.as_deref().unwrap_or_default().replace('_', " ");
    match request.ending.as_str() {
        "completed" => ui::state("ok", "Completed"),
        "cancelled" => ui::state("off", "Cancelled"),
        "cut" => ui::state("bad", "Cut off"),
        // The client's error type does not tell these apart from a provider's outage.
        _ if request.cause == Some(FailureCause::Credential) => ui::state("bad", "Failed: credential rejected"),
        _ if request.cause == Some(FailureCause::Unreachable) => ui::state("bad", "Failed: no connection to providers"),
        "rejected" if request.cause.is_some() => {
            ui::state("bad", &format!("Failed: {}", request.cause.map_or("", failures::label).to_lowercase()))
        }
        "rejected" => ui::state("warn", &format!("Rejected: {} {error}", request.status.unwrap_or_default())),
        _ => ui::state("bad", &format!("Failed: {error}")),
    }
}

/// Whether the response cache has served it, and what guardrails did.
pub(super) fn marks(request: &RequestSummary) -> Markup {
    html! {
        @if request.cached { " " span.tag { "cached" } }
        @for action in &request.guardrail_actions { " " span.tag { (action) "ed" } }
    }
}

pub(super) fn charged(request: &RequestSummary) -> Markup {
    ui::money(Money::parse_usd(&request.charged_usd).unwrap_or_default())
}
