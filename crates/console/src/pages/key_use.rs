//! When each key of a scope was last used, and what it was charged.

use std::collections::BTreeSet;
use std::sync::Arc;

use foldhash::HashMap;
use tidegate_ledger::{Facet, Money, Period, Row};

use crate::context::Context;
use crate::data::Slice;
use crate::source::KeyInfo;
use crate::ui::format;

/// How many days back each age reaches, and its label.
const AGES: [(u32, &str); 4] = [(0, "Today"), (1, "Yesterday"), (6, "Within 7 days"), (29, "Within 30 days")];

/// By the id of the key, or of a person's tokens.
pub(super) struct KeyUse(HashMap<Arc<str>, Use>);

#[derive(Debug, Clone, Copy)]
pub(super) struct Use {
    /// Lower is more recent.
    pub(super) age: usize,
    /// Charged in 7 and in 30 days, today included.
    pub(super) week: Money,
    pub(super) month: Money,
}

impl KeyUse {
    /// Of these keys, or of all, which reads every row of 30 days. `None` if usage cannot be read, which the page then says.
    pub(super) async fn load(cx: &Context<'_>, keys: Option<&BTreeSet<&str>>) -> Option<Self> {
        let today = cx.today();
        let mut all = HashMap::<Arc<str>, Use>::default();
        let mut add = |row: &Row| {
            let days_ago = today.saturating_sub(row.period.number());
            let age = AGES.partition_point(|(days, _)| *days < days_ago);
            let month = row.totals.charged;
            let sum = all.entry(Arc::clone(&row.facets.key)).or_default();
            *sum = sum.and(Use { age, week: if days_ago < 7 { month } else { Money::ZERO }, month });
        };
        let slice = Slice::days(&[Facet::Key]).day_by_day();
        let days = today - 29..today + 1;
        let result = match keys {
            Some(keys) => cx.data.scan_keys(&slice, keys, &days, &mut add).await,
            None => cx.data.scan(&slice, &days, &mut add).await,
        };
        cx.optional("Usage", result)?;
        Some(Self(all))
    }

    pub(super) fn of(&self, id: &str) -> Use {
        self.0.get(id).copied().unwrap_or_default()
    }
}

/// Asks the edges when they last accepted these keys.
pub(super) async fn add_last_use(cx: &Context<'_>, keys: &mut [KeyInfo]) {
    let seconds = cx.data.last_used(keys.iter().map(|key| key.id.clone()).collect()).await;
    for key in keys {
        key.last_used_at = seconds.get(&key.id).copied();
    }
}

/// The time if an edge remembers it, unless the usage has a later day: the edge that knew better may be gone.
pub(super) fn last_use(cx: &Context<'_>, key: &KeyInfo, used: Option<Use>) -> String {
    let oldest_day = used.and_then(|used| AGES.get(used.age)).map_or(0, |(days, ..)| cx.today() - days);
    match key.last_used_at.map(|at| at * 1_000).filter(|at| Period::day_of(*at).number() >= oldest_day) {
        Some(at) => format::time(at),
        // A management key has no usage.
        None => used.filter(|_| !key.management).map_or(format::DASH, Use::last).to_owned(),
    }
}

impl Default for Use {
    fn default() -> Self {
        Self { age: AGES.len(), week: Money::ZERO, month: Money::ZERO }
    }
}

impl Use {
    pub(super) fn and(self, other: Self) -> Self {
        Self { age: self.age.min(other.age), week: self.week + other.week, month: self.month + other.month }
    }

    /// Whether there was any within 30 days.
    pub(super) fn is_recent(self) -> bool {
        self.age < AGES.len()
    }

    pub(super) fn last(self) -> &'static str {
        AGES.get(self.age).map_or("Not in 30 days", |(.., label)| label)
    }
}
