//! The statement of a month: charges by up to three dimensions, beside those of the month before.

mod coverage;
pub(crate) mod currency;
pub(crate) mod focus;
mod month;
mod sums;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use axum::response::Response;
use foldhash::HashMap;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::api::CreditBalance;
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::{Facet, Money, Period, tags};
use tidegate_spec::resource::ExchangeRate;

use self::coverage::Coverage;
pub(super) use self::month::Month;
use self::sums::{Figures, Sum, Sums};
use super::credits;
use super::spenders::{self, NOBODY};
use crate::access::Right;
use crate::context::{Context, CsvFile, Format, Page};
use crate::csv::{self, NAMES_AT_ONCE};
use crate::data::Slice;
use crate::market::{Growth, exact};
use crate::params::{Choice, choice};
use crate::ui::{self, Paging, format};

#[derive(Serialize)]
struct Statement {
    /// Such as `2026-11`.
    month: String,
    /// Where its days begin. There are two if `defaults.time_zone` was changed during the month.
    time_zones: Vec<&'static str>,
    /// Whether the month is over, no region is behind, and no restore or lost edge has left a gap in it.
    complete: bool,
    /// That of `charged_converted`.
    #[serde(skip_serializing_if = "Option::is_none")]
    currency: Option<Currency>,
    by: Vec<String>,
    total: Line,
    /// With several dimensions, one for each value of the first. The highest charge first.
    subtotals: Vec<Line>,
    /// The highest charge first. On a page: 100 of them. As JSON or CSV: all.
    rows: Vec<Line>,
    /// Of the prepaid organizations in scope.
    credits: Vec<CreditBalance>,
}

#[derive(Default, Serialize)]
struct Line {
    /// One for each dimension; empty where it does not apply. A key or a person has its id here.
    names: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    person_name: Option<String>,
    #[serde(flatten)]
    figures: Figures,
    #[serde(skip_serializing_if = "Option::is_none")]
    charged_converted: Option<Exact>,
}

#[derive(Clone, Copy, Serialize)]
struct Exact(#[serde(serialize_with = "exact")] Money);

#[derive(Serialize)]
struct Currency {
    code: String,
    per_dollar: String,
}

/// What all lines of a CSV file have in common.
struct CsvForm {
    month: Month,
    by: Vec<Dimension>,
    /// Only an installation with a time zone has this column.
    time_zone: Option<String>,
    rate: Option<ExchangeRate>,
}

/// What lines are told apart by.
struct Dimension {
    /// In the URL, such as `model` or `tag:project`.
    name: String,
    label: String,
    facet: Facet,
}

const CREDITS_SHOWN: usize = 10;

/// People are found by their keys.
pub(crate) const FACETS: [Choice<Facet>; 11] = [
    choice("organisation", "Organization", Facet::Organisation),
    choice("workspace", "Workspace", Facet::Workspace),
    choice("person", "Person", Facet::Key),
    choice("key", "Key", Facet::Key),
    choice("user", "End user", Facet::User),
    choice("model", "Model", Facet::Model),
    choice("requested", "Requested name", Facet::Requested),
    choice("provider", "Provider", Facet::Provider),
    choice("credential", "Credential", Facet::Credential),
    choice("app", "App", Facet::App),
    choice("region", "Region", Facet::Region),
];

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let month = Month::of(cx)?;
    let by = dimensions(cx)?;
    let rate = currency::chosen(cx, month)?;
    let is_deleted = note_deleted(cx, month, &by).await?;
    let is_over = month.is_over(cx);
    let months = [Coverage::of(cx, month).await?, Coverage::of(cx, month.before()).await?];
    let time_zones = time_zones(cx, &months[0]);
    let is_local = month::time_zone(cx).is_some() || time_zones != ["UTC"];
    let days = months[0].days(cx);
    let has_gaps = note_gaps(cx, &days);
    let complete = !note_restores(cx, &days) && !has_gaps && !is_deleted && is_over && cx.regions.iter().all(|region| !region.behind);
    let mut sums = Sums::load(cx, &months, &by).await?;
    if cx.format()? == Format::Csv {
        let form = CsvForm { month, by, time_zone: is_local.then(|| time_zones.join(" ")), rate };
        let head = csv_head(&form);
        let head: Vec<&str> = head.iter().map(String::as_str).collect();
        let name = format!("statement-{month}");
        return cx.stream_csv(&name, &head, move |cx, file| Box::pin(write_csv(cx, file, form, sums))).await;
    }

    let mut subtotals = if by.len() > 1 { sums.subtotals() } else { Vec::new() };
    let paging = Paging::new(cx.query.number("page")?, 100, sums.lines.len());
    let mut tag_names = BTreeSet::new();
    let shown = if cx.format()? == Format::Html {
        let ranks: HashMap<_, u32> = subtotals.iter().map(|(names, _)| names[0]).zip(0..).collect();
        sums.lines.sort_by_cached_key(|(names, _)| ranks.get(&names[0]).copied());
        let shown = paging.of(&sums.lines);
        subtotals.retain(|(subtotal, _)| shown.iter().any(|(names, _)| names[0] == subtotal[0]));
        for group in month.usage(cx, &Slice::days(&[Facet::Tags])).await?.iter() {
            tag_names.extend(tags::pairs(&group.names[0]).map(|(name, _)| format!("tag:{name}")));
        }
        shown
    } else {
        &sums.lines
    };
    let key_names = cx.key_names(keys_of(&sums, &by, shown)).await;
    let converted = |line: Line| Line { charged_converted: rate.as_ref().map(|rate| Exact(rate.convert(line.figures.charged))), ..line };
    let rows = shown.iter().map(|sum| converted(line(cx, &sums, &by, sum, &key_names))).collect();
    let subtotals = subtotals.iter().map(|sum| converted(line(cx, &sums, &by[..1], sum, &key_names))).collect();
    let currencies = currency::rates(cx, month)?;
    let data = Statement {
        month: month.to_string(),
        time_zones,
        complete,
        currency: rate.as_ref().map(|rate| Currency { code: rate.currency.clone(), per_dollar: rate.per_dollar() }),
        by: by.iter().map(|dimension| dimension.name.clone()).collect(),
        total: converted(Line { figures: sums.total, ..Line::default() }),
        subtotals,
        rows,
        credits: cx
            .optional("The balance of credits", credits::balances(cx, month, cx.scope.organisation.as_deref()).await)
            .unwrap_or_default(),
    };
    cx.respond_beside_csv(&data, || Page {
        title: "Statement".into(),
        note: format!("{}{} ({})", month.label(), if is_over { "" } else { ", so far" }, data.time_zones.join(", then ")),
        controls: html! {
            @if !data.credits.is_empty() || cx.may(Right::Operate) { a.button href=(cx.link("/credits").with("month", month)) { "Credits" } }
            a.button href=(cx.here().with("month", month).with("format", "csv")) { "Download CSV" }
            a.button href=(cx.link("/statement/focus").with("month", month)) { "Download FOCUS" }
        },
        body: html! {
            (filters(cx, month, &by, tag_names, &currencies))
            @if !data.credits.is_empty() {
                @let note = if data.credits.len() > CREDITS_SHOWN { "The Credits page has the other organizations." } else { "" };
                (ui::card("Prepaid credits", note, credits::table(cx, month, &data.credits[..data.credits.len().min(CREDITS_SHOWN)])))
            }
            section.card {
                @if data.rows.is_empty() && is_deleted { (ui::empty("The totals of this month are no longer kept", "Choose a later month.")) }
                @else if data.rows.is_empty() { (ui::empty("No usage in this month or the one before", "Choose another month.")) }
                @else { (table(cx, &data, &by, month)) (paging.links(&cx.here())) }
                @if data.total.figures.estimated > Money::ZERO {
                    p.note { (ui::money(data.total.figures.estimated)) " of the total is estimated, because providers reported no usage for interrupted or broken responses." }
                }
                (ui::own_credentials_note(data.total.figures.cost + data.total.figures.fee - data.total.figures.charged))
                @if let Some(Currency { code, per_dollar }) = &data.currency { p.note { "1 US dollar is " (per_dollar) " " (code) " in this month." } }
            }
            (currency::form(cx, month, rate.as_ref()))
        },
        ..Page::default()
    })
}

/// A month without usage has the present zone.
fn time_zones(cx: &Context<'_>, month: &Coverage) -> Vec<&'static str> {
    if month.zones.is_empty() {
        return vec![month::time_zone(cx).map_or("UTC", |zone| zone.name())];
    }
    month.zones.iter().map(|zone| zone.name()).collect()
}

/// Says what edges have not reported of these days. False if nothing.
fn note_gaps(cx: &Context<'_>, days: &Range<u32>) -> bool {
    let day = |at_ms| Period::day_of(at_ms).number();
    let mut gaps: Vec<_> = cx.regions.iter().flat_map(|region| &region.gaps).collect();
    gaps.retain(|gap| day(gap.from_ms) < days.end && day(gap.until_ms.unwrap_or(gap.from_ms)) >= days.start);
    gaps.sort_by_key(|gap| gap.from_ms);
    for gap in gaps.iter().take(NAMED_GAPS) {
        let from = format::time(gap.from_ms);
        cx.lacks(match gap.until_ms {
            Some(until_ms) => format!("`{}` could not record some usage from {from} to {}.", gap.edge, format::time(until_ms)),
            None => format!("`{}` was lost. What it has served after {from} is missing, usually 2 seconds.", gap.edge),
        });
    }
    if gaps.len() > NAMED_GAPS {
        cx.lacks(format!("The usage of {} more edges has such gaps.", gaps.len() - NAMED_GAPS));
    }
    !gaps.is_empty()
}

const NAMED_GAPS: usize = 5;

/// Says what restores may have lost of these days. False if nothing.
fn note_restores(cx: &Context<'_>, days: &Range<u32>) -> bool {
    let mut gaps = cx.data.restores();
    gaps.retain(|gap| Period::day_of(gap.start).number() < days.end && Period::day_of(gap.end).number() >= days.start);
    for gap in &gaps {
        let [from, until] = [gap.start, gap.end].map(format::time);
        let unless = cx.say("", ", unless its edge still had it");
        cx.lacks(format!("A backup was restored. Usage from {from} to {until} is missing{unless}."));
    }
    !gaps.is_empty()
}

/// Says what is no longer kept of the month and the one before. False if the month itself is whole.
async fn note_deleted(cx: &Context<'_>, month: Month, by: &[Dimension]) -> Result<bool> {
    let slice = Slice::days(&sums::facets_of(by));
    let both = month.before().days().start..month.days_so_far(cx).end;
    Ok(cx.note_deleted("Totals", &slice, &both).await?.is_some_and(|first| first > month.days().start))
}

/// The ids of the keys that these lines name.
fn keys_of(sums: &Sums, by: &[Dimension], lines: &[Sum]) -> BTreeSet<String> {
    let Some(at) = by.iter().position(|dimension| dimension.name == "key") else { return BTreeSet::new() };
    lines.iter().map(|(names, _)| sums.names.text(names[at]).to_owned()).collect()
}

/// A sum with the names of its key and person.
fn line(cx: &Context<'_>, sums: &Sums, by: &[Dimension], (names, figures): &Sum, key_names: &BTreeMap<String, String>) -> Line {
    let names = sums.names.texts(*names);
    let id = |name: &str| by.iter().position(|dimension| dimension.name == name).map(|at| names[at]);
    let person_name = match (id("person"), id("key")) {
        (Some(person), _) => Some(sums.people.get(person).cloned().unwrap_or_default()),
        (None, Some(key)) => cx.data.spender(key).map(|person| person.name),
        (None, None) => None,
    };
    Line {
        names: names[..by.len()].iter().map(|name| (*name).to_owned()).collect(),
        key_name: id("key").map(|key| key_names.get(key).map_or(key, String::as_str).to_owned()),
        person_name,
        figures: *figures,
        charged_converted: None,
    }
}

fn dimensions(cx: &Context<'_>) -> Result<Vec<Dimension>> {
    let mut names: Vec<&str> = cx.query.all("by").flat_map(|list| list.split(',')).collect();
    if names.is_empty() {
        let catalog = cx.catalog()?;
        let has_workspaces =
            cx.scope.workspace.is_none() && cx.scope.key.is_none() && catalog.teams.iter().any(|team| team.workspace.is_some());
        names = vec![if has_workspaces { "workspace" } else { "key" }, "model"];
    }
    let dimension = |name: &&str| {
        let tag = name.strip_prefix("tag:").filter(|tag| tags::is_name(tag)).map(|tag| (tag, Facet::Tags));
        let facet =
            FACETS.iter().find(|facet| facet.name == name.replace("organization", "organisation")).map(|facet| (facet.label, facet.value));
        let known = FACETS.map(|facet| facet.name).join(", ");
        let (label, facet) = tag
            .or(facet)
            .ok_or_else(|| AdminError::bad_request(format!("`by` cannot be `{name}`. Use `tag:NAME`, or one of: {known}.")))?;
        Ok(Dimension { name: (*name).to_owned(), label: label.to_owned(), facet })
    };
    // The form is sent as soon as one dimension is chosen, which may be that of another field.
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(*name));
    if names.len() > 3 {
        return Err(AdminError::bad_request("Choose up to three different dimensions."));
    }
    let mut all: Vec<Dimension> = names.iter().map(dimension).collect::<Result<_>>()?;
    let facets = || all.iter().map(|dimension| dimension.facet);
    if facets().any(|facet| facet == Facet::User) && !facets().all(Facet::is_kept_for_end_users) {
        let message = "Totals of end users are kept only by organization, workspace, key and region.";
        if cx.format()? != Format::Html {
            return Err(AdminError::bad_request(format!("{message} Choose among these.")));
        }
        cx.lacks(format!("{message} The other dimensions are left out."));
        all.retain(|dimension| dimension.facet.is_kept_for_end_users());
    }
    Ok(all)
}

impl Line {
    /// The name number `at`, which is that of `dimension`.
    fn name_cell(&self, cx: &Context<'_>, at: usize, dimension: &Dimension, has_people: bool) -> Markup {
        let id = &self.names[at];
        let (name, none) = match dimension.name.as_str() {
            "person" => (self.person_name.as_ref(), NOBODY),
            "key" => (self.key_name.as_ref(), "(none)"),
            _ => (None, "(none)"),
        };
        let name = if id.is_empty() { none } else { name.unwrap_or(id) };
        html! {
            td.clip.muted[id.is_empty()] title=(name) {
                @if let Some(link) = spenders::link(cx, id).filter(|_| dimension.name == "person") { a href=(link) { (name) } } @else { (name) }
                @if let Some(person) = self.person_name.as_ref().filter(|_| dimension.name == "key" && !has_people) { small { (person) } }
            }
        }
    }

    /// A part of a month is not compared with a whole one.
    fn cells(&self, is_over: bool) -> Markup {
        let figures = &self.figures;
        let change = match (format::usd(figures.before), format::usd(figures.charged)) {
            (0.0, 0.0) => None,
            (0.0, _) => Some(Growth::New),
            (before, now) => Some(Growth::Change(now / before - 1.0)),
        };
        html! {
            td.num { (format::grouped(figures.requests)) }
            @for tokens in [figures.prompt_tokens, figures.completion_tokens] { td.num { (format::compact(tokens as f64)) } }
            @for amount in [figures.fee, figures.before] { td.num { (ui::money(amount)) } }
            @if is_over { td.num.muted { (format::or_dash(change, format::growth)) } }
            td.num { strong { (ui::money(figures.charged)) } }
            @if let Some(Exact(converted)) = self.charged_converted { td.num { strong { (currency::amount(converted)) } } }
        }
    }
}

fn filters(cx: &Context<'_>, month: Month, by: &[Dimension], mut tag_names: BTreeSet<String>, rates: &[ExchangeRate]) -> Markup {
    tag_names.extend(by.iter().filter(|dimension| dimension.facet == Facet::Tags).map(|dimension| dimension.name.clone()));
    let fields = html! {
        (month.select(cx))
        @for (at, label) in ["By", "Then by", "Last by"].into_iter().enumerate() {
            @let options = FACETS.iter().filter(|facet| facet.name != "region" || !cx.is_one_server()).map(|facet| (facet.name, facet.label)).chain(tag_names.iter().map(|name| (&**name, &**name)));
            (ui::select("by", label, options, by.get(at).map(|dimension| &*dimension.name)))
        }
        @if !rates.is_empty() {
            (ui::select("currency", "US dollars", rates.iter().map(|rate| (&*rate.currency, &*rate.currency)), cx.query.get("currency")))
        }
    };
    ui::filters(&cx.here(), &["month", "by", "currency"], fields)
}

fn table(cx: &Context<'_>, data: &Statement, by: &[Dimension], month: Month) -> Markup {
    let is_over = month.is_over(cx);
    let before = format!("#{}{}", if is_over { "" } else { "All of " }, month.before().label());
    let has_people = by.iter().any(|dimension| dimension.name == "person");
    let converted = data.currency.as_ref().map(|currency| format!("#In {}", currency.code));
    let figures = ["#Requests", "#Input", "#Output", "#Fee", &before, "#Change", "#Charged"]
        .into_iter()
        .chain(converted.as_deref())
        .filter(|label| is_over || *label != "#Change");
    let rows = html! {
        (ui::head(&by.iter().map(|dimension| &*dimension.label).chain(figures).collect::<Vec<_>>()))
        tbody.total { tr #total { td colspan=(by.len()) { "Total" } (data.total.cells(is_over)) } }
        @for rows in data.rows.chunk_by(|a, b| by.len() == 1 || a.names[0] == b.names[0]) {
            tbody.dense {
                @if let Some(subtotal) = data.subtotals.iter().find(|line| line.names[0] == rows[0].names[0]) {
                    tr.subtotal { (subtotal.name_cell(cx, 0, &by[0], has_people)) td colspan=(by.len() - 1) {} (subtotal.cells(is_over)) }
                }
                @for row in rows {
                    tr {
                        @for (at, dimension) in by.iter().enumerate() {
                            @if at == 0 && by.len() > 1 { td {} } @else { (row.name_cell(cx, at, dimension, has_people)) }
                        }
                        (row.cells(is_over))
                    }
                }
            }
        }
    };
    ui::table("Charges", rows)
}

fn csv_head(CsvForm { by, time_zone, rate, .. }: &CsvForm) -> Vec<String> {
    let [has_keys, has_people] = ["key", "person"].map(|wanted| by.iter().any(|dimension| dimension.name == wanted));
    let names =
        by.iter().map(|dimension| &*dimension.name).chain(has_keys.then_some("key_name")).chain(has_people.then_some("person_name"));
    let figures = [
        "requests",
        "prompt_tokens",
        "completion_tokens",
        "cost_usd",
        "fee_usd",
        "charged_usd",
        "charged_month_before_usd",
        "estimated_usd",
    ];
    let always = ["month"].into_iter().chain(names).chain(figures).chain(time_zone.as_ref().map(|_| "time_zone"));
    let code = rate.as_ref().map(|rate| rate.currency.to_ascii_lowercase());
    always.map(str::to_owned).chain(code.into_iter().flat_map(|code| [format!("charged_{code}"), format!("{code}_per_usd")])).collect()
}

async fn write_csv(cx: &Context<'_>, file: &mut CsvFile, form: CsvForm, sums: Sums) -> Result<()> {
    let CsvForm { month, by, time_zone, rate } = form;
    let month = month.to_string();
    let has_people = by.iter().any(|dimension| dimension.name == "person");
    for lines in sums.lines.chunks(NAMES_AT_ONCE) {
        let key_names = cx.data.key_names(keys_of(&sums, &by, lines)).await?;
        for sum in lines {
            let Line { names, key_name, person_name, figures, .. } = line(cx, &sums, &by, sum, &key_names);
            let counts = [figures.requests, figures.prompt_tokens, figures.completion_tokens].map(|count| count.to_string());
            let amounts = [figures.cost, figures.fee, figures.charged, figures.before, figures.estimated].map(|amount| amount.to_string());
            let person_name = if has_people { person_name } else { None };
            let converted = rate.as_ref().map(|rate| [rate.convert(figures.charged).to_string(), rate.per_dollar()]);
            let cells = [&month].into_iter().chain(&names).chain(&key_name).chain(&person_name).chain(&counts).chain(&amounts);
            file.write(csv::line(cells.chain(&time_zone).chain(converted.iter().flatten()))).await;
        }
    }
    Ok(())
}
