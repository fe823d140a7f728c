//! How a request ended, and what it cost.

use maud::Markup;
use tidegate_admin::read::RequestSummary;
use tidegate_ledger::Money;

use crate::ui;

pub(super) fn label(request: &RequestSummary) -> Markup {
    let error = request.error_type.as_deref().unwrap_or_default().replace('_', " ");
    match request.ending.as_str() {
        "completed" => ui::state("ok", "Completed"),
        "cancelled" => ui::state("off", "Cancelled"),
        "cut" => ui::state("bad", "Cut off"),
        "rejected" => ui::state("warn", &format!("Rejected: {} {error}", request.status.unwrap_or_default())),
        _ => ui::state("bad", &format!("Failed: {error}")),
    }
}

pub(super) fn charged(request: &RequestSummary) -> Markup {
    ui::money(Money::parse_usd(&request.charged_usd).unwrap_or_default())
}
