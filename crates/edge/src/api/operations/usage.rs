//! Usage totals: those of the region if it has a ledger, else those of this edge.

use std::io;
use std::sync::Arc;

use tidegate_admin::read::{Spender, UsagePage, UsagePeriod, UsageQuery, UsageReport, UsageScope};
use tidegate_admin::{AdminError, Result};
use tidegate_history::totals::{Question, Series};
use tidegate_ledger::{Facet, Filter, Period, Row};

use crate::shared::Shared;

pub(super) async fn report(shared: &Shared, query: &UsageQuery) -> Result<UsageReport> {
    if query.by_person && shared.config.control.is_some() {
        return Err(AdminError::bad_request("only control nodes have totals per person"));
    }
    let (scope, rows) = rows(shared, &query.with_keys()).await?;
    let mut page = UsagePage::new(query, usize::MAX);
    page.add(rows, Spender::of_token);
    let keys = shared.access.keys.load_full();
    let key_names = page.keys().into_iter().filter_map(|id| Some((id.clone(), keys.by_id(&id)?.name.to_string()))).collect();
    Ok(page.into_report(&shared.region, scope, &key_names).with_deleted(deleted_before(shared, query)?))
}

/// The first period that is kept, if the query's result may lack deleted usage from before it.
pub(super) fn deleted_before(shared: &Shared, query: &UsageQuery) -> Result<Option<Period>> {
    let mut question = question_of(query);
    // Redis has no monthly totals, and keeps hours and days as long as this edge does.
    question.by_period |= query.scope == UsageScope::Region && shared.spend.totals.region().is_some();
    shared.spend.ledger.totals().deleted_before(&question, shared.clock.unix_millis()).map_err(unreadable)
}

/// The rows that pass the query's filter, not yet grouped, and whose they are.
pub(super) async fn rows(shared: &Shared, query: &UsageQuery) -> Result<(UsageScope, Vec<Row>)> {
    if query.is_of_end_users() {
        return Err(AdminError::bad_request("only control nodes have totals per end user"));
    }
    let keys = shared.access.keys.load_full();
    let key_name = |id: &str| keys.by_id(id).map(|key| key.name.to_string());
    // A name may stand for several keys, so rows are filtered by key afterwards.
    let is_wanted = |row: &Row| {
        query.filter.key.as_deref().is_none_or(|key| *row.facets.key == *key || key_name(&row.facets.key).is_some_and(|name| name == key))
    };
    let wanted = |rows: Vec<Row>| rows.into_iter().filter(is_wanted).collect();
    let filter = &Filter { key: query.filter.key.clone().filter(|key| keys.by_id(key).is_some()), ..query.filter.clone() };
    let is_hourly = query.period == UsagePeriod::Hour;
    let Some(region) = shared.spend.totals.region().filter(|_| query.scope == UsageScope::Region) else {
        let mut question = Question { filter: filter.clone(), ..question_of(query) };
        question.by.extend(query.filter.key.is_some().then_some(Facet::Key));
        let totals = Arc::clone(shared.spend.ledger.totals());
        let now_ms = shared.clock.unix_millis();
        let rows = tidegate_runtime::spawn_blocking(move || totals.query(&question, now_ms)).await.map_err(io::Error::other);
        return Ok((UsageScope::Edge, wanted(rows.flatten().map_err(unreadable)?)));
    };
    let now = shared.clock.unix_millis();
    let retention = shared.spend.ledger.totals().retention();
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
    Ok((UsageScope::Region, wanted(rows)))
}

fn question_of(query: &UsageQuery) -> Question {
    let series = if query.period == UsagePeriod::Hour { Series::Hours } else { Series::Days };
    Question { series, filter: query.filter.clone(), by: query.by.clone(), by_period: query.period != UsagePeriod::All }
}

fn unreadable(error: io::Error) -> AdminError {
    AdminError::unavailable("store_unavailable", format!("cannot read this edge's usage totals: {error}"))
}
