//! Decides whose fault it is that a provider's host cannot be reached: from the hop that failed, the other vendors and the other regions.

use std::collections::BTreeMap;
use std::ops::Range;

use tidegate_proto::v1::{Diagnosis, FailedHop, HostCheck, OutageCause, RegionReach};

use crate::record::joint_errors::JointErrors;

/// What one region reaches.
#[derive(Debug, Default)]
pub(crate) struct Reach {
    /// By the provider's slug.
    hosts: BTreeMap<String, Host>,
    pub(crate) joint_errors: JointErrors,
}

#[derive(Debug, Default)]
struct Host {
    /// `None` while it is not checked.
    check: Option<HostCheck>,
    /// When the first of the checks began that have failed in a row.
    failing_since: Option<u64>,
    /// Another region that has reached it after that, and when.
    witness: Option<(String, u64)>,
    /// The last check that found no fault on our side.
    cleared_at: u64,
    /// The recent times in which it could not be reached, oldest first.
    periods: Vec<(Range<u64>, Diagnosis)>,
    /// The recent connections of checks and attempts that have failed, by the second in which they began.
    failures: BTreeMap<u64, Failures>,
    /// Once it was checked: its vendor, and what is said of it while connections to several fail.
    vendor: Option<(String, Diagnosis)>,
}

#[derive(Debug, Default)]
struct Failures {
    attempts: u32,
    check: bool,
}

/// The rounds of a region's edges as one. A host counts as reached if any edge has reached it. Otherwise all have failed since its time.
pub fn merge_checks<'a>(rounds: impl Iterator<Item = &'a [HostCheck]>) -> Vec<HostCheck> {
    let mut best = BTreeMap::<&str, &HostCheck>::new();
    let rank = |check: &HostCheck| if check.is_reached() { (true, check.at) } else { (false, u64::MAX - check.at) };
    for check in rounds.flatten() {
        best.entry(&check.provider).and_modify(|best| *best = std::cmp::max_by_key(*best, check, |one| rank(one))).or_insert(check);
    }
    best.into_values().cloned().collect()
}

impl Reach {
    /// Takes the present checks of this region and of the `others`.
    pub(crate) fn update(&mut self, checks: Vec<HostCheck>, others: &[&RegionReach], now: u64) {
        self.joint_errors.hear(others);
        for host in self.hosts.values_mut() {
            host.check = None;
        }
        for check in checks {
            let host = self.hosts.entry(check.provider.clone()).or_default();
            if !check.is_reached() {
                host.failures.entry(check.at).or_default().check = true;
            }
            host.vendor.get_or_insert_with(|| (check.vendor.clone(), failing_together(&check.provider)));
            host.check = Some(check);
        }

        for host in self.hosts.values_mut() {
            host.failures.retain(|second, _| second + REMEMBERED > now);
            host.find_witness(others);
        }
        let diagnoses: Vec<_> = self.hosts.values().map(|host| self.diagnose(host, others)).collect();
        for (host, diagnosis) in self.hosts.values_mut().zip(diagnoses) {
            host.record(diagnosis, now);
        }
        self.hosts.retain(|_, host| host.check.is_some() || !host.periods.is_empty() || !host.failures.is_empty());
    }

    /// So many attempts that began in a second got no connection to a provider.
    pub(crate) fn note_failures(&mut self, provider: &str, second: u64, count: u32) {
        let failures = self.hosts.entry(provider.to_owned()).or_default().failures.entry(second).or_default();
        failures.attempts = failures.attempts.saturating_add(count);
    }

    fn diagnose(&self, host: &Host, others: &[&RegionReach]) -> Option<Diagnosis> {
        let check = host.failed_check()?;
        let failed = || self.hosts.values().filter_map(Host::failed_check);
        let reached = self.checks().find(|other| other.is_reached());
        // If nothing can be reached, a fault of ours that shows at one host hides all the others.
        let is_concerned = |one: &&Host| reached.is_none() || std::ptr::eq(*one, host);
        let own_hop = self.hosts.values().filter(is_concerned).filter_map(Host::failed_check).map(HostCheck::failed).max();
        let witnessed = || self.hosts.values().filter_map(|one| Some((one, one.failed_check()?, one.witness()?)));
        let pair = witnessed().filter(|(one, ..)| is_concerned(one)).find_map(|(_, one, region)| {
            let (_, other, _) = witnessed().find(|(_, other, _)| other.vendor != one.vendor)?;
            Some(format!("{} and {} cannot be reached from here, but can from {region}.", one.provider, other.provider))
        });
        let is_one_vendor = failed().all(|other| other.vendor == check.vendor);
        let fails_too =
            |other: &&&RegionReach| other.hosts.iter().any(|one| one.provider == check.provider && one.failed() == FailedHop::Host);
        let (cause, evidence) = match (own_hop, pair, reached, others.iter().find(fails_too)) {
            (Some(FailedHop::Proxy), ..) => (OutageCause::OurNetwork, "The proxy does not respond, or denies access.".to_owned()),
            (Some(FailedHop::Resolver), ..) => (OutageCause::OurNetwork, "The DNS resolver does not respond.".to_owned()),
            (_, Some(evidence), ..) => (OutageCause::OurNetwork, evidence),
            (_, _, Some(reached), _) => {
                (OutageCause::Provider, format!("Its host cannot be reached, while that of {} can.", reached.provider))
            }
            (.., Some(other)) if is_one_vendor || other.hosts.iter().any(HostCheck::is_reached) => {
                (OutageCause::Provider, format!("Its host cannot be reached from {} either.", other.region))
            }
            _ if is_one_vendor => {
                (OutageCause::Unknown, "Its host cannot be reached, and there is no other vendor to compare with.".to_owned())
            }
            _ => (OutageCause::Unknown, "No provider can be reached, and no other region has confirmed yet that they work.".to_owned()),
        };
        let regional = cause == OutageCause::OurNetwork || (cause == OutageCause::Unknown && !is_one_vendor);
        Some(Diagnosis { provider: check.provider.clone(), cause: cause.into(), evidence, regional })
    }

    pub(crate) fn checks(&self) -> impl Iterator<Item = &HostCheck> {
        self.hosts.values().filter_map(|host| host.check.as_ref())
    }

    pub(crate) fn reaches_nothing(&self) -> bool {
        self.checks().next().is_some() && !self.checks().any(HostCheck::is_reached)
    }

    /// Whether a host can be reached only from another region, and none from here. If our network is at fault, the unused
    /// providers that it spares do not count. `last_use` says how many seconds ago a provider has served.
    pub(crate) fn is_cut_off(&self, last_use: impl Fn(&str) -> Option<u64>) -> bool {
        let mut witnessed = self.hosts.iter().filter(|(_, host)| host.witness().is_some());
        if self.reaches_nothing() {
            return witnessed.next().is_some();
        }
        let is_ours = |host: &Host| host.periods.last().is_some_and(|(_, diagnosis)| diagnosis.cause() == OutageCause::OurNetwork);
        witnessed.any(|(_, host)| is_ours(host))
            && !self.checks().any(|check| check.is_reached() && last_use(&check.provider).is_some_and(|age| age < IN_USE))
    }

    /// Why a provider could not be reached in a recent second, if it could not.
    pub(crate) fn at(&self, provider: &str, second: u64) -> Option<&Diagnosis> {
        self.by_connections(provider, second).or_else(|| self.joint_errors.at(provider, second))
    }

    /// The vendor of a provider whose host is checked.
    pub(crate) fn vendor_of(&self, provider: &str) -> Option<&str> {
        self.hosts.get(provider)?.vendor.as_ref().map(|(vendor, _)| vendor.as_str())
    }

    fn by_connections(&self, provider: &str, second: u64) -> Option<&Diagnosis> {
        let host = self.hosts.get(provider)?;
        let period = host.periods.iter().rfind(|(time, _)| time.contains(&second));
        let of_checks = period.map(|(_, diagnosis)| diagnosis);
        // Luck does not last for so many rounds.
        let has_lasted = |time: &Range<u64>| host.failures.range(time.clone()).filter(|(_, one)| one.check).nth(LUCKY_ROUNDS).is_some();
        if period.is_some_and(|(time, diagnosis)| diagnosis.regional || has_lasted(time)) {
            return of_checks;
        }
        // A short fault is over before the first check, and a partial one lets some checks through.
        let around = second.saturating_sub(TOGETHER)..second + TOGETHER;
        let Some((vendor, together)) = host.vendor.as_ref().filter(|_| host.failures.range(around.clone()).next().is_some()) else {
            return of_checks;
        };
        let others = || self.hosts.values().filter(|other| other.vendor.as_ref().is_some_and(|(other, _)| other != vendor));
        let failures = |other: &Host, count: fn(&Failures) -> u32| {
            other.failures.range(around.clone()).fold(0_u32, |sum, (_, one)| sum.saturating_add(count(one)))
        };
        let all_fail = others().next().is_some() && others().all(|other| failures(other, |one| one.attempts.max(one.check.into())) >= 2);
        // Unused hosts may be checked only afterwards, or may never be reachable.
        let clients_fail = of_checks.is_none() && others().any(|other| failures(other, |one| one.attempts) >= 2);
        if !all_fail && !clients_fail {
            return of_checks;
        }
        let ours = host.periods.iter().rfind(|(time, one)| one.regional && time.start < around.end && around.start < time.end);
        Some(ours.map_or(together, |(_, diagnosis)| diagnosis))
    }

    /// Whether a fault of the whole region has lately failed a provider's attempts.
    pub(crate) fn has_shared_fault(&self, provider: &str) -> bool {
        if self.joint_errors.has_hit(provider) {
            return true;
        }
        let Some(host) = self.hosts.get(provider) else { return false };
        let of_last_failure = host.failures.last_key_value().and_then(|(second, _)| self.at(provider, *second));
        host.periods.iter().map(|(_, diagnosis)| diagnosis).chain(of_last_failure).any(|diagnosis| diagnosis.regional)
    }
}

fn failing_together(provider: &str) -> Diagnosis {
    let evidence = "Connections to several vendors fail at the same time.".to_owned();
    Diagnosis { provider: provider.to_owned(), cause: OutageCause::Unknown.into(), evidence, regional: true }
}

impl Host {
    fn failed_check(&self) -> Option<&HostCheck> {
        self.check.as_ref().filter(|check| !check.is_reached())
    }

    fn find_witness(&mut self, others: &[&RegionReach]) {
        let Some(check) = self.check.as_ref().filter(|check| !check.is_reached()) else {
            (self.failing_since, self.witness) = (None, None);
            return;
        };
        let since = *self.failing_since.get_or_insert(check.at);
        let reached_later = |other: &&RegionReach| {
            let there = other.hosts.iter().find(|there| there.provider == check.provider && there.is_reached() && there.at > since)?;
            Some((other.region.clone(), there.at))
        };
        self.witness = self.witness.take().or_else(|| others.iter().find_map(reached_later));
    }

    /// Checks must have failed here both before and after its success. Otherwise it may just have missed the beginning or seen the end of an outage.
    fn witness(&self) -> Option<&str> {
        let check = self.failed_check()?;
        self.witness.as_ref().filter(|(_, at)| *at < check.at).map(|(region, _)| region.as_str())
    }

    fn record(&mut self, diagnosis: Option<Diagnosis>, now: u64) {
        let is_cleared = diagnosis.as_ref().is_none_or(|diagnosis| diagnosis.cause() == OutageCause::Provider);
        let mut start = self.cleared_at;
        if is_cleared {
            self.cleared_at = self.check.as_ref().map_or(now, |check| check.at);
        }
        self.periods.retain(|(time, _)| time.end.saturating_add(REMEMBERED) > now);
        if let Some((time, known)) = self.periods.last_mut().filter(|(time, _)| time.end == u64::MAX) {
            match diagnosis {
                // A witness that is lost does not undo what it has shown.
                Some(_) if known.cause() == OutageCause::OurNetwork && !is_cleared => return,
                Some(new) if known.cause() == OutageCause::Provider && !is_cleared && !new.regional => return,
                Some(new) if (known.cause() == OutageCause::Provider) == is_cleared => return *known = new,
                // The first checks cannot know that others fail too, or that another region gets through.
                Some(new) if !is_cleared && now < time.start + EXPLAINED_WITHIN => return *known = new,
                // Other hosts return first when a shared fault ends, so that says nothing of the time before.
                _ if is_cleared && known.regional => (time.end, start) = (now, now),
                _ => time.end = now,
            }
        }
        self.periods.extend(diagnosis.map(|diagnosis| (start..u64::MAX, diagnosis)));
    }
}

/// Seconds. By then, the record has settled a period, and the failure scores have forgotten it.
pub(super) const REMEMBERED: u64 = 180;
/// Failures that are at most so many seconds apart may have one cause.
pub(super) const TOGETHER: u64 = 15;
const LUCKY_ROUNDS: usize = 6;
const IN_USE: u64 = 3_600;
/// Several rounds of checks, here and in another region.
const EXPLAINED_WITHIN: u64 = 40;
