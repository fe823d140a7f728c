//! Usage reports for the whole mesh, and erasing an end user.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use prost::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_admin::read::{RegionProgress, UsageNames, UsagePeriod, UsageQuery, UsageReport, UsageScope};
use tidegate_admin::{AdminError, Json, Query, Result};
use tidegate_identity::PersonId;
use tidegate_ledger::{Facet, Filter, Period, Row, is_own_key};
use tidegate_proto::Kind;
use tidegate_proto::v1::{Key, Resource, UsageErasure};
use tidegate_routing::UptimeWindow;
use tokio::time::timeout;

use super::Admin;
use super::error::edge_only;
use super::request::{ReasonOnly, Write};
use crate::log::state::State;
use crate::usage::{self, MeshUsage, Question, Series};

pub(super) async fn report(admin: &Admin, query: UsageQuery) -> Result<UsageReport> {
    if query.scope == UsageScope::Edge {
        return Err(edge_only("usage totals per edge", "that edge"));
    }
    // Before the rows, so that they have at least what the report says they have.
    let (mut regions, kept_since) = admin.usage_coverage(&query).await?;
    regions.retain(|one| query.filter.region.as_ref().is_none_or(|wanted| *wanted == one.region));
    let rows = admin.usage_rows(&query.with_keys()).await?;
    let keys: BTreeSet<String> = rows.iter().map(|row| row.facets.key.to_string()).collect();
    let names = UsageNames { people: admin.people_of(&keys), keys: admin.key_names(keys).await? };
    let report = UsageReport::new(&query, store(admin)?.region(), UsageScope::Mesh, rows, &names);
    Ok(report.with_coverage(regions, kept_since))
}

impl Admin {
    /// The rows of a usage report, grouped as the query says.
    pub async fn usage_rows(&self, query: &UsageQuery) -> Result<Vec<Row>> {
        let state = self.parts.published.load();
        let now_ms = self.parts.clock.unix_millis();
        let series = series_of(query);
        let question = Question { series, filter: query.filter.clone(), by: query.by.clone(), by_period: query.period != UsagePeriod::All };
        let rows = store(self)?.report(move |store| {
            let keys: BTreeSet<Option<String>> = match &question.filter.key {
                Some(key) if !is_own_key(key) && state.get(Kind::Key, key).is_none() => {
                    named(&state, key).chain(store.revoked_named(key)?).chain([key.clone()]).map(Some).collect()
                }
                key => [key.clone()].into(),
            };
            let of_key = |key| Question { filter: Filter { key, ..question.filter.clone() }, ..question.clone() };
            let (results, _) = store.query(&keys.into_iter().map(of_key).collect::<Vec<_>>(), &[], now_ms)?;
            Ok(results.into_iter().flatten().collect())
        });
        Ok(rows.await?)
    }

    /// For each range of periods, a number that changes whenever the totals that the query reads for it change.
    pub async fn usage_versions(&self, query: &UsageQuery, ranges: Vec<Range<u32>>) -> Result<Vec<u64>> {
        let series = series_of(query);
        Ok(store(self)?.report(move |store| store.versions(series, &ranges)).await?)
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
            Ok((usage::regions(&reported, &connected, &unheard, now_ms), store.kept_since(series)?))
        });
        Ok(coverage.await?)
    }

    /// The ids under which tokens have usage, by falling spend. `None` if the store cannot say.
    pub(super) async fn token_ids(&self) -> Option<Vec<String>> {
        let question = Question { series: Series::Lifetime, filter: Filter::default(), by: vec![Facet::Key], by_period: false };
        let now_ms = self.parts.clock.unix_millis();
        let mut rows = store(self).ok()?.report(move |store| Ok(store.query(&[question], &[], now_ms)?.0.concat())).await.ok()?;
        rows.sort_by_key(|row| std::cmp::Reverse(row.totals.charged));
        Some(rows.iter().map(|row| row.facets.key.to_string()).filter(|key| key.starts_with(PersonId::USAGE_PREFIX)).collect())
    }

    /// The newest day on which each of these keys has usage. A key is looked for no further back than its day here.
    pub(super) async fn last_days(&self, mut since: BTreeMap<String, u32>) -> Result<BTreeMap<String, u32>> {
        let now_ms = self.parts.clock.unix_millis();
        let only = since.keys().next().filter(|_| since.len() == 1).cloned();
        let found = store(self)?.report(move |store| {
            let mut found = BTreeMap::new();
            for day in (store.kept_since(Series::Days)?.number()..=Period::day_of(now_ms).number()).rev() {
                since.retain(|_, first| *first <= day);
                if since.is_empty() {
                    break;
                }
                let filter = Filter { key: only.clone(), from: day, until: day + 1, ..Filter::default() };
                let question = Question { series: Series::Days, filter, by: vec![Facet::Key], by_period: false };
                let rows = store.query(&[question], &[], now_ms)?.0.concat();
                found.extend(rows.iter().filter_map(|row| since.remove_entry(&*row.facets.key)).map(|(id, _)| (id, day)));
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
    let filter = Filter { organisation: query.organisation.clone(), ..Filter::default() };
    let question = Question { series: Series::Users, filter, by: vec![Facet::User], by_period: false };
    let now_ms = admin.parts.clock.unix_millis();
    let mut rows = store(&admin)?.report(move |store| Ok(store.query(&[question], &[], now_ms)?.0.concat())).await?;
    rows.retain(|row| PersonId::is_same_subject(&row.facets.user, &query.user));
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

/// A round trip between any two regions.
const EDGES_WITHIN: Duration = Duration::from_millis(500);
