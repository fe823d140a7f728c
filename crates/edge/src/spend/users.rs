//! The accounts of people, and of the end users that a trusted key names.
//!
//! They appear with their first request. The list lets their counters be restored like those of keys, and bounds their number.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::active_config::auth::Account;

/// By the ID of the key or token holder.
#[derive(Default)]
pub(crate) struct Users(Mutex<HashMap<Arc<str>, OfKey>>);

#[derive(Default)]
struct OfKey {
    /// Each with the time of the last request, in Unix seconds, and the number of requests.
    users: HashMap<Box<str>, (Arc<User>, u64, u64)>,
    swept_at: u64,
}

pub(crate) struct User {
    pub(crate) account: Arc<Account>,
    /// The account of the key that this one was made from.
    base: Arc<Account>,
    /// Set when the quota store knows what the user has spent before.
    pub(crate) restored: OnceCell<()>,
}

impl Users {
    /// The user, unless they are new or their key's account is no longer `base`.
    pub(crate) fn get(&self, key: &str, user: &str, base: &Arc<Account>, now: u64) -> Option<Arc<User>> {
        let mut all = self.0.lock();
        let (known, seen, requests) = all.get_mut(key)?.users.get_mut(user)?;
        *seen = now;
        *requests += 1;
        Arc::ptr_eq(&known.base, base).then(|| Arc::clone(known))
    }

    /// Adds a user. `None` if the key has had `most` others within a day.
    pub(crate) fn add(&self, key: &Arc<str>, user: &str, [base, account]: [Arc<Account>; 2], most: u32, now: u64) -> Option<Arc<User>> {
        let mut all = self.0.lock();
        let of_key = all.entry(Arc::clone(key)).or_default();
        let is_full = |of_key: &OfKey| of_key.users.len() >= most as usize && !of_key.users.contains_key(user);
        if is_full(of_key) && now >= of_key.swept_at + SWEEP_AFTER {
            of_key.sweep(now);
        }
        if is_full(of_key) {
            return None;
        }
        // A change of the configuration makes a new account for everybody, and mostly leaves their counters as they are.
        let earlier = of_key.users.get(user).map(|(earlier, ..)| earlier);
        let is_restored = earlier.is_some_and(|earlier| earlier.restored.initialized() && account.counts_like(&earlier.account));
        let new = Arc::new(User { account, base, restored: OnceCell::new_with(is_restored.then_some(())) });
        of_key.users.insert(user.into(), (Arc::clone(&new), now, 1));
        Some(new)
    }

    /// The account of the person whose tokens are counted under this ID, if they have limits and were active within a day.
    pub(crate) fn of_person(&self, id: &str) -> Option<Arc<Account>> {
        self.0.lock().get(id)?.users.get("").map(|(user, ..)| Arc::clone(&user.account))
    }

    /// All accounts, those with the most requests first.
    pub(crate) fn busiest(&self) -> Vec<Arc<Account>> {
        let each = |(user, _, requests): &(Arc<User>, u64, u64)| (*requests, Arc::clone(&user.account));
        let mut all: Vec<_> = self.0.lock().values().flat_map(|of_key| of_key.users.values().map(each)).collect();
        all.sort_by_key(|(requests, _)| std::cmp::Reverse(*requests));
        all.into_iter().map(|(_, account)| account).collect()
    }

    /// The accounts that were used within a day, each with the ID of its key. Forgets the others.
    /// The last used come first: after an issuer is renamed, two accounts have one counter, and only the newer one knows both IDs.
    pub(crate) fn active(&self, now: u64) -> Vec<(Arc<str>, Arc<Account>)> {
        let mut all = self.0.lock();
        all.retain(|_, of_key| {
            of_key.sweep(now);
            !of_key.users.is_empty()
        });
        let mut active: Vec<_> = all
            .iter()
            .flat_map(|(key, of_key)| of_key.users.values().map(move |(user, seen, _)| (*seen, Arc::clone(key), Arc::clone(&user.account))))
            .collect();
        drop(all);
        active.sort_by_key(|(seen, ..)| std::cmp::Reverse(*seen));
        active.into_iter().map(|(_, key, account)| (key, account)).collect()
    }
}

impl OfKey {
    fn sweep(&mut self, now: u64) {
        self.users.retain(|_, (_, seen, _)| now < *seen + DAY);
        self.swept_at = now;
    }
}

const DAY: u64 = 86_400;
const SWEEP_AFTER: u64 = 60;
