//! Reservations that are renewed while they run: those that hold money in a remote store, or slots of a concurrency limit.

use std::collections::HashMap;

use parking_lot::Mutex;
use ulid::Ulid;

use crate::clock::Micros;
use crate::decision::Reservation;

/// The leased reservations of this edge.
#[derive(Debug)]
pub(super) struct Leases {
    shards: Vec<Mutex<HashMap<Ulid, (Reservation, Micros)>>>,
}

const SHARDS: usize = 16;
/// A third of the lease: two renewals may fail.
const EVERY: Micros = crate::store_request::LEASE / 3;

impl Leases {
    pub(super) fn new() -> Self {
        Self { shards: std::iter::repeat_with(Mutex::default).take(SHARDS).collect() }
    }

    /// Watches a reservation that is leased.
    pub(super) fn watch(&self, reservation: &Reservation, now: Micros) {
        self.shard(reservation.id).lock().insert(reservation.id, (reservation.clone(), now + EVERY));
    }

    /// The request has ended.
    pub(super) fn forget(&self, reservation: &Reservation) {
        if reservation.is_leased() {
            self.shard(reservation.id).lock().remove(&reservation.id);
        }
    }

    /// Calls `renew` for each reservation that is due. A lease that is never settled ends when its reservation expires.
    pub(super) fn due(&self, now: Micros, mut renew: impl FnMut(&Reservation)) {
        for shard in &self.shards {
            shard.lock().retain(|_, (reservation, at)| {
                if now >= *at {
                    *at = now + EVERY;
                    renew(reservation);
                }
                reservation.expires_at > now
            });
        }
    }

    /// Makes all of them due: renewals may have failed.
    pub(super) fn renew_soon(&self) {
        for shard in &self.shards {
            for (_, at) in shard.lock().values_mut() {
                *at = 0;
            }
        }
    }

    pub(super) fn standing(&self) -> Vec<Reservation> {
        let mut all = Vec::new();
        for shard in &self.shards {
            all.extend(shard.lock().values().map(|(reservation, _)| reservation).filter(|one| one.is_standing).cloned());
        }
        all
    }

    fn shard(&self, id: Ulid) -> &Mutex<HashMap<Ulid, (Reservation, Micros)>> {
        // The last byte belongs to the random part of the id.
        &self.shards[usize::from(id.to_bytes()[15]) % SHARDS]
    }
}
