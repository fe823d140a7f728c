//! Admin routes for prepaid credits: top-ups, and the statement of a month.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use http::StatusCode;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use tidegate_admin::api::requests::NewCreditEntry;
use tidegate_admin::api::{CreditBalance, CreditEntryAdded, CreditEntryList, CreditEntryView, CreditStatement};
use tidegate_admin::{AdminError, Json, Query, Result};
use tidegate_history::totals::{Question, Series};
use tidegate_ledger::{Facet, Filter, Money, Row, UnixMillis, UsageTotals};
use tidegate_proto::v1::{CreditEntry, TopUp, command};
use tidegate_proto::{FeatureLevel, Kind};
use tidegate_quota::{LocalMonth, Month, TimeZone};
use tidegate_spec::replicated::shared_limits;

use super::Admin;
use super::request::{Consistency, Write};
use super::validation::Secrets;
use crate::log::state::{Id, State, invoiced_by, usd};

pub(super) async fn add(admin: Admin, Write(context, body): Write<NewCreditEntry>) -> Result<Json<CreditEntryAdded>> {
    let NewCreditEntry { organisation, id, amount_usd, note, ends_prepayment, .. } = body;
    let micro_dollars = if ends_prepayment && amount_usd.is_null() { 0 } else { micro_dollars(&amount_usd)? };
    let state = admin.read(context.consistency).await?;
    let organisation = organisation.trim().to_owned();
    let id = state.credit_entries().spelling_of(&organisation, &id).to_owned();
    let is_new = state.get(Kind::Organisation, &organisation).is_some() && state.credit_entries().get(&organisation, &id).is_none();
    let begins = is_new && micro_dollars > 0 && !state.is_prepaid(&organisation);
    if begins {
        // It becomes prepaid, which its limits may rule out.
        let changes = [(Id::new(Kind::TopUps, &organisation), Some("{}".into()))].into();
        admin.check(admin.connected().await.proposal(state.newest(), &changes, &Secrets::new())).await?;
    }
    let charged = if begins || ends_prepayment { charged_ever(&admin, &organisation).await? } else { Money::ZERO };
    let charged_micro_dollars = charged.micro_dollars_rounded_up().max(0).cast_unsigned();
    if (charged_micro_dollars > 0 || ends_prepayment) && state.feature_level() < FeatureLevel::V8 {
        let message = format!("`{organisation}` can change between invoices and credits once the upgrade is finalized");
        return Err(AdminError::new(StatusCode::CONFLICT, "feature_level", message));
    }
    let top_up = TopUp { organisation: organisation.clone(), id: id.clone(), micro_dollars, note, charged_micro_dollars, ends_prepayment };
    let applied = admin.write(&context, command::Body::TopUp(top_up)).await?;
    let state = admin.read(context.consistency).await?;
    Ok(Json(CreditEntryAdded {
        entry: state.credit_entries().get(&organisation, &id).map(view).unwrap_or_default(),
        replayed: applied.replayed || applied.changed == 0,
        purchased_usd: usd(state.purchased(&organisation).unwrap_or(0)).to_string(),
        organisation,
    }))
}

/// By then, edges have reported the requests that ended before the call.
const USAGE_ARRIVES: Duration = Duration::from_secs(3);

/// All that an organization has been charged. Nothing on a node without a disk, which has no totals.
async fn charged_ever(admin: &Admin, organisation: &str) -> Result<Money> {
    let Some(usage) = &admin.parts.usage else { return Ok(Money::ZERO) };
    tokio::time::sleep(USAGE_ARRIVES).await;
    let now_ms = admin.parts.clock.unix_millis();
    let filter = Filter { organisation: Some(organisation.to_owned()), ..Filter::default() };
    let question = Question { series: Series::Lifetime, filter, by: Vec::new(), by_period: false };
    let results = usage.report(move |store| Ok(store.query(&[question], &[], now_ms)?.0)).await?;
    Ok(Row::sum(results.iter().flatten()).charged)
}

fn micro_dollars(amount: &Value) -> Result<i64> {
    let text = amount.as_str().map_or_else(|| amount.to_string(), |text| text.trim().to_owned());
    let (sign, digits) = text.strip_prefix('-').map_or((1, &*text), |digits| (-1, digits));
    let picodollars = Money::parse_usd(digits).ok().map(Money::picodollars).filter(|amount| *amount > 0 && amount % 1_000_000 == 0);
    picodollars.and_then(|amount| i64::try_from(sign * amount / 1_000_000).ok()).ok_or_else(|| {
        AdminError::bad_request("the amount must be US dollars with at most six decimals, and not 0: write `25.50`, or `-5` for a refund")
    })
}

fn view(entry: &CreditEntry) -> CreditEntryView {
    CreditEntryView {
        id: Some(entry.id.clone()).filter(|id| !id.is_empty()),
        amount_usd: usd(entry.micro_dollars).to_string(),
        ends_prepayment: entry.ends_prepayment,
        note: entry.note.clone(),
        actor: entry.actor.clone(),
        time_ms: entry.time_ms,
        revision: entry.index,
    }
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct EntriesQuery {
    #[serde(alias = "organization")]
    #[schemars(required)]
    organisation: Option<String>,
    /// Only entries older than this revision.
    before: Option<u64>,
    /// The page size: 100 by default, at most 1,000.
    limit: Option<usize>,
}

pub(super) async fn entries(admin: Admin, consistency: Consistency, Query(query): Query<EntriesQuery>) -> Result<Json<CreditEntryList>> {
    let organisation = query.organisation.ok_or_else(|| AdminError::bad_request("say whose: `?organisation=NAME`"))?;
    let state = admin.read(consistency).await?;
    expect_known(&state, &organisation)?;
    let mut older = state.credit_entries().of(&organisation).rev().filter(|entry| query.before.is_none_or(|before| entry.index < before));
    let entries: Vec<_> = older.by_ref().take(query.limit.unwrap_or(100).clamp(1, 1_000)).map(view).collect();
    let next = older.next().and(entries.last()).map(|entry| entry.revision);
    let purchased_usd = usd(state.purchased(&organisation).unwrap_or(0)).to_string();
    Ok(Json(CreditEntryList { organisation: organisation.clone(), purchased_usd, entries, next }))
}

fn expect_known(state: &State, organisation: &str) -> Result<()> {
    let is_known = state.get(Kind::Organisation, organisation).is_some() || state.credit_entries().of(organisation).next().is_some();
    if is_known { Ok(()) } else { Err(AdminError::not_found(format!("there is no organization `{organisation}`"))) }
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct StatementQuery {
    /// Such as `2027-01`. Default: the present one.
    month: Option<String>,
    /// Default: all that are or have been prepaid.
    #[serde(alias = "organization")]
    organisation: Option<String>,
}

pub(super) async fn statement(
    admin: Admin,
    consistency: Consistency,
    Query(query): Query<StatementQuery>,
) -> Result<Json<CreditStatement>> {
    let now_ms = admin.parts.clock.unix_millis();
    let state = admin.read(consistency).await?;
    let defaults = state.get(Kind::Defaults, "mesh").map(|defaults| shared_limits(Kind::Defaults, &defaults.body));
    let zone = defaults.and_then(|defaults| defaults.time_zone).unwrap_or(TimeZone::UTC);
    let present = Month::containing(now_ms, zone);
    let asked = query.month.map_or(Some(present), |text| Month::parse(&text)).filter(|month| *month <= present);
    let asked = asked.ok_or_else(|| AdminError::bad_request("`month` must be a month that has begun, such as `2026-11`"))?;
    let month = asked.to_string();
    if let Some(organisation) = &query.organisation {
        expect_known(&state, organisation)?;
    }
    let all = state.newest().of_kind(Kind::Organisation).map(|(id, _)| id.name());
    let prepaid: Vec<(&str, i64)> = all
        .filter(|name| query.organisation.as_deref().is_none_or(|wanted| wanted == *name))
        .filter_map(|name| Some((name, state.purchased(name)?)))
        .collect();
    if prepaid.is_empty() {
        return Ok(Json(CreditStatement { month, organisations: Vec::new() }));
    }
    let Charges { ever, within, after, zones } = usage(&admin, query.organisation.clone(), asked, now_ms).await?;
    // A month ends in the time zone that its usage has, so that the next one opens with its balance.
    let end_of = |month: Month| month.span_ms(zones.get(&month).copied().unwrap_or(zone)).end;
    let span = end_of(asked.before())..end_of(asked);
    let balance = |(name, purchased): (&str, i64)| {
        let [ever, within, after] = [&ever, &within, &after].map(|totals| totals.get(name).copied().unwrap_or_default());
        let (purchased_before, opening) = standing_at(&state, name, purchased, span.start, ever.charged - after.charged - within.charged);
        let (purchased_after, closing) = standing_at(&state, name, purchased, span.end, ever.charged - after.charged);
        let purchases = purchased_after - purchased_before;
        let invoiced = closing + within.charged - opening - purchases;
        CreditBalance {
            organisation: name.to_owned(),
            opening_usd: opening.to_string(),
            purchases_usd: purchases.to_string(),
            usage_usd: (within.charged - within.fee).to_string(),
            fee_usd: within.fee.to_string(),
            invoiced_usd: (invoiced != Money::ZERO).then(|| invoiced.to_string()),
            closing_usd: closing.to_string(),
        }
    };
    Ok(Json(CreditStatement { month, organisations: prepaid.into_iter().map(balance).collect() }))
}

/// What an organization had purchased before a time, and its balance then. It has `purchased` so much now, and had been `charged` so much by then.
fn standing_at(state: &State, name: &str, purchased: i64, at_ms: u64, charged: Money) -> (Money, Money) {
    let top_ups = state.top_ups(name).unwrap_or_default();
    // An entry that has returned after a restore may follow later ones.
    let later = || state.credit_entries().of(name).filter(|entry| entry.time_ms >= at_ms);
    let purchased = usd(purchased - later().map(|entry| entry.micro_dollars).sum::<i64>());
    let invoiced = usd(top_ups.invoiced_micro_dollars - later().map(invoiced_by).sum::<i64>());
    let next_change = later().find(|entry| entry.ends_prepayment || entry.charged_micro_dollars > 0);
    let was_prepaid = next_change.map_or(!top_ups.has_ended, |entry| entry.ends_prepayment);
    (purchased, purchased + invoiced - if was_prepaid { charged } else { Money::ZERO })
}

/// The usage of organizations: of all time, within a month, and after it.
#[derive(Default)]
struct Charges {
    ever: HashMap<String, UsageTotals>,
    within: HashMap<String, UsageTotals>,
    after: HashMap<String, UsageTotals>,
    /// The time zone of each month that has usage. If it was set during a month, that is the new one.
    zones: BTreeMap<Month, TimeZone>,
}

async fn usage(admin: &Admin, organisation: Option<String>, month: Month, now_ms: u64) -> Result<Charges> {
    let question = |series, from, until| {
        let filter = Filter { organisation: organisation.clone(), from, until, ..Filter::default() };
        Question { series, filter, by: vec![Facet::Organisation, Facet::Month], by_period: false }
    };
    // In a time zone, a month has usage in its neighbors of UTC. The last question has no end.
    let in_utc = [month, month.before(), month.after(), month.after().after()];
    let of_month = |one: Month| question(Series::Days, one.days().start, if one == in_utc[3] { 0 } else { one.days().end });
    let questions: Vec<Question> = in_utc.into_iter().map(of_month).chain([question(Series::Lifetime, 0, 0)]).collect();
    let read = super::usage::store(admin)?
        .report(move |store| Ok((store.totals()?.deleted_before(&questions[0], now_ms)?, store.query(&questions, &[], now_ms)?.0)));
    let (deleted_before, mut results) = read.await?;
    if let Some(first) = deleted_before {
        let message = format!("the usage before {} was deleted: choose a later month", UnixMillis(first.begins_ms()).date());
        return Err(AdminError::new(StatusCode::UNPROCESSABLE_ENTITY, "too_old", message));
    }

    let mut charges = Charges::default();
    let add =
        |sums: &mut HashMap<String, UsageTotals>, row: &Row| *sums.entry(row.facets.organisation.to_string()).or_default() += row.totals;
    for row in results.pop().unwrap_or_default() {
        add(&mut charges.ever, &row);
    }
    for (in_utc, rows) in in_utc.into_iter().zip(results) {
        for row in rows {
            let local = LocalMonth::of_usage(&row.facets.month, in_utc);
            if local.month == month {
                add(&mut charges.within, &row);
            } else if local.month > month {
                add(&mut charges.after, &row);
            }
            if row.totals.requests > 0 && (local.zone != TimeZone::UTC || !charges.zones.contains_key(&local.month)) {
                charges.zones.insert(local.month, local.zone);
            }
        }
    }
    Ok(charges)
}
