//! The canaries of one endpoint: which have no response, and how long the served ones took.

use std::time::Duration;

use tidegate_routing::{AttemptEnd, ProbeResult, ProbeRoute, Timestamp};

use crate::record::PROBE_TIMEOUT;

#[derive(Debug, Default)]
pub(super) struct Series {
    pub(super) route: ProbeRoute,
    /// The id of each one that is under way and when it was sent, oldest first.
    running: Vec<(u64, Timestamp)>,
    /// When the newest was sent, also if it was rejected.
    sent: Timestamp,
    /// When the oldest was sent that has no response, if nothing that began later was served.
    unanswered: Option<Timestamp>,
    /// When one has last run out of time.
    timed_out: Timestamp,
    /// The attempts that began up to this moment have waited through a silence, and may be lost. No recovery takes that back.
    pub(super) suspects_up_to: Timestamp,
    /// The same before the present silence.
    suspects_before: Timestamp,
    /// Those up to this moment began before a canary that is long overdue, although a later one was served.
    pub(super) doubts_up_to: Timestamp,
    /// When the newest was sent that was served: at this edge, and at any of the region.
    served: Timestamp,
    served_in_region: Timestamp,
    /// How long the last served ones took.
    recent: [Duration; 3],
    /// The longest of the last minutes, and when it was sent.
    slowest: (Duration, Timestamp),
    /// How many in a row got an error, and when the next may be sent.
    rejections: u32,
    not_before: Timestamp,
}

impl Series {
    /// False if the endpoint has just rejected one.
    pub(super) fn begin(&mut self, id: u64, route: ProbeRoute, now: Timestamp) -> bool {
        if now < self.not_before {
            return false;
        }
        self.route = route;
        self.sent = now;
        self.running.push((id, now));
        self.unanswered.get_or_insert(now);
        true
    }

    /// Returns whether it was one of these canaries, and not a probe for uptime.
    pub(super) fn ended(&mut self, result: &ProbeResult, now: Timestamp) -> bool {
        let is_canary = self.running.iter().any(|(id, _)| *id == result.id);
        if result.end == AttemptEnd::Success {
            self.served = self.served.max(result.sent);
            self.rejections = 0;
            self.learn(result, now);
            // The first of the silent ones is served after all, so the endpoint was only slow.
            if self.running.iter().any(|(id, sent)| *id == result.id && self.unanswered == Some(*sent)) {
                self.suspects_up_to = self.suspects_before;
            }
        } else if result.took >= self.timeout() || (result.end == AttemptEnd::Connect && result.took >= LOST_PACKETS) {
            self.timed_out = now;
            // Also if later ones were served: it has met a short hang, as the attempts of its first seconds may have.
            if result.end != AttemptEnd::Connect {
                self.suspects_before = self.suspects_before.max(result.sent + LEAST_TIMEOUT);
                self.suspects_up_to = self.suspects_up_to.max(self.suspects_before);
            }
        } else if is_canary {
            self.rejected(result.id, now);
        }
        self.running.retain(|(id, _)| *id != result.id);
        is_canary
    }

    /// An error shows neither that the endpoint works nor that it hangs. It may reject every canary, so the pauses grow.
    pub(super) fn rejected(&mut self, id: u64, now: Timestamp) {
        let Some(at) = self.running.iter().position(|(running, _)| *running == id) else { return };
        let (_, sent) = self.running.remove(at);
        if self.unanswered == Some(sent) {
            self.unanswered = self.first_running_after(sent);
        }
        self.not_before = now + (Duration::from_secs(1) * (1 << self.rejections.min(MOST_DOUBLINGS)));
        self.rejections += 1;
    }

    pub(super) fn served_elsewhere(&mut self, sent: Timestamp, took: Duration) {
        self.served_in_region = self.served_in_region.max(sent);
        self.assume(took);
    }

    /// Takes another edge's or another model's time for the usual one, until a canary is served here.
    pub(super) fn assume(&mut self, took: Duration) {
        if self.served == Timestamp::default() {
            self.recent[0] = took;
        }
    }

    pub(super) fn last_took(&self) -> Duration {
        self.recent[0]
    }

    /// `completed` is when the newest attempt or probe began that the endpoint has served.
    pub(super) fn renew(&mut self, completed: Timestamp, now: Timestamp) {
        // A result that never comes must not keep the endpoint silent.
        self.running.retain(|(_, sent)| now.since(*sent) < 2 * PROBE_TIMEOUT);
        if self.unanswered.is_some_and(|since| since <= completed) {
            self.unanswered = self.first_running_after(completed);
        }
        if self.running.is_empty() && now.since(self.timed_out) > SILENCE_LASTS {
            self.unanswered = None;
        }

        let is_overdue = |sent: &Timestamp| *sent < completed && now.since(*sent) + TIMER_SLACK >= self.timeout() + OVERTAKEN_GRACE;
        let overdue = self.running.iter().map(|(_, sent)| *sent).rfind(is_overdue);
        self.doubts_up_to = overdue.map_or_else(Timestamp::default, |sent| sent + LEAST_TIMEOUT);
        if self.silent_since(now).is_some() {
            self.suspects_up_to = now;
        } else {
            self.suspects_before = self.suspects_up_to;
        }
        // Requests have long been served too quickly to need a canary.
        if self.unanswered.is_none() && completed.since(self.served.max(self.served_in_region)) > QUICK_AGAIN_AFTER {
            self.recent = Default::default();
            self.slowest = Default::default();
        }
    }

    /// When the first of the silent canaries was sent.
    pub(super) fn silent_since(&self, now: Timestamp) -> Option<Timestamp> {
        self.unanswered.filter(|since| now.since(*since) + TIMER_SLACK >= self.timeout())
    }

    /// A second one goes out before the first counts as silent, so that one slow response moves nothing. Later ones find the recovery.
    pub(super) fn is_repeat_due(&self, now: Timestamp) -> bool {
        let interval = |since| self.sent.since(since).max(self.timeout() * 2 / 5).min(LONGEST_INTERVAL);
        self.unanswered.is_some_and(|since| now.since(self.sent) + TIMER_SLACK >= interval(since))
    }

    /// Whether a canary has said, or will say, if the endpoint works after that moment.
    pub(super) fn covers(&self, after: Timestamp) -> bool {
        self.unanswered.is_some() || self.served.max(self.served_in_region) > after
    }

    pub(super) fn was_served_elsewhere(&self, after: Timestamp) -> bool {
        self.served_in_region > after
    }

    pub(super) fn is_unanswered(&self) -> bool {
        self.unanswered.is_some()
    }

    pub(super) fn was_rejected(&self) -> bool {
        self.rejections > 0
    }

    pub(super) fn running(&self) -> usize {
        self.running.len()
    }

    pub(super) fn is_forgotten(&self, now: Timestamp) -> bool {
        self.unanswered.is_none()
            && self.running.is_empty()
            && now.since(self.sent.max(self.served).max(self.served_in_region)) > REMEMBERED
    }

    /// A provider that queues takes long for every canary.
    fn timeout(&self) -> Duration {
        (3 * self.recent.into_iter().fold(self.slowest.0, Duration::max)).clamp(LEAST_TIMEOUT, PROBE_TIMEOUT)
    }

    fn learn(&mut self, result: &ProbeResult, now: Timestamp) {
        // Some providers serve what they have held once a hang ends. That is no usual time.
        if result.took > self.timeout() && now.since(self.timed_out) < PROBE_TIMEOUT {
            return;
        }
        self.recent.rotate_right(1);
        self.recent[0] = result.took;
        if result.took > self.slowest.0 || result.sent.since(self.slowest.1) > SLOWEST_COUNTS {
            self.slowest = (result.took, result.sent);
        }
    }

    fn first_running_after(&self, moment: Timestamp) -> Option<Timestamp> {
        self.running.iter().map(|(_, sent)| *sent).find(|sent| *sent > moment)
    }
}

const LEAST_TIMEOUT: Duration = Duration::from_secs(5);
/// A canary that a later one has overtaken is more often slow than lost, and gets this much longer.
const OVERTAKEN_GRACE: Duration = Duration::from_secs(4);
/// A timer that fires a moment early must not cost a whole round.
const TIMER_SLACK: Duration = Duration::from_millis(100);
/// A connection that fails after this long was not refused: its packets have vanished.
const LOST_PACKETS: Duration = Duration::from_secs(1);
const QUICK_AGAIN_AFTER: Duration = Duration::from_secs(60);
const SLOWEST_COUNTS: Duration = Duration::from_secs(120);
const LONGEST_INTERVAL: Duration = Duration::from_secs(15);
/// Without further canaries, clients' trials must find the recovery.
const SILENCE_LASTS: Duration = Duration::from_secs(20);
/// Of the pause after a rejection, to about 4 minutes.
const MOST_DOUBLINGS: u32 = 8;
const REMEMBERED: Duration = Duration::from_hours(1);
