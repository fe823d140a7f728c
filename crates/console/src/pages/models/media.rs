//! Image, audio and moderation models, which have no comparable price per token.

use std::collections::{BTreeMap, BTreeSet};

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::Result;
use tidegate_ledger::{Facet, Rate};

use crate::catalog::ModelInfo;
use crate::context::{Context, Page};
use crate::data::Slice;
use crate::market::{Market, MarketTotals};
use crate::pages::{breakdown, shelf};
use crate::ui::{self, format};

#[derive(Serialize)]
struct Row<'a> {
    model: &'a str,
    outputs: &'a [String],
    /// Unix seconds.
    released_at: Option<u64>,
    /// Slugs.
    providers: BTreeSet<&'a str>,
    /// The lowest price of each unit, in US dollars.
    prices: BTreeMap<&'a str, String>,
    /// Of the last 30 days. Null if usage cannot be read.
    used: Option<MarketTotals>,
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let catalog = cx.catalog()?;
    let days = cx.last_30_days();
    let used = cx.optional("Usage", cx.data.usage(&Slice::days(&[Facet::Model]).of_clients(), &days).await);
    let usable = shelf::UsableOffers::of(cx, &catalog);
    let is_listed = |model: &&ModelInfo| model.market == Market::Unlisted && !catalog.is_tool_server(&model.slug);
    let mut rows = Vec::new();
    for model in catalog.models.values().filter(is_listed) {
        let offers = usable.of_model(&model.slug).into_iter();
        let lowest = |rates: &mut dyn Iterator<Item = Rate>| rates.min().filter(|rate| rate.picodollars() > 0).map(Rate::usd_per_million);
        let tokens = [
            ("1M input tokens", lowest(&mut offers.clone().map(|offer| offer.prices.prompt))),
            ("1M output tokens", lowest(&mut offers.clone().map(|offer| offer.prices.completion))),
        ];
        let units = model.unit_prices.iter().map(|(unit, rate)| (unit.as_str(), rate.usd_per_unit()));
        let own = used.as_ref().map(|used| used.iter().flat_map(|groups| groups.iter()).filter(|group| *group.names[0] == *model.slug));
        rows.push(Row {
            model: &model.slug,
            outputs: &model.outputs,
            released_at: Some(model.created).filter(|at| *at > 0),
            prices: tokens.into_iter().filter_map(|(unit, price)| Some((unit, price?))).chain(units).collect(),
            providers: offers.map(|offer| offer.provider).collect(),
            used: own.map(|groups| MarketTotals::from(&breakdown::sum(groups))),
        });
    }
    rows.retain(|row| !row.providers.is_empty());
    rows.sort_by_cached_key(|row| std::cmp::Reverse((row.used.map(|used| used.requests), row.released_at)));
    cx.respond(&rows, None, || Page {
        title: "Models".into(),
        note: format::count(rows.len(), "media model"),
        controls: super::tabs(cx),
        body: html! {
            section.card {
                @if rows.is_empty() { (ui::empty("No image, audio or moderation models", "They come with a provider that has them, such as OpenAI.")) } @else { (table(cx, &rows)) }
            }
        },
        ..Page::default()
    })
}

fn table(cx: &Context<'_>, all: &[Row<'_>]) -> Markup {
    let rows = html! {
        (ui::head(&["Model", "Released", "Providers", "Lowest prices", "#Requests, 30 days", "#Cost"]))
        tbody {
            @for row in all {
                tr {
                    th { (row.model) span.tags { @for output in row.outputs { span.tag { (output) } } } }
                    td { (format::or_dash(row.released_at, |at| format::date(at.saturating_mul(1_000)))) }
                    td { @for provider in &row.providers { a.action.block href=(cx.link_to("/health", provider)) { (provider) } } }
                    td {
                        @for (unit, price) in &row.prices { small { "$" (price) " per " (unit.replace('_', " ").trim_end_matches(|last| last == 's' && !unit.starts_with("1M"))) } }
                        @if row.prices.is_empty() { (format::DASH) }
                    }
                    td.num { (format::or_dash(row.used, |used| format::grouped(used.requests))) }
                    td.num { @if let Some(used) = row.used { (ui::money(used.spend)) } @else { (format::DASH) } }
                }
            }
        }
    };
    ui::table("Media models", rows)
}
