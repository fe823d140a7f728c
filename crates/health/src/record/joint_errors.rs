//! Finds errors that begin together at all vendors.
//!
//! A proxy that inspects TLS completes every handshake and then responds with its own errors, so checks of hosts cannot tell its lost uplink
//! from an outage of each vendor. Independent vendors rarely fail at one moment, but nothing proves whose fault it is. So the cause is unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use tidegate_proto::v1::{Diagnosis, OutageCause, RegionReach};

use crate::record::reach::{REMEMBERED, TOGETHER};
use crate::record::rules::Streak;

/// The recent times in which all vendors have failed, oldest first.
#[derive(Debug, Default)]
pub(crate) struct JointErrors(Vec<Episode>);

/// What attempts show of one provider whose host is checked.
pub(crate) struct VendorState<'a> {
    pub(crate) provider: &'a str,
    pub(crate) vendor: String,
    /// When the last attempt began that it has served.
    pub(crate) worked: u64,
    /// Of those of its endpoints that fail.
    pub(crate) streaks: Vec<Streak>,
    pub(crate) is_down_elsewhere: bool,
}

#[derive(Debug)]
struct Episode {
    /// It ends at `u64::MAX` while it lasts.
    time: Range<u64>,
    /// By then, the vendors that showed it had all begun to fail.
    complete_at: u64,
    providers: BTreeMap<String, Member>,
}

#[derive(Debug)]
struct Member {
    diagnosis: Diagnosis,
    was_down_elsewhere: bool,
    /// Another region could not explain its failure either, as behind the same proxy.
    is_unexplained_elsewhere: bool,
}

impl JointErrors {
    /// Takes the present state of all vendors.
    pub(crate) fn update(&mut self, all: &[VendorState<'_>], now: u64) {
        let worked = all.iter().map(|one| one.worked).max().unwrap_or(0);
        if let Some(open) = self.0.last_mut().filter(|episode| episode.is_open()) {
            if worked > open.complete_at {
                open.time.end = worked + 1;
            } else if !all.iter().any(|one| open.providers.contains_key(one.provider) && !one.streaks.is_empty()) {
                open.time.end = now;
            }
        }
        self.0.retain(|episode| episode.time.end.saturating_add(REMEMBERED) > now);
        if !self.0.last().is_some_and(Episode::is_open) {
            self.0.extend(Episode::begin(all, worked));
        }

        for episode in &mut self.0 {
            for one in all {
                episode.follow(one, worked);
            }
        }
    }

    /// Takes what the `others` say of their own failures.
    pub(crate) fn hear(&mut self, others: &[&RegionReach]) {
        for diagnosis in others.iter().flat_map(|other| &other.diagnoses).filter(|diagnosis| diagnosis.regional) {
            for member in self.0.iter_mut().filter_map(|episode| episode.providers.get_mut(&diagnosis.provider)) {
                member.is_unexplained_elsewhere = true;
            }
        }
    }

    /// Why a provider's failure in a recent second is not held against it, if it is not.
    pub(crate) fn at(&self, provider: &str, second: u64) -> Option<&Diagnosis> {
        self.covering(second).find_map(|episode| episode.diagnosis(provider))
    }

    /// The same, whatever other regions show. They are told this, or each would take the others' failures for the vendor's.
    pub(crate) fn seen_at(&self, provider: &str, second: u64) -> Option<&Diagnosis> {
        self.covering(second).find_map(|episode| Some(&episode.providers.get(provider)?.diagnosis))
    }

    fn covering(&self, second: u64) -> impl Iterator<Item = &Episode> {
        self.0.iter().rev().filter(move |episode| (episode.time.start..episode.time.end.saturating_add(RECOVERY)).contains(&second))
    }

    pub(crate) fn has_hit(&self, provider: &str) -> bool {
        self.0.iter().any(|episode| episode.diagnosis(provider).is_some())
    }
}

impl Episode {
    /// One begins if two vendors fail, and none has served since.
    fn begin(all: &[VendorState<'_>], worked: u64) -> Option<Self> {
        let mut vendors = BTreeSet::new();
        let mut start = u64::MAX;
        let mut complete_at = 0;
        for one in all {
            for streak in one.recent_streaks(worked).filter(|streak| streak.is_beyond_chance()) {
                vendors.insert(&one.vendor);
                start = start.min(streak.since);
                complete_at = complete_at.max(streak.since);
            }
        }
        (vendors.len() >= 2 && worked <= complete_at).then(|| Self { time: start..u64::MAX, complete_at, providers: BTreeMap::new() })
    }

    fn is_open(&self) -> bool {
        self.time.end == u64::MAX
    }

    fn follow(&mut self, one: &VendorState<'_>, worked: u64) {
        if self.is_open()
            && let Some(since) = one.recent_streaks(worked).map(|streak| streak.since).min()
        {
            self.time.start = self.time.start.min(since);
            self.providers.entry(one.provider.to_owned()).or_insert_with(|| Member::new(one.provider));
        }
        // It goes on failing while another vendor serves, so the outage is its own.
        let end = self.time.end;
        let outlasts = |streak: &Streak| streak.since < end && streak.last > end.saturating_add(RECOVERY);
        if one.worked + 1 < end && one.streaks.iter().any(outlasts) {
            self.providers.remove(one.provider);
        }
        if let Some(member) = self.providers.get_mut(one.provider) {
            member.was_down_elsewhere |= one.is_down_elsewhere && end == u64::MAX;
        }
    }

    fn diagnosis(&self, provider: &str) -> Option<&Diagnosis> {
        let member = self.providers.get(provider)?;
        (!member.was_down_elsewhere || member.is_unexplained_elsewhere).then_some(&member.diagnosis)
    }
}

impl Member {
    fn new(provider: &str) -> Self {
        let evidence = "Requests to all vendors began to fail at the same time.".to_owned();
        let diagnosis = Diagnosis { provider: provider.to_owned(), cause: OutageCause::Unknown.into(), evidence, regional: true };
        Self { diagnosis, was_down_elsewhere: false, is_unexplained_elsewhere: false }
    }
}

impl VendorState<'_> {
    /// Those that did not begin long before some vendor last `worked`.
    fn recent_streaks(&self, worked: u64) -> impl Iterator<Item = &Streak> {
        self.streaks.iter().filter(move |streak| streak.since + TOGETHER >= worked)
    }
}

/// Seconds in which the other vendors must work again once one does.
const RECOVERY: u64 = 5;
