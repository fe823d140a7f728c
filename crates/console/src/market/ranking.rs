//! Rankings, shares, growth and trends.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use serde::{Serialize, Serializer};
use tidegate_ledger::{Money, UsageTotals};

use super::ratio;

/// What rankings count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct MarketTotals {
    /// Prompt and completion.
    pub tokens: u64,
    /// At list prices, without fees.
    #[serde(rename = "spend_usd", serialize_with = "exact")]
    pub spend: Money,
    /// However they ended.
    pub requests: u64,
}

impl From<&UsageTotals> for MarketTotals {
    fn from(totals: &UsageTotals) -> Self {
        Self { tokens: totals.prompt_tokens.saturating_add(totals.completion_tokens), spend: totals.cost, requests: totals.requests }
    }
}

impl AddAssign for MarketTotals {
    fn add_assign(&mut self, other: Self) {
        self.tokens = self.tokens.saturating_add(other.tokens);
        self.spend += other.spend;
        self.requests = self.requests.saturating_add(other.requests);
    }
}

/// What a ranking is ordered by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Measure {
    /// See [`MarketTotals::tokens`].
    Tokens,
    /// See [`MarketTotals::spend`].
    Spend,
    /// See [`MarketTotals::requests`].
    Requests,
}

impl Measure {
    fn exact(self, totals: &MarketTotals) -> i128 {
        match self {
            Measure::Tokens => totals.tokens.into(),
            Measure::Spend => totals.spend.picodollars(),
            Measure::Requests => totals.requests.into(),
        }
    }

    /// Tokens, US dollars or requests.
    pub fn of(self, totals: &MarketTotals) -> f64 {
        self.exact(totals) as f64 / if self == Measure::Spend { 1e12 } else { 1.0 }
    }
}

/// The use of one window of whole days, by name.
pub type Window = BTreeMap<String, MarketTotals>;

/// The windows that [`rank`] looks at: the ranked one, three for the trend, and one that shows whether the record had begun before them.
pub const WINDOWS: usize = 5;

/// One row of a ranking.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Ranked {
    /// A model, author, country or app.
    pub name: String,
    /// In the window.
    #[serde(flatten)]
    pub totals: MarketTotals,
    /// Of the measure, 0 to 1.
    pub share: Option<f64>,
    /// Of the tokens.
    pub token_share: Option<f64>,
    /// Of the spend.
    pub spend_share: Option<f64>,
    /// Spend share divided by token share: its price as a multiple of the average.
    pub premium: Option<f64>,
    /// Of the measure, against the window before.
    pub growth: Option<Growth>,
    /// By how much the measure exceeds its mean over the three windows before. Absent unless it does.
    pub trend: Option<f64>,
}

/// The change against the window before.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Growth {
    /// 0.5 is 50% more.
    Change(f64),
    /// There was no use before.
    New,
}

/// Ranks the first window. The others are the ones before it, newest first.
///
/// A window is wholly on record if an earlier one has any use. So the first days of an installation do not look like growth.
pub fn rank(windows: &[Window], measure: Measure) -> Vec<Ranked> {
    let Some(current) = windows.first() else { return Vec::new() };
    let on_record = windows.iter().rposition(|window| !window.is_empty()).unwrap_or(0);
    let mut total = MarketTotals::default();
    current.values().for_each(|totals| total += *totals);
    let row = |(name, totals): (&String, &MarketTotals)| {
        let before = |age: usize| windows[age].get(name).copied().unwrap_or_default();
        let share = |measure: Measure| ratio(measure.of(totals), measure.of(&total));
        let token_share = share(Measure::Tokens);
        let spend_share = share(Measure::Spend);
        let mean = || (1..=3).map(|age| measure.of(&before(age))).sum::<f64>() / 3.0;
        Ranked {
            name: name.clone(),
            totals: *totals,
            share: share(measure),
            token_share,
            spend_share,
            premium: spend_share.zip(token_share).and_then(|(spend, tokens)| ratio(spend, tokens)),
            growth: (on_record > 1).then(|| growth(totals, &before(1), measure)).flatten(),
            trend: (on_record > 3).then(|| measure.of(totals) - mean()).filter(|gain| *gain > 0.0),
        }
    };
    let mut rows: Vec<Ranked> = current.iter().map(row).collect();
    // What has fallen to nothing stays for one window, with its -100%.
    let unused = MarketTotals::default();
    let gone = windows.get(1).into_iter().flat_map(Window::keys).filter(|name| !current.contains_key(*name));
    rows.extend(gone.map(|name| row((name, &unused))).filter(|row| row.growth.is_some()));
    // The sort is stable, so ties stay in the order of their names.
    rows.sort_by_cached_key(|row| std::cmp::Reverse(measure.exact(&row.totals)));
    rows
}

fn growth(now: &MarketTotals, before: &MarketTotals, measure: Measure) -> Option<Growth> {
    match ratio(measure.of(now), measure.of(before)) {
        None => (measure.exact(now) > 0).then_some(Growth::New),
        Some(ratio) => (before.requests >= LEAST_REQUESTS).then_some(Growth::Change(ratio - 1.0)),
    }
}

/// As a decimal in a string, because most parsers would round a JSON number.
pub(crate) fn exact<S: Serializer>(money: &Money, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(money)
}

/// Below this, a ratio says little.
pub(crate) const LEAST_REQUESTS: u64 = 100;

#[cfg(test)]
mod tests {
    use super::*;

    fn window(rows: &[(&str, u64, i128, u64)]) -> Window {
        rows.iter()
            .map(|&(name, tokens, spend, requests)| (name.into(), MarketTotals { tokens, spend: Money::from_picodollars(spend), requests }))
            .collect()
    }

    #[test]
    fn twelve_percent_of_tokens_and_46_of_spend_are_a_premium_of_3_8() {
        let rows = rank(&[window(&[("b", 44, 27, 1), ("dear", 12, 46, 1), ("a", 44, 27, 1)])], Measure::Tokens);
        assert_eq!(rows.iter().map(|row| row.name.as_str()).collect::<Vec<_>>(), ["a", "b", "dear"]);
        assert_eq!(format!("{:.2} {:.1}", rows[2].share.unwrap(), rows[2].premium.unwrap()), "0.12 3.8");
        assert_eq!(rank(&[window(&[("free", 5, 0, 1)])], Measure::Spend)[0].share, None);
    }

    #[test]
    fn growth_needs_a_window_before_that_is_on_record_and_has_100_requests() {
        let now = window(&[("grown", 150, 0, 1), ("new", 10, 0, 1), ("rare", 9, 0, 1)]);
        let before = window(&[("grown", 100, 0, 100), ("rare", 3, 0, 99)]);
        let growth = |windows: &[Window]| rank(windows, Measure::Tokens).into_iter().map(|row| row.growth).collect::<Vec<_>>();
        assert_eq!(growth(&[now.clone(), before.clone(), before.clone()]), [Some(Growth::Change(0.5)), Some(Growth::New), None]);
        assert_eq!(growth(&[now, before, Window::new()]), [None, None, None]);
    }

    #[test]
    fn a_name_that_has_fallen_to_nothing_is_last() {
        let before = window(&[("gone", 100, 0, 100), ("kept", 5, 0, 1), ("rare", 1, 0, 1)]);
        let rows = rank(&[window(&[("kept", 5, 0, 1)]), before.clone(), before], Measure::Tokens);
        let rows: Vec<_> = rows.iter().map(|row| (row.name.as_str(), row.growth)).collect();
        assert_eq!(rows, [("kept", None), ("gone", Some(Growth::Change(-1.0)))]);
    }

    #[test]
    fn a_trend_is_the_gain_over_the_mean_of_three_windows() {
        let windows = [(100, 10), (60, 20), (30, 20), (0, 20), (1, 1)].map(|(up, down)| window(&[("up", up, 0, 1), ("down", down, 0, 1)]));
        let trends = |windows: &[Window]| rank(windows, Measure::Tokens).into_iter().map(|row| row.trend).collect::<Vec<_>>();
        assert_eq!(trends(&windows), [Some(70.0), None]);
        assert_eq!(trends(&windows[..4]), [None, None]);
    }
}
