//! The adaptive concurrency limit of an endpoint, learned from its time to first token.
//!
//! This is a gradient limiter: the limit is multiplied by the ratio of tolerated to current slowness and grows by its square root, so it
//! stays just above the endpoint's capacity. Total time depends on the length of the response, so only the time to first token counts. The
//! limit moves only when concurrency can be the cause: it grows only if at least half of it was used, and slowness shrinks it only if more
//! requests than the lowest limit were in flight. Rejections (429, 503, 529) shrink it if they rise with load; see [`Rejections`].

use super::ewma::Ewma;
use super::rejections::{Reaction, Rejections};
use crate::{Settings, Timestamp};

#[derive(Clone, Debug)]
#[repr(C)]
pub(crate) struct Limiter {
    limit: f32,
    /// Attempts that were begun; wraps around.
    attempts: u32,
    /// Kept apart from the limit, which every decision reads. Allocated with the first observation.
    course: Option<Box<Course>>,
}

/// What the limit is learned from.
#[derive(Clone, Debug, Default)]
struct Course {
    /// Time to first token relative to what is usual for its prompt class.
    short: Ewma,
    long: Ewma,
    samples: u32,
    /// Most requests in flight since the last step.
    busiest: u32,
    stepped: Timestamp,
    rejections: Rejections,
}

impl Limiter {
    pub(crate) fn new(settings: &Settings) -> Limiter {
        Limiter { limit: settings.limit_initial as f32, attempts: 0, course: None }
    }

    /// Most requests at once.
    pub(crate) fn limit(&self) -> u32 {
        self.limit as u32
    }

    /// Learns of a first token that came after `seconds`, with `in_flight` requests at once.
    pub(crate) fn observe(&mut self, seconds: f64, in_flight: u32, settings: &Settings, now: Timestamp) {
        let course = self.course.get_or_insert_default();
        course.short.observe(seconds, settings.limit_short, now);
        course.long.observe(seconds, settings.limit_long, now);
        course.samples += 1;
        course.busiest = course.busiest.max(in_flight);
        if course.samples < settings.limit_samples || now.since(course.stepped) < settings.limit_step {
            return;
        }
        if let Some(limit) = course.step(self.limit.into(), settings) {
            self.limit = limit as f32;
        }
        course.samples = 0;
        course.busiest = 0;
        course.stepped = now;
    }

    /// Counts an attempt when it begins. Rejections end much sooner than responses, so counting ends would overstate their share.
    pub(crate) fn count_attempt(&mut self) {
        self.attempts = self.attempts.wrapping_add(1);
    }

    /// Learns that the provider rejected a request as if because of load, with `in_flight` requests at once.
    pub(crate) fn rejected(&mut self, in_flight: u32, settings: &Settings, now: Timestamp) {
        let limit = f64::from(self.limit);
        let limit = match self.course.get_or_insert_default().rejections.add(self.attempts, in_flight, limit, settings, now) {
            Reaction::None => return,
            Reaction::BackOff => limit * settings.limit_backoff,
            Reaction::Restore(before) => before,
        };
        self.limit = limit.clamp(settings.limit_least, settings.limit_most) as f32;
    }

    /// Whether rejections have lowered the limit lately.
    pub(crate) fn is_backing_off(&self, now: Timestamp) -> bool {
        self.course.as_ref().is_some_and(|course| course.rejections.is_backing_off(now))
    }
}

impl Course {
    /// The next limit, or `None` if it stays.
    fn step(&self, limit: f64, settings: &Settings) -> Option<f64> {
        let short = self.short.get()?;
        let long = self.long.get()?;
        let gradient = (settings.limit_tolerance * long / short.max(LEAST_SECONDS)).clamp(0.5, 1.0);
        let busiest = f64::from(self.busiest);
        let slower = gradient < 1.0;
        if !slower && busiest < limit / 2.0 {
            return None;
        }
        if slower && busiest <= settings.limit_least {
            return None;
        }
        let target = limit * gradient + limit.sqrt();
        let smoothed = limit + (target - limit) * settings.limit_smoothing;
        Some(smoothed.clamp(settings.limit_least, settings.limit_most))
    }
}

/// Keeps the ratio finite.
const LEAST_SECONDS: f64 = 1e-6;

#[cfg(test)]
mod tests {
    use super::*;

    fn run(limiter: &mut Limiter, from: u64, seconds: u64, first_token: f64, in_flight: u32) {
        let settings = Settings::default();
        for tick in 0..seconds * 20 {
            let now = Timestamp(from * 1_000_000 + tick * 50_000);
            limiter.observe(first_token, in_flight, &settings, now);
        }
    }

    #[test]
    fn grows_while_it_is_used_and_stays_while_it_is_not() {
        let settings = Settings { limit_initial: 20.0, ..Settings::default() };
        let mut limiter = Limiter::new(&settings);
        run(&mut limiter, 0, 10, 0.5, 2);
        assert_eq!(limiter.limit(), 20);
        run(&mut limiter, 10, 10, 0.5, 20);
        assert!(limiter.limit() > 25, "{}", limiter.limit());
    }

    #[test]
    fn shrinks_when_first_tokens_slow_down_under_load() {
        let settings = Settings { limit_initial: 100.0, ..Settings::default() };
        let mut limiter = Limiter::new(&settings);
        run(&mut limiter, 0, 5, 0.5, 10);
        run(&mut limiter, 5, 5, 5.0, 80);
        assert!(limiter.limit() < 90, "{}", limiter.limit());
    }

    /// Offers 10 requests a second for 5 minutes; each takes 10 s. Returns the shares that were turned away by the limit and rejected by the
    /// provider in the last 2 minutes.
    fn offer(seed: u64, rejects: impl Fn(usize, &mut fastrand::Rng) -> bool) -> (f64, f64) {
        let settings = Settings::default();
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut limiter = Limiter::new(&settings);
        let mut ends = std::collections::VecDeque::new();
        let mut skipped = 0;
        let mut rejected = 0;
        for tick in 0..3_000_u64 {
            let now = Timestamp(tick * 100_000);
            let counts = u32::from(tick >= 1_800);
            ends.retain(|end| *end > tick);
            let in_flight = ends.len() as u32 + 1;
            if in_flight > limiter.limit() {
                skipped += counts;
                continue;
            }
            limiter.count_attempt();
            if rejects(ends.len(), &mut rng) {
                rejected += counts;
                limiter.rejected(in_flight, &settings, now);
            } else {
                limiter.observe(0.5, in_flight, &settings, now);
                ends.push_back(tick + 50 + rng.u64(..100));
            }
        }
        (f64::from(skipped) / 1_200.0, f64::from(rejected) / 1_200.0)
    }

    #[test]
    fn rejections_that_do_not_depend_on_load_leave_the_traffic_where_it_is() {
        for (seed, share) in (0..20).zip([0.03, 0.08, 0.2, 0.3].into_iter().cycle()) {
            let (skipped, _) = offer(seed, |_, rng| rng.f64() < share);
            assert!(skipped < if share < 0.1 { 0.02 } else { 0.15 }, "seed {seed}, {share} refused: {skipped} skipped");
        }
    }

    #[test]
    fn rejections_above_a_capacity_bring_the_limit_near_it() {
        for seed in 0..5 {
            let (skipped, rejected) = offer(seed, |in_flight, _| in_flight >= 40);
            assert!(rejected < 0.15 && (0.45..0.75).contains(&skipped), "seed {seed}: {rejected} refused, {skipped} skipped");
        }
    }
}
