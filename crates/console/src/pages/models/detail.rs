//! One model: its providers, its use and prices over time, and how to call it.

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::{Period, Rate};
use tidegate_routing::DataPolicy;

use super::{cheaper, snippets};
use crate::catalog::{Catalog, Offer, PriceHistory};
use crate::context::{Context, Page};
use crate::data::Uptime;
use crate::market::{Market, MarketTotals};
use crate::pages::breakdown;
use crate::pages::matrix::{self, Cell, Present};
use crate::pages::quality::{self, Valid};
use crate::pages::shelf::{self, Item, per_million};
use crate::ui::charts::{self, Axis, Series};
use crate::ui::{self, format};
use crate::uptime::Span;

#[derive(Serialize)]
struct Model<'a> {
    #[serde(flatten)]
    item: Item,
    description: &'a str,
    /// Cheapest first.
    endpoints: Vec<EndpointRow<'a>>,
    cheaper_alternatives: Vec<Item>,
    weeks_ms: Vec<u64>,
    weekly_tokens_by_endpoint: Vec<Series>,
    /// US dollars per million tokens at the end of each week, three quarters prompt. Null on a standalone edge.
    weekly_price_by_endpoint: Option<Vec<Series>>,
}

#[derive(Serialize)]
struct EndpointRow<'a> {
    name: &'a str,
    provider: &'a str,
    #[serde(skip)]
    offer: Offer<'a>,
    context_length: u32,
    quantization: &'static str,
    data_policy: DataPolicy,
    #[serde(rename = "prompt_usd_per_million", serialize_with = "per_million")]
    prompt: Rate,
    #[serde(rename = "completion_usd_per_million", serialize_with = "per_million")]
    completion: Rate,
    #[serde(rename = "cache_read_usd_per_million", serialize_with = "per_million")]
    cache_read: Rate,
    regions: Vec<Cell>,
    valid_responses: Option<Valid>,
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let catalog = cx.catalog()?;
    let is_unlisted = catalog.models.get(&cx.name).is_some_and(|model| model.market == Market::Unlisted);
    if let Some(offer) = catalog.offers_of(&cx.name).next().filter(|_| is_unlisted) {
        return Ok(cx.redirect(&cx.link_to("/health", offer.provider)));
    }
    let index = catalog.snapshot.model(&cx.name);
    if let Some(slug) = index.map(|index| catalog.snapshot.models()[index.get()].slug()).filter(|slug| *slug != cx.name) {
        return Ok(cx.redirect(&cx.link_to("/models", slug)));
    }
    let item = shelf::load(cx, &catalog, None, |model, _| model.slug == cx.name).await?.pop();
    let (item, model) = item
        .zip(catalog.models.get(&cx.name))
        .ok_or_else(|| AdminError::not_found("No endpoint serves this model. The Models page lists all."))?;
    let mut weeks = breakdown::weeks(cx.today(), 51);
    weeks.push(breakdown::monday(cx.today())..breakdown::monday(cx.today()) + 7);
    let used = cx.optional("Usage", cx.data.usage(&shelf::market_slice(), &weeks).await).unwrap_or_default();
    let health = cx.data.health()?;
    let history = cx.uptime(Span::DAY, &catalog)?;
    let regions = cx.region_names();
    let recent = cx.recent().await;
    let endpoints = endpoints(cx, &catalog, &model.slug, &regions, &Present::of_viewer(&health).with(&recent), &history);
    let data = Model {
        weeks_ms: breakdown::starts_ms(&weeks),
        weekly_tokens_by_endpoint: breakdown::series(
            &used,
            endpoints.iter().map(|row| row.name),
            |group| (*group.names[0] == *model.slug).then(|| &*group.names[1]),
            |totals| MarketTotals::from(totals).tokens as f64,
        ),
        weekly_price_by_endpoint: cx
            .data
            .price_history(&catalog)
            .map(|prices| endpoints.iter().take(9).map(|row| weekly_price(row.name, &prices, &weeks)).collect()),
        cheaper_alternatives: cheaper::load(cx, &catalog, &item).await?,
        description: &model.description,
        endpoints,
        item,
    };
    let own_name = cx.data.own_access(&catalog).zip(index).and_then(|(access, index)| (access.name_for)(&catalog.snapshot, index));
    let examples = snippets::card(cx, own_name.as_deref().unwrap_or(&model.slug), model.market)?;
    let released = (model.created > 0).then(|| format!("Released {}", format::date(model.created.saturating_mul(1_000))));
    cx.respond(&data, None, || Page {
        title: model.name.clone(),
        note: model.slug.clone(),
        controls: html! { @if model.market == Market::Chat { a.button href=(cx.link("/playground").with("model", &model.slug)) { "Try it in the playground" } } },
        body: html! {
            div.links { @if !data.description.is_empty() { p { (data.description) } } (data.item.tags()) @if let Some(released) = released { span.note { (released) } } }
            (super::fee(cx, &catalog))
            (tiles(&data.item))
            (ui::card("Providers", "Prices are US dollars per million tokens. Valid responses and bars are of the last 24 hours.", table(cx, &data, &regions, &history)))
            (cheaper::card(cx, &model.slug, &data.cheaper_alternatives))
            div.columns { (tokens_card(&data)) (price_card(&data)) }
            (examples)
        },
        command: format!("tidegate ask --model {} Hello", model.slug),
    })
}

fn endpoints<'a>(
    cx: &Context<'_>,
    catalog: &'a Catalog,
    model: &str,
    regions: &[String],
    present: &Present<'_>,
    history: &Uptime,
) -> Vec<EndpointRow<'a>> {
    let mut offers: Vec<Offer<'a>> = shelf::UsableOffers::of(cx, catalog).of_model(model);
    offers.sort_by(|a, b| a.prices.blended().total_cmp(&b.prices.blended()));
    let row = |offer: Offer<'a>| EndpointRow {
        name: &offer.endpoint.name,
        provider: offer.provider,
        context_length: offer.endpoint.context_length,
        quantization: offer.endpoint.quantization.as_str(),
        data_policy: offer.endpoint.data,
        prompt: offer.prices.prompt,
        completion: offer.prices.completion,
        cache_read: offer.prices.cache_read,
        regions: regions.iter().map(|region| Cell::of(&[offer], region, present, history)).collect(),
        valid_responses: cx.data.valid(&[offer]),
        offer,
    };
    offers.into_iter().map(row).collect()
}

fn weekly_price(endpoint: &str, history: &PriceHistory, weeks: &[std::ops::Range<u32>]) -> Series {
    let values = weeks.iter().map(|week| Some(history.before(endpoint, Period::Day(week.end).begins_ms())?.blended()));
    Series { name: endpoint.to_owned(), values: values.collect() }
}

fn tiles(item: &Item) -> Markup {
    let price = match item.market {
        Market::Chat => format!("${} / ${}", format::rate(item.prompt), format::rate(item.completion)),
        Market::Embeddings | Market::Rerank | Market::Unlisted => format!("${}", format::rate(item.prompt)),
    };
    let growth = item.growth.map(|growth| format!("{} on the 7 days before", format::growth(growth))).unwrap_or_default();
    html! {
        div.tiles {
            (ui::tile("Lowest price", price, "per million input / output tokens", &[]))
            (ui::tile("Context", format::context(item.context_length), "tokens, at most", &[]))
            (ui::tile("Time to first token, p50", format::or_dash(item.first_token_p50_ms, format::latency), "last 30 minutes", &[]))
            (ui::tile("Tokens, last 7 days", format::compact(item.tokens as f64), &growth, &item.weekly_tokens))
        }
    }
}

fn table(cx: &Context<'_>, data: &Model<'_>, regions: &[String], history: &Uptime) -> Markup {
    let rows = html! {
        thead { tr {
            th { "Provider" }
            @for label in ["Context", "Input", "Cached", "Output", "Tokens/s", "Valid", "$ per valid"] { th.num { (label) } }
            @for region in regions { th { (matrix::heading(region, "Uptime")) } }
        } }
        tbody {
            @for row in &data.endpoints {
                @let policy = match row.data_policy { DataPolicy { trains: true, .. } => "may train", DataPolicy { retains: true, .. } => "retains", _ => "zero retention" };
                tr {
                    th {
                        a href=(cx.link_to("/health", row.provider)) title=(row.name) { (row.offer.provider_name) }
                        span.tags {
                            @if row.quantization != "unknown" { span.tag { (row.quantization) } }
                            @if let Some(region) = &row.offer.endpoint.region { span.tag { (region) } }
                            span.tag { (policy) }
                        }
                    }
                    td.num { (format::context(row.context_length)) }
                    @for rate in [row.prompt, row.cache_read, row.completion] { td.num { (format::rate(rate)) } }
                    td.num { (format::or_dash(matrix::median(row.regions.iter().filter_map(|cell| cell.tokens_per_second_p50)), format::compact)) }
                    td.num { (quality::share(row.valid_responses)) }
                    td.num { (quality::cost(row.valid_responses)) }
                    @for cell in &row.regions { (cell.render(history)) }
                }
            }
        }
    };
    html! { div.offers { (ui::table("Endpoints of this model", rows)) } }
}

fn tokens_card(data: &Model<'_>) -> Markup {
    let series = &data.weekly_tokens_by_endpoint;
    let body = match series.iter().flat_map(|series| &series.values).any(|value| *value > Some(0.0)) {
        true => {
            html! { (charts::legend(series)) (charts::stacked("Tokens per week by endpoint", &Axis::of(&data.weeks_ms), series, format::compact)) }
        }
        false => ui::empty("Not used in the last year", "The snippets below show how to call it."),
    };
    ui::card("Tokens per week", "The last week is not over.", body)
}

fn price_card(data: &Model<'_>) -> Markup {
    let body = match &data.weekly_price_by_endpoint {
        Some(series) => charts::lines("Price by endpoint", &Axis::of(&data.weeks_ms), series, format::dollars),
        None => ui::empty("A standalone edge keeps no price history", "Control nodes record every price change."),
    };
    ui::card("Price history", "Per million tokens, three quarters input and one quarter output.", body)
}
