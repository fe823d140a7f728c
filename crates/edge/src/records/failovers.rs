//! Counts, for an hour, the requests that a provider has failed or did not get because it was out, and notes which endpoints are throttled.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_admin::read::Detour;
use tidegate_compact::CompactCollect;
use tidegate_ledger::Ending;
use tidegate_routing::{AttemptEnd, Decision, EndpointIndex, Sign};

use super::failures::{KEPT_MS, start_of};
use super::finished::{Finished, serving_attempt};

#[derive(Default)]
pub(crate) struct Detours {
    /// By the start of the minute and the provider's slug.
    minutes: Mutex<BTreeMap<(u64, String), Detour>>,
    /// By the endpoint's name: the requests that a rate limit has affected without a pause, and when the last was.
    throttled: Mutex<HashMap<Arc<str>, (u32, u64)>>,
}

impl Detours {
    /// Costs a request that went straight to a working endpoint one look at its candidates.
    #[inline]
    pub(crate) fn count(&self, finished: &Finished<'_>, now_ms: impl FnOnce() -> u64) {
        let Some(decision) = finished.decision else { return };
        if finished.attempts.iter().any(|note| note.end != AttemptEnd::Success) || decision.passed_over().next().is_some() {
            self.add(finished, decision, now_ms());
        }
    }

    #[cold]
    fn add(&self, finished: &Finished<'_>, decision: &Decision, now_ms: u64) {
        let state = &finished.context.state;
        let failed = || finished.attempts.iter().filter(|note| is_failure(note.end));
        let has_completed = finished.end.ending == Ending::Completed;
        let replaced =
            finished.attempts.iter().filter(|note| has_completed && matches!(note.end, AttemptEnd::Cancelled | AttemptEnd::Rejected(_)));
        let tried = failed().chain(replaced).map(|note| (note.plan.endpoint, note.end == AttemptEnd::RateLimited));
        let avoided: Vec<(EndpointIndex, bool)> = tried.chain(decision.passed_over()).collect();
        avoided.iter().filter(|(_, is_throttled)| *is_throttled).for_each(|(at, _)| self.note_throttled(&state.target(*at).name, now_ms));

        let slug = |endpoint: EndpointIndex| state.target(endpoint).provider.info.slug.as_str();
        let mut providers: BTreeMap<&str, Detour> =
            avoided.iter().map(|(endpoint, _)| (slug(*endpoint), Detour::default())).compact_collect();
        for note in failed() {
            let status = note.status.filter(|status| *status != 200).map(|status| format!("{status} ")).unwrap_or_default();
            *providers.entry(slug(note.plan.endpoint)).or_default().responses.entry(status + note.end.label()).or_default() += 1;
        }
        let last = serving_attempt(finished.attempts);
        let is_lost = matches!(finished.end.ending, Ending::Failed | Ending::Cut) && last.is_none_or(|last| is_failure(last.end));
        let served_at = last.filter(|_| finished.end.ending == Ending::Completed).map(|last| last.plan.endpoint);
        for detour in providers.values_mut() {
            *(if detour.responses.is_empty() { &mut detour.diverted } else { &mut detour.saved }) = served_at.is_some().into();
            detour.lost = is_lost.into();
        }
        // These count only within an outage, where a client that leaves after a long wait has not just changed its mind.
        let note = |endpoint, sign| state.health.note(endpoint, sign, finished.times.received, None);
        let endpoints = providers.keys().filter_map(|provider| avoided.iter().find(|(endpoint, _)| slug(*endpoint) == *provider));
        match (served_at, last) {
            (Some(served_at), _) => {
                endpoints.filter(|(endpoint, _)| *endpoint != served_at).for_each(|(endpoint, _)| note(*endpoint, Sign::Saved))
            }
            (None, _) if is_lost => endpoints.for_each(|(endpoint, _)| note(*endpoint, Sign::Lost)),
            (None, Some(last)) if last.end == AttemptEnd::Cancelled && finished.elapsed >= LONG_WAIT => {
                note(last.plan.endpoint, Sign::Lost)
            }
            (None, _) => {}
        }
        // The request would have gone to only one of them.
        let priced = avoided.iter().filter_map(|(endpoint, _)| Some((decision.price_at(*endpoint)?, *endpoint)));
        if let (Some((cheapest, endpoint)), Some(paid)) =
            (priced.min_by(|a, b| a.0.total_cmp(&b.0)), served_at.and_then(|at| decision.price_at(at)))
            && paid > cheapest
        {
            let extra = finished.bill.charge.total.picodollars() as f64 * (1.0 - cheapest / paid);
            providers.entry(slug(endpoint)).or_default().extra_picodollars = extra as u64;
        }
        let mut minutes = self.minutes.lock();
        providers.iter().for_each(|(provider, detour)| minutes.entry((start_of(now_ms), (*provider).to_owned())).or_default().add(detour));
    }

    fn note_throttled(&self, endpoint: &Arc<str>, now_ms: u64) {
        let mut all = self.throttled.lock();
        let (requests, last_ms) = all.entry(Arc::clone(endpoint)).or_default();
        *requests = if now_ms < *last_ms + THROTTLED_FOR_MS { requests.saturating_add(1) } else { 1 };
        *last_ms = now_ms;
    }

    /// The names of the endpoints that are throttled now.
    pub(crate) fn throttled(&self, now_ms: u64) -> Vec<Arc<str>> {
        let mut all = self.throttled.lock();
        all.retain(|_, (_, last_ms)| now_ms < *last_ms + THROTTLED_FOR_MS);
        all.iter().filter(|(_, (requests, _))| *requests >= LEAST_THROTTLED).map(|(endpoint, _)| Arc::clone(endpoint)).collect()
    }

    pub(crate) fn expire(&self, now_ms: u64) {
        self.minutes.lock().retain(|(start_ms, _), _| now_ms.abs_diff(*start_ms) < KEPT_MS);
    }

    pub(crate) fn list(&self, region: &str) -> Vec<Detour> {
        let minutes = self.minutes.lock().clone();
        minutes
            .into_iter()
            .map(|((start_ms, provider), detour)| Detour { start_ms, provider, region: region.to_owned(), edges: 1, ..detour })
            .collect()
    }
}

/// Whether the provider has failed, and neither the request nor its client.
fn is_failure(end: AttemptEnd) -> bool {
    use AttemptEnd::{Cancelled, OverLimit, Rejected, Success, TooLargeForAccount};
    !matches!(end, Success | Rejected(_) | TooLargeForAccount | OverLimit | Cancelled)
}

const LONG_WAIT: Duration = Duration::from_secs(10);
const THROTTLED_FOR_MS: u64 = 30_000;
/// One 429 is no state.
const LEAST_THROTTLED: u32 = 3;
