//! The Rankings page: market shares, prices, and where the same tokens would cost less.

mod prices;
mod savings;

use std::ops::Range;

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::Result;
use tidegate_ledger::{Facet, Period};

use self::prices::{PriceAgainstShare, PriceIndex};
use self::savings::Saving;
use super::{breakdown, shelf};
use crate::catalog::Catalog;
use crate::context::{Context, Page};
use crate::csv;
use crate::data::{Group, Groups, Slice};
use crate::market::{self, Market, MarketTotals, Measure, Ranked, UNKNOWN, author_of};
use crate::params::{Choice, choice};
use crate::ui::charts::{self, Axis, Series};
use crate::ui::{self, format};

#[derive(Serialize)]
struct Rankings {
    ranking: Vec<Ranked>,
    weeks_ms: Vec<u64>,
    weekly: Vec<Series>,
    price_against_share: PriceAgainstShare,
    price_index: PriceIndex,
    savings: Vec<Saving>,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum By {
    Model,
    Author,
    Country,
    App,
}

pub(crate) const BY: [Choice<By>; 4] = [
    choice("model", "Models", By::Model),
    choice("author", "Authors", By::Author),
    choice("country", "Countries", By::Country),
    choice("app", "Apps", By::App),
];
const MEASURES: [Choice<Measure>; 3] = [
    choice("tokens", "Tokens", Measure::Tokens),
    choice("spend", "Spend", Measure::Spend),
    choice("requests", "Requests", Measure::Requests),
];
const WINDOWS: [Choice<u32>; 3] = [choice("1", "Yesterday", 1), choice("7", "7 days", 7), choice("30", "30 days", 30)];
const MARKETS: [Choice<Market>; 3] = [
    choice("chat", "Chat", Market::Chat),
    choice("embeddings", "Embeddings", Market::Embeddings),
    choice("rerank", "Rerank", Market::Rerank),
];

/// What the parameters ask for.
struct View<'a> {
    catalog: &'a Catalog,
    by: Choice<By>,
    measure: Choice<Measure>,
    days: Choice<u32>,
    market: Choice<Market>,
}

impl<'a> View<'a> {
    /// The model of a group, if it is in this market. One that is no longer configured counts as chat.
    fn model(&self, group: &'a Group) -> Option<&'a str> {
        let model = &*group.names[0];
        let market = self.catalog.models.get(model).map(|model| model.market).unwrap_or_default();
        // A request that was rejected for an unknown model has none.
        (market == self.market.value && !model.is_empty()).then_some(model)
    }

    fn name(&self, group: &'a Group) -> Option<&'a str> {
        let model = self.model(group)?;
        Some(match self.by.value {
            By::Model => model,
            By::Author => author_of(model),
            By::Country => self.catalog.models.get(model).and_then(|model| model.country.as_deref()).unwrap_or(UNKNOWN),
            By::App => Some(&*group.names[1]).filter(|app| !app.is_empty()).unwrap_or(UNKNOWN),
        })
    }

    fn text(&self) -> fn(f64) -> String {
        if self.measure.value == Measure::Spend { format::dollars } else { format::compact }
    }

    fn window(&self) -> String {
        if self.days.value == 1 { "Yesterday".to_owned() } else { format!("Last {}", self.days.label) }
    }
}

/// What each of the page's groupings reads by default.
pub(crate) fn read_ahead(today: u32) -> [(Slice, Vec<Range<u32>>); 2] {
    let ranges = [breakdown::weeks(today, WEEKS), breakdown::windows(today, 7)].concat();
    [shelf::market_slice(), app_slice()].map(|slice| (slice, ranges.clone()))
}

fn app_slice() -> Slice {
    Slice::days(&[Facet::Model, Facet::App]).of_clients()
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let catalog = cx.catalog()?;
    let view = View {
        catalog: &catalog,
        by: cx.query.choice("by", &BY)?.unwrap_or(BY[0]),
        measure: cx.query.choice("measure", &MEASURES)?.unwrap_or(MEASURES[0]),
        days: cx.query.choice("days", &WINDOWS)?.unwrap_or(WINDOWS[1]),
        market: cx.query.choice("market", &MARKETS)?.unwrap_or(MARKETS[0]),
    };
    let weeks = breakdown::weeks(cx.today(), WEEKS);
    let windows = breakdown::windows(cx.today(), view.days.value);
    let by_endpoint = shelf::market_slice();
    let by_app = app_slice();
    let slice = if view.by.value == By::App { &by_app } else { &by_endpoint };
    let weekly = cx.data.usage(slice, &weeks).await?;
    let windowed = cx.data.usage(slice, &windows).await?;
    let baskets = cx.data.usage(&by_endpoint, &weeks).await?;
    let savings = savings::load(cx, &catalog, &windows[0], view.market.value).await;

    let first = weekly.iter().position(|groups| !groups.is_empty()).unwrap_or(weeks.len()).min(weeks.len() - LEAST_WEEKS);
    let named = |groups: &Groups| breakdown::window(groups, |group| view.name(group));
    let ranking = market::rank(&windowed.iter().map(named).collect::<Vec<_>>(), view.measure.value);
    let value = |totals: &_| view.measure.value.of(&MarketTotals::from(totals));
    let history = cx.data.price_history(&catalog);
    let models = breakdown::window(&windowed[0], |group| view.model(group));
    let data = Rankings {
        weeks_ms: breakdown::starts_ms(&weeks[first..]),
        weekly: breakdown::series(&weekly[first..], ranking.iter().map(|row| &*row.name), |group| view.name(group), value),
        price_against_share: PriceAgainstShare::of(&catalog, history.as_deref(), models, Period::Day(cx.today()).begins_ms()),
        price_index: PriceIndex::of(&weeks[first..], &baskets[first..], history.as_deref(), |group| view.model(group).is_some()),
        savings: cx.optional("The list of cheaper endpoints", savings).unwrap_or_default(),
        ranking,
    };
    let [from, to] = [windows[0].start, windows[0].end - 1].map(|day| format::date(Period::Day(day).begins_ms()));
    cx.respond_as(&format!("rankings-{from}-to-{to}"), &data, Some(as_csv), || Page {
        title: "Rankings".into(),
        controls: html! { (ui::tabs("Group by", &cx.here(), "by", &BY, view.by.name)) (ui::tabs("Measure", &cx.here(), "measure", &MEASURES, view.measure.name)) },
        body: body(cx, &view, &data),
        command: format!("tidegate rankings --by {} --measure {} --days {} --market {}", view.by.name, view.measure.name, view.days.name, view.market.name),
        ..Page::default()
    })
}

fn body(cx: &Context<'_>, view: &View<'_>, data: &Rankings) -> Markup {
    let axis = Axis::of(&data.weeks_ms);
    html! {
        div.controls { (ui::tabs("Market", &cx.here(), "market", &MARKETS, view.market.name)) (ui::tabs("Window", &cx.here(), "days", &WINDOWS, view.days.name)) }
        @if data.ranking.is_empty() && data.weekly.is_empty() {
            section.card { (ui::empty("Nothing to rank yet", "Rankings count whole UTC days of this gateway's traffic, so they start the day after the first request. The Usage page has today.")) }
        } @else {
            section.card { div.split { div.stack { (weekly(view, data, &axis)) } (leaders(cx, view, data)) } }
            div.columns { (shares(data)) (data.price_against_share.card()) (data.price_index.card(&axis)) }
            (savings::card(cx, &data.savings, &view.window()))
            (trending(cx, view, data))
            p.note { "Spend is the cost at list prices, without fees. Tokens of different tokenizers are not the same size. Nothing here is adjusted for quality." }
        }
    }
}

fn weekly(view: &View<'_>, data: &Rankings, axis: &Axis<'_>) -> Markup {
    let total = |age: usize| {
        data.weeks_ms.len().checked_sub(1 + age).map(|week| data.weekly.iter().filter_map(|series| series.values[week]).sum::<f64>())
    };
    let times = total(0).zip(total(26)).and_then(|(now, before)| market::ratio(now, before));
    let title = format!("{} per week", view.measure.label);
    html! {
        div {
            h2 { (title) }
            small { (format::or_dash(total(0), view.text())) " last week" @if let Some(times) = times { (format!(", {times:.1} times as much as 26 weeks before")) } }
        }
        (charts::stacked(&title, axis, &data.weekly, view.text()))
    }
}

fn name(cx: &Context<'_>, view: &View<'_>, name: &str) -> Markup {
    html! { @if view.by.value == By::Model && view.catalog.models.contains_key(name) { a href=(cx.link_to("/models", name)) { (name) } } @else { (name) } }
}

fn leaders(cx: &Context<'_>, view: &View<'_>, data: &Rankings) -> Markup {
    let text = view.text();
    let measure = view.measure.value;
    let rest = data.ranking.get(9..).unwrap_or_default();
    let rows = html! {
        (ui::head(&["(Rank)", &view.window(), &format!("#{}", view.measure.label), "#Share", "#Change"]))
        tbody {
            @for (at, row) in data.ranking.iter().take(9).enumerate() {
                tr {
                    td.narrow.muted { (at + 1) }
                    td.clip { (charts::swatch(at)) (name(cx, view, &row.name)) }
                    td.num { (text(measure.of(&row.totals))) }
                    td.num.muted { (format::or_dash(row.share, format::percent)) }
                    td.num { (ui::growth(row.growth)) }
                }
            }
            @if !rest.is_empty() {
                tr {
                    td {}
                    td { (charts::swatch(9)) (format::count(rest.len(), "other")) }
                    td.num { (text(rest.iter().map(|row| measure.of(&row.totals)).sum())) }
                    td.num.muted { (format::percent(rest.iter().filter_map(|row| row.share).sum())) }
                    td {}
                }
            } @else if data.weekly.iter().any(|series| series.name == charts::OTHERS) {
                tr { td {} td.muted colspan="4" { (charts::swatch(9)) "Others, in earlier weeks" } }
            }
        }
    };
    if data.ranking.is_empty() { ui::empty("No use in this window", "Choose a longer one.") } else { ui::table("Ranking", rows) }
}

fn shares(data: &Rankings) -> Markup {
    let larger = |row: &Ranked| row.token_share.unwrap_or_default().max(row.spend_share.unwrap_or_default());
    let mut rows: Vec<&Ranked> = data.ranking.iter().collect();
    rows.sort_by(|a, b| larger(b).total_cmp(&larger(a)));
    rows.truncate(6);
    let share = |share| format::or_dash(share, format::percent);
    let dearest = rows.iter().max_by(|a, b| a.premium.unwrap_or_default().total_cmp(&b.premium.unwrap_or_default()));
    let note = dearest.map(|row| format!("{} has {} of tokens and {} of spend", row.name, share(row.token_share), share(row.spend_share)));
    let scale = rows.first().map_or(1.0, |row| larger(row).max(f64::MIN_POSITIVE));
    let table = html! {
        thead { tr { th { span.hidden { "Name" } } th { span { (charts::swatch(0)) "Tokens" } " " span { (charts::swatch(1)) "Spend" } } th.num title="Spend share divided by token share" { "Premium" } } }
        tbody.dense {
            @for row in &rows {
                tr {
                    td.clip.short { (row.name) }
                    td.bars {
                        @for (part, color) in [(row.token_share, "c0"), (row.spend_share, "c1")] {
                            div { (charts::meter(part.unwrap_or_default() / scale, color)) small { (share(part)) } }
                        }
                    }
                    td.num { (format::or_dash(row.premium, |premium| format!("{premium:.*}×", if premium < 0.1 { 2 } else { 1 }))) }
                }
            }
        }
    };
    // The name may be an app's, so the note is not read for code marks.
    html! { section.card { h2 { "Token share and spend share" } p.note { (note.unwrap_or_default()) } (ui::table("Shares", table)) } }
}

fn trending(cx: &Context<'_>, view: &View<'_>, data: &Rankings) -> Markup {
    let mut rising: Vec<(&Ranked, f64)> = data.ranking.iter().filter_map(|row| Some((row, row.trend?))).collect();
    rising.sort_by(|a, b| b.1.total_cmp(&a.1));
    let rows = html! {
        (ui::head(&["(Name)", "#Gain", "#Change"]))
        tbody { @for (row, gain) in rising.iter().take(6) { tr { td.clip { (name(cx, view, &row.name)) } td.num { "+" (view.text()(*gain)) } td.num { (ui::growth(row.growth)) } } } }
    };
    let body = if rising.is_empty() {
        ui::empty("Nothing is trending", "A trend needs four earlier windows on record.")
    } else {
        ui::table("Largest gains", rows)
    };
    ui::card("Trending", "Gain over the mean of the three windows before", body)
}

fn as_csv(data: &Rankings) -> String {
    let row = |row: &Ranked| {
        let growth = row.growth.map(|growth| if let market::Growth::Change(ratio) = growth { ratio.to_string() } else { "new".to_owned() });
        let MarketTotals { tokens, spend, requests } = row.totals;
        [row.name.clone(), tokens.to_string(), spend.to_string(), requests.to_string(), csv::optional(row.share), csv::optional(growth)]
    };
    csv::table(["name", "tokens", "spend_usd", "requests", "share", "growth"], data.ranking.iter().map(row))
}

const WEEKS: u32 = 52;
/// A chart of fewer weeks would be a few very wide bars.
const LEAST_WEEKS: usize = 12;
