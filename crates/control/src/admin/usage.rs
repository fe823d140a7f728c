//! Usage reports for the whole mesh, and erasing an end user.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::time::Duration;

use prost::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_admin::read::{RegionProgress, UsagePage, UsagePeriod, UsageQuery, UsageReport, UsageScope};
use tidegate_admin::{AdminError, Json, Query, Result};
use tidegate_history::totals::{Question, Series};
use tidegate_identity::PersonId;
use tidegate_ledger::{Facet, Filter, Money, Period, Row, is_own_key};
use tidegate_proto::Kind;
use tidegate_proto::v1::{Key, Resource, UsageErasure};
use tidegate_routing::UptimeWindow;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::Admin;
use super::error::edge_only;
use super::request::{ReasonOnly, Write};
use crate::log::state::State;
use crate::usage::{self, MeshUsage, Store};

pub(super) async fn report(admin: &Admin, query: UsageQuery) -> Result<UsageReport> {
    if query.scope == UsageScope::Edge {
        return Err(edge_only("usage totals per edge", "that edge"));
    }
    // Before the rows, so that they have at least what the report says they have.
    let (mut regions, kept_since) = admin.usage_coverage(&query).await?;
    regions.retain(|one| query.filter.region.as_ref().is_none_or(|wanted| *wanted == one.region));
    let deleted_before = admin.usage_deleted_before(&query).await?;

    let mut page = UsagePage::new(&query, MOST_ROWS);
    for part in parts_of(&query, kept_since, admin.parts.clock.unix_millis()) {
        let mut chunks = admin.usage_chunks(part);
        while let Some(rows) = chunks.recv().await {
            let people = query.with_keys().by.contains(&Facet::Key).then(|| admin.directory());
            page.add(rows?, |key| people.as_ref()?.spender(key));
        }
        if page.has_more() {
            break;
        }
    }
    if page.has_more() && !query.paging.is_paged() {
        return Err(AdminError::bad_request(format!(
            "the report has more than {MOST_ROWS} rows: read it in pages with `limit`, or add a filter"
        )));
    }
    let key_names = admin.key_names(page.keys()).await?;
    let report = page.into_report(store(admin)?.region(), UsageScope::Mesh, &key_names);
    Ok(report.with_coverage(regions, kept_since).with_deleted(deleted_before))
}

/// The queries for the stored rows of a report, in its order. A page reads day by day, so that it need not read the later days.
fn parts_of(query: &UsageQuery, kept_since: Period, now_ms: u64) -> Vec<UsageQuery> {
    let whole = query.with_keys();
    let (step, newest) = match query.period {
        UsagePeriod::Hour if query.paging.is_paged() => (HOURS_AT_ONCE, Period::hour_of(now_ms)),
        UsagePeriod::Day if query.paging.is_paged() => (1, Period::day_of(now_ms)),
        UsagePeriod::Hour | UsagePeriod::Day | UsagePeriod::All => return vec![whole],
    };
    let first = query.filter.from.max(kept_since.number()).max(query.paging.first_period());
    // One more than now, for edges whose clocks are ahead.
    let end = (newest.number() + 2).min(if query.filter.until == 0 { u32::MAX } else { query.filter.until });
    let part = |from: u32| UsageQuery { filter: Filter { from, until: end.min(from + step), ..whole.filter.clone() }, ..whole.clone() };
    (first..end).step_by(step as usize).map(part).collect()
}

impl Admin {
    /// The rows of a usage report, grouped as the query says.
    pub async fn usage_rows(&self, query: &UsageQuery) -> Result<Vec<Row>> {
        let state = self.parts.published.load();
        let now_ms = self.parts.clock.unix_millis();
        let question = question_of(query);
        let rows = store(self)?.report(move |store| {
            let (results, _) = store.query(&of_each_key(&question, &state, store)?, &[], now_ms)?;
            Ok(results.into_iter().flatten().collect())
        });
        Ok(rows.await?)
    }

    /// The same rows in any number. A group may come in several chunks. Read them without pauses, because other reports wait meanwhile.
    pub fn usage_chunks(&self, query: UsageQuery) -> mpsc::Receiver<Result<Vec<Row>>> {
        let (sender, chunks) = mpsc::channel(1);
        let admin = self.clone();
        // It ends with the last row, or when the receiver is dropped.
        self.parts.tasks.spawn("usage-chunks", async move {
            if let Err(error) = admin.send_usage(&query, sender.clone()).await {
                let _ = sender.send(Err(error)).await;
            }
        });
        chunks
    }

    async fn send_usage(&self, query: &UsageQuery, sender: mpsc::Sender<Result<Vec<Row>>>) -> Result<()> {
        let state = self.parts.published.load();
        let now_ms = self.parts.clock.unix_millis();
        let question = question_of(query);
        let sent = store(self)?.report(move |store| {
            let mut send = |rows| sender.blocking_send(Ok(rows)).map_err(|_| io::ErrorKind::BrokenPipe.into());
            store.totals()?.scan(&of_each_key(&question, &state, store)?, now_ms, |reader, scans| {
                scans.into_iter().try_for_each(|scan| scan.visit(reader, CHUNK_ROWS, &mut send))
            })
        });
        Ok(sent.await?)
    }

    /// The first period that is kept, if the query's result may lack deleted usage from before it.
    pub async fn usage_deleted_before(&self, query: &UsageQuery) -> Result<Option<Period>> {
        let question = question_of(query);
        let now_ms = self.parts.clock.unix_millis();
        Ok(store(self)?.report(move |store| store.totals()?.deleted_before(&question, now_ms)).await?)
    }

    /// For each range of periods, a number that changes whenever the totals that the query reads for it change.
    pub async fn usage_versions(&self, query: &UsageQuery, ranges: Vec<Range<u32>>) -> Result<Vec<u64>> {
        let series = series_of(query);
        Ok(store(self)?.report(move |store| Ok(store.totals()?.versions(series, &ranges))).await?)
    }

    /// How far each region has reported, and the oldest period that the query can read.
    pub async fn usage_coverage(&self, query: &UsageQuery) -> Result<(Vec<RegionProgress>, Period)> {
        let store = store(self)?;
        let edges = &self.parts.edges;
        let now_ms = self.parts.clock.unix_millis();
        let series = series_of(query);
        // A node that is down must not delay every report. The store knows its edges too, unless they have never reported.
        let connected = timeout(EDGES_WITHIN, edges.everywhere()).await.map_or_else(|_| edges.here(), |all| all.edges);
        let state = self.parts.published.load();
        let coverage = store.report(move |store| {
            let reported = store.edges()?;
            let mut unheard = serving_regions(&state, |region| !reported.iter().any(|edge| edge.region == region), now_ms);
            if !unheard.is_empty() {
                let question = Question { series: Series::Lifetime, filter: Filter::default(), by: vec![Facet::Region], by_period: false };
                let stored = store.query(&[question], &[], now_ms)?.0.concat();
                let renamed = store.renamed_regions()?;
                unheard.retain(|region| !renamed.contains(region) && !stored.iter().any(|row| *row.facets.region == **region));
            }
            let mut regions = usage::regions(&reported, &connected, &unheard, now_ms);
            store.add_gaps(&mut regions, now_ms)?;
            Ok((regions, series.period(series.first(&store.totals()?.head()))))
        });
        Ok(coverage.await?)
    }

    /// The ids under which tokens have usage, by falling spend. `None` if the store cannot say.
    pub(super) async fn token_ids(&self) -> Option<Vec<String>> {
        let question = Question { series: Series::Lifetime, filter: Filter::default(), by: vec![Facet::Key], by_period: false };
        let read = store(self).ok()?.report(move |store| {
            let mut spent = BTreeMap::<String, Money>::new();
            let mut add = |rows: Vec<Row>| {
                for row in rows.iter().filter(|row| row.facets.key.starts_with(PersonId::USAGE_PREFIX)) {
                    *spent.entry(row.facets.key.to_string()).or_default() += row.totals.charged;
                }
                Ok(())
            };
            store
                .totals()?
                .scan(&[question], 0, |reader, scans| scans.into_iter().try_for_each(|scan| scan.visit(reader, CHUNK_ROWS, &mut add)))?;
            Ok(spent)
        });
        let mut spent: Vec<_> = read.await.ok()?.into_iter().collect();
        spent.sort_by_key(|(_, charged)| std::cmp::Reverse(*charged));
        Some(spent.into_iter().map(|(id, _)| id).collect())
    }

    /// The newest day on which each of these keys has usage. A key is looked for no further back than its day here.
    pub(super) async fn last_days(&self, since: BTreeMap<String, u32>) -> Result<BTreeMap<String, u32>> {
        let now_ms = self.parts.clock.unix_millis();
        let today = Period::day_of(now_ms).number();
        let found = store(self)?.report(move |store| {
            let totals = store.totals()?;
            let mut found = BTreeMap::new();
            for (id, first) in since {
                // Most keys were used lately, so the last days are read first.
                let recent = first.max(today.saturating_sub(RECENT_DAYS));
                for days in [recent..today + 1, first..recent].into_iter().filter(|days| !days.is_empty()) {
                    let filter = Filter { key: Some(id.clone()), from: days.start, until: days.end, ..Filter::default() };
                    let rows = totals.query(&Question { series: Series::Days, filter, by: Vec::new(), by_period: true }, now_ms)?;
                    if let Some(last) = rows.iter().map(|row| row.period.number()).max() {
                        found.insert(id, last);
                        break;
                    }
                }
            }
            Ok(found)
        });
        Ok(found.await?)
    }

    /// The names of the keys with these ids, revoked ones included.
    pub async fn key_names(&self, ids: BTreeSet<String>) -> Result<BTreeMap<String, String>> {
        let state = self.parts.published.load();
        let names = store(self)?.report(move |store| {
            let revoked = ids.iter().filter(|id| !id.is_empty() && state.get(Kind::Key, id).is_none());
            let mut names = store.names_of(revoked.map(String::as_str))?;
            names.extend(ids.iter().filter_map(|id| Some((id.clone(), name_of(state.get(Kind::Key, id)?)?))));
            Ok(names)
        });
        Ok(names.await?)
    }
}

/// The wanted regions that have served requests within 30 days, by their uptime history.
fn serving_regions(state: &State, is_wanted: impl Fn(&str) -> bool, now_ms: u64) -> Vec<String> {
    let health = state.health();
    let mut wanted = BTreeMap::new();
    let mut serving = Vec::<String>::new();
    for (endpoint, region) in health.with_history() {
        let is_open = wanted.entry(region).or_insert_with(|| is_wanted(region));
        if *is_open && health.uptime(endpoint, region, UptimeWindow::Month, now_ms).ok > 0 {
            *is_open = false;
            serving.push(region.to_owned());
        }
    }
    serving
}

fn question_of(query: &UsageQuery) -> Question {
    Question { series: series_of(query), filter: query.filter.clone(), by: query.by.clone(), by_period: query.period != UsagePeriod::All }
}

/// The filter's key may be a name, which stands for all keys that have or had it.
fn of_each_key(question: &Question, state: &State, store: &Store) -> io::Result<Vec<Question>> {
    let keys: BTreeSet<Option<String>> = match &question.filter.key {
        Some(key) if !is_own_key(key) && !key.starts_with(PersonId::USAGE_PREFIX) && state.get(Kind::Key, key).is_none() => {
            named(state, key).chain(store.revoked_named(key)?).chain([key.clone()]).map(Some).collect()
        }
        key => [key.clone()].into(),
    };
    Ok(keys.into_iter().map(|key| Question { filter: Filter { key, ..question.filter.clone() }, ..question.clone() }).collect())
}

fn series_of(query: &UsageQuery) -> Series {
    match query.period {
        _ if query.is_of_end_users() => Series::Users,
        _ if query.by.contains(&Facet::Item) => Series::Items,
        UsagePeriod::Hour => Series::Hours,
        UsagePeriod::Day | UsagePeriod::All => Series::Days,
    }
}

/// The ids of the keys with this name.
fn named<'a>(state: &'a State, name: &'a str) -> impl Iterator<Item = String> + 'a {
    let keys = state.newest().of_kind(Kind::Key);
    keys.filter(move |(_, key)| name_of(key).is_some_and(|own| own == name)).map(|(id, _)| id.name().to_owned())
}

fn name_of(key: &Resource) -> Option<String> {
    Key::decode(key.body.clone()).ok().map(|key| key.name)
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct EraseQuery {
    /// The end user, as clients send it. An e-mail address matches in any letter case.
    user: String,
    /// Only the totals in this organisation. Without it: in all.
    #[serde(alias = "organization")]
    organisation: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Erased {
    /// Whether the erasure is in the audit log, which does not name the end user.
    audited: bool,
    /// The spellings of the name that had totals. With 0, nothing was stored under it.
    names: usize,
    /// The requests that the erased totals counted.
    requests: u64,
}

pub(super) async fn erase(
    admin: Admin,
    Query(query): Query<EraseQuery>,
    Write(context, ReasonOnly): Write<ReasonOnly>,
) -> Result<Json<Erased>> {
    context.needs_reason()?;
    if query.user.is_empty() {
        return Err(AdminError::bad_request("name the end user: `?user=…`"));
    }
    let now_ms = admin.parts.clock.unix_millis();
    let user = query.user.clone();
    let organisation = query.organisation.clone();
    let read = store(&admin)?.report(move |store| {
        let spellings: BTreeSet<String> = store.totals()?.end_users(|name| PersonId::is_same_subject(name, &user))?.into_iter().collect();
        let question = |name| {
            let filter = Filter { organisation: organisation.clone(), user: Some(name), ..Filter::default() };
            Question { series: Series::Users, filter, by: vec![Facet::User], by_period: false }
        };
        Ok(store.query(&spellings.into_iter().map(question).collect::<Vec<_>>(), &[], now_ms)?.0.concat())
    });
    let rows = read.await?;
    let stored: BTreeSet<&str> = rows.iter().map(|row| &*row.facets.user).collect();

    // Edges may have totals that they have not reported yet, and store the address of a header in lower case.
    let lower_case = query.user.to_ascii_lowercase();
    let expected = [query.user.as_str(), &lower_case].into_iter().filter(|name| PersonId::is_same_subject(name, &query.user));
    let names: BTreeSet<&str> = stored.iter().copied().chain(expected).collect();
    let erasure = |name: &str| UsageErasure {
        user_digest: blake3::hash(name.as_bytes()).as_bytes().to_vec().into(),
        organisation: query.organisation.clone(),
        last_day: Period::day_of(now_ms).number(),
    };
    let erasures: Vec<UsageErasure> = names.into_iter().map(erasure).collect();
    store(&admin)?.erase(erasures.clone()).await?;
    admin.parts.requests.erase(erasures.clone()).await?;
    admin.record_erasures(erasures).await?;
    Ok(Json(Erased {
        audited: admin.note(&context, "erase the usage of an end user".to_owned()).await,
        names: stored.len(),
        requests: rows.iter().map(|row| row.totals.requests).sum(),
    }))
}

pub(super) fn store(admin: &Admin) -> Result<&MeshUsage> {
    admin.parts.usage.as_ref().ok_or_else(|| edge_only("usage totals without a disk", "an edge in each region"))
}

/// Of a report without pages. About 200 MB while its response is made.
const MOST_ROWS: usize = 100_000;
/// About 3 MB.
const CHUNK_ROWS: usize = 5_000;
const HOURS_AT_ONCE: u32 = 2;
const RECENT_DAYS: u32 = 7;
/// A round trip between any two regions.
const EDGES_WITHIN: Duration = Duration::from_millis(500);
