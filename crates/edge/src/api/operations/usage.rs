//! Usage totals: those of the region if it has a ledger, else those of this edge.

use tidegate_admin::read::{UsagePeriod, UsageQuery, UsageReport, UsageScope};
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::Period;

use crate::shared::Shared;

pub(super) async fn report(shared: &Shared, query: &UsageQuery) -> Result<UsageReport> {
    let (filter, is_hourly) = (&query.filter, query.period == UsagePeriod::Hour);
    let Some(region) = shared.totals.region().filter(|_| query.scope == UsageScope::Region) else {
        let rows = if is_hourly { shared.ledger.rollups().hours(filter) } else { shared.ledger.rollups().days(filter) };
        return Ok(UsageReport::new(query, &shared.region, UsageScope::Edge, rows));
    };
    let (now, retention) = (shared.clock.unix_millis(), shared.config.ledger.retention);
    let (this, kept) = match query.period {
        UsagePeriod::Hour => (Period::hour_of(now).number(), retention.hours),
        UsagePeriod::Day | UsagePeriod::All => (Period::day_of(now).number(), retention.days),
    };
    let last = if filter.until == 0 { this } else { this.min(filter.until.saturating_sub(1)) };
    let periods = filter.from.max(this.saturating_sub(kept))..=last;
    let periods: Vec<Period> = periods.map(if is_hourly { Period::Hour } else { Period::Day }).collect();
    let rows = region.everybody(filter, &periods).await.map_err(|error| {
        AdminError::unavailable("store_unavailable", format!("{error}; `scope=edge` asks for what this edge alone has served"))
    })?;
    Ok(UsageReport::new(query, &shared.region, UsageScope::Region, rows))
}
