//! The failure rate of each endpoint, pooled from its provider down. It is the slow half of the failure score, for a provider that fails in part.
//!
//! Errors, cut streams and silence all count, by what they cost the client. An edge keeps the rates of its own attempts, and a control node those
//! of its region. They are computed once a second, off the request path; a choice reads only the result.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use super::{Health, ResponseCounts};
use crate::id::stable_hash;
use crate::{AttemptEnd, EndpointIndex, Snapshot, Timestamp};

/// Recent attempts and their losses, by failure domain and endpoint.
#[derive(Debug, Default)]
pub struct FailureRates {
    domains: BTreeMap<u64, DomainRates>,
    aged: Option<Timestamp>,
}

/// The failure rate of an endpoint, or of those endpoints of a failure domain that have none of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailureRate {
    /// The endpoint's or the failure domain's id.
    pub scope: u64,
    /// 0 to 100.
    pub percent: u8,
}

/// What one edge saw at one endpoint since it last said.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Attempts that have ended.
    pub attempts: u64,
    /// 4 for each failure that a client has noticed, and 1 for each that failover has hidden. A silent attempt that responds takes its part back.
    pub loss: i32,
    /// The loss of the attempts that have ended, which cannot be taken back.
    pub final_loss: u32,
}

#[derive(Debug, Default)]
struct DomainRates {
    endpoints: BTreeMap<u64, Counts>,
    /// By the edge that made the attempts.
    edges: BTreeMap<u64, Counts>,
    /// See [`Counts::is_degraded`].
    is_degraded: bool,
    /// Seconds since its traffic began.
    age: f64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    attempts: f64,
    failures: f64,
    /// Those of attempts that have ended.
    final_failures: f64,
    /// Its rate has moved traffic, and the few attempts that it still gets have not shown a recovery.
    is_degraded: bool,
}

/// An endpoint's part of the next [`Tally`] of its own edge.
#[derive(Debug, Default)]
pub(super) struct Unjudged {
    judged: ResponseCounts,
    loss: i32,
    final_loss: u32,
}

impl FailureRates {
    /// Adds what an edge saw at an endpoint of a failure domain.
    pub fn add(&mut self, domain: u64, endpoint: u64, edge: &str, tally: Tally) {
        let domain = self.domains.entry(domain).or_default();
        let failures = f64::from(tally.loss) / f64::from(NOTICED);
        let counts = domain.endpoints.entry(endpoint).or_default();
        counts.attempts += tally.attempts as f64;
        counts.failures = (counts.failures + failures).max(0.0);
        counts.final_failures += f64::from(tally.final_loss) / f64::from(NOTICED);
        let of_edge = domain.edges.entry(stable_hash(&[edge])).or_default();
        of_edge.attempts += tally.attempts as f64;
        of_edge.failures = (of_edge.failures + failures).max(0.0);
    }

    /// A hang of an endpoint or a failure domain is over.
    pub fn forget(&mut self, scope: u64) {
        self.domains.remove(&scope);
        for domain in self.domains.values_mut() {
            domain.endpoints.remove(&scope);
        }
    }

    /// The rates of the failure domains in which any is notable. `edges` is how many edges report.
    pub fn notable(&mut self, edges: u32, now: Timestamp) -> Vec<FailureRate> {
        let elapsed = self.aged.replace(now).map_or(0.0, |before| now.seconds_since(before));
        let kept = (-elapsed / MEMORY.as_secs_f64()).exp();
        self.domains.retain(|_, domain| domain.age(elapsed, kept));
        let mut rates = Vec::new();
        for (id, domain) in self.domains.iter().filter(|(_, domain)| domain.edges.values().any(|edge| edge.failures >= FORGOTTEN)) {
            let trust = if edges > 1 { domain.trust() } else { 1.0 };
            let pooled = domain.pooled().rate(trust, 0.0);
            let of_endpoints = domain.endpoints.iter().map(|(scope, counts)| (*scope, counts.rate(trust, pooled)));
            let notable = of_endpoints.chain([(*id, pooled)]).filter(|(_, rate)| rate.max(pooled) >= NOTABLE);
            rates.extend(notable.map(|(scope, rate)| FailureRate { scope, percent: (rate.min(1.0) * 100.0).round() as u8 }));
        }
        rates
    }

    /// Whether an endpoint of a failure domain is shown as degraded.
    pub fn is_degraded(&self, domain: u64, endpoint: u64) -> bool {
        self.domains
            .get(&domain)
            .is_some_and(|all| all.is_degraded || all.endpoints.get(&endpoint).is_some_and(|counts| counts.is_degraded))
    }

    /// Takes in an edge's own attempts, and gives each endpoint the higher of its own rate and that of its `region`. Call it about once a second.
    pub fn judge(&mut self, snapshot: &Snapshot, health: &Health, region: &[FailureRate], now: Timestamp) {
        let endpoints = || {
            let indexed = (0..).map(EndpointIndex::new).zip(snapshot.endpoints());
            indexed.filter_map(|(index, endpoint)| Some((health.domain_of(index)?, endpoint.hash, health.cell(index)?)))
        };
        for (domain, endpoint, cell) in endpoints() {
            let (tally, has_recovered) = cell.with(|state| {
                let tally = state.measured.as_mut().map(|all| all.unjudged.take(all.history.total()));
                (tally, std::mem::take(&mut state.has_recovered))
            });
            tally.into_iter().filter(|tally| *tally != Tally::default()).for_each(|tally| self.add(domain, endpoint, "", tally));
            if has_recovered {
                self.forget(endpoint);
            }
        }
        let by_scope = |rates: &[FailureRate]| rates.iter().map(|rate| (rate.scope, rate.percent)).collect::<HashMap<u64, u8>>();
        let sources = [by_scope(&self.notable(1, now)), by_scope(region)];
        for (domain, endpoint, cell) in endpoints() {
            let percent = sources.iter().filter_map(|rates| rates.get(&endpoint).or_else(|| rates.get(&domain))).max();
            cell.with(|state| (state.failing, state.is_degraded) = (percent.copied().unwrap_or(0), self.is_degraded(domain, endpoint)));
        }
    }
}

impl DomainRates {
    /// Returns whether anything is left.
    fn age(&mut self, seconds: f64, kept: f64) -> bool {
        self.age += seconds;
        let is_warm = self.age >= WARM_AFTER;
        self.endpoints.retain(|_, counts| {
            for count in [&mut counts.attempts, &mut counts.failures, &mut counts.final_failures] {
                *count *= kept;
            }
            counts.attempts + counts.failures >= FORGOTTEN
        });
        self.edges.retain(|_, counts| {
            counts.attempts *= kept;
            counts.failures *= kept;
            counts.attempts + counts.failures >= FORGOTTEN
        });
        let pooled = self.pooled();
        let is_credible = !self.is_contradicted();
        self.is_degraded = is_credible && pooled.stays_degraded(0.0, is_warm);
        for counts in self.endpoints.values_mut() {
            counts.is_degraded = is_credible && counts.stays_degraded(pooled.rate(1.0, 0.0), is_warm);
        }
        !self.endpoints.is_empty()
    }

    /// One model may be broken, which says nothing about the provider's others.
    fn pooled(&self) -> Counts {
        let attempts = self.endpoints.values().map(|counts| counts.attempts).sum();
        let of = |count: fn(&Counts) -> f64| confirmed(self.endpoints.values().map(count));
        Counts { attempts, failures: of(|one| one.failures), final_failures: of(|one| one.final_failures), is_degraded: self.is_degraded }
    }

    /// The part of the failures that counts, because one edge may be broken.
    fn trust(&self) -> f64 {
        let failures = self.edges.values().map(|edge| edge.failures);
        confirmed(failures.clone()) / failures.sum::<f64>()
    }

    /// Whether the failures are one edge's, while the others have made many attempts.
    fn is_contradicted(&self) -> bool {
        let working = self.edges.values().filter(|edge| edge.failures < FORGOTTEN);
        working.clone().count() + 1 == self.edges.len() && working.map(|edge| edge.attempts).sum::<f64>() >= PRIOR_ATTEMPTS
    }
}

/// The sum of the failures of several sources, in which one source counts for at most twice all others.
fn confirmed(failures: impl Iterator<Item = f64> + Clone) -> f64 {
    let all: f64 = failures.clone().sum();
    all.min(3.0 * (all - failures.fold(0.0, f64::max)))
}

impl Counts {
    /// With few attempts, this is close to `prior`.
    fn rate(self, trust: f64, prior: f64) -> f64 {
        let excess = self.failures * trust - prior * self.attempts;
        prior + (excess - excess.clamp(0.0, BY_CHANCE)) / (self.attempts + PRIOR_ATTEMPTS)
    }

    /// The rate of an endpoint that has lost its traffic falls although it still fails, so the end goes by the plain share of failures.
    fn stays_degraded(self, prior: f64, is_warm: bool) -> bool {
        (is_warm && self.rate(1.0, prior) >= DEGRADED && (self.failures > SEVERAL || prior >= DEGRADED))
            || Counts { failures: self.final_failures, ..self }.rate(1.0, 0.0) >= NOTABLE
            || (self.is_degraded && self.failures >= (DEGRADED * self.attempts).max(STILL_FAILING))
    }
}

impl Unjudged {
    fn take(&mut self, total: ResponseCounts) -> Tally {
        let new = total.since(std::mem::replace(&mut self.judged, total));
        let (loss, final_loss) = (std::mem::take(&mut self.loss), std::mem::take(&mut self.final_loss));
        Tally { attempts: u64::from(new.ok) + u64::from(new.failed), loss, final_loss }
    }
}

impl Health {
    /// Counts for this edge's failure rates and for its region's. The failures of an endpoint that is down are left out: its state decides when
    /// traffic returns.
    #[cold]
    pub(crate) fn add_loss(&self, endpoint: EndpointIndex, loss: i32, now: Timestamp) {
        let is_down = loss > 0 && self.breakers(endpoint).is_some_and(|breakers| breakers.is_down(now));
        let Some(cell) = self.cell(endpoint).filter(|_| !is_down) else { return };
        cell.with(|state| {
            let measured = state.measured.get_or_insert_default();
            measured.unjudged.loss = measured.unjudged.loss.saturating_add(loss);
            measured.pending.add_loss(loss);
        });
    }

    /// An attempt has ended with the loss that was added for it.
    #[cold]
    pub(crate) fn confirm_loss(&self, endpoint: EndpointIndex, loss: u32) {
        let Some(cell) = self.cell(endpoint).filter(|_| loss > 0) else { return };
        cell.with(|state| {
            let measured = state.measured.get_or_insert_default();
            measured.unjudged.final_loss = measured.unjudged.final_loss.saturating_add(loss);
            measured.pending.confirm_loss(loss);
        });
    }
}

/// The [loss](Tally::loss) of an attempt that ends so after this long.
pub(crate) fn loss_of(end: AttemptEnd, elapsed: Duration) -> i32 {
    match super::FailureCause::of(end) {
        None => 0,
        Some(super::FailureCause::Cut) => NOTICED,
        Some(_) if elapsed >= NOTICED_DELAY => NOTICED,
        Some(_) => 1,
    }
}

/// What the rates still hold of a loss that was added this long ago.
pub(crate) fn faded(loss: i32, age: Duration) -> i32 {
    (f64::from(loss) * (-age.div_duration_f64(MEMORY)).exp()).round() as i32
}

/// The [loss](Tally::loss) of a failure that a client notices.
pub(crate) const NOTICED: i32 = 4;
/// Failover does not hide an error that comes later.
const NOTICED_DELAY: Duration = Duration::from_secs(10);
/// The time constant with which counts fade.
const MEMORY: Duration = Duration::from_secs(60);
/// So many failures more than expected can be chance.
const BY_CHANCE: f64 = 2.0;
/// The failure domain's rate counts as this many attempts at each of its endpoints.
const PRIOR_ATTEMPTS: f64 = 20.0;
/// No traffic moves for a lower rate.
const NOTABLE: f64 = 0.015;
/// From this rate on, a good part of the traffic moves.
const DEGRADED: f64 = 0.03;
/// Three long silences may be thinking.
const SEVERAL: f64 = 4.5;
/// Seconds. The quickest responses come first, so at the start many healthy attempts are overdue.
const WARM_AFTER: f64 = 30.0;
/// What is left of one failure after 2 minutes.
const STILL_FAILING: f64 = 0.14;
const FORGOTTEN: f64 = 0.01;

#[cfg(test)]
mod tests {
    use super::*;

    const DOMAIN: u64 = 100;

    /// The percent of endpoints 0, 1 and an unused one, after `seconds`. Each row has an endpoint, an edge, attempts and cut streams.
    fn rates(seen: &[(u64, u64, u64, i32)], edges: u32, seconds: u64) -> [u8; 3] {
        let mut rates = FailureRates::default();
        for (endpoint, edge, attempts, cuts) in seen {
            rates.add(DOMAIN, *endpoint, &edge.to_string(), Tally { attempts: *attempts, loss: cuts * NOTICED, ..Tally::default() });
        }
        rates.notable(edges, Timestamp(0));
        let notable = rates.notable(edges, Timestamp(seconds * 1_000_000));
        [0, 1, DOMAIN].map(|scope| notable.iter().find(|rate| rate.scope == scope).map_or(0, |rate| rate.percent))
    }

    #[test]
    fn a_few_failures_of_many_models_give_every_model_a_rate_which_fades() {
        let seen: Vec<_> = (0..20).map(|endpoint| (endpoint, endpoint % 3, 3, 1)).collect();
        assert_eq!(rates(&seen, 3, 0), [23; 3]);
        assert_eq!(rates(&seen, 3, 150), [0; 3]);
    }

    #[test]
    fn one_broken_model_does_not_count_against_the_others() {
        assert_eq!(rates(&[(0, 0, 100, 50), (1, 0, 10, 1)], 1, 0), [40, 0, 0]);
    }

    #[test]
    fn one_edge_alone_gives_its_region_no_rate() {
        assert_eq!(rates(&[(0, 0, 100, 100), (1, 0, 100, 100), (0, 1, 100, 0)], 2, 0), [0; 3]);
    }

    #[test]
    fn one_edges_failures_are_shown_unless_other_edges_succeed() {
        for (attempts_elsewhere, expected) in [(0, true), (3, true), (100, false)] {
            let mut rates = FailureRates::default();
            rates.add(DOMAIN, 0, "sick", Tally { attempts: 20, loss: 80, final_loss: 80 });
            rates.add(DOMAIN, 0, "other", Tally { attempts: attempts_elsewhere, ..Tally::default() });
            rates.notable(2, Timestamp(0));
            assert_eq!(rates.is_degraded(DOMAIN, 0), expected, "{attempts_elsewhere}");
        }
    }

    #[test]
    fn one_stray_error_shows_nothing_and_a_rate_is_shown_until_attempts_succeed() {
        let mut rates = FailureRates::default();
        let mut after = |seconds: u64, attempts, cuts: i32| {
            rates.add(DOMAIN, 0, "", Tally { attempts, loss: cuts * NOTICED, final_loss: (cuts * NOTICED).unsigned_abs() });
            rates.notable(1, Timestamp(seconds * 1_000_000));
            rates.is_degraded(DOMAIN, 0)
        };
        assert_eq!([after(0, 1, 1), after(1, 10, 4), after(90, 0, 0), after(91, 60, 0)], [false, true, true, false]);
    }

    #[test]
    fn three_long_silences_are_shown_once_they_have_failed() {
        for (final_loss, expected) in [(0, false), (6, false), (18, true)] {
            let mut rates = FailureRates::default();
            rates.add(DOMAIN, 0, "", Tally { attempts: 20, loss: 18, final_loss });
            assert!(!rates.notable(1, Timestamp(0)).is_empty());
            assert_eq!(rates.is_degraded(DOMAIN, 0), expected, "{final_loss}");
        }
    }

    #[test]
    fn silence_that_ends_is_taken_back() {
        assert_eq!(rates(&[(0, 0, 0, 10), (0, 0, 10, -10)], 1, 0), [0; 3]);
    }
}
