//! The figures of the Usage page.
//!
//! Models, providers and regions are few, so their totals are cached for each period. Other names grow with the company: their sums are read for
//! the whole range, and the periods only of those in the chart.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use foldhash::HashMap;
use tidegate_admin::Result;
use tidegate_ledger::{Facet, Money, Period, RESPONSE_CACHE, Row, UsageTotals};

use crate::context::Context;
use crate::data::{Groups, Slice};
use crate::pages::{breakdown, spenders};
use crate::params::Choice;
use crate::tally::{NameId, Names, Tally};
use crate::ui::charts::{OTHERS, Series};
use crate::ui::format;

pub(super) struct Sums {
    pub(super) names: Names,
    /// The highest charge first, or the newest day.
    pub(super) rows: Vec<Sum>,
    pub(super) total: Figures,
    /// By end user, only [`Self::chart`] finds them.
    pub(super) by_period: Vec<Figures>,
    /// `None` by end user.
    pub(super) response_cache: Option<Figures>,
    /// The groups of each period, if they are cached.
    cached: Option<Vec<Groups>>,
    /// By key or person: each key with usage, and the name of its row.
    keys: Vec<(Arc<str>, NameId)>,
}

/// The name of a row, and by person also that of the person.
pub(super) type Sum = ([NameId; 2], Figures);

#[derive(Default, Clone, Copy)]
pub(super) struct Figures {
    pub(super) requests: u64,
    pub(super) failed: u64,
    pub(super) prompt_tokens: u64,
    pub(super) cached_tokens: u64,
    pub(super) completion_tokens: u64,
    pub(super) cache_savings: Money,
    pub(super) cost: Money,
    pub(super) fee: Money,
    pub(super) charged: Money,
}

impl Sums {
    pub(super) async fn load(cx: &Context<'_>, slice: &Slice, by: Choice<Option<Facet>>, periods: &[Range<u32>]) -> Result<Self> {
        let mut by_period = vec![Figures::default(); periods.len()];
        let mut response_cache = None;
        let mut by_provider = Vec::new();
        if by.value != Some(Facet::User) {
            by_provider = cx.data.usage(&slice.grouped_by(&[Facet::Provider]), periods).await?;
            by_period = by_provider.iter().map(|groups| Figures::of(&breakdown::sum(groups.iter()))).collect();
            // The response cache counts as a provider.
            let hits = by_provider.iter().flat_map(|groups| groups.iter()).filter(|group| *group.names[0] == *RESPONSE_CACHE);
            response_cache = Some(Figures::of(&breakdown::sum(hits)));
        }

        let mut tally = Tally::<2, Figures>::default();
        let mut cached = None;
        let mut keys = Vec::new();
        match by.value {
            None => {
                for (period, figures) in periods.iter().zip(&by_period).rev() {
                    tally.entry([&format::date(Period::Day(period.start).begins_ms()), ""]).add(figures);
                }
            }
            Some(facet @ (Facet::Model | Facet::Provider | Facet::Region)) => {
                let used = if facet == Facet::Provider { by_provider } else { cx.data.usage(&slice.grouped_by(&[facet]), periods).await? };
                for group in used.iter().flat_map(|groups| groups.iter()) {
                    tally.entry([&group.names[0], ""]).add(&Figures::of(&group.totals));
                }
                cached = Some(used);
            }
            Some(facet) => {
                let mut add = |row: &Row| tally.entry([row.facets.get(facet), ""]).add(&Figures::of(&row.totals));
                cx.data.scan(&slice.grouped_by(&[facet]), &span(periods), &mut add).await?;
                if facet == Facet::Key {
                    (tally, keys) = by_shown_name(cx, by.name, tally);
                }
            }
        }

        let (names, mut rows) = tally.finish();
        let mut total = Figures::default();
        for (_, figures) in &rows {
            total.add(figures);
        }
        // Requests that the gateway could not serve are no usage.
        rows.retain(|(_, figures)| figures.requests > 0);
        if by.value.is_some() {
            rows.sort_unstable_by(|(a_names, a), (b_names, b)| b.charged.cmp(&a.charged).then_with(|| names.compare(a_names, b_names)));
        }
        Ok(Self { names, rows, total, by_period, response_cache, cached, keys })
    }

    /// What was charged in each period: one series for each of the first rows, and one for all others.
    pub(super) async fn chart(
        &mut self,
        cx: &Context<'_>,
        slice: &Slice,
        by: Choice<Option<Facet>>,
        periods: &[Range<u32>],
    ) -> Result<Vec<Series>> {
        let series = |name: &str, charged: Vec<Money>| Series {
            name: name.to_owned(),
            values: charged.into_iter().map(|amount| Some(format::usd(amount))).collect(),
        };
        let Some(facet) = by.value else {
            return Ok(vec![series("Charged", self.by_period.iter().map(|figures| figures.charged).collect())]);
        };
        let charted: Vec<NameId> = self.rows.iter().take(CHARTED).map(|([name, _], _)| *name).collect();
        let names = charted.iter().map(|name| self.names.text(*name));
        if let Some(used) = &self.cached {
            return Ok(breakdown::series(used, names, |group| Some(&group.names[0]), |totals| format::usd(totals.charged)));
        }

        let positions: HashMap<&str, usize> = if facet == Facet::Key {
            self.keys.iter().filter_map(|(key, name)| Some((&**key, charted.iter().position(|known| known == name)?))).collect()
        } else {
            names.clone().zip(0..).collect()
        };
        let mut charged = vec![vec![Money::ZERO; periods.len()]; charted.len()];
        let mut add = |period: usize, row: &Row| {
            if facet == Facet::User {
                self.by_period[period].add(&Figures::of(&row.totals));
            }
            if let Some(position) = positions.get(&**row.facets.get(facet)) {
                charged[*position][period] += row.totals.charged;
            }
        };
        let slice = slice.grouped_by(&[facet]);
        let keys: BTreeSet<&str> = positions.keys().copied().collect();
        let mut add_day = |row: &Row| add(periods.partition_point(|period| period.end <= row.period.number()), row);
        if facet != Facet::Key {
            cx.data.scan(&slice.day_by_day(), &span(periods), &mut add_day).await?;
        } else if periods.iter().all(|period| period.len() == 1) {
            cx.data.scan_keys(&slice.day_by_day(), &keys, &span(periods), &mut add_day).await?;
        } else {
            for (at, month) in periods.iter().enumerate() {
                cx.data.scan_keys(&slice, &keys, month, &mut |row| add(at, row)).await?;
            }
        }

        let rest =
            |(period, all): (usize, &Figures)| (all.charged - charged.iter().map(|values| values[period]).sum::<Money>()).max(Money::ZERO);
        let others = (self.rows.len() > CHARTED).then(|| series(OTHERS, self.by_period.iter().enumerate().map(rest).collect()));
        Ok(names.zip(charged).map(|(name, values)| series(name, values)).chain(others).collect())
    }
}

/// Adds the sums of keys up by person, or by the id that may be shown. Also returns the name that each key counts under.
fn by_shown_name(cx: &Context<'_>, by: &str, by_key: Tally<2, Figures>) -> (Tally<2, Figures>, Vec<(Arc<str>, NameId)>) {
    let (key_names, sums) = by_key.finish();
    let mut tally = Tally::<2, Figures>::default();
    let mut keys = Vec::with_capacity(sums.len());
    for ([key, _], figures) in sums {
        let key = key_names.shared(key);
        let person = cx.data.spender(&key);
        let names = match (by, &person) {
            ("person", Some(person)) => [&*person.id, &*person.name],
            ("person", None) => ["", ""],
            _ => [spenders::shown_key(cx, &key, person.as_ref()), ""],
        };
        tally.entry(names).add(&figures);
        let name = tally.id(names[0]);
        keys.push((key, name));
    }
    (tally, keys)
}

fn span(periods: &[Range<u32>]) -> Range<u32> {
    periods.first().map_or(0, |first| first.start)..periods.last().map_or(0, |last| last.end)
}

impl Figures {
    fn of(totals: &UsageTotals) -> Self {
        let UsageTotals { requests, failed, prompt_tokens, cached_tokens, completion_tokens, cache_savings, cost, fee, charged, .. } =
            *totals;
        Self { requests, failed, prompt_tokens, cached_tokens, completion_tokens, cache_savings, cost, fee, charged }
    }

    fn add(&mut self, other: &Self) {
        self.requests += other.requests;
        self.failed += other.failed;
        self.prompt_tokens += other.prompt_tokens;
        self.cached_tokens += other.cached_tokens;
        self.completion_tokens += other.completion_tokens;
        self.cache_savings += other.cache_savings;
        self.cost += other.cost;
        self.fee += other.fee;
        self.charged += other.charged;
    }
}

/// As in [`breakdown::series`].
const CHARTED: usize = 9;
