//! The Models page: search, filter, sort and compare all models.

mod cheaper;
pub(crate) mod compare;
pub(crate) mod detail;
pub(crate) mod media;
pub(super) mod snippets;

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::{AdminError, Result};

use super::quality;
use super::shelf::{self, CAPABILITIES, Item};
use crate::catalog::{Catalog, ModelInfo, Offer};
use crate::context::{Context, Format, Page};
use crate::csv;
use crate::market::{Growth, Market};
use crate::params::{Choice, choice};
use crate::ui::{self, Paging, charts, format};

#[derive(Serialize)]
struct Shelf<'a> {
    /// On a page: 100 of them. As JSON or CSV: all.
    models: &'a [Item],
}

/// Lower comes first; models without a value come last.
type SortKey = fn(&Item) -> Option<f64>;

const SORTS: [Choice<SortKey>; 13] = [
    choice("name", "Model", |_| None),
    choice("released", "Released", |item| item.released_at.map(|at| -(at as f64))),
    choice("context", "Context", |item| Some(-f64::from(item.context_length))),
    choice("input", "Input $/M", |item| Some(item.prompt.picodollars() as f64)),
    choice("output", "Output $/M", |item| (item.market == Market::Chat).then(|| item.completion.picodollars() as f64)),
    choice("ttft", "TTFT p50", |item| item.first_token_p50_ms),
    choice("speed", "Tokens/s", |item| item.tokens_per_second_p50.map(|speed| -speed)),
    choice("uptime", "Uptime, 24 h", |item| item.uptime.map(|uptime| -uptime)),
    choice("valid", "Valid", |item| item.valid_responses.map(|valid| -valid.share.low)),
    choice("valid-cost", "$ per valid", |item| item.valid_responses?.cost_per_valid_usd),
    choice("providers", "Providers", |item| Some(-(item.providers.len() as f64))),
    choice("tokens", "Last 7 days", |item| (item.tokens > 0).then_some(-(item.tokens as f64))),
    choice("growth", "Change", |item| item.growth.map(|growth| if let Growth::Change(ratio) = growth { -ratio } else { f64::MIN })),
];
const CONTEXTS: [Choice<u32>; 4] = [
    choice("32k", "32K or more", 32_000),
    choice("128k", "128K or more", 128_000),
    choice("256k", "256K or more", 256_000),
    choice("1m", "1M or more", 1_000_000),
];
/// US dollars per million input tokens.
const PRICES: [Choice<f64>; 4] = [
    choice("free", "Free", 0.0),
    choice("0.25", "Input up to $0.25/M", 0.25),
    choice("1", "Input up to $1/M", 1.0),
    choice("3", "Input up to $3/M", 3.0),
];
type Policy = fn(Offer<'_>) -> bool;
const POLICIES: [Choice<Policy>; 2] = [
    choice("no-training", "No training on prompts", |offer| !offer.endpoint.data.trains),
    choice("zdr", "Zero data retention", |offer| !offer.endpoint.data.retains && !offer.endpoint.data.trains),
];

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let catalog = cx.catalog()?;
    let regions = cx.region_names();
    let region = cx.query.get("region");
    if region.is_some_and(|region| !regions.iter().any(|known| known == region)) {
        return Err(AdminError::bad_request(format!("There is no such region. Use one of: {}.", regions.join(", "))));
    }
    let mut items = shelf::load(cx, &catalog, region, filter(cx)?).await?;
    let sort = cx.query.choice("sort", &SORTS)?.unwrap_or(SORTS[if items.iter().any(|item| item.tokens > 0) { 11 } else { 1 }]);
    // The sorts are stable, so ties have the newest first, and then the order of their slugs.
    items.sort_by_cached_key(|item| std::cmp::Reverse(item.released_at.filter(|_| sort.name != "name")));
    items.sort_by(|a, b| (sort.value)(a).unwrap_or(f64::MAX).total_cmp(&(sort.value)(b).unwrap_or(f64::MAX)));
    let paging = Paging::new(cx.query.number("page")?, 100, items.len());
    let data = Shelf { models: if cx.format()? == Format::Html { paging.of(&items) } else { &items } };
    cx.respond(&data, Some(as_csv), || Page {
        title: "Models".into(),
        note: format::count(items.len(), "model"),
        controls: tabs(cx),
        body: html! {
            (fee(cx, &catalog))
            (filters(cx, &catalog, &regions))
            form.card.shelf action=(cx.plain_link("/compare")) {
                @for (name, value) in cx.link("").params.iter() { input type="hidden" name=(name) value=(value); }
                @if items.is_empty() {
                    (ui::empty("No model matches", "Clear a filter. If there are no models at all, configure a provider."))
                } @else {
                    div.top { button { "Compare the selected models" } (paging.links(&cx.here())) }
                    (table(cx, data.models, sort.name))
                    (paging.links(&cx.here()))
                }
            }
        },
        ..Page::default()
    })
}

fn tabs(cx: &Context<'_>) -> Markup {
    html! {
        nav.tabs aria-label="Kind of model" {
            @for (path, label) in [("/models", "Text"), ("/media", "Image and audio")] { a href=(cx.link(path)) aria-current=[(cx.path == path).then_some("true")] { (label) } }
        }
    }
}

/// One endpoint has to pass all filters, so that a model is not listed for the price of one and the context of another.
fn filter(cx: &Context<'_>) -> Result<impl Fn(&ModelInfo, Offer<'_>) -> bool + use<>> {
    let words: Vec<String> = cx.query.get("q").unwrap_or_default().split_whitespace().take(8).map(str::to_lowercase).collect();
    let capability = cx.query.choice("capability", &CAPABILITIES.map(|name| choice(name, name, ())))?;
    let context = cx.query.choice("context", &CONTEXTS)?;
    let price = cx.query.choice("price", &PRICES)?;
    let policy = cx.query.choice("policy", &POLICIES)?;
    let provider = cx.query.text("provider");
    Ok(move |model: &ModelInfo, offer: Offer<'_>| {
        capability.is_none_or(|capability| shelf::has_capability(model.market, offer.endpoint, capability.name))
            && context.is_none_or(|least| offer.endpoint.context_length >= least.value)
            && price.is_none_or(|most| offer.prices.prompt.picodollars() as f64 <= most.value * 1e6)
            && policy.is_none_or(|policy| (policy.value)(offer))
            && provider.as_ref().is_none_or(|provider| provider == offer.provider)
            && words.iter().all(|word| [&model.slug, &model.name].iter().any(|text| text.to_lowercase().contains(word)))
    })
}

/// Prices are shown without it, as `/v1/models` has them.
fn fee(cx: &Context<'_>, catalog: &Catalog) -> Markup {
    let markup_ppm: u32 = catalog.teams_of(cx.scope.organisation.as_deref(), None).map(|team| team.markup_ppm).sum();
    html! { @if markup_ppm > 0 { p.notice.none { "Your organization pays a fee of " (f64::from(markup_ppm) / 1e4) "% on top of these prices." } } }
}

fn filters(cx: &Context<'_>, catalog: &Catalog, regions: &[String]) -> Markup {
    fn options<T>(choices: &[Choice<T>]) -> impl Iterator<Item = (&str, &str)> {
        choices.iter().map(|choice| (choice.name, choice.label))
    }
    let providers = catalog.providers();
    let fields = html! {
        input type="search" name="q" value=[cx.query.get("q")] placeholder="Search models   /" aria-label="Search models";
        (ui::select("capability", "Capability", CAPABILITIES.map(|name| (name, name)), cx.query.get("capability")))
        (ui::select("context", "Context", options(&CONTEXTS), cx.query.get("context")))
        (ui::select("price", "Price", options(&PRICES), cx.query.get("price")))
        (ui::select("provider", "Provider", providers, cx.query.get("provider")))
        (ui::select("policy", "Data policy", options(&POLICIES), cx.query.get("policy")))
        @if regions.len() > 1 { (ui::select("region", "All regions", regions.iter().map(|region| (&**region, &**region)), cx.query.get("region"))) }
    };
    ui::filters(&cx.here(), &["q", "capability", "context", "price", "provider", "policy", "region"], fields)
}

fn table(cx: &Context<'_>, items: &[Item], sorted_by: &str) -> Markup {
    // A column without any value, as most are before there is traffic, is left out.
    // The two of valid responses take the place of the least important.
    let is_crowded = items.iter().any(|item| item.valid_responses.is_some());
    let columns: Vec<_> = SORTS
        .iter()
        .filter(|sort| !is_crowded || sort.name == sorted_by || !["released", "providers"].contains(&sort.name))
        .filter(|sort| ["name", sorted_by].contains(&sort.name) || items.iter().any(|item| (sort.value)(item).is_some()))
        .collect();
    let has_trend = !is_crowded && items.iter().any(|item| !item.weekly_tokens.is_empty());
    let rows = html! {
        thead { tr {
            th.narrow { span.hidden { "Select" } }
            @for sort in &columns {
                @let ascending = ["name", "input", "output", "ttft", "valid-cost"].contains(&sort.name);
                @let order = (sort.name == sorted_by).then_some(if ascending { "ascending" } else { "descending" });
                th.num[!["name", "released", "uptime"].contains(&sort.name)].optional[["released", "context"].contains(&sort.name)] aria-sort=[order] {
                    a href=(cx.here().with("sort", sort.name)) { (sort.label) @if order.is_some() { (if ascending { " ↑" } else { " ↓" }) } }
                }
            }
            @if has_trend { th { "12 weeks" } }
        } }
        tbody {
            @for item in items {
                tr {
                    td { input type="checkbox" name="model" value=(item.slug) aria-label={ "Compare " (item.slug) }; }
                    @for column in &columns { (cell(cx, item, column.name)) }
                    @if has_trend { td.narrow { (charts::sparkline(&item.weekly_tokens)) } }
                }
            }
        }
    };
    ui::table("All models", rows)
}

fn cell(cx: &Context<'_>, item: &Item, column: &str) -> Markup {
    html! {
        @match column {
            "name" => th { a href=(cx.link_to("/models", &item.slug)) { (item.slug) } (item.tags()) },
            "released" => td.muted.optional { (format::or_dash(item.released_at, |at| format::utc(at.saturating_mul(1_000), "%b %Y"))) },
            "context" => td.num.optional { (format::context(item.context_length)) },
            "input" => td.num { (format::rate(item.prompt)) },
            "output" => td.num { (format::or_dash((item.market == Market::Chat).then_some(item.completion), format::rate)) },
            "ttft" => td.num { (format::or_dash(item.first_token_p50_ms, format::latency)) },
            "speed" => td.num { (format::or_dash(item.tokens_per_second_p50, format::compact)) },
            "uptime" => td.small { (item.strip(cx.now_ms)) },
            "valid" => td.num { (quality::share(item.valid_responses)) },
            "valid-cost" => td.num { (quality::cost(item.valid_responses)) },
            "providers" => td.num title=(format::list(&item.providers, 8)) { (item.providers.len()) },
            "tokens" => td.num { (format::compact(item.tokens as f64)) },
            _ => td.num { (ui::growth(item.growth)) },
        }
    }
}

fn as_csv(data: &Shelf<'_>) -> String {
    let head = [
        "model",
        "context_length",
        "prompt_usd_per_million",
        "completion_usd_per_million",
        "first_token_p50_ms",
        "tokens_per_second_p50",
        "uptime_24h",
        "providers",
        "tokens_7d",
        "released",
        "valid_share",
        "valid_share_low",
        "valid_share_high",
        "valid_samples",
        "usd_per_valid_response",
    ];
    let row = |item: &Item| {
        let [first_token, speed, uptime] = [item.first_token_p50_ms, item.tokens_per_second_p50, item.uptime].map(csv::optional);
        let prompt = item.prompt.usd_per_million();
        let completion = item.completion.usd_per_million();
        let valid = item.valid_responses;
        [
            item.slug.clone(),
            item.context_length.to_string(),
            prompt,
            completion,
            first_token,
            speed,
            uptime,
            item.providers.join(", "),
            item.tokens.to_string(),
            csv::optional(item.released_at.map(|at| format::date(at.saturating_mul(1_000)))),
            csv::optional(valid.map(|valid| valid.share.value)),
            csv::optional(valid.map(|valid| valid.share.low)),
            csv::optional(valid.map(|valid| valid.share.high)),
            csv::optional(valid.map(|valid| valid.samples).filter(|samples| *samples > 0)),
            csv::optional(valid.and_then(|valid| valid.cost_per_valid_usd)),
        ]
    };
    csv::table(head, data.models.iter().map(row))
}
