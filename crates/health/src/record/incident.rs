//! Adds up the parts of an incident.

use tidegate_proto::v1::Incident;
use tidegate_routing::{Note, NoteKind};

/// Adds a later part to the `whole`.
pub(crate) fn extend(whole: &mut Incident, part: &Incident) {
    // Several endpoints may have a part in the same second.
    whole.down_seconds += if part.end > whole.end { part.down_seconds } else { 0 };
    whole.end = whole.end.max(part.end);
    whole.saved += part.saved;
    whole.lost += part.lost;
    whole.failed += part.failed;
    // A witness or a check may have come only in the later part.
    if part.cause > whole.cause || whole.evidence.is_empty() {
        (whole.cause, whole.evidence) = (part.cause, part.evidence.clone());
    }
    add_names(&mut whole.providers, &part.providers, usize::MAX);
    add_names(&mut whole.endpoints, &part.endpoints, MOST_ENDPOINTS);
    add_names(&mut whole.responses, &part.responses, NoteKind::Response.most());
    add_names(&mut whole.request_ids, &part.request_ids, NoteKind::RequestId.most());
    add_names(&mut whole.teams, &part.teams, NoteKind::Team.most());
}

/// The part that one endpoint has in one second.
pub(crate) fn part(endpoint: &str, second: u64, failed: u64, notes: &[Note]) -> Incident {
    let texts = |kind| notes.iter().filter(|note| note.kind == kind).map(|note| note.text.clone()).collect();
    let [responses, request_ids, teams] = NoteKind::ALL.map(texts);
    Incident {
        start: second,
        end: second + 1,
        down_seconds: 1,
        endpoints: vec![endpoint.to_owned()],
        failed,
        responses,
        request_ids,
        teams,
        ..Incident::default()
    }
}

fn add_names(all: &mut Vec<String>, more: &[String], most: usize) {
    for name in more {
        if all.len() < most && !all.contains(name) {
            all.push(name.clone());
        }
    }
}

const MOST_ENDPOINTS: usize = 10;
