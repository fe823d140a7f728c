//! Decides which provider a request was saved from or lost to. It counts that for an hour, passes it on to the record of uptime, and notes which
//! endpoints are throttled.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_admin::read::Detour;
use tidegate_ledger::Ending;
use tidegate_routing::{AttemptEnd, Decision, EndpointIndex, NoteKind, Sign};

use super::failures::{KEPT_MS, start_of};
use super::finished::{AttemptNote, Finished, serving_attempt};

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
        let limited = failed().map(|note| (note.plan.endpoint, note.end == AttemptEnd::RateLimited)).chain(decision.passed_over());
        limited.filter(|(_, is_limited)| *is_limited).for_each(|(at, _)| self.note_throttled(&state.target(at).name, now_ms));

        // It counts for its beginning, as far back as the record still takes that, so that both have it in the same minute.
        let age = finished.elapsed.min(OLDEST);
        let at = finished.times.received + (finished.elapsed - age);
        let minute = start_of(now_ms.saturating_sub(age.as_millis() as u64));
        let count = |endpoint: EndpointIndex, detour: Detour| {
            self.minutes.lock().entry((minute, state.target(endpoint).provider.info.slug.clone())).or_default().add(&detour);
        };
        for note in failed() {
            let response =
                note.status.filter(|status| *status != 200).map(|status| format!("{status} ")).unwrap_or_default() + note.end.label();
            count(note.plan.endpoint, Detour { responses: [(response.clone(), 1)].into(), ..Detour::default() });
            state.health.note_text(note.plan.endpoint, NoteKind::Response, response, note.sent);
            note.upstream_id.iter().for_each(|id| state.health.note_text(note.plan.endpoint, NoteKind::RequestId, id.clone(), note.sent));
        }
        let Some((endpoint, detour)) = impact(finished, decision) else { return };
        state.health.note(endpoint, if detour.lost > 0 { Sign::Lost } else { Sign::Saved }, at, None);
        let team: Vec<&str> =
            [&finished.account.organisation, &finished.account.workspace].into_iter().flatten().map(AsRef::as_ref).collect();
        if !team.is_empty() {
            state.health.note_text(endpoint, NoteKind::Team, team.join("/"), at);
        }
        count(endpoint, detour);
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

/// A request counts once: for the endpoint that it would have gone to, or else for the first that has failed it.
fn impact(finished: &Finished<'_>, decision: &Decision) -> Option<(EndpointIndex, Detour)> {
    let diverted_from = decision.diverted_from(finished.context.state.snapshot.settings());
    let last = serving_attempt(finished.attempts);
    let first_with = |has: &dyn Fn(AttemptEnd) -> bool| finished.attempts.iter().find(|note| has(note.end)).map(|note| note.plan.endpoint);
    let lost_to = |endpoint| (endpoint, Detour { lost: 1, ..Detour::default() });
    match finished.end.ending {
        Ending::Completed => {
            let served_at = last?.plan.endpoint;
            let tried = first_with(&|end| is_failure(end) || matches!(end, AttemptEnd::Cancelled | AttemptEnd::Rejected(_)));
            let endpoint = diverted_from.into_iter().chain(tried).find(|endpoint| *endpoint != served_at)?;
            let has_failed = finished.attempts.iter().any(|note| note.plan.endpoint == endpoint && is_failure(note.end));
            let saving = decision.price_at(endpoint).zip(decision.price_at(served_at)).filter(|(there, paid)| there < paid);
            let extra = saving.map_or(0.0, |(there, paid)| finished.bill.charge.total.picodollars() as f64 * (1.0 - there / paid));
            Some((
                endpoint,
                Detour { saved: has_failed.into(), diverted: (!has_failed).into(), extra_picodollars: extra as u64, ..Detour::default() },
            ))
        }
        Ending::Failed | Ending::Cut if last.is_none_or(|last| is_failure(last.end)) => {
            diverted_from.or_else(|| first_with(&is_failure)).map(lost_to)
        }
        // A client that leaves a silent endpoint after a long wait has not just changed its mind.
        _ => {
            let has_waited =
                |last: &&AttemptNote| last.end == AttemptEnd::Cancelled && last.latency == last.duration && last.duration >= LONG_WAIT;
            last.filter(has_waited).map(|last| lost_to(last.plan.endpoint))
        }
    }
}

/// Whether the provider has failed, and neither the request nor its client.
fn is_failure(end: AttemptEnd) -> bool {
    use AttemptEnd::{Cancelled, OverLimit, Rejected, Success, TooLargeForAccount};
    !matches!(end, Success | Rejected(_) | TooLargeForAccount | OverLimit | Cancelled)
}

/// Less than [`SETTLED_AFTER`](tidegate_health::record::SETTLED_AFTER).
const OLDEST: Duration = Duration::from_secs(45);
const LONG_WAIT: Duration = Duration::from_secs(10);
const THROTTLED_FOR_MS: u64 = 30_000;
/// One 429 is no state.
const LEAST_THROTTLED: u32 = 3;
