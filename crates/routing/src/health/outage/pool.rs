//! A pool of endpoints that fail together: those of one configured provider (one origin) in one region.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::Scope;
use crate::id::stable_hash;
use crate::{EndpointIndex, Snapshot};

/// The id of a pool in the mesh. It never equals the hash of an endpoint's name.
#[must_use]
pub fn pool_id(provider: &str, region: Option<&str>) -> u64 {
    stable_hash(&["pool", provider, region.unwrap_or_default()])
}

/// The pools of one snapshot.
#[derive(Debug)]
pub(crate) struct Pools {
    pub(crate) all: Vec<Pool>,
    /// By endpoint: the position of its pool, and its group.
    members: Box<[(u32, u64)]>,
}

#[derive(Debug)]
pub(crate) struct Pool {
    pub(crate) id: u64,
    pub(crate) scope: Arc<Scope>,
    /// How many groups must fail together.
    pub(crate) groups: usize,
}

impl Pools {
    /// Takes over the evidence of the pools that `previous` has too.
    pub(crate) fn new(snapshot: &Snapshot, previous: Option<&Pools>) -> Pools {
        let known: HashMap<u64, &Arc<Scope>> = previous.iter().flat_map(|pools| &pools.all).map(|pool| (pool.id, &pool.scope)).collect();
        let mut all = Vec::<Pool>::new();
        let mut positions = HashMap::new();
        let mut groups = HashSet::new();
        let mut members = Vec::with_capacity(snapshot.endpoints().len());
        for endpoint in snapshot.endpoints() {
            let id = pool_id(&endpoint.spec.provider, endpoint.region.as_deref());
            let position = *positions.entry(id).or_insert_with(|| {
                all.push(Pool { id, scope: known.get(&id).map_or_else(Arc::default, |scope| Arc::clone(scope)), groups: 0 });
                all.len() - 1
            });
            // When the models of one author fail at an aggregator, it is the author that is down.
            let model = snapshot.models()[endpoint.model().get()].slug();
            let group = stable_hash(&[if endpoint.is_aggregated { model.split('/').next().unwrap_or(model) } else { model }]);
            all[position].groups += usize::from(groups.insert((id, group)));
            members.push((position as u32, group));
        }
        all.iter_mut().for_each(|pool| pool.groups = pool.groups.clamp(2, GROUPS));
        Pools { all, members: members.into() }
    }

    /// The pool of an endpoint, and the endpoint's group.
    pub(crate) fn of(&self, endpoint: EndpointIndex) -> Option<(&Pool, u64)> {
        let (position, group) = *self.members.get(endpoint.get())?;
        Some((self.all.get(position as usize)?, group))
    }
}

/// One broken model and a chance failure of another are no outage of the provider. A provider with only 2 models needs both.
const GROUPS: usize = 3;
