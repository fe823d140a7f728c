//! Every model with its prices, capabilities, speed, uptime and use: the rows of the Models page and of a comparison.

use std::collections::BTreeSet;

use foldhash::HashMap;
use maud::{Markup, html};
use serde::{Serialize, Serializer};
use tidegate_admin::Result;
use tidegate_ledger::{Facet, Rate};
use tidegate_routing::{Endpoint, Exclusion, ModalitySet, ParameterSet};

use super::breakdown;
use super::matrix::{self, Present};
use super::quality::Valid;
use crate::catalog::{Catalog, ModelInfo, Offer};
use crate::context::Context;
use crate::data::{Slice, Uptime};
use crate::market::{self, Growth, Market, MarketTotals, Measure};
use crate::source::KeyAccess;
use crate::ui::{self, charts};
use crate::uptime::{self, Bar, Span};

/// One model. Figures are over those of its endpoints that pass the filters.
#[derive(Serialize)]
pub(super) struct Item {
    pub(super) slug: String,
    pub(super) name: String,
    pub(super) market: Market,
    /// Whether all these endpoints are drained. Otherwise the figures leave out those that are.
    pub(super) drained: bool,
    /// Unix seconds.
    pub(super) released_at: Option<u64>,
    pub(super) capabilities: Vec<&'static str>,
    /// The largest.
    pub(super) context_length: u32,
    /// At the endpoint with the lowest blended price.
    #[serde(rename = "prompt_usd_per_million", serialize_with = "per_million")]
    pub(super) prompt: Rate,
    #[serde(rename = "completion_usd_per_million", serialize_with = "per_million")]
    pub(super) completion: Rate,
    #[serde(skip)]
    pub(super) blended_price: f64,
    /// The median of the endpoints' medians over the last 30 minutes.
    pub(super) first_token_p50_ms: Option<f64>,
    pub(super) tokens_per_second_p50: Option<f64>,
    /// Over 24 hours, of the best endpoint in each hour, because a model is available while any endpoint is.
    pub(super) uptime: Option<f64>,
    #[serde(skip)]
    bars: Vec<Bar>,
    /// Of the sampled responses of about a day, in all regions.
    pub(super) valid_responses: Option<Valid>,
    pub(super) providers: Vec<String>,
    /// In the last 7 whole days.
    pub(super) tokens: u64,
    pub(super) growth: Option<Growth>,
    /// Of the last 12 whole weeks.
    pub(super) weekly_tokens: Vec<Option<f64>>,
}

pub(super) fn per_million<S: Serializer>(rate: &Rate, serializer: S) -> std::result::Result<S::Ok, S::Error> {
    serializer.serialize_str(&rate.usd_per_million())
}

impl Item {
    pub(super) fn tags(&self) -> Markup {
        html! { span.tags { @if self.drained { (ui::state("off", "Drained")) } @for capability in &self.capabilities { span.tag { (capability) } } } }
    }

    pub(super) fn strip(&self, now_ms: u64) -> Markup {
        charts::strip(&self.bars, Span::DAY.start_ms(now_ms), 2 * Span::DAY.bar_ms(), None)
    }
}

/// What models were used for, in the viewer's scope.
#[derive(Default)]
struct Use {
    week: HashMap<String, (u64, Option<Growth>)>,
    weekly: HashMap<String, Vec<Option<f64>>>,
}

/// The models that have an endpoint for which `wanted` holds, by slug. `region` restricts health and use.
pub(super) async fn load(
    cx: &Context<'_>,
    catalog: &Catalog,
    region: Option<&str>,
    wanted: impl Fn(&ModelInfo, Offer<'_>) -> bool,
) -> Result<Vec<Item>> {
    let mut used = cx.optional("Usage", load_use(cx, region).await).unwrap_or_default();
    let health = cx.data.health()?;
    let history = cx.uptime(Span::DAY, catalog)?;
    let present = Present::of_viewer(&health);
    let mut regions = cx.region_names();
    regions.retain(|one| region.is_none_or(|region| region == one));
    let usable = UsableOffers::of(cx, catalog);
    let item = |model: &ModelInfo| {
        let mut offers: Vec<Offer<'_>> = usable.of_model(&model.slug);
        offers.retain(|offer| wanted(model, *offer));
        let is_drained = |offer: &Offer<'_>| present.is_drained_in_all(*offer, &regions);
        let drained = offers.iter().all(is_drained);
        if !drained {
            offers.retain(|offer| !is_drained(offer));
        }
        let cheapest = offers.iter().min_by(|a, b| a.prices.blended().total_cmp(&b.prices.blended()))?;
        let rows = || offers.iter().flat_map(|offer| regions.iter().filter_map(|region| present.row(&offer.endpoint.name, region)));
        let bars = best_hours(&offers, &regions, &history);
        let (tokens, growth) = used.week.remove(&model.slug).unwrap_or_default();
        let has = |name: &&str| offers.iter().any(|offer| has_capability(model.market, offer.endpoint, name));
        Some(Item {
            slug: model.slug.clone(),
            name: model.name.clone(),
            market: model.market,
            drained,
            released_at: Some(model.created).filter(|at| *at > 0),
            capabilities: CAPABILITIES.into_iter().filter(has).collect(),
            context_length: offers.iter().map(|offer| offer.endpoint.context_length).max()?,
            prompt: cheapest.prices.prompt,
            completion: cheapest.prices.completion,
            blended_price: cheapest.prices.blended(),
            first_token_p50_ms: matrix::median(rows().filter_map(|row| row.first_token_p50_ms)),
            tokens_per_second_p50: matrix::median(rows().filter_map(|row| row.tokens_per_second_p50)),
            uptime: uptime::overall(&bars),
            bars,
            valid_responses: cx.data.valid(&offers),
            providers: offers.iter().map(|offer| offer.provider_name.to_owned()).collect::<BTreeSet<_>>().into_iter().collect(),
            tokens,
            growth,
            weekly_tokens: used.weekly.remove(&model.slug).unwrap_or_default(),
        })
    };
    Ok(catalog.models.values().filter(|model| model.market != Market::Unlisted).filter_map(item).collect())
}

/// The offers that the viewer's requests could go to.
pub(super) struct UsableOffers<'a> {
    catalog: &'a Catalog,
    access: Option<KeyAccess>,
}

impl<'a> UsableOffers<'a> {
    pub(super) fn of(cx: &Context<'_>, catalog: &'a Catalog) -> Self {
        Self { catalog, access: cx.data.own_access(catalog) }
    }

    pub(super) fn of_key(cx: &Context<'_>, catalog: &'a Catalog, id: &str) -> Self {
        Self { catalog, access: cx.data.key_access(id) }
    }

    /// Drained ones are among them.
    pub(super) fn of_model(&self, slug: &str) -> Vec<Offer<'a>> {
        let snapshot = &self.catalog.snapshot;
        let offers = self.catalog.offers_of(slug);
        let Some(access) = &self.access else { return offers.collect() };
        if snapshot.model(slug).and_then(|model| (access.name_for)(snapshot, model)).is_none() {
            return Vec::new();
        }
        let exclusion = |offer: &Offer<'_>| snapshot.exclusion(offer.endpoint, &access.preferences);
        let is_allowed = |offer: &Offer<'_>| matches!(exclusion(offer), None | Some(Exclusion::Drained));
        // A request can ask for another service tier of an allowed provider.
        let has_allowed_sibling = |offer: &Offer<'_>| offers.clone().any(|other| other.provider == offer.provider && is_allowed(&other));
        offers
            .clone()
            .filter(|offer| is_allowed(offer) || (exclusion(offer) == Some(Exclusion::Tier) && has_allowed_sibling(offer)))
            .collect()
    }
}

/// The slice that the shelf and the rankings share, so that they share its cache.
pub(super) fn market_slice() -> Slice {
    Slice::days(&[Facet::Model, Facet::Endpoint]).of_clients()
}

async fn load_use(cx: &Context<'_>, region: Option<&str>) -> Result<Use> {
    let slice = market_slice().in_region(region);
    let windows = cx.data.usage(&slice, &breakdown::windows(cx.today(), 7)).await?;
    let windows: Vec<_> = windows.iter().map(|groups| breakdown::window(groups, |group| Some(&group.names[0]))).collect();
    let week = market::rank(&windows, Measure::Tokens).into_iter().map(|row| (row.name, (row.totals.tokens, row.growth))).collect();
    let mut used = Use { week, ..Use::default() };
    for (at, groups) in cx.data.usage(&slice, &breakdown::weeks(cx.today(), TREND_WEEKS as u32)).await?.iter().enumerate() {
        for (model, MarketTotals { tokens, .. }) in breakdown::window(groups, |group| Some(&group.names[0])) {
            used.weekly.entry(model).or_insert_with(|| vec![Some(0.0); TREND_WEEKS])[at] = Some(tokens as f64);
        }
    }
    Ok(used)
}

/// For each hour and region, the bar of the endpoint with the least downtime; added up over the regions.
fn best_hours(offers: &[Offer<'_>], regions: &[String], history: &Uptime) -> Vec<Bar> {
    let mut hours = vec![Bar::default(); Span::DAY.bars / 2];
    for region in regions {
        let all: Vec<_> = offers.iter().filter_map(|offer| history.get(&offer.endpoint.name, region)).collect();
        for half in 0..Span::DAY.bars {
            let bars = all.iter().map(|series| series.bars[half]);
            // An idle endpoint says nothing against one that was down.
            hours[half / 2] += bars.min_by_key(|bar| (bar.known() == 0, bar.down)).unwrap_or_default();
        }
    }
    hours
}

pub(super) const CAPABILITIES: [&str; 7] = ["tools", "vision", "audio", "reasoning", "json", "embeddings", "rerank"];

pub(super) fn has_capability(market: Market, endpoint: &Endpoint, name: &str) -> bool {
    let takes = |parameter| ParameterSet::from_name(parameter).is_some_and(|parameter| endpoint.parameters.contains(parameter));
    match (market, name) {
        (Market::Chat, "tools" | "reasoning") => takes(name),
        (Market::Chat, "json") => takes("structured_outputs"),
        (Market::Chat, "vision") => endpoint.inputs.contains(ModalitySet::IMAGE),
        (Market::Chat, "audio") => endpoint.inputs.contains(ModalitySet::AUDIO),
        _ => matches!((market, name), (Market::Embeddings, "embeddings") | (Market::Rerank, "rerank")),
    }
}

const TREND_WEEKS: usize = 12;
