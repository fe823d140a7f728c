//! The requests that this edge has finished and still has in memory.

use std::cmp::Reverse;

use serde_json::json;
use tidegate_admin::read::{Explanation, RequestList, RequestQuery, RequestSummary};
use tidegate_admin::{AdminError, Result};
use tidegate_routing::Timestamp;

use crate::shared::Shared;

pub(super) fn list(shared: &Shared, query: &RequestQuery) -> RequestList {
    let (kept, now) = (shared.generations.sequence(), Timestamp(shared.clock.micros()));
    let mut cursor = query.cursor.map_or(kept.end, |cursor| cursor.min(kept.end));
    let stop = kept.start.max(cursor.saturating_sub(MOST_SCANNED));
    let mut requests = Vec::new();
    while cursor > stop && requests.len() < query.page_size() {
        cursor -= 1;
        requests
            .extend(shared.generations.record_at(cursor, now).filter(|record| query.matches(record)).as_ref().map(RequestSummary::from));
    }
    // The slot of a request that is still running holds an older one.
    requests.sort_by_key(|request| Reverse(request.created_ms));
    RequestList { requests, next_cursor: (cursor > kept.start).then_some(cursor) }
}

pub(super) fn explain(shared: &Shared, id: &str) -> Result<Explanation> {
    let found = shared.generations.get(id, Timestamp(shared.clock.micros()));
    let found = found.ok_or_else(|| AdminError::not_found("no such generation on this edge, or it was forgotten"))?;
    let (snapshot, decision) = (&found.state().snapshot, found.decision());
    Ok(Explanation {
        generation: json!(found.record()),
        text: decision.map_or_else(|| NOT_ROUTED.to_owned(), |decision| decision.render(snapshot)),
        decision: decision.map(|decision| decision.named(snapshot)),
        record: json!(decision),
        settings: json!(snapshot.settings()),
        reproducible: decision.map(|decision| decision.is_reproducible(snapshot)),
        snapshot_revision: snapshot.revision(),
    })
}

const NOT_ROUTED: &str = "not routed: the gateway responded without calling a provider\n";
/// Records that one page decodes at most, so that a filter which matches nothing does not hold up probes.
const MOST_SCANNED: u64 = 10_000;
