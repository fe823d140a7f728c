//! Models side by side.

use axum::response::Response;
use maud::{Markup, html};
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::Rate;

use crate::context::{Context, Page};
use crate::market::Market;
use crate::pages::quality;
use crate::pages::shelf::{self, Item};
use crate::ui::{self, charts, format};

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let slugs: Vec<&str> = cx.query.all("model").collect();
    if slugs.len() > MOST {
        return Err(AdminError::bad_request(format!("At most {MOST} models can be compared. Go back and select fewer.")));
    }
    let items = shelf::load(cx, &*cx.catalog()?, None, |model, _| slugs.contains(&model.slug.as_str())).await?;
    if let Some(unknown) = slugs.iter().find(|slug| !items.iter().any(|item| item.slug == **slug)) {
        return Err(AdminError::not_found(format!("There is no model `{unknown}`. The Models page lists all.")));
    }
    let chat = items.iter().filter(|item| item.market == Market::Chat).take(4);
    cx.respond(&items, None, || Page {
        title: "Compare models".into(),
        controls: html! { a.button href=(chat.fold(cx.link("/playground"), |link, item| link.and("model", &item.slug))) { "Try them in the playground" } },
        body: html! {
            section.card {
                @if items.is_empty() { (ui::empty("No model is selected", "Tick two or more on the Models page.")) } @else { (table(cx, &items)) }
            }
        },
        ..Page::default()
    })
}

fn table(cx: &Context<'_>, items: &[Item]) -> Markup {
    let row = |label: &str, cell: &dyn Fn(&Item) -> Markup| html! { tr { td.muted { (label) } @for item in items { td.small { (cell(item)) } } } };
    // The best value of a row is marked. Higher scores are better.
    let figure = |label: &str, score: fn(&Item) -> Option<f64>, text: fn(&Item) -> String| {
        let scores = || items.iter().filter_map(score);
        let best = scores().reduce(f64::max).filter(|best| scores().any(|other| other < *best));
        row(
            label,
            &|item| html! { @if best.is_some() && score(item) == best { strong.gain { (text(item)) } " " span.tag { "best" } } @else { (text(item)) } },
        )
    };
    let rows = html! {
        thead { tr { th { span.hidden { "Property" } } @for item in items { th { a href=(cx.link_to("/models", &item.slug)) { h2 { (item.name) } } (item.slug) } } } }
        tbody {
            (figure("Input, $ per million", |item| Some(-(item.prompt.picodollars() as f64)), |item| format::rate(item.prompt)))
            (figure("Output, $ per million", |item| output_price(item).map(|rate| -(rate.picodollars() as f64)), |item| format::or_dash(output_price(item), format::rate)))
            (figure("Context", |item| Some(item.context_length.into()), |item| format::context(item.context_length)))
            (figure("Time to first token, p50", |item| item.first_token_p50_ms.map(|millis| -millis), |item| format::or_dash(item.first_token_p50_ms, format::latency)))
            (figure("Tokens/s, p50", |item| item.tokens_per_second_p50, |item| format::or_dash(item.tokens_per_second_p50, format::compact)))
            (row("Uptime, 24 h", &|item| html! { (item.strip(cx.now_ms)) small { (format::or_dash(item.uptime, format::uptime)) } }))
            (row("Valid responses, 24 h", &|item| quality::share(item.valid_responses)))
            (figure("Cost per valid response", |item| Some(-item.valid_responses?.cost_per_valid_usd?), |item| quality::cost(item.valid_responses)))
            (row("Capabilities", &Item::tags))
            (row("Providers", &|item| html! { (format::list(&item.providers, 2)) }))
            (row("Tokens, last 7 days", &|item| html! { (format::compact(item.tokens as f64)) " " (ui::growth(item.growth)) }))
            (row("Tokens, 12 weeks", &|item| charts::sparkline(&item.weekly_tokens)))
        }
    };
    ui::table("Comparison", rows)
}

/// Only chat models have one.
fn output_price(item: &Item) -> Option<Rate> {
    (item.market == Market::Chat).then_some(item.completion)
}

const MOST: usize = 6;
