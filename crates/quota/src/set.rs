//! All limits of one key, compiled once per configuration and shared by its requests.

use std::collections::HashSet;
use std::sync::Arc;

use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use crate::bucket::{Bucket, Meter};
use crate::limit::{Dimension, Funding, Limit, Scope, StoreDown, TokenKind};
use crate::share::{LimitName, Shares};
use crate::usage::Usage;

/// Who is counted. Ids are the public ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subject {
    /// The organisation: all its counters live together.
    pub organisation: Arc<str>,
    /// The workspace, if the key is in one.
    pub workspace: Option<Arc<str>>,
    /// The key's public id.
    pub key: Arc<str>,
}

/// Whom limits per user count.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum User {
    /// The key itself.
    #[default]
    Key,
    /// An end user that the key names.
    Named(Arc<str>),
    /// The person whose key it is, by the id under which their tokens are counted. Their keys and tokens share counters.
    Person(Arc<str>),
}

/// The limits of one key, its workspace and its organisation, ready to count.
#[derive(Debug, Clone)]
pub struct LimitSet {
    pub(crate) subject: Subject,
    user: User,
    /// Whose slices and reservations these are: the key, with its end user if there is one.
    pub(crate) holder: Arc<str>,
    pub(crate) slot: Arc<str>,
    pub(crate) buckets: Vec<Arc<Bucket>>,
    pub(crate) on_store_down: StoreDown,
    /// At least one limit is global.
    pub(crate) has_shares: bool,
    /// The limits that apply to every request. Most limits do, so this is computed once.
    general: Selection,
    names_providers: bool,
    tells_models_apart: bool,
}

/// A model that a request is for, as limits see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ForModel<'a> {
    /// `author/slug`.
    pub slug: &'a str,
    /// The name under which the request has asked for it; empty if it has asked for the model itself.
    pub name: &'a str,
    /// The model has no price, so limits on requests to free models count the request.
    pub is_free: bool,
}

impl ForModel<'_> {
    /// Whether a limit counts requests for this model, at its provider if it names one.
    fn is_counted_by(self, limit: &Limit) -> bool {
        limit.counts_model(self.slug, self.name) && (self.is_free || limit.dimension != Dimension::FreeRequestsPerDay)
    }
}

/// The names of counters that many keys share. Each name is stored once.
#[derive(Debug, Default)]
pub struct CommonNames(Mutex<HashSet<Arc<str>>>);

impl CommonNames {
    fn of(&self, name: &Arc<str>) -> Arc<str> {
        let mut all = self.0.lock();
        if let Some(known) = all.get(name) {
            return Arc::clone(known);
        }
        all.insert(Arc::clone(name));
        Arc::clone(name)
    }
}

/// The limits of a set that apply to one request: one bit per limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Selection(pub(crate) u64);

impl Selection {
    /// Whether no limit applies: nothing to ask.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }
}

/// Why a set of limits cannot be counted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LimitError {
    /// More limits than a request's selection has bits.
    #[error("key `{key}` has {count} limits; at most {MOST} can apply to one key: declare fewer per model or provider")]
    TooMany {
        /// The key's public id.
        key: Arc<str>,
        /// How many it has.
        count: usize,
    },
    /// Two limits would count in the same place.
    #[error("the {scope} limit `{dimension}` of `{subject}` is defined twice for the same model and provider: keep one")]
    Twice {
        /// The scope of both.
        scope: Scope,
        /// The dimension of both.
        dimension: &'static str,
        /// Whose limit it is.
        subject: Arc<str>,
    },
    /// A workspace's limit on a key that is in none.
    #[error("key `{key}` is in no workspace, so the workspace limit `{dimension}` cannot apply to it")]
    NoWorkspace {
        /// The key's public id.
        key: Arc<str>,
        /// The dimension.
        dimension: &'static str,
    },
    /// A number outside of what can be counted.
    #[error("limit `{dimension}` of `{subject}`: {what}")]
    OutOfRange {
        /// The dimension.
        dimension: &'static str,
        /// Whose limit it is.
        subject: Arc<str>,
        /// What is wrong, and what would be right.
        what: &'static str,
    },
}

/// As many as a selection has bits.
const MOST: usize = 64;

/// Each slot is an entry in a sorted set; the scripts have the same bound.
pub(crate) const MOST_SLOTS: u64 = 100_000;

/// A thousandth of what a double holds exactly: sums of many reservations stay exact. Nine billion dollars.
pub(crate) const LARGEST_AMOUNT: u64 = 9_000_000_000_000_000 / 1_000 * 1_000;

impl LimitSet {
    /// Compiles the limits of a key, broadest scope first.
    ///
    /// # Errors
    /// When two limits count the same, when there are more than 64, when a number is out of range.
    pub fn compile(subject: Subject, limits: &[Limit], on_store_down: StoreDown) -> Result<Self, LimitError> {
        Self::compile_for(subject, User::Key, limits, on_store_down)
    }

    /// As [`LimitSet::compile`], for one user of the key.
    ///
    /// # Errors
    /// The same.
    pub fn compile_for(subject: Subject, user: User, limits: &[Limit], on_store_down: StoreDown) -> Result<Self, LimitError> {
        if limits.len() > MOST {
            return Err(LimitError::TooMany { key: subject.key, count: limits.len() });
        }
        let slot = Self::slot_of(&subject.organisation);
        let mut buckets: Vec<Arc<Bucket>> = Vec::with_capacity(limits.len());
        for limit in limits {
            let dimension = limit.dimension.as_str();
            let (letter, owner) = match limit.scope {
                Scope::Key => ('k', user.person().filter(|_| limit.of_person).unwrap_or(&subject.key)),
                Scope::Workspace => match &subject.workspace {
                    Some(workspace) => ('w', workspace),
                    None => return Err(LimitError::NoWorkspace { key: subject.key, dimension }),
                },
                Scope::Organisation => ('o', &subject.organisation),
            };
            if let Some(what) = out_of_range(limit) {
                return Err(LimitError::OutOfRange { dimension, subject: owner.clone(), what });
            }
            let mut key = format!("{slot}:{letter}:{}:{dimension}", escaped(owner));
            for (name, value) in [("m", &limit.model), ("p", &limit.provider)] {
                if let Some(value) = value {
                    key.push_str(&format!(":{name}={}", escaped(value)));
                }
            }
            if limit.per_user {
                key.push_str(&format!(":u={}", escaped(&user.counted(&subject))));
            }
            if buckets.iter().any(|bucket| *bucket.key == *key) {
                return Err(LimitError::Twice { scope: limit.scope, dimension, subject: owner.clone() });
            }
            buckets.push(Arc::new(Bucket::new(key.into(), limit.clone())));
        }
        buckets.sort_by_key(|bucket| std::cmp::Reverse(bucket.limit.scope));
        let set = Self::of(subject, slot, buckets, on_store_down);
        let holder = user.named().map_or_else(|| Arc::clone(&set.holder), |user| format!("{}\n{user}", set.holder).into());
        Ok(Self { holder, user, ..set })
    }

    fn of(subject: Subject, slot: Arc<str>, buckets: Vec<Arc<Bucket>>, on_store_down: StoreDown) -> Self {
        let is_of_models = |limit: &Limit| limit.model.is_some() || limit.dimension == Dimension::FreeRequestsPerDay;
        let general = select(&buckets, |limit| limit.provider.is_none() && !is_of_models(limit));
        let names_providers = buckets.iter().any(|bucket| bucket.limit.provider.is_some());
        let tells_models_apart = buckets.iter().any(|bucket| is_of_models(&bucket.limit));
        let holder = Arc::clone(&subject.key);
        Self {
            subject,
            user: User::Key,
            holder,
            slot,
            buckets,
            on_store_down,
            has_shares: false,
            general,
            names_providers,
            tells_models_apart,
        }
    }

    /// What every storage key of an organisation begins with. The braces are Redis Cluster's hash tag: one slot, so that one script can
    /// check the limits of a key and its organisation together.
    pub(crate) fn slot_of(organisation: &str) -> Arc<str> {
        format!("q:{{o:{}}}", escaped(organisation)).into()
    }

    /// Counts global limits against the shares of this region, whenever regions share limits. Without this call each region has the whole amount.
    #[must_use]
    pub fn with_shares(mut self, shares: &Shares) -> Self {
        for bucket in self.buckets.iter_mut().filter(|bucket| bucket.limit.global) {
            let user = if bucket.is_of_end_user() && bucket.limit.is_global_by_default {
                // The name may reach the Raft log.
                Some(format!("user/#{}", &blake3::hash(bucket.key.as_bytes()).to_hex()[..32]).into())
            } else {
                bucket.limit.per_user.then(|| self.user.counted(&self.subject).into())
            };
            let mut name = LimitName { user, ..LimitName::of(&bucket.limit, &self.subject) };
            if let Some(person) = self.user.person().filter(|_| bucket.limit.of_person) {
                name.owner = Arc::clone(person);
            }
            let alone = || Self::of(self.subject.clone(), self.slot.clone(), vec![bucket.clone()], self.on_store_down);
            let share = shares.of(bucket, name, alone);
            *bucket = Arc::new(bucket.with_share(share));
            self.has_shares = true;
        }
        self
    }

    /// Calls counters of workspace and organisation as other keys do, by the same text: a counter that is found where it was has to be
    /// compared with that text alone then. Nothing per request is counted on it.
    #[must_use]
    pub fn naming(mut self, names: &CommonNames) -> Self {
        for bucket in self.buckets.iter_mut().filter(|bucket| bucket.limit.scope != Scope::Key && !bucket.limit.per_user) {
            if let Some(bucket) = Arc::get_mut(bucket) {
                bucket.key = names.of(&bucket.key);
            }
        }
        self
    }

    /// Adds what a request asks for to the demand for shared limits.
    pub(crate) fn note_demand(&self, selection: Selection, usage: &Usage) {
        for bucket in self.buckets(selection) {
            let units = usage.amount(&bucket.limit);
            if let Some(share) = bucket.share().filter(|_| units > 0) {
                share.ask(units);
            }
        }
    }

    /// The limits that apply to a request for `model` served by `provider`.
    ///
    /// Before a provider is chosen (`None`) the limits of providers do not apply; ask for them with [`LimitSet::select_attempt`] and a
    /// reservation of their own at each attempt.
    pub fn select(&self, model: ForModel<'_>, provider: Option<&str>) -> Selection {
        if self.general.0.count_ones() as usize == self.buckets.len() {
            return self.general;
        }
        self.selection(|limit| model.is_counted_by(limit) && provider.map_or(limit.provider.is_none(), |slug| limit.counts_provider(slug)))
    }

    /// Whether any limit counts money.
    pub fn has_spend_limit(&self) -> bool {
        !self.selection(|limit| limit.dimension.is_spend()).is_empty()
    }

    /// Only the spend limits of [`LimitSet::select`].
    pub fn select_spend(&self, model: ForModel<'_>, provider: Option<&str>) -> Selection {
        Selection(self.select(model, provider).0 & self.selection(|limit| limit.dimension.is_spend()).0)
    }

    /// For a request that costs nothing. The last paid one may have overspent a postpaid budget.
    pub fn without_postpaid(&self, selection: Selection) -> Selection {
        Selection(selection.0 & !self.selection(Limit::is_postpaid_budget).0)
    }

    /// The postpaid budgets that name a provider, and count this model.
    pub fn postpaid_of_providers(&self, model: ForModel<'_>) -> Selection {
        self.selection(|limit| limit.provider.is_some() && limit.is_postpaid_budget() && model.is_counted_by(limit))
    }

    /// The further limits that apply to an attempt, after the request was reserved for the model `asked` and without a provider: limits that name
    /// this provider, and limits of another model that the request falls back to. A request that may be served by free models and by others was not
    /// reserved as a free one, so an attempt at a free model is counted as free here.
    pub fn select_attempt(&self, asked: ForModel<'_>, model: ForModel<'_>, provider: &str) -> Selection {
        self.selection(|limit| {
            let is_reserved = limit.provider.is_none() && asked.is_counted_by(limit);
            !is_reserved && model.is_counted_by(limit) && limit.counts_provider(provider)
        })
    }

    /// Whether a limit names a provider: then each attempt needs a reservation of its own.
    pub fn names_providers(&self) -> bool {
        self.names_providers
    }

    /// Whether a limit counts requests to some models only: then each attempt of a request that may fall back to another model needs a reservation of
    /// its own, too.
    pub fn tells_models_apart(&self) -> bool {
        self.tells_models_apart
    }

    /// Every limit, for showing them.
    pub fn select_all(&self) -> Selection {
        self.selection(|_| true)
    }

    fn selection(&self, applies: impl Fn(&Limit) -> bool) -> Selection {
        select(&self.buckets, applies)
    }

    /// The buckets of a selection, broadest scope first.
    pub fn buckets(&self, selection: Selection) -> impl Iterator<Item = &Arc<Bucket>> {
        self.buckets.iter().enumerate().filter(move |(index, _)| selection.0 >> index & 1 == 1).map(|(_, bucket)| bucket)
    }

    /// Who is counted.
    pub fn subject(&self) -> &Subject {
        &self.subject
    }

    /// The end user that it was compiled for.
    pub fn user(&self) -> Option<&str> {
        self.user.named()
    }

    /// The person whose key it was compiled for.
    pub fn person(&self) -> Option<&Arc<str>> {
        self.user.person()
    }

    /// Whether a limit counts each user alone.
    pub fn has_user_limits(&self) -> bool {
        self.buckets.iter().any(|bucket| bucket.limit.per_user)
    }

    /// Whether a budget counts this key or user alone.
    pub fn has_own_budget(&self) -> bool {
        !self.selection(|limit| limit.dimension.is_spend() && (limit.per_user || limit.scope == Scope::Key)).is_empty()
    }

    /// What happens while the store cannot be asked.
    pub fn on_store_down(&self) -> StoreDown {
        self.on_store_down
    }

    /// Whether any limit is declared at all.
    pub fn is_empty(&self) -> bool {
        self.buckets.is_empty()
    }

    /// The broadest of these limits that rejects for lack of money.
    pub(crate) fn budget(&self, selection: Selection) -> Option<&Arc<Bucket>> {
        self.buckets(selection).find(|bucket| bucket.limit.dimension.is_spend() && !bucket.limit.shadow)
    }

    /// Whether a postpaid budget can reject a request.
    pub fn has_postpaid_budget(&self) -> bool {
        self.buckets.iter().any(|bucket| bucket.limit.is_postpaid_budget() && !bucket.limit.shadow)
    }

    /// Whether one of those counts all users together.
    pub fn has_common_budget(&self) -> bool {
        self.buckets.iter().any(|bucket| bucket.limit.is_postpaid_budget() && !bucket.limit.shadow && !bucket.limit.per_user)
    }

    /// The prepaid credits among these limits.
    pub(crate) fn credits(&self, selection: Selection) -> Option<&Arc<Bucket>> {
        self.buckets(selection).find(|bucket| bucket.limit.is_prepaid())
    }
}

impl User {
    fn named(&self) -> Option<&str> {
        if let Self::Named(name) = self { Some(name) } else { None }
    }

    fn person(&self) -> Option<&Arc<str>> {
        if let Self::Person(id) = self { Some(id) } else { None }
    }

    /// The prefix keeps a client that names its end users from spending the budget of a key or a signed-in person.
    fn counted(&self, subject: &Subject) -> String {
        match self {
            Self::Key => format!("key/{}", subject.key),
            Self::Named(name) => format!("user/{name}"),
            Self::Person(id) => format!("key/{id}"),
        }
    }
}

fn select(buckets: &[Arc<Bucket>], applies: impl Fn(&Limit) -> bool) -> Selection {
    let bits = buckets.iter().enumerate().filter(|(_, bucket)| applies(&bucket.limit));
    Selection(bits.fold(0, |bits, (index, _)| bits | 1 << index))
}

fn out_of_range(limit: &Limit) -> Option<&'static str> {
    let rate = matches!(Bucket::new(Arc::from(""), limit.clone()).meter(), Meter::Rate);
    if limit.amount > LARGEST_AMOUNT {
        Some("the amount is too large to be counted exactly: choose at most 9000000000000000")
    } else if limit.dimension == Dimension::Concurrent && limit.amount > MOST_SLOTS {
        Some("more than 100000 requests at the same time are not counted one by one: leave the limit out")
    } else if limit.burst == Some(0) {
        Some("a burst of 0 lets nothing pass: choose at least 1, or leave it out")
    } else if limit.burst.is_some() && !rate {
        Some("only rates per minute have a burst: leave it out")
    } else if limit.burst.is_some_and(|burst| burst / 1_000 > limit.amount) {
        Some("the burst is more than a thousand minutes of the rate: choose a smaller one")
    } else if limit.thresholds().any(|percent| percent == 0 || percent > 100) {
        Some("`warn_at` is a percentage from 1 to 100")
    } else if !(-720..=840).contains(&limit.utc_offset_minutes) {
        Some("the offset from UTC is -720 to 840 minutes")
    } else if limit.time_zone.is_some() && limit.utc_offset_minutes != 0 {
        Some("it has both `time_zone` and `utc_offset_minutes`: keep one")
    } else if limit.excludes_cache_reads && !matches!(limit.dimension, Dimension::TokensPerMinute(TokenKind::Input | TokenKind::Both)) {
        Some("only `tokens_per_minute` and `input_tokens_per_minute` count cache reads: leave `exclude_cache_reads` out")
    } else if limit.already_spent.is_some() && (!limit.dimension.is_spend() || limit.per_user) {
        Some("only a budget without `per_user` takes `already_spent`: leave it out")
    } else if limit.funding == Funding::Prepaid && !limit.dimension.is_spend() {
        Some("only spend can be prepaid")
    } else {
        None
    }
}

/// Ids inside of a storage key: what could end the slot tag or a field is written as `%XX`.
pub(crate) fn escaped(id: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'/').remove(b'@').remove(b'+');
    utf8_percent_encode(id, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    #[test]
    fn names_are_escaped_as_in_stored_redis_keys() {
        assert_eq!(super::escaped("aZ0-_./@+~{}:% ü"), "aZ0-_./@+%7E%7B%7D%3A%25%20%C3%BC");
    }
}
