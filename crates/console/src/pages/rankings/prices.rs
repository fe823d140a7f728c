//! Price against share, and the price index.

use std::ops::Range;

use maud::{Markup, html};
use serde::Serialize;
use tidegate_ledger::Period;

use crate::catalog::{Catalog, PriceHistory};
use crate::data::{Group, Groups};
use crate::market::correlation::{Correlation, LEAST_POINTS, spearman};
use crate::market::price_index::{self, Basket, Point};
use crate::market::{self, LEAST_REQUESTS, Measure, Window};
use crate::ui::charts::{self, Axis, Series};
use crate::ui::{self, format};

#[derive(Serialize)]
pub(super) struct PriceAgainstShare {
    /// The paid models with at least 100 requests.
    models: Vec<PricedModel>,
    correlation: Option<Correlation>,
}

#[derive(Serialize)]
struct PricedModel {
    model: String,
    shelf_usd_per_million: f64,
    token_share: f64,
}

impl PriceAgainstShare {
    /// Prices are those at `end_ms`, or today's where there is no history.
    pub(super) fn of(catalog: &Catalog, history: Option<&PriceHistory>, models: Window, end_ms: u64) -> Self {
        let priced = |row: market::Ranked| {
            let prices = catalog
                .offers_of(&row.name)
                .filter_map(|offer| history.map_or(Some(offer.prices), |all| all.before(&offer.endpoint.name, end_ms)));
            let shelf_usd_per_million = prices.map(|prices| prices.blended()).reduce(f64::min).filter(|price| *price > 0.0)?;
            let token_share = row.token_share.filter(|share| *share > 0.0 && row.totals.requests >= LEAST_REQUESTS)?;
            Some(PricedModel { model: row.name, shelf_usd_per_million, token_share })
        };
        let models: Vec<PricedModel> = market::rank(&[models], Measure::Tokens).into_iter().filter_map(priced).collect();
        Self { correlation: spearman(&models.iter().map(|one| (one.shelf_usd_per_million, one.token_share)).collect::<Vec<_>>()), models }
    }

    pub(super) fn card(&self) -> Markup {
        const TITLE: &str = "Do cheaper models get more use?";
        let Some(Correlation { rho, is_clear }) = self.correlation else {
            let advice =
                format!("This needs {LEAST_POINTS} paid models at different prices, with {LEAST_REQUESTS} requests each in the window.");
            return ui::card(TITLE, "", ui::empty("Too few models", &advice));
        };
        let verdict = match (is_clear, rho < 0.0) {
            (false, _) => "No clear relation",
            (true, true) => "Yes",
            (true, false) => "No, dearer ones do",
        };
        let note = format!("{verdict}: rank correlation {rho:.2} over {} models", self.models.len()).replace('-', "−");
        let points: Vec<_> = self.models.iter().map(|one| (&*one.model, one.shelf_usd_per_million, one.token_share)).collect();
        let share = |share: f64| if share < 0.000_95 { format!("{:.0e}", share) } else { format::percent(share) };
        let price = |usd: f64| format::dollars(usd).trim_end_matches(".00").to_owned();
        let rows = html! {
            (ui::head(&["Model", "#$ per million", "#Token share"]))
            tbody { @for (model, usd, part) in &points { tr { td { (model) } td.num { (format::dollars(*usd)) } td.num { (share(*part)) } } } }
        };
        let body = html! {
            (charts::scatter("Token share against price, on logarithmic axes", &points, price, share))
            small { "Token share against the price per million tokens" }
            details.data { summary { "Show as a table" } (ui::table("Price and token share", rows)) }
        };
        ui::card(TITLE, &note, body)
    }
}

#[derive(Serialize)]
pub(super) struct PriceIndex {
    /// One point for each of `weeks_ms`. On a standalone edge, only `paid` is known.
    weeks: Vec<Point>,
    yearly_change: Option<f64>,
}

impl PriceIndex {
    /// The groups are by model and endpoint.
    pub(super) fn of<'a>(
        weeks: &[Range<u32>],
        used: &'a [Groups],
        history: Option<&PriceHistory>,
        counts: impl Fn(&'a Group) -> bool,
    ) -> Self {
        let basket =
            |groups: &'a Groups| groups.iter().filter(|group| counts(group)).map(|group| (&*group.names[1], &group.totals)).collect();
        let baskets: Vec<Basket<'a>> = used.iter().map(basket).collect();
        let mut weeks = price_index::chain(&baskets, |endpoint, week| history?.before(endpoint, Period::Day(weeks[week].end).begins_ms()));
        if history.is_none() {
            weeks.iter_mut().for_each(|point| (point.price, point.mix) = (None, None));
        }
        Self { yearly_change: price_index::yearly_change(&weeks), weeks }
    }

    pub(super) fn card(&self, axis: &Axis<'_>) -> Markup {
        let last = self.weeks.last().copied().unwrap_or_default();
        let moved = |what: &str, index: Option<f64>| index.map(|index| format!("{what} {}", format::change(index / 100.0 - 1.0)));
        let yearly = self.yearly_change.map(|change| format!(" ({} a year)", format::change(change))).unwrap_or_default();
        let list = moved("List prices", last.price).map(|text| text + &yearly).unwrap_or_else(|| "No history of list prices".to_owned());
        let note = [Some(list), moved("paid per token", last.paid)].into_iter().flatten().collect::<Vec<_>>().join(", ");
        let series =
            |name: &str, value: fn(&Point) -> Option<f64>| Series { name: name.to_owned(), values: self.weeks.iter().map(value).collect() };
        let mut all = vec![
            series("List prices", |point| point.price),
            series("Paid", |point| point.paid),
            series("Model mix and caching", |point| point.mix),
        ];
        all.retain(|series| series.values.iter().any(Option::is_some));
        let body = match all.is_empty() {
            true => ui::empty("No whole week yet", "The index starts at 100 in the first week with paid use."),
            false => charts::lines("Price index", axis, &all, format::compact),
        };
        ui::card("Price index", if all.is_empty() { "" } else { &note }, body)
    }
}
