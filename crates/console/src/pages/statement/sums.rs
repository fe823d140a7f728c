//! The figures of a statement. It may have 200,000 lines, so each takes 128 bytes.

use foldhash::HashMap;
use serde::Serialize;
use tidegate_admin::Result;
use tidegate_ledger::{Facet, Money, Row, UsageTotals, tags};

use super::Dimension;
use super::coverage::Coverage;
use crate::context::Context;
use crate::market::exact;
use crate::pages::spenders;
use crate::tally::{NameId, Names, Tally};

pub(super) struct Sums {
    pub(super) names: Names,
    /// The highest charge first.
    pub(super) lines: Vec<Sum>,
    pub(super) total: Figures,
    /// The names of people by their ids, if a dimension is the person.
    pub(super) people: HashMap<String, String>,
}

/// One name for each dimension, then empty ones.
pub(super) type Sum = ([NameId; 3], Figures);

#[derive(Default, Clone, Copy, Serialize)]
pub(super) struct Figures {
    pub(super) requests: u64,
    pub(super) prompt_tokens: u64,
    pub(super) completion_tokens: u64,
    #[serde(rename = "cost_usd", serialize_with = "exact")]
    pub(super) cost: Money,
    #[serde(rename = "fee_usd", serialize_with = "exact")]
    pub(super) fee: Money,
    #[serde(rename = "charged_usd", serialize_with = "exact")]
    pub(super) charged: Money,
    #[serde(rename = "charged_month_before_usd", serialize_with = "exact")]
    pub(super) before: Money,
    /// The part of the charge whose usage no provider has reported.
    #[serde(rename = "estimated_usd", serialize_with = "exact")]
    pub(super) estimated: Money,
    #[serde(skip)]
    requests_before: u64,
}

impl Sums {
    /// Of the month, and the one before it.
    pub(super) async fn load(cx: &Context<'_>, months: &[Coverage; 2], by: &[Dimension]) -> Result<Self> {
        let mut people = HashMap::default();
        let mut tally = Tally::default();
        let mut facets = facets_of(by);
        add_months(cx, months, by, &facets, &mut tally, &mut people).await?;

        // Totals of end users lack the requests that name nobody. Those get an empty name, so that every statement has the same total.
        if let Some(at) = by.iter().position(|dimension| dimension.facet == Facet::User) {
            // Read second, so that what has arrived meanwhile is in the rest.
            let mut rest = Tally::default();
            facets.retain(|facet| *facet != Facet::User);
            add_months(cx, months, by, &facets, &mut rest, &mut people).await?;
            for (mut names, of_user) in tally.iter() {
                names[at] = "";
                rest.entry(names).subtract(of_user);
            }
            for (names, figures) in rest.iter() {
                tally.entry(names).add(figures);
            }
        }

        let (names, mut lines) = tally.finish();
        // Requests that the gateway could not serve are no usage.
        lines.retain(|(_, figures)| figures.requests > 0 || figures.requests_before > 0);
        sort(&names, &mut lines);
        let mut total = Figures::default();
        for (_, figures) in &lines {
            total.add(figures);
        }
        Ok(Self { names, lines, total, people })
    }

    /// One for each value of the first dimension, the highest charge first.
    pub(super) fn subtotals(&self) -> Vec<Sum> {
        let mut positions = HashMap::default();
        let mut subtotals: Vec<Sum> = Vec::new();
        for ([first, ..], figures) in &self.lines {
            let position = *positions.entry(*first).or_insert_with(|| {
                subtotals.push(([*first; 3], Figures::default()));
                subtotals.len() - 1
            });
            subtotals[position].1.add(figures);
        }
        sort(&self.names, &mut subtotals);
        subtotals
    }
}

pub(super) fn facets_of(by: &[Dimension]) -> Vec<Facet> {
    let mut facets: Vec<Facet> = by.iter().map(|dimension| dimension.facet).collect();
    facets.sort_by_key(|facet| facet.as_str());
    facets.dedup();
    facets
}

/// A dimension whose facet is not among `facets` gets empty names.
async fn add_months(
    cx: &Context<'_>,
    [month, before]: &[Coverage; 2],
    by: &[Dimension],
    facets: &[Facet],
    tally: &mut Tally<3, Figures>,
    people: &mut HashMap<String, String>,
) -> Result<()> {
    let has_keys = facets.contains(&Facet::Key);
    let has_people = by.iter().any(|dimension| dimension.name == "person");
    for (month, figures_of) in [(month, Figures::of as fn(&UsageTotals) -> Figures), (before, Figures::of_month_before)] {
        let mut add = |row: &Row| {
            let person = if has_keys { cx.data.spender(&row.facets.key) } else { None };
            let mut names = [""; 3];
            for (name, dimension) in names.iter_mut().zip(by).filter(|(_, dimension)| facets.contains(&dimension.facet)) {
                let value: &str = row.facets.get(dimension.facet);
                *name = match dimension.name.as_str() {
                    "person" => person.as_ref().map_or("", |person| &person.id),
                    "key" => spenders::shown_key(cx, value, person.as_ref()),
                    name => name.strip_prefix("tag:").map_or(value, |tag| tags::value_of(value, tag)),
                };
            }
            tally.entry(names).add(&figures_of(&row.totals));
            if has_people && let Some(person) = person {
                people.insert(person.id, person.name);
            }
        };
        month.scan(cx, facets, &mut add).await?;
    }
    Ok(())
}

fn sort(names: &Names, sums: &mut [Sum]) {
    sums.sort_unstable_by(|(a_names, a), (b_names, b)| {
        (b.charged, b.before).cmp(&(a.charged, a.before)).then_with(|| names.compare(a_names, b_names))
    });
}

impl Figures {
    fn of(totals: &UsageTotals) -> Self {
        let UsageTotals { requests, prompt_tokens, completion_tokens, cost, fee, charged, estimated, .. } = *totals;
        Self { requests, prompt_tokens, completion_tokens, cost, fee, charged, estimated, ..Self::default() }
    }

    fn of_month_before(totals: &UsageTotals) -> Self {
        Self { before: totals.charged, requests_before: totals.requests, ..Self::default() }
    }

    fn add(&mut self, other: &Self) {
        self.combine(other, u64::saturating_add, |ours, theirs| ours + theirs);
    }

    /// No figure falls below zero.
    fn subtract(&mut self, other: &Self) {
        self.combine(other, u64::saturating_sub, |ours, theirs| (ours - theirs).max(Money::ZERO));
    }

    fn combine(&mut self, other: &Self, count: impl Fn(u64, u64) -> u64, amount: impl Fn(Money, Money) -> Money) {
        *self = Self {
            requests: count(self.requests, other.requests),
            prompt_tokens: count(self.prompt_tokens, other.prompt_tokens),
            completion_tokens: count(self.completion_tokens, other.completion_tokens),
            cost: amount(self.cost, other.cost),
            fee: amount(self.fee, other.fee),
            charged: amount(self.charged, other.charged),
            before: amount(self.before, other.before),
            estimated: amount(self.estimated, other.estimated),
            requests_before: count(self.requests_before, other.requests_before),
        };
    }
}
