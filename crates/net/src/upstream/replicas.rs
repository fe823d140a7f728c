//! The replicas of an inference server: which one takes a request, and the queue in front of them when all are full.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tidegate_capacity::{FairQueue, Flow, Ticket};
use tidegate_routing::{ReplicaHealth, Timestamp};
use tidegate_runtime::Clock;
use tokio::sync::Notify;

use super::Origin;
use tidegate_spec::resource::ServerConfig;

/// All threads share it, and it outlasts a reload.
#[derive(Default)]
pub struct Replicas {
    pub all: ArcSwap<Vec<Arc<Replica>>>,
    /// Only its head looks for a replica.
    queue: Mutex<FairQueue<Arc<Notify>>>,
}

pub struct Replica {
    pub origin: Arc<Origin>,
    /// The same on every edge.
    hash: u64,
    /// The server's names of the models that it has listed.
    pub models: ArcSwap<Vec<String>>,
    pub is_down: AtomicBool,
    /// Whether its requests are overdue.
    pub health: Arc<ReplicaHealth>,
    /// Concurrent requests that it reports to have room for; 0 is unknown.
    pub slots: AtomicU32,
    /// Requests in its own queue, by its metrics; 0 if they cannot be read.
    pub waiting: AtomicU32,
    /// Requests of this edge.
    pub active: AtomicU32,
}

/// A request's place at a replica, until it is dropped.
pub struct Lease {
    pub replica: Arc<Replica>,
    of: Arc<Replicas>,
}

/// What the choice knows of a replica that has room.
#[derive(Debug, Clone, Copy)]
struct Load {
    hash: u64,
    active: u32,
    waiting: u32,
}

/// The position of the replica with the shortest queue. Of several, a conversation takes its own by rendezvous hashing, unless that is far busier.
fn choose(loads: &[Load], conversation: Option<u64>) -> Option<usize> {
    let least = loads.iter().map(|load| load.active).min()?;
    let rank = |load: &Load| match conversation {
        Some(key) => {
            (load.waiting, u32::from(load.active > 2 * least + IMBALANCE), hash_of([key, load.hash].map(u64::to_le_bytes).as_flattened()))
        }
        None => (load.waiting, load.active, load.hash),
    };
    (0..loads.len()).min_by_key(|at| rank(&loads[*at]))
}

fn hash_of(bytes: &[u8]) -> u64 {
    blake3::hash(bytes).as_bytes().first_chunk().copied().map_or(0, u64::from_le_bytes)
}

/// A few more requests in a batch cost less than reading a long prompt again.
const IMBALANCE: u32 = 4;

impl Replicas {
    /// Waits for a replica with room. `waiter` gives the flow and cost of the request. `None` if the queue is full or its timeout has passed.
    pub async fn lease(
        self: &Arc<Self>,
        config: &ServerConfig,
        model: &str,
        conversation: Option<u64>,
        waiter: impl FnOnce() -> (Flow, f64),
        clock: &Clock,
    ) -> Option<Lease> {
        if self.queued() == 0
            && let Some(lease) = self.take(config, model, conversation, Timestamp(clock.micros()))
        {
            return Some(lease);
        }
        let (flow, cost) = waiter();
        let woken = Arc::new(Notify::new());
        let queued = {
            let mut queue = self.queue.lock();
            if queue.len() >= config.queue_length as usize {
                let victim = queue.victim_for(flow)?;
                queue.remove(victim)?.notify_one();
            }
            Queued(self, queue.push(flow, 1.0, cost, Arc::clone(&woken)))
        };
        let turn = || {
            let mut queue = self.queue.lock();
            queue.get(queued.1)?;
            let lease =
                (queue.head() == Some(queued.1)).then(|| self.take(config, model, conversation, Timestamp(clock.micros()))).flatten();
            Some(lease.inspect(|_| drop(queue.serve(queued.1))))
        };
        let waiting = async {
            loop {
                match turn()? {
                    Some(lease) => return Some(lease),
                    None => woken.notified().await,
                }
            }
        };
        tokio::time::timeout(config.queue_timeout, waiting).await.ok()?
    }

    pub fn queued(&self) -> u32 {
        u32::try_from(self.queue.lock().len()).unwrap_or(u32::MAX)
    }

    /// A replica may have room now.
    pub fn wake_head(&self) {
        let queue = self.queue.lock();
        queue.head().and_then(|head| queue.get(head)).into_iter().for_each(|woken| woken.notify_one());
    }

    /// Whether requests that wait at this replica should go to another one: it has overdue attempts, and unlike another one it fails its health check.
    pub fn is_lost(&self, replica: &Replica) -> bool {
        replica.is_down.load(Relaxed) && replica.health.has_overdue() && self.all.load().iter().any(|other| !other.is_down.load(Relaxed))
    }

    fn take(self: &Arc<Self>, config: &ServerConfig, model: &str, conversation: Option<u64>, now: Timestamp) -> Option<Lease> {
        let all = self.all.load();
        let mut candidates: Vec<&Arc<Replica>> = all.iter().collect();
        // If no replica is up, or none lists the model, any of them gives the right error.
        narrow(&mut candidates, |replica| replica.models.load().iter().any(|known| known == model));
        narrow(&mut candidates, |replica| !replica.is_down.load(Relaxed));
        narrow(&mut candidates, |replica| replica.health.is_available(now));
        let slots = |replica: &Replica| config.slots.or(Some(replica.slots.load(Relaxed))).filter(|slots| *slots > 0).unwrap_or(u32::MAX);
        candidates.retain(|replica| replica.waiting.load(Relaxed) <= config.queue_length);
        loop {
            candidates.retain(|replica| replica.active.load(Relaxed) < slots(replica));
            let load = |one: &&Arc<Replica>| Load { hash: one.hash, active: one.active.load(Relaxed), waiting: one.waiting.load(Relaxed) };
            let replica = candidates.swap_remove(choose(&candidates.iter().map(load).collect::<Vec<_>>(), conversation)?);
            // Another thread may have taken the last slot.
            if replica.active.try_update(Relaxed, Relaxed, |active| (active < slots(replica)).then_some(active + 1)).is_ok() {
                return Some(Lease { replica: Arc::clone(replica), of: Arc::clone(self) });
            }
        }
    }
}

/// Keeps the preferred ones, unless there is none.
fn narrow(replicas: &mut Vec<&Arc<Replica>>, is_preferred: impl Fn(&Replica) -> bool) {
    if replicas.iter().any(|replica| is_preferred(replica)) {
        replicas.retain(|replica| is_preferred(replica));
    }
}

impl Replica {
    pub fn new(origin: Arc<Origin>) -> Self {
        Self {
            hash: hash_of(format!("{}:{}", origin.host, origin.port).as_bytes()),
            origin,
            models: ArcSwap::default(),
            is_down: AtomicBool::new(false),
            health: Arc::default(),
            slots: AtomicU32::new(0),
            waiting: AtomicU32::new(0),
            active: AtomicU32::new(0),
        }
    }
}

struct Queued<'a>(&'a Replicas, Ticket);

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        self.0.queue.lock().remove(self.1);
        self.0.wake_head();
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.replica.active.fetch_sub(1, Relaxed);
        self.of.wake_head();
    }
}

impl std::fmt::Debug for Lease {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("Lease").field(&self.replica.origin.host).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loads(active_and_waiting: &[(u32, u32)]) -> Vec<Load> {
        (1u64..).zip(active_and_waiting).map(|(number, &(active, waiting))| Load { hash: number << 40, active, waiting }).collect()
    }

    #[test]
    fn conversations_spread_evenly_and_only_those_of_a_new_replica_move() {
        let preferences = |replicas: usize| (0..900).map(move |key| choose(&loads(&vec![(0, 0); replicas]), Some(key)).unwrap());
        for replica in 0..3 {
            assert!((250..350).contains(&preferences(3).filter(|preferred| *preferred == replica).count()));
        }
        assert!(preferences(2).zip(preferences(3)).all(|(before, after)| after == before || after == 2));
    }

    #[test]
    fn a_conversation_leaves_its_replica_for_a_queue_or_a_large_imbalance() {
        let key = (0..).find(|key| choose(&loads(&[(0, 0); 2]), Some(*key)) == Some(0));
        for (both, expected) in
            [([(4, 0), (0, 0)], 0), ([(5, 0), (0, 0)], 1), ([(24, 0), (10, 0)], 0), ([(1, 1), (9, 0)], 1), ([(1, 3), (1, 2)], 1)]
        {
            assert_eq!(choose(&loads(&both), key), Some(expected), "{both:?}");
        }
        assert_eq!((choose(&loads(&[(1, 0), (0, 0)]), None), choose(&[], key)), (Some(1), None));
    }
}
