//! Tests organizations and workspaces that have API keys, and their restoration when a rollout is reverted.

use std::collections::BTreeMap;

use proptest::prelude::*;
use tidegate_proto::v1::RevertRollout;

use super::*;

/// What is declared, by kind and name.
type Declared = BTreeMap<(Kind, String), String>;

fn declared(state: &State) -> Declared {
    let resources = state.newest().iter().filter(|(id, _)| draft::is_declared(id));
    resources.map(|(id, resource)| ((id.kind().unwrap(), id.name().to_owned()), text(&resource.body))).collect()
}

fn text(body: &Bytes) -> String {
    String::from_utf8_lossy(body).into_owned()
}

fn workspace_of(organisation: &str, limit: u8) -> String {
    format!(r#"{{"organisation":"{organisation}","limits":[{limit}]}}"#)
}

impl Cluster {
    /// Makes exactly this so, as `apply --prune` does.
    fn declare(&mut self, wanted: &Declared) {
        let present = declared(&self.state);
        let upserts: Vec<_> = wanted.iter().map(|((kind, name), body)| (*kind, name.as_str(), body.as_str())).collect();
        let removes: Vec<_> = present.keys().filter(|id| !wanted.contains_key(id)).map(|(kind, name)| (*kind, name.as_str())).collect();
        self.done(&change(&upserts, &removes, false));
    }

    /// What the leader does about a rollout that an edge rejects.
    fn take_back(&mut self) {
        let rollout = self.state.rollouts().running().unwrap().clone();
        if let Some(owners) = self.state.owners_before(&rollout) {
            self.done(&command(command::Body::Change(owners)));
        }
        let revert = RevertRollout { revision: rollout.revision, cause: "refused".into() };
        self.done(&command(command::Body::RevertRollout(revert)));
    }
}

/// A mesh in good order: workspaces of organisations that there are.
fn any_mesh() -> impl Strategy<Value = Declared> {
    let owners = (
        prop::collection::btree_map(0..3u8, 0..3u8, 0..3),
        prop::collection::btree_map(0..3u8, (any::<prop::sample::Index>(), 0..3u8), 0..3),
    );
    let rest =
        prop::collection::btree_map((prop::sample::select(vec![Kind::Provider, Kind::Endpoint, Kind::Preset]), 0..3u8), 0..3u8, 0..5);
    (owners, rest).prop_map(|((organisations, workspaces), rest)| {
        let names: Vec<String> = organisations.keys().map(u8::to_string).collect();
        let mut mesh: Declared =
            organisations.iter().map(|(name, body)| ((Kind::Organisation, name.to_string()), body.to_string())).collect();
        if !names.is_empty() {
            let workspace = |(name, (of, limit)): (&u8, &(prop::sample::Index, u8))| {
                ((Kind::Workspace, name.to_string()), workspace_of(&names[of.index(names.len())], *limit))
            };
            mesh.extend(workspaces.iter().map(workspace));
        }
        mesh.extend(rest.iter().map(|((kind, name), body)| ((*kind, name.to_string()), body.to_string())));
        mesh
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    /// Whatever is applied, and however many changes take over from one another before an edge rejects: taken back, everything is as it was.
    #[test]
    fn what_is_taken_back_is_as_it_was(before in any_mesh(), changes in prop::collection::vec(any_mesh(), 1..4)) {
        let mut cluster = Cluster::default();
        cluster.declare(&before);
        if cluster.state.rollouts().running().is_some() {
            cluster.advance(RolloutStage::Waiting, RolloutStage::Done, &[]);
        }
        for (number, mut mesh) in changes.into_iter().enumerate() {
            // Each has something that goes out in stages, so that each takes over from the one before.
            mesh.insert((Kind::Model, "new".to_owned()), number.to_string());
            cluster.declare(&mesh);
            prop_assert_eq!(declared(&cluster.state), mesh);
        }
        cluster.take_back();
        prop_assert_eq!(declared(&cluster.state), before);
        prop_assert_eq!(cluster.state.newest().digest(), cluster.state.settled().digest());
    }
}

#[test]
fn what_somebody_changed_since_and_who_has_got_keys_stays() {
    let mut cluster = Cluster::default();
    cluster.done(&change(&[(Kind::Organisation, "acme", "1"), (Kind::Organisation, "old", "1")], &[], true));
    let new = workspace_of("new", 1);
    let upserts =
        [(Kind::Organisation, "acme", "2"), (Kind::Organisation, "new", "1"), (Kind::Workspace, "w", &*new), (Kind::Model, "m", "1")];
    cluster.done(&change(&upserts, &[(Kind::Organisation, "old")], false));
    cluster.done(&change(&[(Kind::Organisation, "acme", "3")], &[], true));
    cluster.done(&command(command::Body::CreateKey(CreateKey {
        key: Some(Key { workspace: "w".into(), ..key("k") }),
        expected_revision: None,
    })));
    cluster.take_back();
    let expected = [("acme", Some("3")), ("old", Some("1")), ("new", Some("1"))];
    assert_eq!(expected.map(|(name, _)| cluster.body(Kind::Organisation, name)), expected.map(|(_, body)| body.map(str::to_owned)));
    assert_eq!(cluster.body(Kind::Workspace, "w"), Some(new));
    assert_eq!(cluster.body(Kind::Model, "m"), None);
}

#[test]
fn an_owner_that_keys_belong_to_goes_only_when_it_is_named() {
    let mut cluster = Cluster::default();
    let search = workspace_of("acme", 1);
    let idle = workspace_of("acme", 2);
    let owners = [
        (Kind::Organisation, "acme", "{}"),
        (Kind::Organisation, "none", "{}"),
        (Kind::Workspace, "search", &*search),
        (Kind::Workspace, "idle", &*idle),
    ];
    cluster.done(&change(&owners, &[], true));
    for name in ["a", "b"] {
        let key = Key { workspace: "search".into(), ..key(name) };
        cluster.done(&command(command::Body::CreateKey(CreateKey { key: Some(key), expected_revision: None })));
    }
    let all: BTreeMap<Id, Option<Bytes>> = owners.iter().map(|(kind, name, _)| (Id::new(*kind, name), None)).collect();
    let mut changes = all.clone();
    let kept = cluster.state.keep_used_owners(&mut changes, |_| false);
    assert_eq!(kept, [(Id::new(Kind::Organisation, "acme"), 2), (Id::new(Kind::Workspace, "search"), 2)].into());
    assert_eq!(changes.into_keys().collect::<Vec<_>>(), [Id::new(Kind::Organisation, "none"), Id::new(Kind::Workspace, "idle")]);
    let mut changes = all.clone();
    assert!(cluster.state.keep_used_owners(&mut changes, |_| true).is_empty());
    assert_eq!(changes, all);
    assert_eq!(cluster.state.keys_of_removed_owners(&changes), kept);
}
