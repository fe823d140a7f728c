//! The shares of an edge. They live as long as their limits do, over changes of the configuration.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::Shared;
use super::held::{Share, ShareView};
use super::link::LeaderLink;
use super::name::LimitName;
use super::regions::{KnownRegions, SharingRegions};
use crate::bucket::Bucket;
use crate::clock::monotonic;
use crate::set::LimitSet;

/// The shares of this region.
#[derive(Debug, Default)]
pub struct Shares {
    leader: Arc<LeaderLink>,
    all: Mutex<All>,
    regions: Mutex<Regions>,
}

#[derive(Debug, Default)]
struct All {
    /// By the storage key of the limit.
    by_key: HashMap<Arc<str>, Arc<Share>>,
    budgets: HashMap<LimitName, Weak<Share>>,
}

#[derive(Debug, Default)]
struct Regions {
    own: String,
    configured: Vec<String>,
    known: Option<KnownRegions>,
    /// This edge counts in its memory, and is not the only one of its region.
    has_peers: bool,
    sharing: SharingRegions,
}

impl Shares {
    /// Sets this edge's region, and `quota_regions`.
    pub fn configure(&self, own: &str, configured: &[String]) {
        self.change_regions(|regions| {
            own.clone_into(&mut regions.own);
            configured.clone_into(&mut regions.configured);
        });
    }

    /// Takes over what the control plane knows. Returns whether that is news.
    pub fn learn(&self, known: KnownRegions) -> bool {
        let is_news = self.regions.lock().known.as_ref() != Some(&known);
        if is_news {
            self.change_regions(|regions| regions.known = Some(known));
        }
        is_news
    }

    /// Says whether other edges of the region count apart from this one, because there is no Redis. They share limits as regions do.
    /// Returns whether that is news.
    pub fn set_has_peers(&self, has_peers: bool) -> bool {
        let is_news = self.regions.lock().has_peers != has_peers;
        if is_news {
            self.change_regions(|regions| regions.has_peers = has_peers);
        }
        is_news
    }

    /// What [`Shares::learn`] was told last.
    pub fn known_regions(&self) -> Option<KnownRegions> {
        self.regions.lock().known.clone()
    }

    /// The regions that share limits; empty if none do.
    pub fn regions(&self) -> Vec<String> {
        self.regions.lock().sharing.names.clone()
    }

    fn change_regions(&self, change: impl FnOnce(&mut Regions)) {
        let mut regions = self.regions.lock();
        change(&mut regions);
        let mut sharing = SharingRegions::of(&regions.configured, regions.known.as_ref(), [regions.own.as_str()]);
        // Only a stored configuration can have one name. It has always meant that nothing is shared.
        let is_regional = regions.configured.len() == 1 && !sharing.is_sharing();
        if regions.has_peers && !is_regional && !sharing.is_sharing() {
            sharing.names.push(regions.own.clone());
        }
        self.leader.set_policy(is_regional, regions.known.as_ref().map_or(Some(0), |known| known.global_budgets_since));
        if sharing != regions.sharing {
            self.leader.set_regions(&sharing);
            regions.sharing = sharing;
            self.all().iter().for_each(Share::review);
        }
    }

    /// The share of a limit.
    pub(crate) fn of(&self, bucket: &Bucket, name: LimitName, alone: impl FnOnce() -> LimitSet) -> Arc<Share> {
        let mut all = self.all.lock();
        let share = match all.by_key.entry(bucket.key.clone()) {
            Entry::Occupied(known) => {
                known.get().set_limit(Arc::new(alone()));
                Arc::clone(known.get())
            }
            Entry::Vacant(place) => {
                Arc::clone(place.insert(Arc::new(Share::new(name.clone(), Arc::clone(&self.leader), Arc::new(alone())))))
            }
        };
        if share.kind() == Shared::Budget {
            all.budgets.insert(name, Arc::downgrade(&share));
        }
        share
    }

    /// Whether this budget has been given another counter since.
    pub(super) fn is_superseded(&self, share: &Arc<Share>) -> bool {
        self.all.lock().budgets.get(share.name()).is_some_and(|latest| latest.as_ptr() != Arc::as_ptr(share))
    }

    /// The leader needs a report of this budget.
    pub fn request_report(&self, name: &LimitName) {
        let share = self.all.lock().budgets.get(&name.in_period(None)).and_then(Weak::upgrade);
        share.iter().for_each(Share::request_report);
    }

    /// Forgets shares of limits that no key has any more.
    pub(crate) fn sweep(&self) {
        let mut all = self.all.lock();
        all.by_key.retain(|_, share| Arc::strong_count(share) > 1);
        all.budgets.retain(|_, share| share.strong_count() > 0);
    }

    /// What is known of the leader.
    pub fn leader(&self) -> &Arc<LeaderLink> {
        &self.leader
    }

    /// The share of every global limit, also while regions do not share limits.
    pub fn all(&self) -> Vec<Arc<Share>> {
        self.all.lock().by_key.values().cloned().collect()
    }

    /// The share of a bucket as it is shown to people, if the bucket has one.
    pub fn view(&self, bucket: &Bucket) -> Option<ShareView> {
        Some(bucket.share()?.view(monotonic()))
    }

    /// Every share as it is shown to people.
    pub fn views(&self) -> Vec<ShareView> {
        let now = monotonic();
        let all = if self.leader.is_sharing() { self.all() } else { Vec::new() };
        all.iter().map(|share| share.view(now)).collect()
    }
}
