//! The requests that this edge has finished or rejected and still has in memory.

use std::sync::Arc;

use serde_json::json;
use tidegate_admin::read::{Explanation, RequestList, RequestQuery, RequestSummary};
use tidegate_admin::{AdminError, Result};
use tidegate_routing::Timestamp;

use crate::records::rejections::Rejection;
use crate::shared::Shared;

/// Takes up to some tens of milliseconds.
pub(super) fn list(shared: &Shared, query: &RequestQuery) -> RequestList {
    let now = Timestamp(shared.clock.micros());
    let rejected = shared.rejections.all().into_iter().map(|rejection| (rejection.request.id.clone(), Some(rejection)));
    let mut ids: Vec<(String, Option<Arc<Rejection>>)> =
        shared.generations.ids(MOST_LISTED, now).into_iter().map(|id| (id, None)).chain(rejected).collect();
    ids.sort_unstable_by(|a, b| b.0.cmp(&a.0));
    let mut list = RequestList { oldest_ms: ids.last().and_then(|(id, _)| arrival_ms(id)), ..RequestList::default() };
    let older = &ids[query.cursor.as_ref().map_or(0, |cursor| ids.partition_point(|(id, _)| id >= cursor))..];
    for (read, (id, rejection)) in (1..).zip(older) {
        let request = match rejection {
            Some(rejection) => Some(rejection.request.clone()),
            None => shared.generations.get(id, now).and_then(|packed| packed.record()).as_ref().map(RequestSummary::from),
        };
        list.requests.extend(request.filter(|request| query.matches(request)));
        if list.requests.len() == query.page_size() || read == MOST_READ {
            list.next_cursor = (read < older.len()).then(|| id.clone());
            break;
        }
    }
    list
}

fn arrival_ms(id: &str) -> Option<u64> {
    Some(id.strip_prefix("gen-")?.parse::<ulid::Ulid>().ok()?.timestamp_ms())
}

pub(super) fn explain(shared: &Shared, id: &str) -> Result<Explanation> {
    let found = shared.generations.get(id, Timestamp(shared.clock.micros()));
    let found = found.ok_or_else(|| AdminError::not_found("no such generation on this edge, or its record has expired"))?;
    let (snapshot, decision, record) = (&found.state().snapshot, found.decision(), found.record());
    Ok(Explanation {
        request: record.as_ref().map(RequestSummary::from).unwrap_or_default(),
        generation: json!(record),
        policies: shared.notes.of(id),
        text: decision.map_or_else(|| NOT_ROUTED.to_owned(), |decision| decision.render(snapshot)),
        decision: decision.map(|decision| decision.named(snapshot)),
        record: json!(decision),
        settings: json!(snapshot.settings()),
        reproducible: decision.map(|decision| decision.is_reproducible(snapshot)),
        snapshot_revision: snapshot.revision(),
    })
}

pub(super) fn explain_rejection(shared: &Shared, id: &str) -> Option<Explanation> {
    let rejection = shared.rejections.all().into_iter().find(|rejection| rejection.request.id == id)?;
    Some(Explanation {
        request: rejection.request.clone(),
        text: format!("{}\n", rejection.message),
        policies: shared.notes.of(id),
        ..Explanation::default()
    })
}

const NOT_ROUTED: &str = "not routed: the gateway responded without calling a provider\n";
/// The list reaches back over at most this many generations. Older ones can still be looked up by id.
const MOST_LISTED: u64 = 100_000;
/// Records that one page decodes at most, which bounds the work for a filter that matches nothing.
const MOST_READ: usize = 10_000;
