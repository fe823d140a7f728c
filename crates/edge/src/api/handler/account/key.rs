//! `GET /key`: what the calling key may do and has used.

use std::sync::Arc;

use schemars::JsonSchema;
use serde::Serialize;
use tidegate_admin::read::UsageScope;
use tidegate_ledger::{Filter, Money, Period as SumPeriod, Row, UnixMillis, UsageTotals};
use tidegate_proto::v1::{RollupPeriod, UsageQuestion};
use tidegate_quota::{Dimension, Funding, Limit, Period, Remaining, Scope, StoreDown, Window};
use tidegate_routing::ModelIndex;

use super::last_rejection::{self, RejectionSearch};
use super::{Reading, UsageCoverage, of_key, totals};
use crate::active_config::auth::{Principal, Restrictions};
use crate::active_config::state::RoutingState;
use crate::api::handler::{Data, json_response};
use crate::error::EdgeError;
use crate::net::reply::Reply;
use crate::pipeline::user::{end_user, own_account};
use crate::shared::Shared;

/// An API key in OpenRouter's fields. Amounts are US dollars.
#[derive(Serialize, JsonSchema)]
pub(in crate::api::handler) struct Key<'a> {
    label: &'a str,
    name: &'a str,
    hash: String,
    disabled: bool,
    /// The key's own budget.
    #[schemars(with = "Option<f64>")]
    limit: Option<Money>,
    #[schemars(with = "Option<f64>")]
    limit_remaining: Option<Money>,
    limit_reset: Option<Reset>,
    include_byok_in_limit: bool,
    #[serde(flatten)]
    usage: KeyUsage,
    is_free_tier: bool,
    is_management_key: bool,
    is_provisioning_key: bool,
    creator_user_id: Option<&'a str>,
    organization_id: Option<&'a str>,
    workspace_id: Option<&'a str>,
    effective_budget: (),
    budgets: [(); 0],
    allowed_data_regions: &'a [String],
    free_model_daily_requests: FreeRequests,
    expires_at: Option<String>,
    allowed_models: Vec<String>,
    rate_limit: RateLimit,
    tidegate: KeyDetails<'a>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Reset {
    Daily,
    Weekly,
    Monthly,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api::handler) struct KeyUsage {
    #[schemars(with = "f64")]
    usage: Money,
    #[schemars(with = "f64")]
    usage_daily: Money,
    #[schemars(with = "f64")]
    usage_weekly: Money,
    #[schemars(with = "f64")]
    usage_monthly: Money,
    #[schemars(with = "f64")]
    byok_usage: Money,
    #[schemars(with = "f64")]
    byok_usage_daily: Money,
    #[schemars(with = "f64")]
    byok_usage_weekly: Money,
    #[schemars(with = "f64")]
    byok_usage_monthly: Money,
}

#[derive(Serialize, JsonSchema)]
struct FreeRequests {
    limit: u64,
    remaining: u64,
    used: u64,
}

#[derive(Serialize, JsonSchema)]
struct RateLimit {
    /// -1 without a limit.
    requests: i64,
    interval: &'static str,
    note: &'static str,
}

#[derive(Serialize, JsonSchema)]
struct KeyDetails<'a> {
    #[serde(flatten)]
    coverage: Option<UsageCoverage>,
    /// For a token or a personal key: the e-mail address or name of its person.
    person: Option<String>,
    /// Whom to ask about budgets.
    budget_contact: Option<&'a str>,
    /// Only with `last_rejection=true`.
    #[serde(flatten)]
    rejection: Option<RejectionSearch>,
    restricts_models: bool,
    zdr: bool,
    /// The least that is left of any budget which counts all requests.
    #[schemars(with = "Option<f64>")]
    spend_remaining: Option<Money>,
    /// Every limit that applies to the key. Null while the quota store does not respond.
    limits: Option<Vec<LimitUse<'a>>>,
    #[schemars(with = "Option<String>")]
    on_store_down: Option<StoreDown>,
    stores_content: bool,
}

#[derive(Serialize, JsonSchema)]
struct LimitUse<'a> {
    scope: &'static str,
    dimension: &'static str,
    model: Option<&'a str>,
    provider: Option<&'a str>,
    limit: Amount,
    used: Amount,
    remaining: Amount,
    resets_at: Option<String>,
    shadow: bool,
    of_person: bool,
    per_user: bool,
    prepaid: bool,
}

/// US dollars for a budget, and a count for any other limit.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
enum Amount {
    Usd(#[schemars(with = "f64")] Money),
    Count(u64),
}

/// Describes the calling key in OpenRouter's fields; every limit with its use stands in `tidegate`.
pub(super) async fn current(reading: &Reading<'_>, principal: &Arc<Principal>) -> Result<Reply, EdgeError> {
    let shared = reading.shared;
    let now_ms = shared.clock.unix_millis();
    let used = Used::read(shared, principal, now_ms).await?;
    let mut account = principal.account();
    let user = end_user(&account, reading.fields, None);
    // A person's counters learn what was spent before a restart at their first request, which may be this one.
    if principal.is_person() || user.is_some() {
        let own = Box::pin(own_account(shared, reading.state, principal, &account, user.as_deref())).await?;
        account = own.unwrap_or(account);
    }
    let preferences = &account.restrictions.preferences;
    // A store that gives no response leaves out what is left; what was used comes from the ledger.
    let limits = match &account.limits {
        Some(limits) => {
            let gate = shared.spend.quotas.gate();
            gate.refresh_credits(limits).await;
            gate.snapshot(limits, limits.select_all()).await.ok().map(|snapshot| snapshot.limits)
        }
        None => Some(Vec::new()),
    };
    let configured: Vec<&Limit> = match &account.limits {
        Some(limits) => limits.buckets(limits.select_all()).map(|bucket| &bucket.limit).collect(),
        None => Vec::new(),
    };
    let left = |limit: &Limit| limits.as_ref()?.iter().find(|one| one.bucket.limit == *limit).map(|one| one.remaining);
    let of_key_itself = |limit: &&&Limit| limit.scope == Scope::Key && limit.model.is_none() && limit.provider.is_none() && !limit.shadow;
    let spend = configured.iter().filter(of_key_itself).find(|limit| limit.dimension.is_spend());
    let per_minute = configured.iter().filter(of_key_itself).find(|limit| limit.dimension == Dimension::RequestsPerMinute);
    let free = configured.iter().find(|limit| limit.dimension == Dimension::FreeRequestsPerDay);
    let free_left = free.and_then(|limit| left(limit)).map(|left| u64::try_from(left).unwrap_or(0));
    let rejection = match reading.query.get("last_rejection").as_deref() {
        Some("true") => Some(Box::pin(last_rejection::find(shared, principal)).await),
        _ => None,
    };
    let key = Key {
        label: &principal.name,
        name: &principal.name,
        hash: principal.hash(),
        disabled: false,
        limit: spend.map(|limit| usd(limit.amount)),
        limit_remaining: spend.and_then(|limit| left(limit)).map(|left| usd(u64::try_from(left).unwrap_or(0))),
        limit_reset: spend.and_then(|limit| reset(limit.dimension)),
        include_byok_in_limit: false,
        usage: used.amounts(),
        is_free_tier: false,
        is_management_key: principal.management,
        is_provisioning_key: principal.management,
        creator_user_id: principal.person.as_ref().filter(|_| principal.is_personal_key).map(|person| person.id.as_str()),
        organization_id: account.organisation.as_deref(),
        workspace_id: account.workspace.as_deref(),
        effective_budget: (),
        budgets: [],
        allowed_data_regions: &preferences.data_regions,
        free_model_daily_requests: FreeRequests {
            limit: free.map_or(0, |limit| limit.amount),
            remaining: free_left.unwrap_or(0),
            used: free.map_or(0, |limit| limit.amount.saturating_sub(free_left.unwrap_or(limit.amount))),
        },
        expires_at: (principal.expires_at != 0).then(|| UnixMillis(principal.expires_at.saturating_mul(1000)).to_string()),
        allowed_models: allowed_models(&account.restrictions, reading.state),
        rate_limit: match per_minute {
            Some(limit) => {
                RateLimit { requests: limit.amount.try_into().unwrap_or(i64::MAX), interval: "1m", note: "Requests per minute." }
            }
            None => RateLimit { requests: -1, interval: "10s", note: "No limit is set." },
        },
        tidegate: KeyDetails {
            coverage: used.scope.map(|usage_scope| UsageCoverage { usage_scope }),
            person: reading.state.person_name(principal),
            budget_contact: account.rules.as_ref().and_then(|rules| rules.contact(Scope::Key)),
            rejection,
            restricts_models: account.restrictions.limits_models(),
            zdr: preferences.zdr,
            spend_remaining: limits.as_deref().and_then(spend_remaining),
            limits: limits.as_ref().map(|limits| limits.iter().map(|limit| shown(limit, now_ms)).collect()),
            on_store_down: account.limits.as_ref().map(|limits| limits.on_store_down()),
            stores_content: principal.stores_content() && shared.records.content.is_on(),
        },
    };
    Ok(json_response(&Data { data: key }))
}

/// A single list as it was written; of several, the models, names and classes that all of them allow.
fn allowed_models(restrictions: &Restrictions, state: &RoutingState) -> Vec<String> {
    if let Some(list) = restrictions.only_list() {
        return list.entries().to_vec();
    }
    if !restrictions.limits_models() {
        return Vec::new();
    }
    let models = (0..).map(ModelIndex::new).take(state.models().len()).flat_map(|index| restrictions.usable_names(&state.snapshot, index));
    let classes = state.config.policies.classes.iter().filter_map(|(name, members)| {
        let class = format!("auto/{name}");
        let mut members = members.iter().filter_map(|slug| state.snapshot.model(slug));
        members.any(|model| restrictions.allows_in_class(&state.snapshot, model, &class)).then_some(class)
    });
    models.map(str::to_owned).chain(classes).collect()
}

/// The least that is left of any budget which counts all requests, at any level.
fn spend_remaining(limits: &[Remaining]) -> Option<Money> {
    let counts_all = |limit: &Limit| {
        limit.dimension.is_spend()
            && [&limit.model, &limit.provider].iter().all(|only| only.as_deref().is_none_or(|only| only == "*"))
            && !limit.shadow
    };
    let least = limits.iter().filter(|one| counts_all(&one.bucket.limit)).map(|one| one.remaining).min()?;
    Some(usd(u64::try_from(least).unwrap_or(0)))
}

/// What a key has used, by period.
#[derive(Default)]
pub(in crate::api::handler) struct Used {
    pub(in crate::api::handler) total: UsageTotals,
    pub(in crate::api::handler) day: UsageTotals,
    pub(in crate::api::handler) week: UsageTotals,
    pub(in crate::api::handler) month: UsageTotals,
    /// Whose requests these count; `None` when nothing was read.
    pub(in crate::api::handler) scope: Option<UsageScope>,
}

impl Used {
    pub(in crate::api::handler) async fn read(shared: &Shared, principal: &Principal, now_ms: u64) -> Result<Self, EdgeError> {
        let since = |window| SumPeriod::day_of(Period::containing(now_ms * 1_000, window, 0).start / 1_000).number();
        let day = since(Window::Day);
        let week = since(Window::Week);
        let month = since(Window::Month);
        let filter = Filter { from: week.min(month), ..of_key(principal) };
        let used =
            totals(shared, principal, &[RollupPeriod::Day, RollupPeriod::Total].map(|period| UsageQuestion::new(period, &filter, &[])))
                .await?;
        let sum = |wanted: &dyn Fn(SumPeriod) -> bool| Row::sum(used.rows.iter().flatten().filter(|row| wanted(row.period)));
        let from = |first: u32| sum(&|period| matches!(period, SumPeriod::Day(number) if number >= first));
        let total = sum(&|period| period == SumPeriod::Total);
        Ok(Self { total, day: from(day), week: from(week), month: from(month), scope: Some(used.scope) })
    }

    pub(in crate::api::handler) fn amounts(&self) -> KeyUsage {
        KeyUsage {
            usage: self.total.charged,
            usage_daily: self.day.charged,
            usage_weekly: self.week.charged,
            usage_monthly: self.month.charged,
            byok_usage: self.total.own_key_cost,
            byok_usage_daily: self.day.own_key_cost,
            byok_usage_weekly: self.week.own_key_cost,
            byok_usage_monthly: self.month.own_key_cost,
        }
    }
}

/// One limit with its use.
fn shown(limit: &Remaining, now_ms: u64) -> LimitUse<'_> {
    let configured = &limit.bucket.limit;
    let money = configured.dimension.is_spend();
    let amount = |value: u64| if money { Amount::Usd(usd(value)) } else { Amount::Count(value) };
    LimitUse {
        scope: configured.scope.as_str(),
        dimension: configured.dimension.as_str(),
        model: configured.model.as_deref(),
        provider: configured.provider.as_deref(),
        limit: amount(configured.amount),
        used: amount(limit.used.saturating_add(limit.bucket.spent_elsewhere(now_ms * 1_000))),
        remaining: amount(u64::try_from(limit.remaining).unwrap_or(0)),
        resets_at: limit.reset_after.map(|after| UnixMillis(now_ms.saturating_add(after / 1_000)).to_string()),
        shadow: configured.shadow,
        of_person: configured.of_person,
        per_user: configured.per_user,
        prepaid: money && configured.funding == Funding::Prepaid,
    }
}

fn usd(micro_dollars: u64) -> Money {
    Money::from_picodollars(i128::from(micro_dollars) * 1_000_000)
}

fn reset(dimension: Dimension) -> Option<Reset> {
    match dimension {
        Dimension::Spend(Window::Day) => Some(Reset::Daily),
        Dimension::Spend(Window::Week) => Some(Reset::Weekly),
        Dimension::Spend(Window::Month) => Some(Reset::Monthly),
        _ => None,
    }
}
