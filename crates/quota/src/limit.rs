//! A configured limit: its amount, dimension and scope.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::clock::Micros;
use crate::pattern::is_in_group;
use crate::period::{Period, TimeZone};

/// One declared limit. The fields keep this order in memory: what every request reads comes first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[repr(C)]
pub struct Limit {
    /// How much: requests, tokens, slots, or micro-dollars, by the dimension. For a prepaid balance the sum of all credits ever purchased.
    pub amount: u64,
    /// What is counted.
    pub dimension: Dimension,
    /// Whose use is counted together.
    pub scope: Scope,
    /// Counts and reports, but never rejects.
    pub shadow: bool,
    /// Warns from this percentage of use on (1 to 100).
    pub warn_at: Option<u8>,
    /// Shared by all regions through shares and grants; otherwise each region has the whole amount for itself.
    pub global: bool,
    /// Nobody has set `global`. Such a budget was regional before feature level 8, and stays so for the period in which that began.
    #[serde(skip)]
    pub is_global_by_default: bool,
    /// Whether the money was paid before (spend only).
    pub funding: Funding,
    /// Prompt tokens that come from a cache do not count. After a crash they do, because a journal does not have this.
    #[serde(skip)]
    pub excludes_cache_reads: bool,
    /// Where the day begins, in minutes east of UTC (−720 to 840). Calendar windows only.
    pub utc_offset_minutes: i16,
    /// In place of that offset. A journal does not need it: a reservation has its period.
    #[serde(skip)]
    pub time_zone: Option<TimeZone>,
    /// Counts only requests for this model (`author/slug`), or for these patterns, separated by commas; all models when absent.
    pub model: Option<Arc<str>>,
    /// Counts only requests served by this provider or these patterns; all providers when absent.
    pub provider: Option<Arc<str>>,
    /// How much may be taken at once (rates only). Absent: 10 s worth of requests, 60 s worth of tokens.
    pub burst: Option<u64>,
    /// Each user has the whole amount. A journal does not need it: the counter's name has the user.
    #[serde(skip)]
    pub per_user: bool,
    /// A limit of the person whose key this is. It has the scope of a key, and the person in the place of the key.
    #[serde(skip)]
    pub of_person: bool,
    /// The model to use instead of those that this limit has no room for.
    #[serde(skip)]
    pub fallback: Option<Arc<str>>,
    /// Further percentages above `warn_at` at which a budget sends an alert, in ascending order.
    #[serde(skip)]
    pub warn_again_at: Option<Arc<[u8]>>,
    /// The most by which a grant raises `amount` for one person.
    #[serde(skip)]
    pub max_grant: Option<u64>,
    /// Micro-dollars that were spent at another gateway, and until when they count.
    #[serde(skip)]
    pub already_spent: Option<(u64, Micros)>,
    /// `model` with each other spelling of a model replaced by its slug, where that differs. `model` itself stays, because it names the counter.
    #[serde(skip)]
    pub model_slugs: Option<Arc<str>>,
    /// The same for `provider`.
    #[serde(skip)]
    pub provider_slugs: Option<Arc<str>>,
}

impl Limit {
    /// An organization's prepaid credits. Regions share them, so that none is spent twice.
    pub fn credits(micro_dollars: u64) -> Self {
        Self { funding: Funding::Prepaid, global: true, ..Self::new(Scope::Organisation, Dimension::Spend(Window::Total), micro_dollars) }
    }

    /// A limit with the defaults for everything else: enforced, regional, UTC, postpaid.
    pub fn new(scope: Scope, dimension: Dimension, amount: u64) -> Self {
        Self {
            scope,
            model: None,
            provider: None,
            dimension,
            amount,
            burst: None,
            shadow: false,
            warn_at: None,
            warn_again_at: None,
            global: false,
            is_global_by_default: false,
            utc_offset_minutes: 0,
            time_zone: None,
            funding: Funding::Postpaid,
            excludes_cache_reads: false,
            per_user: false,
            of_person: false,
            fallback: None,
            max_grant: None,
            already_spent: None,
            model_slugs: None,
            provider_slugs: None,
        }
    }

    /// The micro-dollars of [`Limit::already_spent`] that count at `now`.
    #[inline]
    pub fn already_spent_at(&self, now: Micros) -> u64 {
        self.already_spent.filter(|(_, until)| now < *until).map_or(0, |(spent, _)| spent)
    }

    /// All percentages at which it warns, in ascending order.
    pub fn thresholds(&self) -> impl DoubleEndedIterator<Item = u8> {
        self.warn_at.into_iter().chain(self.warn_again_at.as_deref().unwrap_or_default().iter().copied())
    }

    /// Whether it counts money that is paid afterwards.
    pub fn is_postpaid_budget(&self) -> bool {
        self.dimension.is_spend() && self.funding == Funding::Postpaid
    }

    /// Whether it counts money that was paid before.
    pub fn is_prepaid(&self) -> bool {
        self.dimension.is_spend() && self.funding == Funding::Prepaid
    }

    /// Gives it the installation's time zone, unless it has a zone or an offset of its own.
    pub fn default_to_zone(&mut self, zone: Option<TimeZone>) {
        if self.utc_offset_minutes == 0 {
            self.time_zone = self.time_zone.or(zone);
        }
    }

    /// The period of its `window` that contains `now`.
    #[inline]
    pub fn period(&self, now: Micros, window: Window) -> Period {
        match self.time_zone {
            None => Period::containing(now, window, self.utc_offset_minutes),
            Some(zone) => Period::in_zone(now, window, zone),
        }
    }

    /// Whether it counts requests for the model with this slug. `name` is what they have asked for, or empty. Patterns match slugs only.
    pub fn counts_model(&self, slug: &str, name: &str) -> bool {
        let has_name = |group: &str| !name.is_empty() && (group == name || group.split(',').any(|entry| entry == name));
        self.model_slugs.as_ref().or(self.model.as_ref()).is_none_or(|group| is_in_group(group, slug) || has_name(group))
    }

    /// Whether it counts requests that the provider with this slug serves.
    pub fn counts_provider(&self, slug: &str) -> bool {
        self.provider_slugs.as_ref().or(self.provider.as_ref()).is_none_or(|group| is_in_group(group, slug))
    }
}

/// Whose use is counted together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// One API key.
    Key,
    /// All keys of a workspace.
    Workspace,
    /// All keys of an organisation.
    Organisation,
}

impl Scope {
    /// The word in configuration, messages and labels.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Workspace => "workspace",
            Self::Organisation => "organisation",
        }
    }

    /// The scope that has this word in [`Scope::as_str`].
    pub fn from_word(word: &str) -> Option<Self> {
        [Self::Key, Self::Workspace, Self::Organisation].into_iter().find(|scope| scope.as_str() == word)
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.as_str())
    }
}

/// What is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Dimension {
    /// Requests started per minute.
    RequestsPerMinute,
    /// Tokens per minute.
    TokensPerMinute(TokenKind),
    /// Requests running at the same time.
    Concurrent,
    /// Money, in micro-dollars.
    Spend(Window),
    /// Requests to free models per day.
    FreeRequestsPerDay,
}

impl Dimension {
    /// The word in configuration, messages, labels and storage keys. Storage keys are kept by Redis: never change one.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::RequestsPerMinute => "rpm",
            Self::TokensPerMinute(TokenKind::Input) => "tpm_input",
            Self::TokensPerMinute(TokenKind::Output) => "tpm_output",
            Self::TokensPerMinute(TokenKind::Both) => "tpm",
            Self::Concurrent => "concurrent",
            Self::Spend(Window::Day) => "spend_day",
            Self::Spend(Window::Week) => "spend_week",
            Self::Spend(Window::Month) => "spend_month",
            Self::Spend(Window::Total) => "spend_total",
            Self::FreeRequestsPerDay => "free_rpd",
        }
    }

    /// The dimension that has this word in [`Dimension::as_str`].
    pub fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|dimension| dimension.as_str() == word)
    }

    const ALL: [Self; 10] = [
        Self::RequestsPerMinute,
        Self::TokensPerMinute(TokenKind::Input),
        Self::TokensPerMinute(TokenKind::Output),
        Self::TokensPerMinute(TokenKind::Both),
        Self::Concurrent,
        Self::Spend(Window::Day),
        Self::Spend(Window::Week),
        Self::Spend(Window::Month),
        Self::Spend(Window::Total),
        Self::FreeRequestsPerDay,
    ];

    /// The window of a budget.
    pub const fn window(self) -> Option<Window> {
        match self {
            Self::RequestsPerMinute | Self::TokensPerMinute(_) | Self::Concurrent => None,
            Self::Spend(window) => Some(window),
            Self::FreeRequestsPerDay => Some(Window::Day),
        }
    }

    /// Whether money is counted: rejected with 402, not 429.
    pub const fn is_spend(self) -> bool {
        matches!(self, Self::Spend(_))
    }
}

impl fmt::Display for Dimension {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.as_str())
    }
}

/// Which tokens are counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TokenKind {
    /// The prompt's.
    Input,
    /// The response's, reasoning included.
    Output,
    /// Their sum.
    Both,
}

/// When a budget starts anew.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Window {
    /// At midnight.
    Day,
    /// At midnight before Monday.
    Week,
    /// At midnight before the first of the month.
    Month,
    /// Never.
    Total,
}

/// Whether the money was paid before it is spent. Decides what may be spent while the store is away.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Funding {
    /// Credits: only money that is known to be left is spent.
    Prepaid,
    /// A budget against an invoice: may be exceeded by up to 5 % while the store is away.
    #[default]
    Postpaid,
}

/// Behavior while the quota store is unavailable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum StoreDown {
    /// Each edge enforces its share of the limit locally.
    #[default]
    Local,
    /// Fail open: allow all requests and account for them later.
    Open,
    /// Fail closed: reject requests with 503.
    Closed,
}
