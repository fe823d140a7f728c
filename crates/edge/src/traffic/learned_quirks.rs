//! Learned quirks: request fields that an endpoint rejects although the table of quirks lists them as supported.
//!
//! `tidegate_wire` decides what is learned, and this module stores it by endpoint. Learned quirks survive a reload but not a restart. While
//! there are none, a request reads only one counter.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tidegate_proto::v1::FieldRejection;
use tidegate_wire::{Call, Corrections, Failure, Quirks, RejectedField, RejectedFields, rejected_effort, rejected_field, remove_effort};

use crate::active_config::state::{RoutingState, Target};

/// Lessons of all endpoints.
#[derive(Default)]
pub(crate) struct LearnedQuirks {
    /// Number of lessons ever learnt. It does not fall when a lesson ends: that is checked behind the lock.
    learnt: AtomicUsize,
    /// By the stable id of the endpoint. Endpoints that rejected nothing have no entry.
    endpoints: Mutex<HashMap<u64, Known>>,
}

struct Known {
    endpoint: Arc<str>,
    rejections: RejectedFields,
}

impl LearnedQuirks {
    /// Learns from an attempt that failed at `target` for a client with this `key`; `now` is in Unix seconds.
    pub(crate) fn learn_from(&self, target: &Target, call: &Call, key: u64, failure: &Failure, now: u64) {
        let corrected = self.corrected(target, || now);
        let effort = rejected_effort(call, corrected.as_ref().unwrap_or_else(|| target.current_quirks()), failure);
        let Some(field) = effort.or_else(|| rejected_field(call, failure)) else { return };
        let mut endpoints = self.endpoints.lock();
        let known =
            endpoints.entry(target.id).or_insert_with(|| Known { endpoint: target.name.clone(), rejections: RejectedFields::default() });
        let Some(rejection) = known.rejections.hear(field, key, now) else { return };
        self.learnt.fetch_add(1, Ordering::Relaxed);
        drop(endpoints);
        let instead = if rejection.left_out { "left out for a day" } else { "such requests go elsewhere for a day" };
        tracing::warn!(endpoint = %target.name, field, instead, "an endpoint rejects a field that it should accept");
    }

    /// The quirks of `target` with what was learnt of it; `None` when nothing was.
    pub(crate) fn corrected(&self, target: &Target, now: impl FnOnce() -> u64) -> Option<Quirks> {
        if self.is_empty() {
            return None;
        }
        let now = now();
        let endpoints = self.endpoints.lock();
        let mut fields: Vec<String> = endpoints
            .get(&target.id)?
            .rejections
            .holding(now)
            .filter(|rejection| rejection.left_out)
            .map(|rejection| rejection.field.to_owned())
            .collect();
        drop(endpoints);
        if fields.is_empty() {
            return None;
        }
        let mut quirks = target.current_quirks().clone();
        fields.retain(|name| !remove_effort(&mut quirks, name));
        quirks.correct(&Corrections { also_rejects: fields, ..Corrections::default() });
        Some(quirks)
    }

    /// The field of `call` because of which `target` must not get it.
    pub(crate) fn keeps_away(&self, target: &Target, call: &Call, now: u64) -> Option<&'static str> {
        let endpoints = self.endpoints.lock();
        let mut away = endpoints.get(&target.id)?.rejections.holding(now).filter(|rejection| !rejection.left_out);
        away.find(|rejection| call.field(rejection.field).is_some()).map(|rejection| rejection.field)
    }

    /// Nothing was ever learnt.
    pub(crate) fn is_empty(&self) -> bool {
        self.learnt.load(Ordering::Relaxed) == 0
    }

    /// The lessons in force, sorted by endpoint name and field.
    pub(crate) fn current(&self, now: u64) -> Vec<(Arc<str>, RejectedField)> {
        let endpoints = self.endpoints.lock();
        let rejections =
            endpoints.values().flat_map(|known| known.rejections.holding(now).map(|rejection| (Arc::clone(&known.endpoint), *rejection)));
        let mut current: Vec<_> = rejections.collect();
        current.sort_by(|a, b| (&a.0, a.1.field).cmp(&(&b.0, b.1.field)));
        current
    }

    /// For the region: each lesson that holds, up to [`MOST_REPORTED`].
    pub(crate) fn rejections(&self, state: &RoutingState, now: u64) -> Vec<FieldRejection> {
        if self.is_empty() {
            return Vec::new();
        }
        let endpoints = self.endpoints.lock();
        let configured = endpoints.iter().filter_map(|(id, known)| Some((state.endpoint(state.endpoint_by_id(*id)?).id().0, known)));
        let fields = configured.flat_map(|(endpoint, known)| known.rejections.holding(now).map(move |rejection| (endpoint, rejection)));
        let rejections = fields.map(|(endpoint, rejection)| FieldRejection {
            endpoint,
            field: rejection.field.to_owned(),
            left_out: rejection.left_out,
        });
        rejections.take(MOST_REPORTED).collect()
    }

    /// How many lessons of each endpoint hold.
    pub(crate) fn counts(&self, now: u64) -> Vec<(u64, usize)> {
        self.endpoints.lock().iter().map(|(endpoint, known)| (*endpoint, known.rejections.holding(now).count())).collect()
    }
}

/// With more lessons than these, a list helps nobody.
const MOST_REPORTED: usize = 100;
