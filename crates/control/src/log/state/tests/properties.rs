//! Properties of the state under any sequence of commands.

use std::collections::BTreeMap;

use proptest::prelude::*;
use tidegate_proto::ResourceMap;
use tidegate_proto::v1::{EditKey, PutCredential, RevertRollout, SealedCredential};

use super::*;

/// Any command, valid or not, over few names so that they meet.
fn any_command() -> impl Strategy<Value = Command> {
    let kinds = prop::sample::select(vec![Kind::Provider, Kind::Endpoint, Kind::Model, Kind::Workspace, Kind::Key]);
    let declared = (kinds, 0..3u8, 0..4u8).prop_map(|(kind, name, body)| (kind, name.to_string(), body.to_string()));
    let changes = (prop::collection::vec(declared.clone(), 0..4), prop::collection::vec(declared, 0..2), any::<bool>());
    let body = prop_oneof![
        6 => changes.prop_map(|(upserts, removes, immediate)| command::Body::Change(Change {
            upserts: upserts.iter().map(|(kind, name, body)| resource(*kind, name, body)).collect(),
            removes: removes.iter().map(|(kind, name, _)| id(*kind, name)).collect(),
            immediate,
            ..Change::default()
        })),
        1 => (0..60u64, any::<bool>()).prop_map(|(to, staged)| command::Body::Rollback(Rollback { to, staged, expected_revision: None })),
        2 => (0..3u8).prop_map(|name| command::Body::CreateKey(CreateKey { key: Some(key(&name.to_string())), expected_revision: None })),
        1 => (0..3u8, any::<Option<bool>>()).prop_map(|(name, disabled)| {
            command::Body::EditKey(EditKey { public_id: name.to_string(), disabled, ..EditKey::default() })
        }),
        1 => (0..3u8).prop_map(|name| command::Body::RevokeKeys(RevokeKeys { public_ids: vec![name.to_string()], kill_streams: false })),
        1 => (0..3u8, 1..4u32).prop_map(|(name, version)| {
            let sealed = SealedCredential { provider: name.to_string(), credential: "c".into(), version, ..SealedCredential::default() };
            command::Body::PutCredential(PutCredential { credential: Some(sealed) })
        }),
        1 => (0..3u8, 0..40u64).prop_map(|(name, expires_at)| command::Body::PutOverride(PutOverride {
            value: Some(Override {
                target: Some(id(Kind::Provider, &name.to_string())),
                action: OverrideAction::Drain.into(),
                expires_at,
                ..Override::default()
            }),
        })),
        1 => (0..3u8).prop_map(|name| command::Body::Expire(Expire { overrides: vec![format!("provider/{name}")], ..Expire::default() })),
        3 => (0..60u64, 1..4i32, 2..5i32).prop_map(|(revision, from, to)| {
            command::Body::AdvanceRollout(AdvanceRollout { revision, from, to, note: String::new(), cohort: vec!["x".into()] })
        }),
        1 => (0..60u64).prop_map(|revision| command::Body::RevertRollout(RevertRollout { revision, cause: "worse".into() })),
    ];
    (body, 0..40_000u64, prop::option::of(0..5u8)).prop_map(|(body, leader_time_ms, request)| Command {
        leader_time_ms,
        request_id: request.map(|request| request.to_string()).unwrap_or_default(),
        ..command(body)
    })
}

/// Rollouts are named by revision, which random numbers rarely hit: aims half of the commands at the running one.
fn aimed(state: &State, command: &Command, aim: bool) -> Command {
    let mut command = command.clone();
    if let (true, Some(running)) = (aim, state.rollouts().running()) {
        match &mut command.body {
            Some(command::Body::AdvanceRollout(advance)) => {
                advance.revision = running.revision;
                advance.from = running.stage.max(1);
            }
            Some(command::Body::RevertRollout(revert)) => revert.revision = running.revision,
            _ => {}
        }
    }
    command
}

/// What an edge holds that follows by change records.
#[derive(Default)]
struct Follower {
    map: ResourceMap,
    at: u64,
}

impl Follower {
    fn follow(&mut self, name: &str, state: &State) {
        let side = state.for_edge(name);
        for id in state.changed_ids_since(self.at).unwrap() {
            match side.get(&id) {
                Some(resource) => self.map.upsert(resource.as_ref().clone()),
                None => {
                    self.map.remove(&(&id).into());
                }
            }
        }
        self.at = state.applied();
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    /// The same entries give the same state to the byte, also across a snapshot in the middle; edges that follow by change records, whenever
    /// they look, hold what they should; and what was rejected left no trace.
    #[test]
    fn states_agree(
        commands in prop::collection::vec((any_command(), any::<bool>(), any::<bool>()), 1..60),
        cut in any::<prop::sample::Index>(),
    ) {
        let mut one = State::default();
        let mut other = State::default();
        let mut named = Follower::default();
        let mut unnamed = Follower::default();
        let cut = cut.index(commands.len());
        for (position, (command, aim, look)) in commands.iter().enumerate() {
            let index = position as u64 + 1;
            let command = aimed(&one, command, *aim);
            let before = one.to_sections();
            let reply = one.apply(index, 1, &command);
            prop_assert_eq!(&reply, &other.apply(index, 1, &command));
            if let Some(reply::Outcome::Rejected(_)) = reply.outcome {
                let differs: Vec<_> = before.iter().zip(one.to_sections()).filter(|(before, after)| *before != after).map(|(before, _)| before.0.clone()).collect();
                prop_assert_eq!(differs, ["meta"], "only the applied index may have moved");
            }
            if *look {
                named.follow("x", &one);
                unnamed.follow("y", &one);
                prop_assert_eq!(named.map.digest(), one.for_edge("x").digest());
                prop_assert_eq!(unnamed.map.digest(), one.for_edge("y").digest());
                prop_assert_eq!(named.map.len(), one.for_edge("x").len());
            }
            let digests = one.digests_at(index).unwrap();
            prop_assert_eq!((digests.newest, digests.settled), (one.newest().digest(), one.settled().digest()));
            if position == cut {
                other = State::from_sections(other.to_sections()).unwrap();
            }
            if one.rollouts().running().is_none() {
                prop_assert_eq!(one.newest().digest(), one.settled().digest());
            }
        }
        prop_assert_eq!(one.to_sections(), other.to_sections());
        prop_assert_eq!(verify_audit(one.audit().anchor(), one.audit().entries().map(AsRef::as_ref)), Ok(()));
    }

    /// What is declared at each revision is what a rollback to it brings back.
    #[test]
    fn rollback_is_exact(commands in prop::collection::vec(any_command(), 1..40), to in any::<prop::sample::Index>()) {
        let mut state = State::default();
        let declared = |state: &State| -> BTreeMap<Id, Bytes> {
            state.newest().iter().filter(|(id, _)| draft::is_declared(id)).map(|(id, resource)| (id.clone(), resource.body.clone())).collect()
        };
        let mut versions = vec![declared(&state)];
        for (position, command) in commands.iter().enumerate() {
            state.apply(position as u64 + 1, 1, command);
            versions.push(declared(&state));
        }
        let to = to.index(versions.len());
        let back = command(command::Body::Rollback(Rollback { to: (to as u64).min(state.revision()), ..Rollback::default() }));
        let reply = state.apply(versions.len() as u64, 1, &back);
        prop_assert!(matches!(reply.outcome, Some(reply::Outcome::Applied(_))), "{:?}", reply);
        prop_assert_eq!(declared(&state), versions[to.min(versions.len() - 1)].clone());
    }
}
