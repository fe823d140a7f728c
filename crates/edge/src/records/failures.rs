//! Counts the requests of the last hour that failed through no fault of their clients, by minute, cause and client.
//!
//! A request that succeeds does nothing here. How many there were is read from the metrics, once a minute.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use tidegate_admin::read::{Failure, FailureKind, FailureList, FailureQuery, LimitedKey, LimitedRequests, Minute, ModelOutcomes};
use tidegate_ledger::Facets;

use crate::active_config::auth::Principal;
use crate::metrics::RequestCounts;

#[derive(Default)]
pub(crate) struct Failures {
    /// By the start of the minute. Readers take a copy of the pointers, so that no failing request waits for them.
    minutes: Mutex<BTreeMap<u64, Arc<Tallies>>>,
    /// For each model and outcome, the requests in the minute of the last one and in the minute before.
    of_models: Mutex<HashMap<(Arc<str>, Unserved), RecentTally>>,
    /// The same for each client whose requests a rate limit or a budget rejects.
    limited: Mutex<HashMap<Client, RecentTally>>,
    /// Rejections that count against availability, and are not in the usage totals yet.
    unavailable: Mutex<HashMap<Facets, u64>>,
    /// The counters at the start of each minute, oldest first. Only the last two have models.
    marks: Mutex<VecDeque<(u64, RequestCounts)>>,
}

/// How a request has ended that its model did not serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Unserved {
    /// With an error that neither its client nor a limit of the gateway has caused.
    Failed,
    /// Its client has given up waiting.
    GivenUp,
    /// With a response from the cache, which says nothing of the model.
    Cached,
}

/// Who sent a request. Without a key, it is any client of the workspace; without anything, any client.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Client {
    organisation: Option<Arc<str>>,
    workspace: Option<Arc<str>>,
    key: Option<Arc<str>>,
}

type Tallies = HashMap<(FailureKind, Client), Tally>;

#[derive(Clone)]
struct Tally {
    requests: u64,
    last_ms: u64,
    last_id: Arc<str>,
}

#[derive(Default)]
struct RecentTally {
    last_ms: u64,
    this_minute: u64,
    minute_before: u64,
}

impl RecentTally {
    fn add(&mut self, now_ms: u64) {
        let [minute_before, this_minute] = self.at(now_ms);
        *self = Self { last_ms: now_ms.max(self.last_ms), this_minute: this_minute + 1, minute_before };
    }

    fn is_over(&self, now_ms: u64) -> bool {
        self.last_ms + FailureList::OVER_AFTER_MS <= now_ms
    }

    /// The counts of the minute before that of `now_ms`, and of that minute.
    fn at(&self, now_ms: u64) -> [u64; 2] {
        match start_of(now_ms).saturating_sub(start_of(self.last_ms)) / MINUTE_MS {
            0 => [self.minute_before, self.this_minute],
            1 => [self.this_minute, 0],
            _ => [0, 0],
        }
    }
}

impl Client {
    pub(crate) fn of(principal: &Principal) -> Self {
        let account = principal.account();
        Self {
            organisation: account.organisation.clone(),
            workspace: account.workspace.clone(),
            key: Some(Arc::clone(principal.counted_as())),
        }
    }

    pub(super) fn matches(&self, query: &FailureQuery) -> bool {
        let is = |wanted: &Option<String>, own: &Option<Arc<str>>| wanted.is_none() || wanted.as_deref() == own.as_deref();
        let is_of_team = is(&query.organisation, &self.organisation) && is(&query.workspace, &self.workspace);
        *self == Self::default() || (is_of_team && (self.key.is_none() || is(&query.key, &self.key)))
    }
}

impl Failures {
    pub(crate) fn add(&self, kind: FailureKind, client: Client, id: &Arc<str>, now_ms: u64) {
        let mut minutes = self.minutes.lock();
        let minute = Arc::make_mut(minutes.entry(start_of(now_ms)).or_default());
        let mut entry = (kind, client);
        if minute.len() >= MOST_ENTRIES && !minute.contains_key(&entry) {
            entry = (FailureKind { model: String::new(), provider: String::new(), ..entry.0 }, Client { key: None, ..entry.1 });
        }
        if minute.len() >= 2 * MOST_ENTRIES && !minute.contains_key(&entry) {
            entry.1 = Client::default();
        }
        let requests = minute.get(&entry).map_or(0, |tally| tally.requests) + 1;
        minute.insert(entry, Tally { requests, last_ms: now_ms, last_id: Arc::clone(id) });
    }

    /// Counts a request for the availability of a configured model.
    pub(crate) fn add_to_model(&self, model: Arc<str>, outcome: Unserved, now_ms: u64) {
        self.of_models.lock().entry((model, outcome)).or_default().add(now_ms);
    }

    /// Counts a request that a rate limit or a budget has rejected. Beyond [`MOST_ENTRIES`] clients, it is counted for its workspace.
    pub(crate) fn add_limited(&self, mut client: Client, now_ms: u64) {
        let mut limited = self.limited.lock();
        if limited.len() >= MOST_ENTRIES && !limited.contains_key(&client) {
            client.key = None;
        }
        limited.entry(client).or_default().add(now_ms);
    }

    fn limited(&self, query: &FailureQuery, now_ms: u64) -> LimitedRequests {
        let limited = self.limited.lock();
        let current = limited.iter().filter(|(client, tally)| client.matches(query) && !tally.is_over(now_ms));
        LimitedRequests::merge(current.map(|(client, tally)| {
            let requests = tally.at(now_ms).iter().sum();
            let keys = client.key.iter().map(|key| LimitedKey { key: key.to_string(), requests }).collect();
            LimitedRequests { count: requests, keys }
        }))
    }

    /// The served and failed requests of each model that has any. `counts` are the counters now.
    pub(crate) fn by_model(&self, counts: &RequestCounts, now_ms: u64) -> BTreeMap<String, ModelOutcomes> {
        let mut all = BTreeMap::<String, ModelOutcomes>::new();
        let since_ms = start_of(now_ms).saturating_sub(MINUTE_MS);
        let marks = self.marks.lock();
        let before = marks.iter().find(|(at, _)| *at >= since_ms).map(|(_, counts)| counts);
        for (model, total) in &counts.served {
            let served = total.saturating_sub(before.map_or(0, |before| before.served_of(model)));
            if served > 0 {
                all.entry(model.clone()).or_default().served = served;
            }
        }
        let mut tallies = self.of_models.lock();
        tallies.retain(|_, tally| tally.at(now_ms) != [0, 0]);
        for ((model, outcome), tally) in tallies.iter() {
            let requests = tally.at(now_ms).iter().sum();
            match outcome {
                Unserved::Cached => all.get_mut(&**model).into_iter().for_each(|of| of.served = of.served.saturating_sub(requests)),
                _ if tally.is_over(now_ms) => {}
                Unserved::Failed => all.entry(model.to_string()).or_default().failed = requests,
                Unserved::GivenUp => all.entry(model.to_string()).or_default().waiting = requests,
            }
        }
        all
    }

    /// The keys, their owners and the models bound the number of `facets`.
    pub(crate) fn add_unavailable(&self, facets: Facets) {
        *self.unavailable.lock().entry(facets).or_default() += 1;
    }

    pub(crate) fn take_unavailable(&self) -> HashMap<Facets, u64> {
        std::mem::take(&mut self.unavailable.lock())
    }

    /// Notes the counters at the start of a minute, and drops what is older than an hour.
    pub(crate) fn mark(&self, counts: RequestCounts, now_ms: u64) {
        let start_ms = start_of(now_ms);
        let mut marks = self.marks.lock();
        let is_kept = |at: u64| at <= start_ms && start_ms - at < KEPT_MS;
        self.minutes.lock().retain(|at, _| is_kept(*at));
        self.limited.lock().retain(|_, tally| !tally.is_over(now_ms));
        marks.retain(|(at, _)| is_kept(*at));
        if marks.back().is_none_or(|(last, _)| *last < start_ms) {
            marks.push_back((start_ms, counts));
        }
        marks.iter_mut().rev().skip(2).for_each(|(_, counts)| counts.served = HashMap::new());
    }

    /// `counts` are the counters now.
    pub(crate) fn list(&self, query: &FailureQuery, counts: &RequestCounts, now_ms: u64) -> FailureList {
        let marks = self.marks.lock();
        let minutes = self.minutes.lock().clone();
        let mut series = BTreeMap::new();
        let ends = marks.iter().skip(1).map(|(_, counts)| counts).chain([counts]);
        for ((start_ms, at_start), at_end) in marks.iter().zip(ends) {
            let mut minute = Minute { start_ms: *start_ms, ..Minute::default() };
            if *query == FailureQuery::default() {
                minute.requests = Some(at_end.all.saturating_sub(at_start.all));
                minute.first_token =
                    at_end.first_token.iter().zip(&at_start.first_token).map(|(end, start)| end.saturating_sub(*start)).collect();
            }
            series.insert(*start_ms, minute);
        }
        for (start_ms, minute) in minutes.iter() {
            let failed = &mut series.entry(*start_ms).or_insert_with(|| Minute { start_ms: *start_ms, ..Minute::default() }).failed;
            for ((kind, _), tally) in minute.iter().filter(|((_, client), _)| client.matches(query)) {
                *failed.entry(kind.cause).or_default() += tally.requests;
            }
        }

        let since_ms = start_of(now_ms).saturating_sub(MINUTE_MS);
        let recent = || minutes.range(since_ms..).flat_map(|(_, minute)| minute.iter());
        let mut by_model = HashMap::<&str, u64>::new();
        recent().for_each(|((kind, _), tally)| *by_model.entry(&kind.model).or_default() += tally.requests);
        let before = marks.iter().find(|(at, _)| *at >= since_ms).map(|(_, counts)| counts);
        let is_frequent = |model: &str| {
            let served = counts.served_of(model).saturating_sub(before.map_or(0, |before| before.served_of(model)));
            by_model[model] * FREQUENT_ONE_IN >= by_model[model] + served
        };
        let failures = recent().filter(|((_, client), _)| client.matches(query)).map(|((kind, _), tally)| Failure {
            kind: kind.clone(),
            requests: tally.requests,
            edges: 1,
            last_ms: tally.last_ms,
            last_id: tally.last_id.to_string(),
            is_frequent: is_frequent(&kind.model),
        });
        let failures = Failure::combine(failures.collect()).into_iter().map(|failure| Failure { edges: 1, ..failure }).collect();
        FailureList {
            failures,
            minutes: series.into_values().collect(),
            limited: self.limited(query, now_ms),
            edges: 1,
            ..FailureList::default()
        }
    }
}

pub(super) fn start_of(unix_ms: u64) -> u64 {
    unix_ms - unix_ms % MINUTE_MS
}

pub(crate) const MINUTE_MS: u64 = 60_000;
pub(super) const KEPT_MS: u64 = 60 * MINUTE_MS;
/// In one minute. As many further ones are counted by cause and workspace, and the rest by cause alone. An hour takes at most about 12 MB.
const MOST_ENTRIES: usize = 250;
const FREQUENT_ONE_IN: u64 = 20;

#[cfg(test)]
mod tests {
    use tidegate_admin::read::FailureCause;

    use super::*;

    fn fail(failures: &Failures, model: &str, workspace: &str, now_ms: u64) {
        let (region, provider, error_type) = Default::default();
        let kind = FailureKind { cause: FailureCause::Throttled, region, model: model.to_owned(), provider, status: 429, error_type };
        failures.add(kind, Client { workspace: Some(workspace.into()), ..Client::default() }, &format!("gen-{now_ms}").into(), now_ms);
    }

    fn counts(all: u64, of_busy: u64) -> RequestCounts {
        RequestCounts { all, served: [("busy".to_owned(), of_busy)].into(), ..RequestCounts::default() }
    }

    #[test]
    fn a_quiet_model_that_always_fails_is_frequent_beside_a_busy_one() {
        let failures = Failures::default();
        failures.mark(counts(0, 0), 0);
        fail(&failures, "old", "a", 1);
        failures.mark(counts(5_000, 4_999), MINUTE_MS);
        fail(&failures, "quiet", "a", MINUTE_MS);
        failures.mark(counts(5_011, 5_009), 2 * MINUTE_MS);
        for (model, workspace) in [("quiet", "b"), ("busy", "b")] {
            fail(&failures, model, workspace, 2 * MINUTE_MS);
        }
        let list = |query, of_busy| failures.list(&query, &counts(5_023, of_busy), 2 * MINUTE_MS + 1);
        let rows =
            |list: FailureList| list.failures.into_iter().map(|one| (one.kind.model, one.requests, one.is_frequent)).collect::<Vec<_>>();
        let all = list(FailureQuery::default(), 5_019);
        let minutes: Vec<_> = all.minutes.iter().map(|minute| (minute.requests, minute.failed.values().sum::<u64>())).collect();
        assert_eq!(minutes, [(Some(5_000), 1), (Some(11), 1), (Some(12), 2)]);
        assert_eq!(rows(all), [("quiet".to_owned(), 2, true), ("busy".to_owned(), 1, false)]);
        assert!(rows(list(FailureQuery::default(), 5_018))[1].2, "1 of 20");

        let of_a = list(FailureQuery { workspace: Some("a".to_owned()), ..FailureQuery::default() }, 5_019);
        assert!(of_a.minutes.iter().all(|minute| minute.requests.is_none()), "the totals include other clients");
        assert_eq!(rows(of_a), [("quiet".to_owned(), 1, true)]);
    }

    #[test]
    fn a_model_has_the_outcomes_of_two_minutes_until_its_failures_end() {
        let failures = Failures::default();
        for minute in 0..3 {
            failures.mark(counts(0, 10 * minute), minute * MINUTE_MS);
            (0..=minute).for_each(|_| failures.add_to_model("busy".into(), Unserved::Failed, minute * MINUTE_MS + 1));
        }
        let outcomes = |now_ms| failures.by_model(&counts(0, 21), now_ms).get("busy").map(|one| (one.served, one.failed));
        assert_eq!(outcomes(2 * MINUTE_MS + 2), Some((11, 5)));
        assert_eq!(outcomes(3 * MINUTE_MS), Some((1, 3)));
        assert_eq!(outcomes(3 * MINUTE_MS + 1), Some((1, 0)));
    }

    #[test]
    fn a_model_has_served_neither_cache_hits_nor_clients_that_gave_up() {
        let failures = Failures::default();
        failures.mark(counts(0, 0), 0);
        for outcome in [Unserved::Cached, Unserved::Cached, Unserved::GivenUp] {
            failures.add_to_model("busy".into(), outcome, 1);
        }
        let outcomes = &failures.by_model(&counts(6, 5), 2)["busy"];
        assert_eq!((outcomes.served, outcomes.failed, outcomes.waiting), (3, 0, 1));
    }

    #[test]
    fn a_key_over_its_limit_is_listed_for_its_team_until_a_minute_has_passed_without_a_rejection() {
        let failures = Failures::default();
        let client = |workspace: &str, key: &str| Client { organisation: None, workspace: Some(workspace.into()), key: Some(key.into()) };
        for key in ["runaway", "runaway", "other"] {
            failures.add_limited(client("a", key), 1);
        }
        let seen = |workspace: &str, now_ms| {
            failures.limited(&FailureQuery { workspace: Some(workspace.to_owned()), ..FailureQuery::default() }, now_ms)
        };
        assert_eq!((seen("a", 2).count, &seen("a", 2).keys[0]), (3, &LimitedKey { key: "runaway".to_owned(), requests: 2 }));
        assert_eq!(seen("b", 2), LimitedRequests::default());
        assert_eq!(seen("a", MINUTE_MS + 1), LimitedRequests::default());

        for number in 0..1_000 {
            failures.add_limited(client("b", &number.to_string()), 1);
        }
        assert_eq!(failures.limited.lock().len(), MOST_ENTRIES + 1);
        assert_eq!(seen("b", 2).count, 1_000);
    }

    #[test]
    fn memory_is_bounded_and_no_failure_is_lost() {
        let failures = Failures::default();
        (0..1_000).for_each(|number| fail(&failures, "m", &number.to_string(), 0));
        assert_eq!(failures.minutes.lock()[&0].len(), 2 * MOST_ENTRIES + 1);
        let of_last = FailureQuery { workspace: Some("999".to_owned()), ..FailureQuery::default() };
        assert!(!failures.list(&of_last, &counts(0, 0), 1).failures.is_empty(), "nobody is told that all is well");
        assert_eq!(failures.list(&FailureQuery::default(), &counts(0, 0), 1).minutes[0].failed[&FailureCause::Throttled], 1_000);
        (0..100).for_each(|minute| failures.mark(counts(0, 1), minute * MINUTE_MS));
        assert!(failures.minutes.lock().is_empty());
        let marks = failures.marks.lock();
        assert_eq!((marks.len(), marks.iter().filter(|(_, counts)| !counts.served.is_empty()).count()), (60, 2));
    }
}
