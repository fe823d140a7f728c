//! `GET /quota/shares?key=NAME` of the operations port: the shares that a key counts against here, for `tidegate quota explain`.

use schemars::JsonSchema;
use serde::Deserialize;
use tidegate_admin::api::{KeyShares, LimitShare};
use tidegate_admin::operations::OpsResult;
use tidegate_admin::{AdminError, Json, Query, Result, State};
use tidegate_quota::{Bound, ShareView, Topology};

use super::EdgeSource;
use crate::shared::Shared;

#[derive(Debug, Deserialize, JsonSchema)]
pub(super) struct ShareQuery {
    /// The name or id of a key.
    #[schemars(required)]
    key: Option<String>,
}

pub(super) async fn shares(State(edge): State<EdgeSource>, query: Result<Query<ShareQuery>>) -> OpsResult<KeyShares> {
    let key = query?.0.key.filter(|key| !key.is_empty()).ok_or_else(|| AdminError::bad_request("name a key: ?key=NAME"))?;
    Ok(Json(shown(&edge.shared, &key).ok_or_else(|| AdminError::not_found(format!("this edge knows no key `{key}`")))?))
}

fn shown(shared: &Shared, key: &str) -> Option<KeyShares> {
    let keys = shared.access.keys.load_full();
    let state = shared.state.load_full();
    let principal = match keys.by_id(key) {
        Some(principal) => principal,
        None => keys.iter().find(|principal| *principal.name == *key)?,
    };
    let account = principal.resolve(&state.owners);
    let shares = state.owners.shares();
    let regions = u32::try_from(shares.regions().len()).unwrap_or(u32::MAX);
    let gate = shared.spend.quotas.gate();
    let shared_store = shared.config.quota.is_shared();
    let edges = gate.live_edges();
    let topology = Topology {
        known_edges: edges,
        most_edges: edges,
        regions,
        sharing: regions,
        has_leader: shared.config.control.is_some(),
        shared_store,
    };
    let limits = account.limits.as_ref().map_or_else(Vec::new, |limits| {
        let bounds = tidegate_quota::explain(limits, limits.select_all(), topology);
        bounds.iter().filter_map(|bound| Some(limit_shown(bound, &shares.view(&bound.bucket)?).into())).collect()
    });
    Some(KeyShares {
        key: key.to_owned(),
        region: shared.region.to_string(),
        edges,
        store_answers: Some(gate.is_store_up()),
        regions: shares.regions(),
        home_age_seconds: shares.leader().age(tidegate_quota::monotonic()).map(seconds),
        limits,
    })
}

fn limit_shown(bound: &Bound, view: &ShareView) -> LimitShare {
    let dimension = bound.bucket.limit.dimension;
    LimitShare {
        limit: view.name.to_string(),
        scope: view.name.scope.as_str().to_owned(),
        dimension: dimension.as_str().to_owned(),
        model: view.name.model.as_deref().map(str::to_owned),
        provider: view.name.provider.as_deref().map(str::to_owned),
        amount: bound.bucket.limit.amount,
        share: view.amount,
        floor: view.floor,
        lease_left_seconds: seconds(view.lease_left),
        age_seconds: view.age.map(seconds),
        left_elsewhere: dimension.window().map(|_| view.left),
        home_away: view.away,
        most_per_window: bound.store_up,
        most_per_window_store_down: bound.store_down,
        words: bound.words.clone(),
    }
}

fn seconds(micros: u64) -> f64 {
    // Milliseconds are enough for people.
    (micros / 1_000) as f64 / 1e3
}
