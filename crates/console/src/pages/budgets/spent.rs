//! What a team or a key has spent, for the review of a change of its limits. A new budget counts that too.

use maud::{Markup, html};
use tidegate_admin::Result;
use tidegate_admin::api::ChangeView;
use tidegate_ledger::{Facet, Money, Period as UsagePeriod, Row};
use tidegate_quota::{Period, Window};

use crate::context::Context;
use crate::data::Slice;
use crate::ui::format;

/// Empty unless the change is of the limits or credits of a team or key that exists. `name` is the ID for a key.
pub(in crate::pages) async fn notice(cx: &Context<'_>, change: &ChangeView, name: &str) -> Markup {
    let facet = match change.id.kind.as_str() {
        "organisation" => Facet::Organisation,
        "workspace" => Facet::Workspace,
        "key" => Facet::Key,
        _ => return Markup::default(),
    };
    let ChangeView { before, after, .. } = change;
    if before.is_null() || after.is_null() || ["limits", "credits"].iter().all(|field| before[field] == after[field]) {
        return Markup::default();
    }
    let mut amounts = Vec::new();
    for (window, period) in PERIODS {
        match spent(cx, facet, name, window).await {
            Ok(amount) => amounts.push(format!("{} {period}", format::money(amount))),
            Err(error) => return html! { p.notice.warn { "What it has spent is unknown: " (error.message) } },
        }
    }
    html! {
        p.notice.none {
            (change.id.name) " has spent " (amounts.join(", ")) ". A budget for all of its requests that is below that rejects them at once."
            @if before["credits"] != after["credits"] { " Credits count the total." }
        }
    }
}

async fn spent(cx: &Context<'_>, facet: Facet, name: &str, window: Window) -> Result<Money> {
    let now = cx.now_ms * 1_000;
    let start = match (window, cx.catalog()?.policies.time_zone) {
        (Window::Total, _) => 0,
        (_, Some(zone)) => Period::in_zone(now, window, zone).start,
        (_, None) => Period::containing(now, window, 0).start,
    };
    let first_hour = UsagePeriod::hour_of(start / 1_000).number();
    let first_day = first_hour.div_ceil(24);
    let key = (facet == Facet::Key).then_some(name);
    let mut sum = Money::ZERO;
    let mut add = |row: &Row| {
        if &**row.facets.get(facet) == name {
            sum += row.totals.charged;
        }
    };
    cx.data.scan(&Slice::hours(&[facet]).of_key(key), &(first_hour..first_day * 24), &mut add).await?;
    cx.data.scan(&Slice::days(&[facet]).of_key(key), &(first_day..cx.today() + 1), &mut add).await?;
    Ok(sum)
}

const PERIODS: [(Window, &str); 4] =
    [(Window::Day, "today"), (Window::Week, "this week"), (Window::Month, "this month"), (Window::Total, "in total")];
