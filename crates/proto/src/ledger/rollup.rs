//! Converts usage totals to and from protobuf.

use std::sync::Arc;

use tidegate_ledger::{Facets, Money, Period, Row, UsageTotals};

use super::money;
use crate::v1;

/// The counts alone.
impl From<&UsageTotals> for v1::RollupRow {
    fn from(totals: &UsageTotals) -> Self {
        let amount = |amount: Money| (amount != Money::ZERO).then(|| amount.into());
        let buckets = totals.first_token.iter().rposition(|count| *count != 0).map_or(0, |last| last + 1);
        Self {
            requests: totals.requests,
            failed: totals.failed,
            cancelled: totals.cancelled,
            cut: totals.cut,
            client_errors: totals.client_errors,
            unavailable: totals.unavailable,
            quantity: totals.quantity,
            own_key: totals.own_key,
            saved_by_retry: totals.saved_by_retry,
            prompt_tokens: totals.prompt_tokens,
            completion_tokens: totals.completion_tokens,
            reasoning_tokens: totals.reasoning_tokens,
            cached_tokens: totals.cached_tokens,
            cache_write_tokens: totals.cache_write_tokens,
            cost: amount(totals.cost),
            upstream: amount(totals.upstream),
            fee: amount(totals.fee),
            charged: amount(totals.charged),
            estimated: amount(totals.estimated),
            own_key_cost: amount(totals.own_key_cost),
            cache_savings: amount(totals.cache_savings),
            first_token: totals.first_token[..buckets].to_vec(),
            ..Self::default()
        }
    }
}

impl From<&v1::RollupRow> for UsageTotals {
    fn from(row: &v1::RollupRow) -> Self {
        Self {
            requests: row.requests,
            failed: row.failed,
            cancelled: row.cancelled,
            cut: row.cut,
            client_errors: row.client_errors,
            unavailable: row.unavailable,
            quantity: row.quantity,
            own_key: row.own_key,
            saved_by_retry: row.saved_by_retry,
            prompt_tokens: row.prompt_tokens,
            completion_tokens: row.completion_tokens,
            reasoning_tokens: row.reasoning_tokens,
            cached_tokens: row.cached_tokens,
            cache_write_tokens: row.cache_write_tokens,
            cost: money(row.cost.as_ref()),
            upstream: money(row.upstream.as_ref()),
            fee: money(row.fee.as_ref()),
            charged: money(row.charged.as_ref()),
            estimated: money(row.estimated.as_ref()),
            own_key_cost: money(row.own_key_cost.as_ref()),
            cache_savings: money(row.cache_savings.as_ref()),
            first_token: std::array::from_fn(|bucket| row.first_token.get(bucket).copied().unwrap_or(0)),
        }
    }
}

impl From<&Row> for v1::RollupRow {
    fn from(row: &Row) -> Self {
        let facets = &row.facets;
        Self {
            period: v1::RollupPeriod::from(row.period).into(),
            number: row.period.number(),
            model: facets.model.to_string(),
            provider: facets.provider.to_string(),
            endpoint: facets.endpoint.to_string(),
            key: facets.key.to_string(),
            organisation: facets.organisation.to_string(),
            workspace: facets.workspace.to_string(),
            app: facets.app.to_string(),
            region: facets.region.to_string(),
            user: facets.user.to_string(),
            tags: facets.tags.to_string(),
            item: facets.item.to_string(),
            credential: facets.credential.to_string(),
            requested: facets.requested.to_string(),
            month: facets.month.to_string(),
            ..Self::from(&row.totals)
        }
    }
}

impl From<&v1::RollupRow> for Row {
    fn from(row: &v1::RollupRow) -> Self {
        let shared = |text: &str| if text.is_empty() { Arc::default() } else { Arc::<str>::from(text) };
        Self {
            period: row.period().numbered(row.number),
            facets: Facets {
                model: shared(&row.model),
                provider: shared(&row.provider),
                endpoint: shared(&row.endpoint),
                key: shared(&row.key),
                organisation: shared(&row.organisation),
                workspace: shared(&row.workspace),
                app: shared(&row.app),
                region: shared(&row.region),
                user: shared(&row.user),
                tags: shared(&row.tags),
                item: shared(&row.item),
                credential: shared(&row.credential),
                requested: shared(&row.requested),
                month: shared(&row.month),
            },
            totals: row.into(),
        }
    }
}

impl From<Period> for v1::RollupPeriod {
    fn from(period: Period) -> Self {
        match period {
            Period::Total => Self::Total,
            Period::Hour(_) => Self::Hour,
            Period::Day(_) => Self::Day,
        }
    }
}

impl v1::RollupPeriod {
    /// The hour or day of this number, or all time.
    pub fn numbered(self, number: u32) -> Period {
        match self {
            Self::Total => Period::Total,
            Self::Hour => Period::Hour(number),
            Self::Day => Period::Day(number),
        }
    }
}
