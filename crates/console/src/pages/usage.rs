//! The Usage page: usage and charges, by day and by any dimension.

mod sums;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use axum::response::Response;
use maud::{Markup, html};
use serde::{Serialize, Serializer};
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::{Facet, Period, UnixMillis};

use self::sums::{Figures, Sum, Sums};
use super::breakdown;
use super::spenders::{self, NOBODY};
use super::statement::Month;
use crate::context::{Context, CsvFile, Format, Page, forbidden};
use crate::csv::{self, NAMES_AT_ONCE};
use crate::data::Slice;
use crate::params::{Choice, Link, choice};
use crate::ui::charts::{self, Axis, Series};
use crate::ui::{self, Paging, format};

#[derive(Serialize)]
struct Usage {
    by: &'static str,
    /// Both are included.
    from: String,
    to: String,
    #[serde(serialize_with = "exact")]
    total: Figures,
    /// The part of `total` that the response cache has served. The rest of the savings are those of prompt caching. `None` by end user: those totals
    /// cover only some requests, and do not say who served them.
    #[serde(serialize_with = "exact_or_null")]
    response_cache: Option<Figures>,
    /// By what was charged, highest first. On a page: 50 of them. As JSON or CSV: all.
    rows: Vec<Row>,
    periods_ms: Vec<u64>,
    charged_usd: Vec<Series>,
}

#[derive(Serialize)]
struct Row {
    /// Empty where the name does not apply. A key or a person has its id here.
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    person_name: Option<String>,
    #[serde(flatten, serialize_with = "exact")]
    totals: Figures,
}

/// `None` is by day. People are found by their keys.
pub(crate) const BY: [Choice<Option<Facet>>; 13] = [
    choice("model", "Model", Some(Facet::Model)),
    choice("requested", "Requested name", Some(Facet::Requested)),
    choice("provider", "Provider", Some(Facet::Provider)),
    choice("credential", "Credential", Some(Facet::Credential)),
    choice("organisation", "Organization", Some(Facet::Organisation)),
    choice("workspace", "Workspace", Some(Facet::Workspace)),
    choice("person", "Person", Some(Facet::Key)),
    choice("key", "Key", Some(Facet::Key)),
    choice("user", "End user", Some(Facet::User)),
    choice("app", "App", Some(Facet::App)),
    choice("tags", "Cost tags", Some(Facet::Tags)),
    choice("region", "Region", Some(Facet::Region)),
    choice("day", "Day", None),
];
/// Days up to and including today.
const RANGES: [Choice<u32>; 5] =
    [choice("1", "Today", 1), choice("7", "7 d", 7), choice("30", "30 d", 30), choice("90", "90 d", 90), choice("365", "1 y", 365)];

/// The whole weeks of the page's longest range, in its default grouping.
pub(crate) fn read_ahead(today: u32) -> [(Slice, Vec<Range<u32>>); 2] {
    [Facet::Provider, Facet::Model].map(|facet| (Slice::days(&[facet]), breakdown::weeks(today, 52)))
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let by = cx.query.choice("by", &BY)?.unwrap_or(BY[0]);
    let days = days(cx)?;
    let slice = slice(cx)?;
    spenders::check_key_name(cx, &slice, &days).await?;
    let first_kept = cx.note_deleted("Daily totals", &slice.grouped_by(by.value.as_slice()).day_by_day(), &days).await?;
    // Older months have sums but no days, so the table would not add up to the chart.
    let kept = first_kept.unwrap_or_default().clamp(days.start, days.end)..days.end;
    let periods = periods(&kept, by.value);
    let mut sums = Sums::load(cx, &slice, by, &periods).await?;
    let [from, to] = [days.start, days.end - 1].map(|day| format::date(Period::Day(day).begins_ms()));
    if cx.format()? == Format::Csv {
        let name = ["key", "person"].contains(&by.name).then(|| format!("{}_name", by.name));
        let head: Vec<&str> = [by.name].into_iter().chain(name.as_deref()).chain(COUNTS).chain(AMOUNTS).collect();
        return cx.stream_csv(&format!("usage-{from}-to-{to}"), &head, move |cx, file| Box::pin(write_csv(cx, file, by.name, sums))).await;
    }

    let mut charged_usd = sums.chart(cx, &slice, by, &periods).await?;
    let paging = Paging::new(cx.query.number("page")?, 50, sums.rows.len());
    let shown = if cx.format()? == Format::Html { paging.of(&sums.rows) } else { &sums.rows };
    let charted = &sums.rows[..sums.rows.len().min(charged_usd.len())];
    let mut ids = keys_of(&sums, by.name, shown.iter().chain(charted));
    ids.extend(cx.query.text("key").filter(|id| cx.data.key(id).is_some()));
    let key_names = cx.key_names(ids).await;
    let rows = shown.iter().map(|sum| row(cx, &sums, by.name, sum, &key_names)).collect();
    if by.value.is_some() {
        for (series, sum) in charged_usd.iter_mut().zip(charted).filter(|(series, _)| series.name != charts::OTHERS) {
            series.name = row(cx, &sums, by.name, sum, &key_names).label(by.name).to_owned();
        }
    }
    let data = Usage {
        by: by.name,
        from,
        to,
        total: sums.total,
        response_cache: sums.response_cache,
        rows,
        periods_ms: breakdown::starts_ms(&periods),
        charged_usd,
    };
    let groupings: Vec<_> = BY.into_iter().filter(|by| by.name != "region" || !cx.is_one_server()).collect();
    let preset = RANGES.iter().find(|range| days == (cx.today() + 1 - range.value..cx.today() + 1)).map_or("", |range| range.name);
    cx.respond_beside_csv(&data, || Page {
        title: "Usage".into(),
        controls: html! { (ui::tabs("Time range", &cx.here().without("from").without("to"), "days", &RANGES, preset)) (months(cx, &days)) },
        body: html! {
            div.top { (ui::tabs("Group by", &cx.here(), "by", &groupings, by.name)) (dates(cx, &data, &key_names)) }
            @if by.name == "user" { p.notice.none { "These figures cover only the requests that name an end user." } }
            (tiles(&data, &sums.by_period))
            @if data.rows.is_empty() && first_kept.is_some() {
                section.card { (ui::empty("The days of this time range are no longer kept", "The Statement has whole months.")) }
            } @else if data.rows.is_empty() {
                @let advice = if by.name == "user" { "Totals per end user need `ledger.end_users`, and requests with a `user`." } else { "Choose a longer time range, or send a request." };
                section.card { (ui::empty("No usage in this time range", advice)) }
            } @else {
                @let title = chart_title(&periods);
                (ui::card(title, "", html! { (charts::legend(&data.charged_usd)) (charts::stacked(title, &Axis::of(&data.periods_ms), &data.charged_usd, format::precise_dollars)) }))
                section.card { (table(cx, &data, by)) (paging.links(&cx.here())) (ui::own_credentials_note(data.total.cost + data.total.fee - data.total.charged)) }
            }
        },
        command: command(cx, &data),
        ..Page::default()
    })
}

/// The ids of the keys that these rows name.
fn keys_of<'s>(sums: &Sums, by: &str, rows: impl Iterator<Item = &'s Sum>) -> BTreeSet<String> {
    if by != "key" {
        return BTreeSet::new();
    }
    rows.map(|([id, _], _)| sums.names.text(*id).to_owned()).collect()
}

/// A sum with the names of its key and person.
fn row(cx: &Context<'_>, sums: &Sums, by: &str, (names, totals): &Sum, key_names: &BTreeMap<String, String>) -> Row {
    let [name, person_name] = sums.names.texts(*names);
    let (key_name, person_name) = match by {
        "key" => (Some(key_names.get(name).map_or(name, String::as_str).to_owned()), cx.data.spender(name).map(|person| person.name)),
        "person" => (None, Some(person_name.to_owned())),
        _ => (None, None),
    };
    let name = if by == "tags" { name.replace(';', ",").trim_start_matches(',').to_owned() } else { name.to_owned() };
    Row { name, key_name, person_name, totals: *totals }
}

impl Row {
    fn label(&self, by: &str) -> &str {
        match self.key_name.as_ref().or(self.person_name.as_ref()).unwrap_or(&self.name).as_str() {
            "" if by == "person" => NOBODY,
            "" => NONE,
            name => name,
        }
    }
}

fn months(cx: &Context<'_>, shown: &Range<u32>) -> Markup {
    let this = Month::containing(cx.now_ms);
    let date = |day| format::date(Period::Day(day).begins_ms());
    html! {
        nav.tabs aria-label="Month" {
            @for (label, days) in [("This month", this.days().start..cx.today() + 1), ("Last month", this.before().days())] {
                a href=(cx.here().without("days").with("from", date(days.start)).with("to", date(days.end - 1))) aria-current=[(days == *shown).then_some("true")] { (label) }
            }
        }
    }
}

fn days(cx: &Context<'_>) -> Result<Range<u32>> {
    let day = |name: &str| {
        let invalid = || AdminError::bad_request(format!("`{name}` is not a date such as `2026-11-30`."));
        cx.query.get(name).map(|text| UnixMillis::parse_date(text).map(|at| Period::day_of(at.0).number()).ok_or_else(invalid)).transpose()
    };
    let end = day("to")?.unwrap_or(cx.today()) + 1;
    let start = day("from")?.unwrap_or(end.saturating_sub(cx.query.choice("days", &RANGES)?.unwrap_or(RANGES[2]).value));
    if start >= end || end - start > MOST_DAYS {
        return Err(AdminError::bad_request(format!("`from` must not be after `to`, and the range can have at most {MOST_DAYS} days.")));
    }
    Ok(start..end)
}

/// What the parameters narrow the scope to.
fn slice(cx: &Context<'_>) -> Result<Slice> {
    let key = spenders::key_parameter(cx)?;
    if cx.scope.key.is_some() && key.is_some() && key != cx.scope.key {
        return Err(forbidden("A key shows only its own usage."));
    }
    Ok(Slice::days(&[]).of_key(key.as_deref()).in_region(cx.query.get("region")))
}

/// Days, or ISO weeks for a long range. Keys have stored sums by month, so their long ranges have months.
fn periods(days: &Range<u32>, by: Option<Facet>) -> Vec<Range<u32>> {
    let start_of = |day: u32| match by {
        None => day,
        Some(_) if days.len() <= 92 => day,
        Some(Facet::Key) => Month::containing(Period::Day(day).begins_ms()).days().start,
        Some(_) => breakdown::monday(day),
    };
    let is_start = |day: &u32| *day == days.start || *day == start_of(*day);
    let starts: Vec<u32> = days.clone().filter(is_start).chain([days.end]).collect();
    starts.windows(2).map(|pair| pair[0]..pair[1]).collect()
}

fn chart_title(periods: &[Range<u32>]) -> &'static str {
    match periods.iter().map(Range::len).max() {
        Some(8..) => "Charged per month",
        Some(2..) => "Charged per week",
        _ => "Charged per day",
    }
}

fn dates(cx: &Context<'_>, data: &Usage, key_names: &BTreeMap<String, String>) -> Markup {
    let fields = html! {
        @for (name, label, value) in [("from", "From", &data.from), ("to", "To", &data.to)] { input type="date" name=(name) value=(value) aria-label=(label); }
        @for name in ["key", "region"] {
            @if let Some(value) = cx.query.get(name) { input type="hidden" name=(name) value=(value); span.tag { (name) " " (key_names.get(value).map_or(value, String::as_str)) } }
        }
    };
    ui::filters(&cx.here(), &["from", "to", "key", "region"], fields)
}

fn tiles(Usage { total, response_cache, .. }: &Usage, subtotals: &[Figures]) -> Markup {
    let trend = |value: fn(&Figures) -> f64| subtotals.iter().map(|totals| Some(value(totals))).collect::<Vec<_>>();
    let tokens = |totals: &Figures| totals.prompt_tokens as f64 + totals.completion_tokens as f64;
    let cached = format::or_dash(crate::market::ratio(total.cached_tokens as f64, total.prompt_tokens as f64), format::percent);
    let (saved_by, saved) = match response_cache {
        Some(response_cache) => ("Saved by prompt caching", total.cache_savings - response_cache.cache_savings),
        None => ("Saved by caching", total.cache_savings),
    };
    html! {
        div.tiles {
            (ui::tile("Charged", ui::money(total.charged), &format!("with {} of fees", format::money(total.fee)), &trend(|totals| format::usd(totals.charged))))
            (ui::tile(saved_by, ui::money(saved), &format!("{cached} of input tokens were cached"), &[]))
            @if let Some(response_cache) = response_cache.filter(|served| served.requests > 0) {
                (ui::tile("Saved by the response cache", ui::money(response_cache.cache_savings), &format::count(response_cache.requests as usize, "hit"), &[]))
            }
            (ui::tile("Tokens", format::compact(tokens(total)), &format!("{} of them output", format::compact(total.completion_tokens as f64)), &trend(tokens)))
            (ui::tile("Requests", format::compact(total.requests as f64), &format!("{} failed", format::grouped(total.failed)), &trend(|totals| totals.requests as f64)))
        }
    }
}

/// The view of what is within a row.
fn within(cx: &Context<'_>, facet: Facet, name: &str) -> Option<Link> {
    let view = cx.here();
    match facet {
        _ if name.is_empty() || cx.scope.key.is_some() => None,
        Facet::Organisation if cx.scope.is_mesh() => Some(view.with("scope", format!("organisation:{name}")).with("by", "workspace")),
        // A workspace that was deleted is no scope.
        Facet::Workspace if cx.catalog().ok()?.organisation_of(name).is_none() => None,
        Facet::Workspace => Some(view.with("scope", format!("workspace:{name}")).with("by", "key")),
        Facet::Key | Facet::Region => Some(view.with(facet.as_str(), name).with("by", "model")),
        Facet::Model => Some(cx.link_to("/models", name)),
        _ => None,
    }
}

fn table(cx: &Context<'_>, data: &Usage, by: Choice<Option<Facet>>) -> Markup {
    let cells = |totals: &Figures| {
        html! {
            td.num { (format::grouped(totals.requests)) }
            @for tokens in [totals.prompt_tokens, totals.cached_tokens, totals.completion_tokens] { td.num { (format::compact(tokens as f64)) } }
            @for amount in [totals.cache_savings, totals.cost, totals.fee] { td.num { (ui::money(amount)) } }
            td.num { strong { (ui::money(totals.charged)) } }
        }
    };
    let rows = html! {
        (ui::head(&[by.label, "#Requests", "#Input", "#Cached", "#Output", "#Cache savings", "#Cost", "#Fee", "#Charged"]))
        tbody {
            @for row in &data.rows {
                @let is_person = by.name == "person";
                @let name = row.label(by.name);
                @let link = if is_person { spenders::link(cx, &row.name) } else { by.value.and_then(|facet| within(cx, facet, &row.name)) };
                tr {
                    td.clip title=(name) {
                        @if let Some(link) = link { a href=(link) { (name) } } @else { (name) }
                        @if let Some(person) = row.person_name.as_ref().filter(|_| !is_person) { small { (person) } }
                    }
                    (cells(&row.totals))
                }
            }
        }
        tfoot { tr #total { td { "Total" } (cells(&data.total)) } }
    };
    ui::table("Usage totals", rows)
}

fn command(cx: &Context<'_>, data: &Usage) -> String {
    let options = [("organisation", &cx.scope.organisation), ("workspace", &cx.scope.workspace), ("key", &cx.query.text("key"))];
    let options: String =
        options.iter().filter_map(|(name, value)| Some(format!(" --{name} '{}'", value.as_ref()?.replace('\'', "'\\''")))).collect();
    let by = if data.by == "day" { "--by region".to_owned() } else { format!("--by {} --period all", data.by) };
    // The command cannot filter by region.
    if cx.query.get("region").is_some() {
        String::new()
    } else {
        format!("tidegate usage {by} --since {} --until {}{options}", data.from, data.to)
    }
}

const COUNTS: [&str; 5] = ["requests", "failed", "prompt_tokens", "cached_tokens", "completion_tokens"];
const AMOUNTS: [&str; 4] = ["cache_savings_usd", "cost_usd", "fee_usd", "charged_usd"];

fn columns(totals: &Figures) -> ([u64; 5], [String; 4]) {
    let counts = [totals.requests, totals.failed, totals.prompt_tokens, totals.cached_tokens, totals.completion_tokens];
    (counts, [totals.cache_savings, totals.cost, totals.fee, totals.charged].map(|amount| amount.to_string()))
}

fn exact<S: Serializer>(totals: &Figures, serializer: S) -> std::result::Result<S::Ok, S::Error> {
    let (counts, amounts) = columns(totals);
    let fields = COUNTS.into_iter().zip(counts.map(serde_json::Value::from)).chain(AMOUNTS.into_iter().zip(amounts.map(Into::into)));
    fields.collect::<BTreeMap<_, _>>().serialize(serializer)
}

#[expect(clippy::ref_option, reason = "serde passes the field by reference")]
fn exact_or_null<S: Serializer>(totals: &Option<Figures>, serializer: S) -> std::result::Result<S::Ok, S::Error> {
    match totals {
        Some(totals) => exact(totals, serializer),
        None => serializer.serialize_none(),
    }
}

async fn write_csv(cx: &Context<'_>, file: &mut CsvFile, by: &str, sums: Sums) -> Result<()> {
    for rows in sums.rows.chunks(NAMES_AT_ONCE) {
        let key_names = cx.data.key_names(keys_of(&sums, by, rows.iter())).await?;
        for sum in rows {
            let Row { name, key_name, person_name, totals } = row(cx, &sums, by, sum, &key_names);
            let (counts, amounts) = columns(&totals);
            let text =
                csv::line([name].into_iter().chain(key_name.or(person_name)).chain(counts.map(|count| count.to_string())).chain(amounts));
            file.write(text).await;
        }
    }
    Ok(())
}

const NONE: &str = "(none)";
/// Twice the default retention.
const MOST_DAYS: u32 = 800;
