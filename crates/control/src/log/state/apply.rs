//! Applies one command after the other. Idempotency and bounds are checked here; the command itself is in the module of what it changes.

use std::collections::BTreeMap;

use tidegate_proto::v1::{
    AnsweredRequest, Applied, Change, Command, MemberMeta, PutCredential, Rejected, RejectionCode, Reply, ResourceId, Rollback, command,
    reply,
};

use super::draft::{Draft, is_declared, reject};
use super::requests::Seen;
use super::resources::BODY_BYTES;
use super::{
    Id, State, cluster, credentials, credits, feature_level, final_records, keys, overrides, owners, people, refresh_tokens, rollouts,
};

/// Longest name, actor, reason and request id, bytes.
const TEXT_BYTES: usize = 1024;
/// Most entries of one change.
const CHANGE_ENTRIES: usize = 20_000;
/// Most resources of all kinds together: a million keys and what they use.
const RESOURCES: usize = 1_200_000;

pub(super) fn apply(state: &mut State, index: u64, term: u64, command: &Command) -> Reply {
    if !command.request_id.is_empty() {
        match state.requests.look(&command.request_id, &command.request_digest) {
            Seen::Never => {}
            Seen::Same(mut reply) => {
                if let Some(reply::Outcome::Applied(applied)) = &mut reply.outcome {
                    applied.replayed = true;
                }
                return reply;
            }
            Seen::Other => {
                let message = format!("request id `{}` was used for another request: choose a new one", command.request_id);
                return rejected(state, reject(RejectionCode::RequestReused, message));
            }
        }
    }
    let outcome = match checked(term, command) {
        Ok((action, body)) => run(Draft::new(state, index, command, action), body),
        Err(rejection) => Err(rejection),
    };
    let reply = match outcome {
        Ok((next, applied)) => {
            *state = next;
            Reply { outcome: Some(reply::Outcome::Applied(applied)) }
        }
        Err(rejection) => rejected(state, rejection),
    };
    // A rejection is not kept, because its reason may be gone when the request comes again.
    let done = matches!(reply.outcome, Some(reply::Outcome::Applied(_)));
    if done && !command.request_id.is_empty() {
        state.requests.push(AnsweredRequest {
            request_id: command.request_id.clone(),
            request_digest: command.request_digest.clone(),
            index,
            reply: Some(reply.clone()),
        });
    }
    reply
}

fn rejected(state: &State, rejection: Rejected) -> Reply {
    // A rejection that is about one resource has that resource's revision, because its client knows no other.
    let revision = if rejection.revision == 0 { state.revision } else { rejection.revision };
    Reply { outcome: Some(reply::Outcome::Rejected(Rejected { revision, ..rejection })) }
}

/// The body and the name that the audit log gives it.
fn checked(term: u64, command: &Command) -> Result<(&'static str, &command::Body), Rejected> {
    let Some(body) = &command.body else {
        return Err(reject(RejectionCode::Malformed, "the command has no body that this version knows"));
    };
    for (what, text) in [("actor", &command.actor), ("reason", &command.reason), ("request id", &command.request_id)] {
        if text.len() > TEXT_BYTES {
            return Err(reject(RejectionCode::Limit, format!("{what} is longer than {TEXT_BYTES} bytes")));
        }
    }
    if command.term != 0 && command.term != term {
        return Err(reject(RejectionCode::StaleTerm, format!("decided in term {}, and term {term} came", command.term)));
    }
    Ok((action(body), body))
}

fn action(body: &command::Body) -> &'static str {
    match body {
        command::Body::Change(_) => "change",
        command::Body::Rollback(_) => "rollback",
        command::Body::CreateKey(_) => "create_key",
        command::Body::EditKey(_) => "edit_key",
        command::Body::RotateKey(_) => "rotate_key",
        command::Body::RevokeKeys(_) => "revoke_keys",
        command::Body::RecordSignIn(_) => "record_sign_in",
        command::Body::SetPersonDisabled(asked) if asked.disabled => "disable_person",
        command::Body::SetPersonDisabled(_) => "enable_person",
        command::Body::RecordToken(_) => "record_token",
        command::Body::ErasePerson(_) => "erase_person",
        command::Body::GrantPerson(_) => "grant_person",
        command::Body::PutCredential(_) => "put_credential",
        command::Body::RewrapCredentials(_) => "rewrap_credentials",
        command::Body::PutOverride(_) => "put_override",
        command::Body::LiftOverride(_) => "lift_override",
        command::Body::Expire(_) => "expire",
        command::Body::HealthBatch(_) => "health_batch",
        command::Body::AdvanceRollout(_) => "advance_rollout",
        command::Body::RevertRollout(_) => "revert_rollout",
        command::Body::PutMember(_) => "put_member",
        command::Body::RemoveMember(_) => "remove_member",
        command::Body::EditCluster(_) => "edit_cluster",
        command::Body::AddEdgeRegion(_) => "add_edge_region",
        command::Body::TopUp(_) => "top_up",
        command::Body::ReturnRecords(_) => "return_records",
        command::Body::RecordErasures(_) => "record_erasures",
        command::Body::TakeRefreshTokens(_) => "take_refresh_tokens",
        command::Body::RecordRefreshes(_) => "record_refreshes",
        command::Body::Note(_) => "note",
        command::Body::EditDirectory(_) => "edit_directory",
        command::Body::GrantBatch(_) => "grant_batch",
        command::Body::Packed(_) => "packed",
        command::Body::SetFeatureLevel(_) => "set_feature_level",
    }
}

fn run<'a>(mut draft: Draft<'a>, body: &'a command::Body) -> Result<(State, Applied), Rejected> {
    let mut name = String::new();
    match body {
        command::Body::Change(asked) => change(&mut draft, asked)?,
        command::Body::Rollback(asked) => rollback(&mut draft, asked)?,
        command::Body::CreateKey(asked) => name = keys::create(&mut draft, asked)?,
        command::Body::EditKey(asked) => keys::edit(&mut draft, asked)?,
        command::Body::RotateKey(asked) => keys::rotate(&mut draft, asked)?,
        command::Body::RevokeKeys(asked) => keys::revoke(&mut draft, asked)?,
        command::Body::PutCredential(PutCredential { credential: Some(sealed) }) => credentials::put(&mut draft, sealed)?,
        command::Body::RecordSignIn(asked) => people::record_sign_in(&mut draft, asked)?,
        command::Body::SetPersonDisabled(asked) => people::set_disabled(&mut draft, asked)?,
        command::Body::RecordToken(asked) => people::record_token(&mut draft, asked)?,
        command::Body::ErasePerson(asked) => people::erase(&mut draft, asked)?,
        command::Body::GrantPerson(asked) => people::grant(&mut draft, asked)?,
        command::Body::RewrapCredentials(asked) => credentials::rewrap(&mut draft, asked)?,
        command::Body::PutOverride(asked) => name = overrides::put(&mut draft, asked)?,
        command::Body::LiftOverride(asked) => overrides::lift(&mut draft, asked)?,
        command::Body::Expire(asked) => {
            overrides::expire(&mut draft, &asked.overrides);
            keys::expire(&mut draft, &asked.keys);
            final_records::expire(&mut draft, &asked.records);
        }
        command::Body::HealthBatch(batch) => {
            let now = draft.now_ms;
            draft.state.health.apply(batch.clone(), now);
        }
        command::Body::GrantBatch(batch) => {
            let now = draft.now_ms;
            draft.state.grants.apply(batch, now);
        }
        command::Body::EditDirectory(asked) => super::directory::edit(&mut draft, asked)?,
        command::Body::AdvanceRollout(asked) => rollouts::advance(&mut draft, asked)?,
        command::Body::RevertRollout(asked) => rollouts::revert(&mut draft, asked)?,
        command::Body::PutMember(asked) => put_member(&mut draft, asked.member.as_ref())?,
        command::Body::RemoveMember(asked) => {
            draft.state.members.remove(&asked.node_id);
        }
        command::Body::EditCluster(asked) => cluster::edit(&mut draft, asked),
        command::Body::AddEdgeRegion(asked) => cluster::add_edge_region(&mut draft, &asked.region),
        command::Body::TopUp(asked) => credits::top_up(&mut draft, asked)?,
        command::Body::Note(asked) => draft.note(&asked.action),
        command::Body::SetFeatureLevel(asked) => feature_level::set(&mut draft, asked)?,
        command::Body::PutCredential(PutCredential { credential: None }) => {
            return Err(reject(RejectionCode::Malformed, "the credential is missing"));
        }
        command::Body::TakeRefreshTokens(asked) => refresh_tokens::take(&mut draft, asked),
        command::Body::RecordRefreshes(asked) => refresh_tokens::record(&mut draft, asked),
        command::Body::ReturnRecords(asked) => final_records::take_back(&mut draft, &asked.records),
        // It changes nothing but its records.
        command::Body::RecordErasures(_) => {}
        command::Body::Packed(_) => return Err(reject(RejectionCode::Malformed, "the body is packed twice")),
    }
    owners::update_keys(&mut draft);
    final_records::record(&mut draft, body);
    if draft.state.resources.newest().len() > RESOURCES {
        return Err(reject(RejectionCode::Limit, format!("more than {RESOURCES} resources")));
    }
    let (state, changed) = draft.finish();
    let revision = state.revision;
    Ok((state, Applied { revision, changed, replayed: false, name }))
}

fn change(draft: &mut Draft<'_>, asked: &Change) -> Result<(), Rejected> {
    draft.expect_revision(asked.expected_revision)?;
    if asked.upserts.len() + asked.removes.len() + asked.credentials.len() > CHANGE_ENTRIES {
        let help = "declare it in parts, each without `--prune`: what a part does not name stays";
        return Err(reject(RejectionCode::Limit, format!("more than {CHANGE_ENTRIES} entries in one change: {help}")));
    }
    let mut wanted = BTreeMap::new();
    for resource in &asked.upserts {
        let id = declared(resource.id.as_ref())?;
        if resource.body.len() > BODY_BYTES {
            return Err(reject(RejectionCode::Limit, format!("{id} is larger than {BODY_BYTES} bytes")));
        }
        wanted.insert(id, Some(resource.body.clone()));
    }
    for id in &asked.removes {
        wanted.insert(declared(Some(id))?, None);
    }
    rollouts::put_declared(draft, wanted, asked.immediate);
    for ownership in &asked.ownership {
        draft.put_managers(&declared(ownership.id.as_ref())?, &ownership.managers);
    }
    for sealed in &asked.credentials {
        credentials::put(draft, sealed)?;
    }
    for binding in &asked.bindings {
        credentials::bind(draft, binding);
    }
    Ok(())
}

fn declared(id: Option<&ResourceId>) -> Result<Id, Rejected> {
    let Some(wire) = id else { return Err(reject(RejectionCode::Malformed, "a resource without an id")) };
    let id = Id::from(wire);
    if wire.name.is_empty() || wire.name.len() > TEXT_BYTES || wire.kind.is_empty() || wire.kind.len() > TEXT_BYTES {
        return Err(reject(RejectionCode::Malformed, format!("{id}: kind and name have 1 to {TEXT_BYTES} bytes")));
    }
    if !is_declared(&id) {
        return Err(reject(
            RejectionCode::Malformed,
            format!("{id} is not part of the configuration: kind `{}` has its own commands", id.kind_name()),
        ));
    }
    Ok(id)
}

fn rollback(draft: &mut Draft<'_>, asked: &Rollback) -> Result<(), Rejected> {
    draft.expect_revision(asked.expected_revision)?;
    if asked.to > draft.state.revision {
        return Err(reject(RejectionCode::NotFound, format!("revision {} is yet to come", asked.to)));
    }
    let Some(wanted) = draft.state.history.back_to(asked.to) else {
        let floor = draft.state.history.floor();
        return Err(reject(RejectionCode::TooOld, format!("history reaches back to revision {floor} only")));
    };
    let managers = draft.state.history.managers_at(asked.to);
    rollouts::put_declared(draft, wanted, !asked.staged);
    managers.iter().for_each(|(id, managers)| draft.put_managers(id, managers));
    Ok(())
}

fn put_member(draft: &mut Draft<'_>, member: Option<&MemberMeta>) -> Result<(), Rejected> {
    match member {
        Some(member) if member.node_id != 0 => {
            cluster::has_joined(draft, member);
            draft.state.members.insert(member.node_id, member.clone());
            Ok(())
        }
        Some(_) | None => Err(reject(RejectionCode::Malformed, "a member without a node id")),
    }
}
