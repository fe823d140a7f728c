//! People and their keys.

use prost::Message as _;
use tidegate_proto::v1::{EditKey, GrantPerson, PersonGrant, RecordSignIn, SetPersonDisabled};

use super::*;

const ANN: &str = "https://idp.test#ann";

fn sign_in(keys: &[&str]) -> Command {
    let keys = keys.iter().map(|id| (*id).to_owned()).collect();
    command(command::Body::RecordSignIn(RecordSignIn { person: ANN.into(), claims: "{}".into(), keys, ..RecordSignIn::default() }))
}

fn create(id: &str, person: &str) -> Command {
    command(command::Body::CreateKey(CreateKey { key: Some(Key { person: person.into(), ..key(id) }), expected_revision: None }))
}

fn set_disabled(disabled: bool) -> Command {
    let set = SetPersonDisabled { person: ANN.into(), disabled, other_keys: vec!["team".into(), "gone".into()], ..Default::default() };
    command(command::Body::SetPersonDisabled(set))
}

fn switch(id: &str, disabled: bool) -> Command {
    command(command::Body::EditKey(EditKey { public_id: id.into(), disabled: Some(disabled), ..EditKey::default() }))
}

fn disabled_keys(cluster: &Cluster) -> Vec<String> {
    let keys = cluster.state.newest().of_kind(Kind::Key).map(|(_, resource)| Key::decode(resource.body.clone()).unwrap());
    keys.filter(|key| key.disabled).map(|key| key.public_id).collect()
}

#[test]
fn enabling_a_person_enables_only_the_keys_that_were_disabled_with_them() {
    let mut cluster = Cluster::default();
    assert_eq!(cluster.rejected(&create("a", ANN)).code(), RejectionCode::NotFound, "she has not signed in");
    for step in [create("earlier", ""), create("team", ""), create("foreign", ""), sign_in(&["earlier", "gone"])] {
        cluster.done(&step);
    }
    for step in [create("before", ANN), create("during", ANN), switch("before", true), set_disabled(true), switch("during", true)] {
        cluster.done(&step);
    }
    assert_eq!(disabled_keys(&cluster), ["before", "during", "earlier", "team"]);
    for rejected in [create("new", ANN), switch("earlier", false), sign_in(&[])] {
        assert_eq!(cluster.rejected(&rejected).code(), RejectionCode::Conflict);
    }
    cluster.done(&command(command::Body::Rollback(Rollback::default())));
    assert!(cluster.state.person(ANN).unwrap().disabled, "a rollback enables nobody");
    cluster.done(&set_disabled(false));
    assert_eq!(disabled_keys(&cluster), ["before", "during"]);
}

#[test]
fn a_person_keeps_revoked_keys_until_the_list_is_full() {
    let mut cluster = Cluster::default();
    cluster.done(&sign_in(&[]));
    for number in 0..200 {
        cluster.done(&create(&format!("k{number}"), ANN));
    }
    assert_eq!(cluster.rejected(&create("new", ANN)).code(), RejectionCode::Limit);
    cluster.done(&command(command::Body::RevokeKeys(RevokeKeys { public_ids: vec!["k1".into(), "k2".into()], kill_streams: false })));
    cluster.done(&create("new", ANN));
    let keys = cluster.state.person(ANN).unwrap().keys;
    assert_eq!([&*keys[0], &*keys[1], &*keys[199]], ["k0", "k2", "new"]);
}

#[test]
fn keys_follow_their_person_to_a_new_id() {
    let mut cluster = Cluster::default();
    let new = "https://idp.test#new";
    cluster.done(&sign_in(&[]));
    cluster.done(&create("a", ANN));
    let again = RecordSignIn { person: new.into(), claims: r#"{"sub":"ann"}"#.into(), other_ids: vec![ANN.into()], ..Default::default() };
    cluster.done(&command(command::Body::RecordSignIn(again)));
    assert_eq!(Key::decode(cluster.state.get(Kind::Key, "a").unwrap().body.clone()).unwrap().person, new);
    assert_eq!([new, ANN].map(|id| cluster.state.person(id).unwrap().keys.len()), [1, 0]);
    let ids = cluster.state.ids_of_sub("https://idp.test", "ann");
    assert_eq!(ids.iter().map(|id| id.as_str()).collect::<Vec<_>>(), [new, ANN]);
}

#[test]
fn a_grant_follows_its_person_and_not_their_address() {
    const NEW: &str = "https://idp.test#new";
    let mut cluster = Cluster::default();
    let signs_in = |person: &str, sub: &str, other_ids: Vec<String>| {
        let claims = format!(r#"{{"sub":"{sub}"}}"#).into();
        command(command::Body::RecordSignIn(RecordSignIn { person: person.into(), claims, other_ids, ..RecordSignIn::default() }))
    };
    let grant = PersonGrant { workspace: "eng".into(), dimension: "spend_day".into(), micro_dollars: 5, expires_at: u64::MAX };
    cluster.done(&signs_in(ANN, "1", Vec::new()));
    cluster.done(&command(command::Body::GrantPerson(GrantPerson { people: vec![ANN.into()], grant: Some(grant) })));
    let grants = |cluster: &Cluster| [ANN, NEW].map(|id| cluster.state.person(id).unwrap().grants.len());
    cluster.done(&signs_in(NEW, "1", vec![ANN.into()]));
    assert_eq!(grants(&cluster), [0, 1]);
    cluster.done(&signs_in(NEW, "2", Vec::new()));
    assert_eq!(grants(&cluster), [0, 0]);
}
