//! Tests the effect of each command.

mod feature_level;
mod final_records;
mod keys;
mod owners;
mod people;
mod properties;
mod refresh_tokens;
mod rollouts;

use bytes::Bytes;
use tidegate_proto::Kind;
use tidegate_proto::v1::{
    AdvanceRollout, Applied, Change, Command, CreateKey, Expire, Key, KeySecret, LiftOverride, MemberMeta, Override, OverrideAction,
    PutMember, PutOverride, Rejected, RejectionCode, Reply, Resource, ResourceId, RevokeKeys, Rollback, RolloutStage, command, reply,
};

use super::*;

fn id(kind: Kind, name: &str) -> ResourceId {
    (&Id::new(kind, name)).into()
}

fn resource(kind: Kind, name: &str, body: &str) -> Resource {
    Resource { id: Some(id(kind, name)), body: Bytes::copy_from_slice(body.as_bytes()), revision: 0 }
}

fn command(body: command::Body) -> Command {
    Command { leader_time_ms: 1_000, actor: "ann".into(), reason: "because".into(), body: Some(body), ..Command::default() }
}

fn change(upserts: &[(Kind, &str, &str)], removes: &[(Kind, &str)], immediate: bool) -> Command {
    command(command::Body::Change(Change {
        upserts: upserts.iter().map(|(kind, name, body)| resource(*kind, name, body)).collect(),
        removes: removes.iter().map(|(kind, name)| id(*kind, name)).collect(),
        immediate,
        ..Change::default()
    }))
}

fn key(public_id: &str) -> Key {
    let secret = KeySecret { digest: vec![7; 32].into(), label: "tg…x".into(), ..KeySecret::default() };
    Key { public_id: public_id.into(), name: public_id.into(), secrets: vec![secret], ..Key::default() }
}

/// A state with a log of its own.
#[derive(Default)]
struct Cluster {
    state: State,
    index: u64,
}

impl Cluster {
    fn send(&mut self, command: &Command) -> Reply {
        self.index += 1;
        self.state.apply(self.index, 1, command)
    }

    #[track_caller]
    fn done(&mut self, command: &Command) -> Applied {
        match self.send(command).outcome {
            Some(reply::Outcome::Applied(applied)) => applied,
            other => panic!("not applied: {other:?}"),
        }
    }

    #[track_caller]
    fn rejected(&mut self, command: &Command) -> Rejected {
        match self.send(command).outcome {
            Some(reply::Outcome::Rejected(rejected)) => rejected,
            other => panic!("not refused: {other:?}"),
        }
    }

    fn body(&self, kind: Kind, name: &str) -> Option<String> {
        self.state.get(kind, name).map(|resource| String::from_utf8_lossy(&resource.body).into_owned())
    }

    fn body_for(&self, edge: &str, kind: Kind, name: &str) -> Option<String> {
        self.state.for_edge(edge).get(&Id::new(kind, name)).map(|resource| String::from_utf8_lossy(&resource.body).into_owned())
    }

    fn advance(&mut self, from: RolloutStage, to: RolloutStage, cohort: &[&str]) -> Applied {
        let revision = self.state.rollouts().running().unwrap().revision;
        let cohort = cohort.iter().map(|name| (*name).to_owned()).collect();
        let body = AdvanceRollout { revision, from: from.into(), to: to.into(), note: "baked".into(), cohort };
        self.done(&command(command::Body::AdvanceRollout(body)))
    }
}

#[test]
fn a_change_is_one_revision_and_what_is_so_already_is_none() {
    let mut cluster = Cluster::default();
    let both = change(&[(Kind::Model, "a/b", "{}"), (Kind::Preset, "p", "{}")], &[], true);
    assert_eq!(cluster.done(&both), Applied { revision: 1, changed: 2, ..Applied::default() });
    assert_eq!(cluster.done(&both), Applied { revision: 1, changed: 0, ..Applied::default() });
    assert_eq!(cluster.state.history().revisions().count(), 1);
    let gone = change(&[], &[(Kind::Preset, "p")], true);
    assert_eq!(cluster.done(&gone), Applied { revision: 3, changed: 1, ..Applied::default() });
    assert_eq!(cluster.body(Kind::Preset, "p"), None);
}

#[test]
fn a_change_that_expects_another_revision_changes_nothing() {
    let mut cluster = Cluster::default();
    cluster.done(&change(&[(Kind::Model, "a/b", "1")], &[], true));
    let mut late = change(&[(Kind::Model, "a/b", "2")], &[], true);
    let Some(command::Body::Change(body)) = &mut late.body else { unreachable!() };
    body.expected_revision = Some(0);
    let rejected = cluster.rejected(&late);
    assert_eq!((rejected.code(), rejected.revision), (RejectionCode::Conflict, 1));
    assert_eq!(cluster.body(Kind::Model, "a/b").as_deref(), Some("1"));
    assert_eq!(cluster.state.applied(), 2);
}

#[test]
fn a_request_sent_again_gets_its_response_again_and_not_done_again() {
    let mut cluster = Cluster::default();
    let mut create = command(command::Body::CreateKey(CreateKey { key: Some(key("k1")), expected_revision: None }));
    create.request_id = "r-1".into();
    create.request_digest = vec![1; 32].into();
    let first = cluster.done(&create);
    let again = cluster.done(&create);
    assert_eq!(again, Applied { replayed: true, ..first });
    create.request_digest = vec![2; 32].into();
    assert_eq!(cluster.rejected(&create).code(), RejectionCode::RequestReused);
    create.request_id = "r-2".into();
    assert_eq!(cluster.rejected(&create).code(), RejectionCode::Exists);
}

#[test]
fn only_the_newest_requests_are_remembered() {
    let mut cluster = Cluster::default();
    let numbered = |number: usize| Command {
        request_id: number.to_string(),
        request_digest: vec![1; 32].into(),
        ..command(command::Body::PutMember(PutMember { member: Some(MemberMeta { node_id: 1, ..MemberMeta::default() }) }))
    };
    for number in 0..=REQUESTS_KEPT {
        cluster.done(&numbered(number));
    }
    assert!(cluster.done(&numbered(1)).replayed);
    assert!(!cluster.done(&numbered(0)).replayed);
}

#[test]
fn a_rollback_brings_back_what_was_declared_and_leaves_keys_revoked() {
    let mut cluster = Cluster::default();
    cluster.done(&change(&[(Kind::Model, "a/b", "1")], &[], true));
    cluster.done(&command(command::Body::CreateKey(CreateKey { key: Some(key("k1")), expected_revision: None })));
    cluster.done(&change(&[(Kind::Model, "a/b", "2"), (Kind::Model, "a/c", "1")], &[], true));
    cluster.done(&command(command::Body::RevokeKeys(RevokeKeys { public_ids: vec!["k1".into()], kill_streams: true })));
    cluster.done(&change(&[(Kind::Model, "a/b", "3")], &[], true));
    let applied = cluster.done(&command(command::Body::Rollback(Rollback { to: 2, ..Rollback::default() })));
    assert_eq!(applied, Applied { revision: 6, changed: 2, ..Applied::default() });
    assert_eq!(cluster.body(Kind::Model, "a/b").as_deref(), Some("1"));
    assert_eq!(cluster.body(Kind::Model, "a/c"), None);
    assert_eq!(cluster.body(Kind::Key, "k1"), None);
    let forward = cluster.rejected(&command(command::Body::Rollback(Rollback { to: 7, ..Rollback::default() })));
    assert_eq!(forward.code(), RejectionCode::NotFound);
    // And back again: a rollback is a revision like any other.
    cluster.done(&command(command::Body::Rollback(Rollback { to: 5, ..Rollback::default() })));
    assert_eq!(cluster.body(Kind::Model, "a/b").as_deref(), Some("3"));
}

#[test]
fn history_is_bounded_and_says_so() {
    let mut cluster = Cluster::default();
    for number in 0..REVISIONS_KEPT + 2 {
        cluster.done(&change(&[(Kind::Model, "a/b", &number.to_string())], &[], true));
    }
    assert_eq!(cluster.state.history().revisions().count(), REVISIONS_KEPT);
    assert_eq!(cluster.state.history().floor(), 2);
    let too_old = cluster.rejected(&command(command::Body::Rollback(Rollback { to: 1, ..Rollback::default() })));
    assert_eq!(too_old.code(), RejectionCode::TooOld);
    cluster.done(&command(command::Body::Rollback(Rollback { to: 2, ..Rollback::default() })));
    assert_eq!(cluster.body(Kind::Model, "a/b").as_deref(), Some("1"));
}

#[test]
fn time_never_runs_backwards() {
    let mut cluster = Cluster::default();
    cluster.done(&Command { leader_time_ms: 50_000, ..change(&[(Kind::Preset, "p", "1")], &[], true) });
    let create = command(command::Body::CreateKey(CreateKey { key: Some(key("k1")), expected_revision: None }));
    cluster.done(&Command { leader_time_ms: 20_000, ..create });
    let body = cluster.state.get(Kind::Key, "k1").unwrap().body.clone();
    assert_eq!(<Key as prost::Message>::decode(body).unwrap().created_at, 50);
}

#[test]
fn overrides_name_what_they_force_and_end_when_they_say() {
    let mut cluster = Cluster::default();
    let drain = |region: &str, expires_at| {
        command(command::Body::PutOverride(PutOverride {
            value: Some(Override {
                target: Some(id(Kind::Provider, "groq")),
                action: OverrideAction::Drain.into(),
                region: region.into(),
                expires_at,
                ..Override::default()
            }),
        }))
    };
    assert_eq!(cluster.rejected(&drain("", 0)).code(), RejectionCode::NotFound);
    cluster.done(&change(&[(Kind::Provider, "groq", "{}")], &[], true));
    assert_eq!(cluster.done(&drain("", 0)).name, "provider/groq");
    assert_eq!(cluster.done(&drain("eu", 60)).name, "provider/groq@eu");
    let names = || vec!["provider/groq".to_owned(), "provider/groq@eu".to_owned()];
    let expire =
        |now| Command { leader_time_ms: now, ..command(command::Body::Expire(Expire { overrides: names(), ..Expire::default() })) };
    assert_eq!(cluster.done(&expire(59_000)).changed, 0);
    assert_eq!(cluster.done(&expire(60_000)).changed, 1);
    assert_eq!(cluster.body(Kind::Override, "provider/groq@eu"), None);
    cluster.done(&command(command::Body::LiftOverride(LiftOverride { name: "provider/groq".into() })));
    assert_eq!(cluster.state.newest().of_kind(Kind::Override).count(), 0);
}

#[test]
fn prices_are_remembered_when_they_change_and_only_then() {
    let mut cluster = Cluster::default();
    for body in [r#"{"prices":{"prompt":1}}"#, r#"{"prices":{"prompt":1},"region":"eu"}"#, r#"{"prices":{"prompt":2}}"#] {
        cluster.done(&change(&[(Kind::Endpoint, "e", body)], &[], true));
    }
    cluster.done(&change(&[], &[(Kind::Endpoint, "e")], true));
    let changes: Vec<_> = cluster.state.prices().of("e").map(|change| (change.index, String::from_utf8_lossy(&change.prices))).collect();
    assert_eq!(changes, [(1, r#"{"prompt":1}"#.into()), (3, r#"{"prompt":2}"#.into()), (4, "".into())]);
}

#[test]
fn the_audit_chain_finds_a_changed_and_a_missing_line() {
    let mut cluster = Cluster::default();
    for number in 0..5 {
        cluster.done(&change(&[(Kind::Model, "a/b", &number.to_string())], &[], true));
    }
    let lines: Vec<_> = cluster.state.audit().entries().map(|entry| entry.as_ref().clone()).collect();
    assert_eq!(lines.len(), 5);
    assert_eq!((lines[0].actor.as_str(), lines[0].reason.as_str(), lines[0].action.as_str()), ("ann", "because", "change"));
    assert_eq!(verify_audit(&[], &lines), Ok(()));
    let mut altered = lines.clone();
    altered[2].actor = "bob".into();
    assert_eq!(verify_audit(&[], &altered), Err(BrokenChain::Altered(3)));
    let mut short = lines.clone();
    short.remove(2);
    assert_eq!(verify_audit(&[], &short), Err(BrokenChain::Unlinked(4)));
}

#[test]
fn the_audit_log_is_bounded_and_its_chain_goes_on() {
    let mut cluster = Cluster::default();
    for number in 0..AUDIT_KEPT + 3 {
        cluster.done(&change(&[(Kind::Workspace, "w", &number.to_string())], &[], true));
    }
    let audit = cluster.state.audit();
    assert_eq!((audit.entries().count(), audit.dropped()), (AUDIT_KEPT, 3));
    assert_eq!(verify_audit(audit.anchor(), audit.entries().map(AsRef::as_ref)), Ok(()));
}

#[test]
fn a_snapshot_with_a_part_that_is_not_known_is_rejected() {
    let mut sections = State::default().to_sections();
    sections.push(("horoscope".into(), Bytes::new()));
    assert!(matches!(State::from_sections(sections), Err(SectionError::Unknown(name)) if name == "horoscope"));
    let mut sections = State::default().to_sections();
    sections.retain(|(name, _)| name != "audit");
    assert!(matches!(State::from_sections(sections), Err(SectionError::Missing("audit"))));
}
