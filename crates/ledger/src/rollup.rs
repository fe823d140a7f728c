//! Usage totals: hourly, daily and all-time.
//!
//! Adding is commutative and exact, so the sum over all records, all charges or any roll-up is the same number. Hours and days are in UTC. Clients
//! choose the names of applications and the values of some tags, so the number of rows per period is limited: further ones count as `(other)`.

mod addend;
mod budget_mark;
mod increments;
mod items;
mod running;
mod totals;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use addend::Addend;
pub use budget_mark::BudgetMark;
pub use increments::Increments;
pub use items::ItemName;
pub use running::{RecentTotals, RunningTotals};
pub use totals::{FIRST_TOKEN_BOUNDS_MS, UsageTotals};

/// The period of a sum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Period {
    /// One hour of UTC, by its number since the epoch.
    Hour(u32),
    /// One day of UTC, by its number since the epoch.
    Day(u32),
    /// All time; such totals exist only per key, workspace and organisation.
    Total,
}

/// What a sum is grouped by. A name that does not apply is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Facets {
    /// Model that served.
    pub model: Arc<str>,
    /// Display name of the provider that served.
    pub provider: Arc<str>,
    /// Endpoint that served.
    pub endpoint: Arc<str>,
    /// Name of the key.
    pub key: Arc<str>,
    /// Organisation of the key.
    pub organisation: Arc<str>,
    /// Workspace of the key.
    pub workspace: Arc<str>,
    /// Application, by its attribution headers.
    pub app: Arc<str>,
    /// Region of the edge.
    pub region: Arc<str>,
    /// The client's end user. Only the separate totals of end users have one; see [`Increments`].
    pub user: Arc<str>,
    /// Cost tags, in the form of [`crate::tags`].
    pub tags: Arc<str>,
    /// An [`ItemName`]. Only the separate totals of line items have one.
    pub item: Arc<str>,
    /// The credential that served, as `PROVIDER/NAME`. Only what the vendor has served has one, so its rows compare with an invoice.
    pub credential: Arc<str>,
    /// The name or class that the client asked for. Empty if it has asked for the model itself.
    pub requested: Arc<str>,
    /// The month of the statement, if the installation has a time zone. Only an edge knows a request's exact time.
    pub month: Arc<str>,
}

/// One name that totals can be grouped by.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Facet {
    /// Model that served.
    Model,
    /// Provider that served.
    Provider,
    /// Endpoint that served.
    Endpoint,
    /// Name of the key.
    Key,
    /// Organisation of the key.
    Organisation,
    /// Workspace of the key.
    Workspace,
    /// Application.
    App,
    /// Region of the edge.
    Region,
    /// End user.
    User,
    /// All cost tags together.
    Tags,
    /// Unit and rate of a line item.
    Item,
    /// Credential that served.
    Credential,
    /// Name of the model that was asked for.
    Requested,
    /// Month of the statement.
    Month,
}

/// How long totals are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// Hours that hourly totals are kept.
    pub hours: u32,
    /// Days that daily totals are kept.
    pub days: u32,
}

impl Default for Retention {
    fn default() -> Self {
        // A monthly budget with a time zone needs the hours of its first day; 400 days compare a month with the same month of the year before.
        Self { hours: 33 * 24, days: 400 }
    }
}

impl Retention {
    /// What an edge and its Redis keep of this once control nodes have the history: the periods of open budgets.
    #[must_use]
    pub fn of_open_periods(self) -> Self {
        Self { hours: self.hours.min(OPEN_DAYS * 24), days: self.days.min(OPEN_DAYS) }
    }
}

/// One sum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The period.
    pub period: Period,
    /// What the sum is grouped by.
    pub facets: Facets,
    /// The counts.
    pub totals: UsageTotals,
}

/// Which totals are wanted; a field that is not set matches everything.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// Only this key.
    pub key: Option<String>,
    /// Only this organisation; an empty name means keys without an organisation.
    pub organisation: Option<String>,
    /// Only this workspace.
    pub workspace: Option<String>,
    /// Only this region.
    pub region: Option<String>,
    /// Only this end user.
    pub user: Option<String>,
    /// The first hour or day.
    pub from: u32,
    /// The first hour or day after the wanted ones; 0 means no end.
    pub until: u32,
}

impl Facets {
    /// The names of one generation.
    pub fn of<'a>(one: impl Into<Addend<'a>>) -> Self {
        let one = one.into();
        let optional = |name: Option<&Arc<str>>| name.cloned().unwrap_or_default();
        // An empty default is not allocated.
        let text = |text: &str| if text.is_empty() { Arc::default() } else { text.into() };
        Self {
            model: Arc::clone(one.model),
            provider: Arc::clone(one.provider),
            endpoint: Arc::clone(one.endpoint),
            key: Arc::clone(one.key),
            organisation: optional(one.organisation),
            workspace: optional(one.workspace),
            app: one.app.into(),
            region: Arc::clone(one.region),
            user: Arc::default(),
            tags: text(one.tags),
            item: Arc::default(),
            credential: optional(one.credential),
            requested: text(one.requested),
            month: text(one.month),
        }
    }

    /// Only the names that say who pays.
    pub fn owner(&self) -> Self {
        Self {
            key: Arc::clone(&self.key),
            organisation: Arc::clone(&self.organisation),
            workspace: Arc::clone(&self.workspace),
            ..Self::default()
        }
    }

    /// The same names with `(other)` in place of what clients have chosen: the application, and the values of request tags.
    pub fn without_client_names(&self) -> Self {
        let app = if self.app.is_empty() { Arc::clone(&self.app) } else { OTHER.into() };
        let tags = crate::tags::with_request_values(&self.tags, OTHER).map_or_else(|| Arc::clone(&self.tags), Into::into);
        Self { app, tags, ..self.clone() }
    }

    /// The value of one name.
    pub fn get(&self, facet: Facet) -> &Arc<str> {
        match facet {
            Facet::Model => &self.model,
            Facet::Provider => &self.provider,
            Facet::Endpoint => &self.endpoint,
            Facet::Key => &self.key,
            Facet::Organisation => &self.organisation,
            Facet::Workspace => &self.workspace,
            Facet::App => &self.app,
            Facet::Region => &self.region,
            Facet::User => &self.user,
            Facet::Tags => &self.tags,
            Facet::Item => &self.item,
            Facet::Credential => &self.credential,
            Facet::Requested => &self.requested,
            Facet::Month => &self.month,
        }
    }

    /// The value of one name, to be changed.
    pub fn get_mut(&mut self, facet: Facet) -> &mut Arc<str> {
        match facet {
            Facet::Model => &mut self.model,
            Facet::Provider => &mut self.provider,
            Facet::Endpoint => &mut self.endpoint,
            Facet::Key => &mut self.key,
            Facet::Organisation => &mut self.organisation,
            Facet::Workspace => &mut self.workspace,
            Facet::App => &mut self.app,
            Facet::Region => &mut self.region,
            Facet::User => &mut self.user,
            Facet::Tags => &mut self.tags,
            Facet::Item => &mut self.item,
            Facet::Credential => &mut self.credential,
            Facet::Requested => &mut self.requested,
            Facet::Month => &mut self.month,
        }
    }

    /// Only these names; all others are empty.
    pub fn only(&self, facets: &[Facet]) -> Self {
        let mut kept = Self::default();
        for facet in facets {
            *kept.get_mut(*facet) = Arc::clone(self.get(*facet));
        }
        kept
    }
}

impl Facet {
    /// The number of variants.
    pub const COUNT: usize = Facet::Month as usize + 1;

    /// Every name that reports can be grouped by.
    pub const ALL: [Facet; 13] = [
        Facet::Model,
        Facet::Provider,
        Facet::Endpoint,
        Facet::Key,
        Facet::Organisation,
        Facet::Workspace,
        Facet::App,
        Facet::Region,
        Facet::User,
        Facet::Tags,
        Facet::Credential,
        Facet::Requested,
        Facet::Month,
    ];

    /// The name in commands and responses.
    pub fn as_str(self) -> &'static str {
        match self {
            Facet::Model => "model",
            Facet::Provider => "provider",
            Facet::Endpoint => "endpoint",
            Facet::Key => "key",
            Facet::Organisation => "organisation",
            Facet::Workspace => "workspace",
            Facet::App => "app",
            Facet::Region => "region",
            Facet::User => "user",
            Facet::Tags => "tags",
            Facet::Item => "item",
            Facet::Credential => "credential",
            Facet::Requested => "requested",
            Facet::Month => "month",
        }
    }

    /// Whether the separate totals of end users have it.
    pub fn is_kept_for_end_users(self) -> bool {
        matches!(self, Facet::User | Facet::Key | Facet::Organisation | Facet::Workspace | Facet::Region | Facet::Month)
    }

    /// The variant with this name.
    pub fn parse(name: &str) -> Option<Facet> {
        Self::ALL.into_iter().find(|facet| facet.as_str() == name)
    }
}

impl Period {
    /// The hour that contains a time in milliseconds of Unix time.
    pub fn hour_of(unix_ms: u64) -> Period {
        Period::Hour(u32::try_from(unix_ms / HOUR_MS).unwrap_or(u32::MAX))
    }

    /// The day that contains a time in milliseconds of Unix time.
    pub fn day_of(unix_ms: u64) -> Period {
        Period::Day(u32::try_from(unix_ms / DAY_MS).unwrap_or(u32::MAX))
    }

    /// The day that contains this period's start.
    pub fn day(self) -> Period {
        Period::day_of(self.begins_ms())
    }

    /// Number of the hour or day; 0 for the total.
    pub fn number(self) -> u32 {
        match self {
            Period::Hour(number) | Period::Day(number) => number,
            Period::Total => 0,
        }
    }

    /// Start of the period, in milliseconds of Unix time.
    pub fn begins_ms(self) -> u64 {
        match self {
            Period::Hour(number) => u64::from(number) * HOUR_MS,
            Period::Day(number) => u64::from(number) * DAY_MS,
            Period::Total => 0,
        }
    }
}

impl Filter {
    /// Whether a sum matches the filter.
    pub fn wants(&self, row: &Row) -> bool {
        self.wants_period(row.period) && self.wants_facets(&row.facets)
    }

    fn wants_period(&self, period: Period) -> bool {
        period == Period::Total || (period.number() >= self.from && (self.until == 0 || period.number() < self.until))
    }

    fn wants_facets(&self, facets: &Facets) -> bool {
        self.names().all(|(facet, wanted)| **facets.get(facet) == *wanted)
    }

    /// The value that one name must have.
    pub fn name(&self, facet: Facet) -> Option<&str> {
        self.names().find(|(own, _)| *own == facet).map(|(_, name)| name)
    }

    /// The names that must match.
    pub fn names(&self) -> impl Iterator<Item = (Facet, &str)> {
        let all = [
            (Facet::Key, &self.key),
            (Facet::Organisation, &self.organisation),
            (Facet::Workspace, &self.workspace),
            (Facet::Region, &self.region),
            (Facet::User, &self.user),
        ];
        all.into_iter().filter_map(|(facet, wanted)| Some((facet, wanted.as_deref()?)))
    }
}

impl Row {
    /// Adds up rows that have the same period and the same names in `by`; sorted by period, then by names.
    pub fn grouped(rows: impl IntoIterator<Item = Row>, by: &[Facet]) -> Vec<Row> {
        let mut groups: BTreeMap<(Period, Facets), UsageTotals> = BTreeMap::new();
        for row in rows {
            *groups.entry((row.period, row.facets.only(by))).or_default() += row.totals;
        }
        groups.into_iter().map(|((period, facets), totals)| Row { period, facets, totals }).collect()
    }

    /// The sum of all rows.
    pub fn sum<'a>(rows: impl IntoIterator<Item = &'a Row>) -> UsageTotals {
        sum(rows.into_iter().map(|row| row.totals))
    }
}

fn sum(all: impl Iterator<Item = UsageTotals>) -> UsageTotals {
    all.fold(UsageTotals::default(), |mut total, totals| {
        total += totals;
        total
    })
}

/// A month in any time zone.
const OPEN_DAYS: u32 = 33;
const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// The key under which the gateway's own paid probes are counted.
pub const PROBES_KEY: &str = "(probes)";
/// The same for canaries, which have a budget of their own.
pub const CANARIES_KEY: &str = "(canaries)";

/// Whether probes or canaries are counted under this key.
pub fn is_probe_key(key: &str) -> bool {
    key == PROBES_KEY || key == CANARIES_KEY
}

/// Whether the gateway's own requests are counted under this key: its probes, shadow traffic, or attempts that it has abandoned.
pub fn is_own_key(key: &str) -> bool {
    is_probe_key(key) || key.starts_with("(shadow:") || key.starts_with("(abandoned:")
}

/// The key under which attempts are counted that a provider bills and no client has caused.
pub fn abandoned_key(reason: &str) -> String {
    format!("(abandoned:{reason})")
}

/// The key under which the shadow traffic of an experiment is counted.
pub fn shadow_key(experiment: &str) -> String {
    format!("(shadow:{experiment})")
}

/// The provider of a response from the response cache.
pub const RESPONSE_CACHE: &str = "Response cache";
/// The name for all applications or end users beyond their bound.
const OTHER: &str = "(other)";

#[cfg(test)]
mod tests;
