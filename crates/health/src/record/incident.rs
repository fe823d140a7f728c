//! Adds up the parts of an incident.

use tidegate_proto::v1::Incident;
use tidegate_routing::{Note, NoteKind};

/// The bytes that the names of teams may take in one minute of an incident, which must fit into an entry of the log. That is about 350 teams.
pub(crate) const TEAM_BYTES_OF_MINUTE: usize = 7_000;
/// The same for a whole incident: about 5,000 teams.
pub(crate) const TEAM_BYTES: usize = 100_000;
/// Stands among the teams of an incident for those that did not fit. No organization can have this name.
pub(crate) const MORE_TEAMS: &str = "*";

/// Adds a later part to the `whole`, whose teams may take `team_bytes`.
pub(crate) fn extend(whole: &mut Incident, part: &Incident, team_bytes: usize) {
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
    add_teams(&mut whole.teams, &part.teams, team_bytes);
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

/// Keeps them sorted.
fn add_teams(all: &mut Vec<String>, more: &[String], most_bytes: usize) {
    if more.is_empty() {
        return;
    }
    // Earlier releases stored them in the order in which they were hit.
    all.sort();
    let bytes_of = |name: &String| name.len() + FIELD_BYTES;
    let mut bytes: usize = all.iter().map(bytes_of).sum();
    for name in more {
        let Err(position) = all.binary_search(name) else { continue };
        if bytes + bytes_of(name) <= most_bytes {
            bytes += bytes_of(name);
            all.insert(position, name.clone());
        } else if let Err(position) = all.binary_search_by(|known| known.as_str().cmp(MORE_TEAMS)) {
            all.insert(position, MORE_TEAMS.to_owned());
        }
    }
}

const MOST_ENDPOINTS: usize = 10;
/// The tag and the length of a string.
const FIELD_BYTES: usize = 2;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::report::ReportedIncident;

    fn hit(teams: std::ops::Range<usize>) -> Incident {
        Incident { teams: teams.map(|number| format!("acme/team-{number}")).collect(), ..Incident::default() }
    }

    #[test]
    fn an_incident_has_each_team_of_all_its_minutes_once() {
        let mut whole = Incident::default();
        for first in (0..1_800).step_by(200) {
            let mut minute = Incident::default();
            extend(&mut minute, &hit(first..first + 300), TEAM_BYTES_OF_MINUTE);
            extend(&mut whole, &minute, TEAM_BYTES);
        }
        let reported = ReportedIncident::from(&whole);
        assert_eq!(reported.teams.len(), 1_900);
        assert!(!reported.has_more_teams);
    }

    #[test]
    fn a_minute_with_too_many_teams_fits_the_log_and_says_that_it_is_cut() {
        let mut minute = Incident::default();
        extend(&mut minute, &hit(0..1_000), TEAM_BYTES_OF_MINUTE);
        assert!(prost::Message::encoded_len(&minute) < TEAM_BYTES_OF_MINUTE + 10);
        let mut whole = Incident::default();
        extend(&mut whole, &minute, TEAM_BYTES);
        let reported = ReportedIncident::from(&whole);
        assert!(reported.has_more_teams);
        assert!(reported.teams.iter().all(|team| team.starts_with("acme/")));
    }
}
