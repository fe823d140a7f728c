//! Tests API keys and provider credentials.

use prost::Message as _;
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{EditKey, PutCredential, RewrapCredentials, RewrappedKey, RotateKey, SealedCredential};

use super::*;

#[test]
fn an_edit_of_a_key_that_has_changed_since_changes_nothing() {
    let mut cluster = Cluster::default();
    let created = cluster.done(&command(command::Body::CreateKey(CreateKey { key: Some(key("k1")), expected_revision: None }))).revision;
    let rename = |name: &str, expected_revision| {
        let name = Some(name.to_owned());
        command(command::Body::EditKey(EditKey { public_id: "k1".into(), name, expected_revision, ..EditKey::default() }))
    };
    // What happens to other things does not matter.
    cluster.done(&change(&[(Kind::Model, "a/b", "1")], &[], true));
    let renamed = cluster.done(&rename("first", Some(created))).revision;
    let rejected = cluster.rejected(&rename("second", Some(created)));
    assert_eq!((rejected.code(), rejected.revision), (RejectionCode::Conflict, renamed), "{}", rejected.message);
    cluster.done(&rename("third", Some(renamed)));
    cluster.done(&rename("fourth", None));
    let body = cluster.state.get(Kind::Key, "k1").unwrap().body.clone();
    assert_eq!(<Key as prost::Message>::decode(body).unwrap().name, "fourth");
}

#[test]
fn keys_cannot_be_declared() {
    let mut cluster = Cluster::default();
    assert_eq!(cluster.rejected(&change(&[(Kind::Key, "k", "{}")], &[], true)).code(), RejectionCode::Malformed);
}

#[test]
fn a_rotated_key_has_two_secrets_until_the_older_one_ends() {
    let mut cluster = Cluster::default();
    cluster.done(&command(command::Body::CreateKey(CreateKey { key: Some(key("k1")), expected_revision: None })));
    let secret = |byte: u8| Some(KeySecret { digest: vec![byte; 32].into(), ..KeySecret::default() });
    let rotate = |byte, until| {
        command(command::Body::RotateKey(RotateKey {
            public_id: "k1".into(),
            secret: secret(byte),
            previous_until: until,
            expires_at: None,
        }))
    };
    let secrets = |cluster: &Cluster| {
        let body = cluster.state.get(Kind::Key, "k1").unwrap().body.clone();
        <Key as prost::Message>::decode(body).unwrap().secrets.iter().map(|secret| secret.digest[0]).collect::<Vec<_>>()
    };
    cluster.done(&rotate(8, 100));
    assert_eq!(secrets(&cluster), [7, 8]);
    cluster.done(&rotate(9, 100));
    assert_eq!(secrets(&cluster), [8, 9], "at most two");
    let expire =
        Command { leader_time_ms: 100_000, ..command(command::Body::Expire(Expire { keys: vec!["k1".into()], ..Expire::default() })) };
    cluster.done(&expire);
    assert_eq!(secrets(&cluster), [9]);
    cluster.done(&rotate(10, 0));
    assert_eq!(secrets(&cluster), [10], "at once");
}

#[test]
fn data_keys_are_rewrapped_all_or_none_and_only_as_they_were_read() {
    let mut cluster = Cluster::default();
    cluster.done(&change(&[(Kind::Provider, "groq", "{}")], &[], true));
    for name in ["one", "two"] {
        let sealed = SealedCredential {
            provider: "groq".into(),
            credential: name.into(),
            version: 1,
            kek_id: "old".into(),
            ciphertext: name.as_bytes().to_vec().into(),
            ..SealedCredential::default()
        };
        cluster.done(&command(command::Body::PutCredential(PutCredential { credential: Some(sealed) })));
    }
    let key = |name: &str, version| RewrappedKey {
        provider: "groq".into(),
        credential: name.into(),
        version,
        from_kek: "old".into(),
        kek_id: "new".into(),
        wrapped_dek: vec![7; 80].into(),
    };
    let rewrap = |keys| command(command::Body::RewrapCredentials(RewrapCredentials { keys }));
    let kek = |cluster: &Cluster, name: &str| {
        let body = cluster.state.get(Kind::Credential, name).expect("it is there").body.clone();
        let sealed = SealedCredential::decode(body).unwrap();
        (sealed.kek_id, sealed.version, sealed.ciphertext.len())
    };
    assert_eq!(cluster.rejected(&rewrap(vec![key("one", 1), key("two", 2)])).code(), RejectionCode::Conflict);
    assert_eq!(cluster.rejected(&rewrap(vec![key("three", 1)])).code(), RejectionCode::NotFound);
    assert_eq!(kek(&cluster, "groq/one"), ("old".into(), 1, 3));
    cluster.done(&rewrap(vec![key("one", 1), key("two", 1)]));
    assert_eq!(kek(&cluster, "groq/one"), ("new".into(), 1, 3));
    assert_eq!(kek(&cluster, "groq/two"), ("new".into(), 1, 3));
    assert_eq!(cluster.rejected(&rewrap(vec![key("one", 1)])).code(), RejectionCode::Conflict, "it is under another key now");
    assert_eq!(cluster.rejected(&rewrap(vec![key("one", 1); 501])).code(), RejectionCode::Limit);
}

#[test]
fn a_credential_counts_up_and_leaves_with_its_provider() {
    let mut cluster = Cluster::default();
    let put = |version| {
        let sealed = SealedCredential { provider: "groq".into(), credential: "main".into(), version, ..SealedCredential::default() };
        command(command::Body::PutCredential(PutCredential { credential: Some(sealed) }))
    };
    assert_eq!(cluster.rejected(&put(1)).code(), RejectionCode::NotFound);
    cluster.done(&change(&[(Kind::Provider, "groq", "{}")], &[], true));
    cluster.done(&put(1));
    assert_eq!(cluster.rejected(&put(1)).code(), RejectionCode::Conflict);
    cluster.done(&put(2));
    cluster.done(&change(&[], &[(Kind::Provider, "groq")], false));
    assert_eq!(cluster.state.newest().of_kind(Kind::Credential).count(), 1, "edges outside of the rollout still need it");
    cluster.advance(RolloutStage::Waiting, RolloutStage::Done, &[]);
    assert_eq!(cluster.state.newest().of_kind(Kind::Credential).count(), 0);
}

#[test]
fn the_audit_log_has_the_settings_that_an_edit_of_a_key_has_changed() {
    let long = format!(r#"{{"allowed_models":["{}"]}}"#, "x".repeat(3_000));
    let policy = |text: &str| EditKey { policy: Some(Bytes::copy_from_slice(text.as_bytes())), ..EditKey::default() };
    let table = [
        (FeatureLevel::V8, EditKey { disabled: Some(true), ..EditKey::default() }, r#"{"disabled":false}"#, r#"{"disabled":true}"#),
        (FeatureLevel::V8, policy(r#"{"allowed_models":["a/b"]}"#), "{}", r#"{"allowed_models":["a/b"]}"#),
        (FeatureLevel::V8, policy(&long), "{}", r#"{"allowed_models":"(too long for the audit log)"}"#),
        // A node of 0.6.0 would compute another hash.
        (FeatureLevel::V7, EditKey { disabled: Some(true), ..EditKey::default() }, "", ""),
    ];
    for (level, edit, old, new) in table {
        let mut cluster = Cluster::default();
        cluster.state.feature_level = level;
        cluster.done(&command(command::Body::CreateKey(CreateKey { key: Some(key("k1")), expected_revision: None })));
        cluster.done(&command(command::Body::EditKey(EditKey { public_id: "k1".into(), ..edit })));
        let change = &cluster.state.audit().entries().next_back().unwrap().changes[0];
        assert_eq!((&*change.old_values, &*change.new_values), (old, new));
    }
}
