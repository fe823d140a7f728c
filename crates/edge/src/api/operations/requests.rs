//! Lists and explains the requests of this edge. Only its memory has their routing decisions and the messages of providers.

use serde_json::json;
use tidegate_admin::read::{Explanation, RequestList, RequestQuery};
use tidegate_admin::{AdminError, Result};
use tidegate_history::requests::{Search, explanation};
use tidegate_routing::Timestamp;

use crate::request_list;
use crate::shared::Shared;

pub(super) async fn list(shared: &Shared, query: RequestQuery) -> Result<RequestList> {
    if query.person.is_some() {
        return Err(AdminError::bad_request("only a control node knows people: ask one, or filter by `key`"));
    }
    Ok(request_list::search(shared, Search::Page(Box::new(query))).await?.page)
}

pub(super) async fn explain(shared: &Shared, id: &str) -> Result<Explanation> {
    if let Ok(found) = from_memory(shared, id) {
        return Ok(found);
    }
    let found = request_list::search(shared, Search::Request(id.to_owned())).await?.request;
    let found = found.ok_or_else(|| AdminError::not_found("no such request on this edge, or it is no longer in the list of requests"))?;
    Ok(with_notes(shared, found))
}

pub(super) fn from_memory(shared: &Shared, id: &str) -> Result<Explanation> {
    let found = shared.records.generations.get(id, Timestamp(shared.clock.micros()));
    let found = found.ok_or_else(|| AdminError::not_found("this edge does not have the request in memory"))?;
    let snapshot = &found.state().snapshot;
    let decision = found.decision();
    let routed = Explanation {
        text: decision.map_or_else(|| NOT_ROUTED.to_owned(), |decision| decision.render(snapshot)),
        summary: decision.map(|decision| decision.summary(snapshot)),
        decision: decision.map(|decision| decision.named(snapshot)),
        record: json!(decision),
        settings: json!(snapshot.settings()),
        reproducible: decision.map(|decision| decision.is_reproducible(snapshot)),
        snapshot_revision: snapshot.revision(),
        ..found.journal_record().map(explanation).unwrap_or_default()
    };
    Ok(with_notes(shared, routed))
}

fn with_notes(shared: &Shared, found: Explanation) -> Explanation {
    let id = &found.request.id;
    Explanation { error: shared.records.errors.of(id).or(found.error), policies: shared.records.notes.of(id), ..found }
}

const NOT_ROUTED: &str = "not routed: the gateway responded without calling a provider\n";
