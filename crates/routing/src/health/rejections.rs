//! Detects whether our load causes an endpoint's rejections (429, 503, 529, timeouts), in which case a lower concurrency limit helps.
//!
//! Providers reject a few percent of requests whatever one customer sends, and that is ignored. A clearly higher share lowers the limit. If the
//! share stays high although the limit has cut the load by 30 %, load is not the cause: the limit is restored, and that share is ignored too.

use std::time::Duration;

use crate::{Settings, Timestamp};

#[derive(Clone, Debug, Default)]
pub(super) struct Rejections {
    count: Option<Count>,
    episode: Option<Episode>,
    /// A share of rejections that a lower load did not reduce, and when that was found.
    background: Option<(f64, Timestamp)>,
}

/// What to do with the limit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Reaction {
    None,
    BackOff,
    Restore(f64),
}

/// The rejections after one that began the count.
#[derive(Clone, Copy, Debug)]
struct Count {
    began: Timestamp,
    attempts_before: u32,
    rejections: u32,
}

/// Back-offs that follow each other.
#[derive(Clone, Copy, Debug)]
struct Episode {
    limit_before: f64,
    /// The load when the limit first held requests back.
    load_before: Option<f64>,
    attempts: f64,
    rejections: f64,
    backed_off: Timestamp,
}

impl Rejections {
    /// Adds a rejection. `attempts` counts all attempts so far, and wraps around.
    pub(super) fn add(&mut self, attempts: u32, in_flight: u32, limit: f64, settings: &Settings, now: Timestamp) -> Reaction {
        let fresh = Count { began: now, attempts_before: attempts, rejections: 0 };
        let Some(count) = self.count.as_mut().filter(|count| now.since(count.began) < COUNT_LENGTH) else {
            self.count = Some(fresh);
            return Reaction::None;
        };
        count.rejections += 1;
        let rejections = f64::from(count.rejections);
        let attempts = f64::from(attempts.wrapping_sub(count.attempts_before).max(count.rejections));
        let background = self.background.filter(|(_, found)| now.since(*found) < BACKGROUND_LIFETIME).map_or(0.0, |(share, _)| share);
        if now.since(count.began) < settings.limit_step || !is_clearly_above(background + TOLERATED_SHARE, rejections, attempts) {
            return Reaction::None;
        }
        self.count = Some(fresh);

        let begun = Episode { limit_before: limit, load_before: None, attempts: 0.0, rejections: 0.0, backed_off: now };
        let mut episode = self.episode.take().filter(|episode| now.since(episode.backed_off) < EPISODE_GAP).unwrap_or(begun);
        episode.attempts += attempts;
        episode.rejections += rejections;
        episode.backed_off = now;
        let load = f64::from(in_flight);
        if episode.load_before.is_some_and(|before| load <= LOWER_LOAD * before) {
            self.background = Some((episode.rejections / episode.attempts, now));
            return Reaction::Restore(episode.limit_before);
        }
        if limit * settings.limit_backoff < load {
            episode.load_before.get_or_insert(load);
        }
        self.episode = Some(episode);
        Reaction::BackOff
    }

    pub(super) fn is_backing_off(&self, now: Timestamp) -> bool {
        self.episode.is_some_and(|episode| now.since(episode.backed_off) < COUNT_LENGTH)
    }
}

/// Whether the rejections exceed this share of the attempts by two standard deviations.
fn is_clearly_above(share: f64, rejections: f64, attempts: f64) -> bool {
    let share = share.min(1.0);
    rejections >= LEAST_REJECTIONS && rejections > attempts * share + 2.0 * (attempts * share * (1.0 - share)).sqrt()
}

/// Failover handles this share at less cost than a limit that sends requests to a dearer provider.
const TOLERATED_SHARE: f64 = 0.1;
const LEAST_REJECTIONS: f64 = 3.0;
const COUNT_LENGTH: Duration = Duration::from_secs(10);
const EPISODE_GAP: Duration = Duration::from_secs(60);
/// More than one back-off below the load that was rejected.
const LOWER_LOAD: f64 = 0.7;
/// After this time, a lower limit is tried again.
const BACKGROUND_LIFETIME: Duration = Duration::from_secs(300);
