//! The Budgets page: what is left of each spend limit, and when it will run out.
//!
//! A company may have 100,000 counters, and each is a call to the store that enforces limits. So the usage totals rank them, and a page reads only
//! the fullest, the active and those that it shows.

mod estimate;
mod file;
mod list;
pub(super) mod own;
pub(super) mod spent;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use axum::response::Response;
use foldhash::HashMap;
use maud::html;
use serde::Serialize;
use serde_json::Value;
use tidegate_admin::Result;
use tidegate_admin::api::PolicyOutline;
use tidegate_admin::read::{Budget, Consumer};
use tidegate_ledger::{Facet, Money, UnixMillis};

use self::list::{Counter, Entry, Level, Place, SetOn};
use super::breakdown;
use super::fields::text;
use super::statement::Month;
use crate::access::Scope;
use crate::catalog::Catalog;
use crate::context::{Context, Format, Page};
use crate::data::Slice;
use crate::ui::{self, Paging};

/// One limit; or one region of it, where each region has the whole amount.
#[derive(Serialize)]
struct Row {
    owner: SetOn,
    name: Arc<str>,
    /// `day`, `week`, `month`, `total` or `prepaid`.
    period: &'static str,
    model: Option<Arc<str>>,
    provider: Option<Arc<str>>,
    /// Null for a limit that all regions share.
    counted_in: Option<Arc<str>>,
    /// Each user has the whole amount. See `users`.
    per_user: bool,
    shadow: bool,
    limit_micro_usd: u64,
    /// Spent, or reserved by running requests.
    used_micro_usd: u64,
    /// Its last request got 402, or that of one of its users.
    rejecting: bool,
    resets_at: Option<UnixMillis>,
    /// At the present rate. Null if it lasts until it resets, or there is no rate.
    runs_out_at: Option<UnixMillis>,
    /// For a limit per user: those who are closest to its end, the closest first.
    users: Vec<User>,
    /// How many users have spent some of it.
    user_count: usize,
    /// For a limit per user: the value of the parameter `limit` that lists all of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    /// The percentage of use from which it warns.
    warn_at: Option<u8>,
    /// All percentages at which it warns. `warn_at` is the lowest.
    thresholds: Vec<u8>,
    /// The receivers that get its alerts.
    alerts: Vec<String>,
    #[serde(skip)]
    is_per_edge: bool,
    #[serde(skip)]
    share: f64,
    #[serde(skip)]
    level: Level,
}

/// Somebody who has spent some of a limit per user.
#[derive(Serialize)]
struct User {
    /// That of a person, an end user, or a key that has neither.
    id: String,
    name: String,
    used_micro_usd: u64,
    /// With their grant.
    limit_micro_usd: u64,
    rejecting: bool,
}

/// By owner, and by region unless the limit is global: the average spend of a day.
type DailySpend = HashMap<(SetOn, Option<Arc<str>>), Money>;

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let catalog = cx.catalog()?;
    let mut entries = estimate::load(cx, &catalog).await;
    let chosen = cx.query.get("limit");
    if let Some(id) = chosen {
        entries.retain(|entry| entry.is_per_user() && entry.id() == id);
    }
    if cx.format()? == Format::Csv {
        return file::download(cx, entries).await;
    }

    let fullest = list::fullest(&entries, FULLEST);
    let is_counted = list::read_counters(cx, &mut entries, fullest).await;
    list::sort(&mut entries);
    let count = |level| entries.iter().filter(|entry| entry.level(cx.now_ms) == level).count();
    let counts = [entries.len(), count(Level::Near), count(Level::UsedUp)];

    // A page has either limits with their first users, or the users of one limit.
    let total = if chosen.is_some() { entries.first().map_or(0, |entry| entry.counters.len()) } else { entries.len() };
    let paging = Paging::new(cx.query.number("page")?, PAGE, total);
    let on_page = paging.skipped()..total.min(paging.skipped() + PAGE);
    let (shown, users) = if chosen.is_some() { (&mut entries[..], on_page) } else { (&mut entries[on_page], 0..LISTED_USERS) };
    if is_counted {
        let rest = list::uncounted(shown, &users);
        list::read_counters(cx, shown, rest).await;
    }
    let daily = cx.optional("Usage", daily_spend(cx, shown).await).unwrap_or_default();
    let limits: Vec<Vec<Row>> = shown.iter().map(|entry| rows(cx, &catalog, entry, &users, &daily)).collect();

    let own_keys = own::keys_of_viewer(cx, &catalog);
    let own = if own_keys.is_empty() || chosen.is_some() { None } else { Some(own::load(cx, own_keys).await) };
    let month = cx.optional("Usage", Month::containing(cx.now_ms).usage(cx, &Slice::days(&[])).await);
    let charged = month.map(|groups| breakdown::sum(groups.iter()).charged);
    let note = "From the counters that enforce the limits, so running requests count too. The forecast assumes the average rate of the period so far, or of the last 7 days for a total. The amount and the use of credits both include what was invoiced while the organization was not prepaid.";
    cx.respond_beside_csv(&Vec::from_iter(limits.iter().flatten()), || Page {
        title: "Budgets".into(),
        controls: view::new_budget(cx),
        body: html! {
            @if let Some(own) = &own { (own::card(cx, "Limits that apply to you", own)) }
            @if chosen.is_some() {
                section.card { (view::users(cx, limits.iter().flatten().next())) (paging.links(&cx.here())) }
            } @else if !limits.is_empty() {
                (view::tiles(counts, charged))
                section.card { (view::table(cx, &limits)) (paging.links(&cx.here())) p.note { (note) } }
            } @else if own.is_none() {
                section.card { (ui::empty("No budgets", "Give a key, workspace or organization a spend limit under Keys and teams, or in its `limits`.")) }
            }
        },
        ..Page::default()
    })
}

/// One for each place that counts the limit, the fullest first. `users` are the positions of those to name.
fn rows(cx: &Context<'_>, catalog: &Catalog, entry: &Entry, users: &Range<usize>, daily: &DailySpend) -> Vec<Row> {
    let limit = &entry.limit;
    let alerts = webhooks(cx, catalog, &entry.set_on);
    let row = |place: &Place| Row {
        owner: entry.set_on.clone(),
        name: Arc::clone(&entry.name),
        period: entry.period_name(),
        model: limit.model.clone(),
        provider: limit.provider.clone(),
        counted_in: place.name.clone(),
        per_user: entry.is_per_user(),
        shadow: limit.shadow,
        limit_micro_usd: entry.amount(),
        used_micro_usd: place.used(),
        rejecting: place.rejecting || (entry.is_per_user() && entry.counters.iter().any(Counter::is_rejecting)),
        resets_at: entry.period.as_ref().map(|period| UnixMillis(period.end)),
        runs_out_at: entry.runs_out(place, daily, cx.now_ms).map(UnixMillis),
        users: entry.counters.iter().take(users.end).skip(users.start).filter_map(|counter| user(cx, counter)).collect(),
        user_count: if entry.is_per_user() { entry.counters.len() } else { 0 },
        id: entry.is_per_user().then(|| entry.id()),
        warn_at: limit.warn_at,
        thresholds: limit.thresholds().collect(),
        alerts: alerts.clone(),
        is_per_edge: place.is_edge,
        share: entry.share(),
        level: entry.level(cx.now_ms),
    };
    entry.places(cx).iter().map(row).collect()
}

/// With their fullest place. `None` for a counter that is shared.
fn user(cx: &Context<'_>, counter: &Counter) -> Option<User> {
    let (id, name) = id_and_name(cx, counter.consumer.as_deref()?);
    let used_micro_usd = counter.places.iter().map(Place::used).max().unwrap_or_default();
    Some(User { id, name, used_micro_usd, limit_micro_usd: counter.amount, rejecting: counter.is_rejecting() })
}

/// Of an end user, a person, or a key that has neither.
fn id_and_name(cx: &Context<'_>, consumer: &Consumer) -> (String, String) {
    if let Some(user) = &consumer.end_user {
        return (user.clone(), user.clone());
    }
    if let Some(person) = cx.data.spender(&consumer.key) {
        return (person.id, person.name);
    }
    let name = cx.data.key(&consumer.key).map_or_else(|| consumer.key.clone(), |key| key.name);
    (consumer.key.clone(), format!("key {name}"))
}

/// Those of the owner and of the levels above it.
fn webhooks(cx: &Context<'_>, catalog: &Catalog, owner: &SetOn) -> Vec<String> {
    let mut all: BTreeSet<String> = catalog.policies.alerts.iter().cloned().collect();
    let (scope, policy) = match owner {
        SetOn::Organisation(name) => (Scope::of(Some(name), None), Value::Null),
        SetOn::Workspace(name) => (Scope::of(catalog.organisation_of(name), Some(name)), Value::Null),
        SetOn::Key(id) => cx.data.key(id).map(|key| (key.scope(), key.policy())).unwrap_or_default(),
        SetOn::Mapping(_) => {
            let mapping = owner.mapping(catalog);
            all.extend(mapping.iter().flat_map(|mapping| &mapping.alerts).cloned());
            (mapping.map(|mapping| catalog.scope_of(mapping)).unwrap_or_default(), Value::Null)
        }
    };
    all.extend(catalog.teams_of(scope.organisation.as_deref(), scope.workspace.as_deref()).flat_map(|team| &team.alerts).cloned());
    all.extend(PolicyOutline::of(&policy).rules.alerts.iter().map(|name| text(name).to_owned()));
    all.into_iter().collect()
}

/// Adds up the regions of a limit that they share. Of a regional limit, the places that have used nothing are left out unless all are such.
pub(super) fn combined(budgets: Vec<Budget>) -> Vec<Budget> {
    let mut limits: BTreeMap<Budget, Vec<Budget>> = BTreeMap::new();
    for budget in budgets {
        let limit = Budget { region: String::new(), edge: None, used_micro_usd: 0, rejecting: false, ..budget.clone() };
        limits.entry(limit).or_default().push(budget);
    }
    let rows = |(limit, mut places): (Budget, Vec<Budget>)| {
        let used_micro_usd = places.iter().map(|place| place.used_micro_usd).sum();
        if limit.global {
            return vec![Budget { used_micro_usd, rejecting: places.iter().any(|place| place.rejecting), ..limit }];
        }
        places.retain(|place| place.used_micro_usd > 0 || used_micro_usd == 0);
        places.truncate(if used_micro_usd == 0 { 1 } else { usize::MAX });
        places
    };
    let whole =
        |row: Budget| Budget { used_micro_usd: row.used_micro_usd + row.already_spent_micro_usd, already_spent_micro_usd: 0, ..row };
    limits.into_iter().flat_map(rows).map(whole).collect()
}

/// Over the last 7 days, of the owners of those limits that are totals.
async fn daily_spend(cx: &Context<'_>, entries: &[Entry]) -> Result<DailySpend> {
    let owners: BTreeSet<&SetOn> = entries.iter().filter(|entry| entry.needs_daily_spend()).map(|entry| &entry.set_on).collect();
    let mut daily = DailySpend::default();
    let mut add = |owner: SetOn, row: &tidegate_ledger::Row| {
        if owners.contains(&owner) {
            let of_day = Money::from_picodollars(row.totals.charged.picodollars() / 7);
            *daily.entry((owner.clone(), Some(Arc::clone(&row.facets.region)))).or_default() += of_day;
            *daily.entry((owner, None)).or_default() += of_day;
        }
    };
    let week = cx.today() - 7..cx.today();
    let keys: BTreeSet<&str> = owners.iter().filter_map(|owner| if let SetOn::Key(id) = owner { Some(&**id) } else { None }).collect();
    let by_key = Slice::days(&[Facet::Key, Facet::Region]);
    cx.data.scan_keys(&by_key, &keys, &week, &mut |row| add(SetOn::Key(Arc::clone(&row.facets.key)), row)).await?;
    if keys.len() < owners.len() {
        let mut add_teams = |row: &tidegate_ledger::Row| {
            add(SetOn::Organisation(Arc::clone(&row.facets.organisation)), row);
            add(SetOn::Workspace(Arc::clone(&row.facets.workspace)), row);
        };
        cx.data.scan(&Slice::days(&[Facet::Organisation, Facet::Workspace, Facet::Region]), &week, &mut add_teams).await?;
    }
    Ok(daily)
}

/// `period` is in Unix milliseconds. Without one, the rate is `daily`.
fn runs_out([amount, used]: [u64; 2], period: Option<&Range<u64>>, daily: Option<Money>, now_ms: u64) -> Option<u64> {
    let left = amount.saturating_sub(used) as f64;
    let per_ms = match period {
        Some(period) => used as f64 / now_ms.saturating_sub(period.start).max(1) as f64,
        None => daily.map_or(0.0, |daily| daily.picodollars() as f64 / 1e6 / 86_400_000.0),
    };
    let in_ms = if left == 0.0 { 0.0 } else { crate::market::ratio(left, per_ms)? };
    Some(now_ms.saturating_add(in_ms as u64)).filter(|at| *at < period.map_or(now_ms + LONGEST_FORECAST_MS, |period| period.end))
}

/// A limit of nothing is used up.
fn share(used: u64, amount: u64) -> f64 {
    crate::market::ratio(used as f64, amount as f64).unwrap_or(1.0)
}

pub(super) fn share_of(budget: &Budget) -> f64 {
    share(budget.used_micro_usd, budget.amount_micro_usd)
}

pub(super) fn period(budget: &Budget) -> &str {
    if budget.prepaid { "prepaid" } else { budget.dimension.trim_start_matches("spend_") }
}

pub(super) fn usd(micro_dollars: u64) -> Money {
    Money::from_picodollars(i128::from(micro_dollars) * 1_000_000)
}

const PAGE: usize = 100;
const LISTED_USERS: usize = 5;
/// More than a page, because the usage totals rank some limits too high or too low: they lack grants and running requests.
const FULLEST: usize = 200;
/// Ten years.
const LONGEST_FORECAST_MS: u64 = 3_650 * 86_400_000;

#[cfg(test)]
mod tests {
    use tidegate_admin::read::Owner;

    use super::*;
    use crate::tests::fixture::budget;

    #[test]
    fn a_shared_limit_is_added_up_and_a_regional_one_is_not() {
        let in_regions = |global, used: [u64; 3]| {
            let places = ["ap", "eu", "us"].into_iter().zip(used);
            let places = places.map(|(region, used)| Budget { global, region: region.into(), ..budget(Owner::Key("k".into()), 100, used) });
            combined(places.collect()).into_iter().map(|row| row.used_micro_usd).collect::<Vec<_>>()
        };
        assert_eq!(in_regions(true, [0, 30, 40]), [70]);
        assert_eq!(in_regions(false, [0, 30, 40]), [30, 40]);
        assert_eq!(in_regions(false, [0, 0, 0]), [0]);

        let moved = |region: &str| Budget {
            global: true,
            region: region.into(),
            already_spent_micro_usd: 50,
            ..budget(Owner::Key("k".into()), 100, 5)
        };
        assert_eq!(combined(vec![moved("eu"), moved("us")])[0].used_micro_usd, 60);
    }

    #[test]
    fn the_forecast_extends_the_rate_so_far_and_ends_with_the_period() {
        let periodic = |used| runs_out([100, used], Some(&(1_000..2_000)), None, 1_250);
        assert_eq!([0, 20, 50, 120].map(periodic), [None, None, Some(1_500), Some(1_250)]);
        assert_eq!(runs_out([100, 40], None, Some(usd(30)), 0).map(|at| (at + 1) / 86_400_000), Some(2));
        assert_eq!(runs_out([100, 40], None, None, 0), None);
    }
}
