//! Synchronizes health verdicts between the control nodes of a region. Each node sends the state of every endpoint's outage and recovery
//! (its course), and adopts a peer's course if that is further along (`tidegate_routing::Course::join`).
//!
//! Reports alone are not enough, because a node that has just started misses the failures that opened a circuit breaker. It would call the
//! endpoint healthy while its peer calls it down, and edges and other regions would see the verdict flap.

use std::collections::BTreeSet;
use std::time::Duration;

use tidegate_proto::v1::{FleetExchange, VerdictCourse};
use tidegate_routing::{EndpointId, Timestamp};

use super::{Fleet, MOST_ENDPOINTS};

/// What the neighbours are still to be told.
#[derive(Debug, Default)]
pub(super) struct Telling {
    moved: BTreeSet<EndpointId>,
    repeated: Option<Timestamp>,
    /// Where the next repetition begins, when not everything fits.
    next: u64,
}

impl Telling {
    pub(super) fn moved(&mut self, endpoint: EndpointId) {
        self.moved.insert(endpoint);
    }
}

impl Fleet {
    /// Whether a verdict has moved on since the last [`Fleet::exchange`].
    #[must_use]
    pub fn has_moved(&self) -> bool {
        !self.courses.moved.is_empty()
    }

    /// The courses that have moved on; and once a second also the others, for a node that missed a message or has just started.
    pub(super) fn courses_to_tell(&mut self, now: Timestamp) -> Vec<VerdictCourse> {
        let mut chosen = BTreeSet::new();
        while chosen.len() < MOST_COURSES
            && let Some(moved) = self.courses.moved.pop_first()
        {
            chosen.insert(moved);
        }
        let course = |id: &EndpointId| self.endpoints.get(id)?.course(*id, now);
        let mut courses: Vec<VerdictCourse> = chosen.iter().filter_map(course).collect();
        if self.courses.repeated.is_none_or(|repeated| now.since(repeated) >= REPEAT) {
            self.courses.repeated = Some(now);
            let next = EndpointId(self.courses.next);
            let before = self.endpoints.range(..next);
            let after = self.endpoints.range(next..);
            let others = after.chain(before).filter(|(id, _)| !chosen.contains(id));
            let room = MOST_COURSES - courses.len();
            courses.extend(others.filter_map(|(id, state)| state.course(*id, now)).take(room));
            if let Some(last) = courses.last().filter(|_| courses.len() == MOST_COURSES) {
                self.courses.next = last.endpoint.wrapping_add(1);
            }
        }
        courses
    }

    /// Forgets endpoints that are no longer declared and that nobody has used for ten minutes, whatever their verdict: no request will ever prove
    /// that they work. Call it every minute. The nodes of a region stop telling each other of one before they forget it.
    pub fn forget_unconfigured(&mut self, is_configured: impl Fn(EndpointId) -> bool, now: Timestamp) {
        let mut gone = Vec::new();
        for (id, state) in &mut self.endpoints {
            let was_abandoned = state.is_abandoned;
            state.is_abandoned = !is_configured(*id) && state.is_unused(now);
            if was_abandoned && state.is_abandoned {
                gone.push((*id, state.version()));
            }
        }
        self.forget(&gone);
    }

    /// Continues from another node's courses where those are further.
    pub(super) fn take_courses(&mut self, exchange: &FleetExchange, now: Timestamp) {
        #[cfg(test)]
        if self.bug == Some(super::KnownBug::VerdictsNotShared) {
            return;
        }
        for course in exchange.courses.iter().take(MOST_COURSES) {
            let id = EndpointId(course.endpoint);
            let said = course.says();
            if !self.endpoints.contains_key(&id) && (!said.verdict.is_out() || self.endpoints.len() >= MOST_ENDPOINTS) {
                // That an endpoint was out before matters only when it is used. By then its course has been sent again.
                continue;
            }
            let state = self.endpoints.entry(id).or_default();
            if state.join(&said, course.failed(), &self.judges.settings, now) {
                self.unjudged.insert(id);
            }
        }
    }
}

/// The most courses in one message: some 30 KB. Even twice as many endpoints as the design sizes for are repeated within four seconds, before a node
/// that has just started judges anything.
const MOST_COURSES: usize = 1_000;
/// A course that has not moved on is sent again after this long.
const REPEAT: Duration = Duration::from_secs(1);
