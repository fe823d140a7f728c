//! Rate limits and budgets as they are written.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Deserialize;
use serde::de::{self, Deserializer, SeqAccess, Visitor, value::SeqAccessDeserializer};
use tidegate_ledger::Money;
use tidegate_quota::{Dimension, Limit, Scope, TimeZone, TokenKind, Window};

use crate::document::Place;
use crate::validator::{Names, Validator};
use crate::value::{As, Convert, Date, Decimal, Each};

/// The written form of a field `limits`. [`Validator::limits`] gives them their scope.
pub(super) type WrittenLimits = Vec<Each<WrittenLimit, Limit>>;

/// A rate limit or budget. Set exactly one amount.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Limit")]
pub(super) struct WrittenLimit {
    /// Requests that may begin per minute.
    requests_per_minute: Option<u64>,
    /// Tokens of prompts and responses together per minute.
    tokens_per_minute: Option<u64>,
    /// Tokens of prompts per minute.
    input_tokens_per_minute: Option<u64>,
    /// Tokens of responses per minute.
    output_tokens_per_minute: Option<u64>,
    /// Requests that may run at the same time.
    concurrent_requests: Option<u64>,
    /// US dollars from midnight to midnight.
    #[serde(with = "As::<Option<Dollars>>")]
    spend_per_day: Option<u64>,
    /// US dollars from Monday to Monday.
    #[serde(with = "As::<Option<Dollars>>")]
    spend_per_week: Option<u64>,
    /// US dollars per calendar month.
    #[serde(with = "As::<Option<Dollars>>")]
    spend_per_month: Option<u64>,
    /// Lifetime budget in US dollars.
    #[serde(with = "As::<Option<Dollars>>")]
    spend_total: Option<u64>,
    /// Requests to models that cost nothing, from midnight to midnight.
    free_requests_per_day: Option<u64>,
    /// Counts only requests for this model, under all its names, or only those that ask for this name. Default: all.
    model: Option<String>,
    /// Counts only requests that this provider serves. When the limit is reached, they go to another provider. Default: all providers.
    provider: Option<String>,
    /// Counts requests for these models together, in place of `model`. `*` stands for any text: `[anthropic/*-opus-*, openai/gpt-5*]`.
    models: Vec<String>,
    /// Counts requests that these providers serve together, in place of `provider`. `*` stands for any text.
    providers: Vec<String>,
    /// The model to use when this limit has no room for the requested one. Requires `model` or `models`.
    fallback: Option<String>,
    /// Each user gets the full amount. A user is the holder of a JWT, the end user of a request under `rules.trust_user`, or else the key.
    per_user: bool,
    /// The most US dollars that a team's owner can grant one person on top. Only for a workspace's budget with `per_user`, for all models.
    #[serde(with = "As::<Option<Dollars>>")]
    max_grant: Option<u64>,
    /// US dollars of this budget that were spent at another gateway. They count until `already_spent_until`.
    #[serde(with = "As::<Option<Dollars>>")]
    already_spent: Option<u64>,
    /// When the other gateway's budget would have reset.
    #[serde(with = "As::<Option<Date>>")]
    already_spent_until: Option<u64>,
    /// Burst size, for per-minute rates only. Default: 10 s worth of requests, 60 s worth of tokens.
    burst: Option<u64>,
    /// Prompt tokens that a provider reads from its cache do not count. For `tokens_per_minute` and `input_tokens_per_minute`.
    exclude_cache_reads: bool,
    /// Count and report, but never reject.
    shadow: bool,
    /// Usage percentage from which warnings appear in logs and metrics, or a list of them. A budget sends an alert at each.
    warn_at: Option<Percentages>,
    /// Share the limit across all regions of a mesh. Otherwise each region gets the full amount. Default: `true` for US dollars, else `false`.
    global: Option<bool>,
    /// The time zone in which a budget's days begin, such as `Europe/Berlin`. It follows summer time. Default: `defaults.time_zone`.
    #[serde(with = "As::<Option<Zone>>")]
    time_zone: Option<TimeZone>,
    /// A fixed offset in place of `time_zone`, in minutes east of UTC.
    utc_offset_minutes: Option<i16>,
}

impl Convert<Limit> for WrittenLimit {
    fn convert(self) -> Result<Limit, String> {
        let amounts = [
            (self.requests_per_minute, Dimension::RequestsPerMinute),
            (self.tokens_per_minute, Dimension::TokensPerMinute(TokenKind::Both)),
            (self.input_tokens_per_minute, Dimension::TokensPerMinute(TokenKind::Input)),
            (self.output_tokens_per_minute, Dimension::TokensPerMinute(TokenKind::Output)),
            (self.concurrent_requests, Dimension::Concurrent),
            (self.free_requests_per_day, Dimension::FreeRequestsPerDay),
            (self.spend_per_day, Dimension::Spend(Window::Day)),
            (self.spend_per_week, Dimension::Spend(Window::Week)),
            (self.spend_per_month, Dimension::Spend(Window::Month)),
            (self.spend_total, Dimension::Spend(Window::Total)),
        ];
        let given: Vec<_> = amounts.into_iter().filter_map(|(amount, dimension)| Some((amount?, dimension))).collect();
        let [(amount, dimension)] = given[..] else {
            let message = if given.is_empty() { "a limit without an amount" } else { "a limit with more than one amount" };
            return Err(format!("{message}\ngive exactly one, such as `{{requests_per_minute: 60}}`; each limit is an item of its own"));
        };
        if self.already_spent.is_some() != self.already_spent_until.is_some() {
            return Err("`already_spent` and `already_spent_until` belong together\ngive both, or neither".to_owned());
        }
        let thresholds = self.warn_at.map(|Percentages(all)| all).unwrap_or_default();
        Ok(Limit {
            already_spent: self.already_spent.zip(self.already_spent_until.map(|seconds| seconds * 1_000_000)),
            time_zone: self.time_zone.or((self.utc_offset_minutes == Some(0)).then_some(TimeZone::UTC)),
            model: counted(self.model, &self.models),
            provider: counted(self.provider, &self.providers),
            per_user: self.per_user,
            fallback: self.fallback.map(Into::into),
            max_grant: self.max_grant,
            excludes_cache_reads: self.exclude_cache_reads,
            burst: self.burst,
            shadow: self.shadow,
            warn_at: thresholds.first().copied(),
            warn_again_at: (thresholds.len() > 1).then(|| thresholds.iter().skip(1).copied().collect()),
            global: self.global.unwrap_or(dimension.is_spend()),
            is_global_by_default: self.global.is_none() && dimension.is_spend(),
            utc_offset_minutes: self.utc_offset_minutes.unwrap_or(0),
            ..Limit::new(Scope::Key, dimension, amount)
        })
    }
}

/// What a limit counts: `one` name, or `patterns` as one text. Their order does not change the limit's counter.
fn counted(one: Option<String>, patterns: &[String]) -> Option<Arc<str>> {
    if patterns.is_empty() {
        return one.map(Into::into);
    }
    Some(patterns.iter().map(String::as_str).collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(",").into())
}

impl Validator<'_> {
    /// The limits of one scope. `owner` is the mapping that has the key `limits`. Without `names`, references are not looked up.
    pub(crate) fn limits(&mut self, limits: &[Limit], scope: Scope, names: Option<&Names>, owner: Place<'_>) -> Vec<Limit> {
        let each = limits.iter().enumerate();
        each.map(|(index, limit)| self.limit(Limit { scope, ..limit.clone() }, names, owner.get("limits").item(index))).collect()
    }

    fn limit(&mut self, limit: Limit, names: Option<&Names>, place: Place<'_>) -> Limit {
        if let Some(names) = names {
            if let Some((model, at)) = place.text("model") {
                self.restricted_model(model, names, at);
            }
            if let Some((provider, at)) = place.text("provider")
                && !names.provider_names.contains(&provider.to_lowercase())
            {
                self.known_provider(provider, names, at);
            }
            if let Some((fallback, at)) = place.text("fallback") {
                self.restricted_model(fallback, names, at);
            }
        }
        self.patterns("model", "models", place);
        self.patterns("provider", "providers", place);
        if limit.fallback.as_ref().is_some_and(|fallback| limit.provider.is_some() || limit.counts_model(fallback, fallback)) {
            let help = "give the limit `model` or `models` that leave the fallback out, and no provider";
            self.error(place.get("fallback"), "this fallback would never be used", help);
        }
        let is_of_each_member = limit.scope == Scope::Workspace && limit.per_user && limit.dimension.is_spend();
        if limit.max_grant.is_some() && (!is_of_each_member || limit.model.is_some() || limit.provider.is_some()) {
            let help = "grants raise a budget of a workspace that has `per_user: true`, and names no model or provider";
            self.error(place.get("max_grant"), "no grant can raise this limit", help);
        }
        limit
    }

    fn patterns(&mut self, one: &str, list: &str, place: Place<'_>) {
        if place.is_set(one) && place.texts(list).next().is_some() {
            self.error(place.get(list), "both one name and a list", "move the name into the list");
        }
        for (pattern, at) in place.texts(list) {
            if pattern.contains(',') {
                self.error(at, "a pattern with a comma", "make each pattern an item of the list");
            }
        }
    }
}

/// One percentage, or a list of them.
struct Percentages(BTreeSet<u8>);

impl<'de> Deserialize<'de> for Percentages {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either;

        impl<'de> Visitor<'de> for Either {
            type Value = BTreeSet<u8>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a percentage such as `80`, or a list such as `[50, 80]`")
            }

            fn visit_u64<E: de::Error>(self, number: u64) -> Result<Self::Value, E> {
                Ok([u8::try_from(number).map_err(|_| E::invalid_value(de::Unexpected::Unsigned(number), &self))?].into())
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Self::Value, E> {
                Ok([text.parse().map_err(|_| E::invalid_value(de::Unexpected::Str(text), &self))?].into())
            }

            fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Self::Value, A::Error> {
                Deserialize::deserialize(SeqAccessDeserializer::new(items))
            }
        }

        deserializer.deserialize_any(Either).map(Self)
    }
}

impl JsonSchema for Percentages {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Percentages".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        schemars::json_schema!({ "anyOf": [generator.subschema_for::<u8>(), generator.subschema_for::<Vec<u8>>()] })
    }
}

/// A name of the IANA database, such as `Europe/Berlin`.
#[derive(Deserialize, JsonSchema)]
#[serde(transparent)]
pub(super) struct Zone(String);

impl Convert<TimeZone> for Zone {
    fn convert(self) -> Result<TimeZone, String> {
        let Self(name) = self;
        name.parse().map_err(|_| format!("`{name}` is not a time zone\nwrite a name of the IANA database, such as `America/New_York`"))
    }
}

/// US dollars, read as micro-dollars.
#[derive(Deserialize, JsonSchema)]
#[serde(transparent)]
pub(crate) struct Dollars(Decimal);

impl Convert<u64> for Dollars {
    fn convert(self) -> Result<u64, String> {
        let Self(Decimal(text)) = self;
        let picodollars = Money::parse_usd(&text).ok().map(Money::picodollars).filter(|picodollars| picodollars % 1_000_000 == 0);
        picodollars
            .and_then(|picodollars| u64::try_from(picodollars / 1_000_000).ok())
            .ok_or_else(|| format!("`{text}` is not an amount of US dollars\nwrite a number with at most six decimals, such as `12.50`"))
    }
}
