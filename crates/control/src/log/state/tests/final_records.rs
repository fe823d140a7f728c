//! A restore is a copy of an earlier state, which then gets the records of a later one.

use prost::Message;
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{
    EditKey, ErasePerson, FinalRecord, Person, RecordSignIn, RecordToken, ReturnRecords, RotateKey, SetPersonDisabled, TopUp,
};

use super::*;

const ANN: &str = "https://idp.test#ann";

impl Cluster {
    /// It has the organization `acme` with the workspace `eng`, the keys `a` and `b`, and Ann with the key `laptop`.
    fn company(level: FeatureLevel) -> Self {
        let mut cluster = Self::default();
        cluster.run(raise_feature_level(level, 1, b"secret"));
        cluster.done(&change(&[(Kind::Organisation, "acme", "{}"), (Kind::Workspace, "eng", r#"{"organisation":"acme"}"#)], &[], true));
        let claims = r#"{"sub":"ann","name":"Ann"}"#.into();
        cluster.run(command::Body::RecordSignIn(RecordSignIn {
            person: ANN.into(),
            name: "Ann".into(),
            claims,
            ..RecordSignIn::default()
        }));
        for key in [key("a"), Key { workspace: "eng".into(), ..key("b") }, Key { person: ANN.into(), ..key("laptop") }] {
            cluster.run(create(key));
        }
        cluster
    }

    /// Each command is a second later.
    #[track_caller]
    fn run(&mut self, body: command::Body) {
        self.done(&Command { leader_time_ms: 1_000 * (self.index + 1), ..command(body) });
    }

    /// Its clock is later than anything that the original will do.
    fn restored(&self) -> Self {
        let mut state = State::from_sections(self.state.to_sections()).unwrap();
        state.succeed("old".into(), Vec::new(), 2);
        Self { state, index: self.index + 1_000 }
    }

    fn records(&self) -> Vec<FinalRecord> {
        let all = self.state.newest().of_kind(Kind::FinalRecord).map(|(_, record)| FinalRecord::decode(record.body.clone()).unwrap());
        crate::cluster::record_file::newest(all.collect())
    }

    fn return_records(&mut self, records: &[FinalRecord]) {
        self.run(command::Body::ReturnRecords(ReturnRecords { records: records.to_vec() }));
    }

    fn stored_key(&self, id: &str) -> Option<Key> {
        self.state.get(Kind::Key, id).map(|key| Key::decode(key.body.clone()).unwrap())
    }

    fn access(&self) -> Vec<(Id, Bytes)> {
        let all =
            self.state.newest().iter().filter(|(id, _)| matches!(id.kind(), Some(Kind::Key | Kind::Person | Kind::TopUps | Kind::Issuer)));
        // When and by which token they were last confirmed gives no access.
        let person = |body| Person { confirmed_at: 0, token_ids: Vec::new(), ..Person::decode(body).unwrap() }.encode_to_vec().into();
        let body = |id: &Id, body: Bytes| if id.kind() == Some(Kind::Person) { person(body) } else { body };
        all.map(|(id, resource)| (id.clone(), body(id, resource.body.clone()))).collect()
    }
}

fn create(key: Key) -> command::Body {
    command::Body::CreateKey(CreateKey { key: Some(key), expected_revision: None })
}

fn revoke(id: &str) -> command::Body {
    command::Body::RevokeKeys(RevokeKeys { public_ids: vec![id.into()], kill_streams: false })
}

fn set_key_disabled(id: &str, disabled: bool) -> command::Body {
    command::Body::EditKey(EditKey { public_id: id.into(), disabled: Some(disabled), ..EditKey::default() })
}

fn set_ann_disabled(disabled: bool) -> command::Body {
    command::Body::SetPersonDisabled(SetPersonDisabled { person: ANN.into(), disabled, ..SetPersonDisabled::default() })
}

fn rotate(id: &str) -> command::Body {
    let secret = Some(KeySecret { digest: vec![9; 32].into(), ..KeySecret::default() });
    command::Body::RotateKey(RotateKey { public_id: id.into(), secret, ..RotateKey::default() })
}

fn pay(id: &str, micro_dollars: i64) -> command::Body {
    command::Body::TopUp(TopUp { organisation: "acme".into(), id: id.into(), micro_dollars, ..TopUp::default() })
}

fn issuer(body: &str) -> command::Body {
    change(&[(Kind::Issuer, "company", body)], &[], true).body.unwrap()
}

#[test]
fn a_restore_ends_with_the_access_that_the_lost_cluster_had() {
    let erase = command::Body::ErasePerson(ErasePerson { people: vec![ANN.into()], keys: Vec::new() });
    let shorten = command::Body::EditKey(EditKey { public_id: "a".into(), expires_at: Some(50), ..EditKey::default() });
    let claims = r#"{"sub":"ann","groups":["interns"]}"#.into();
    let moved = command::Body::RecordToken(RecordToken { person: ANN.into(), issued_at: 9, claims, ..RecordToken::default() });
    let histories = [
        vec![revoke("a")],
        vec![set_key_disabled("a", true), rotate("a"), shorten],
        vec![set_key_disabled("a", true), set_key_disabled("a", false)],
        vec![set_ann_disabled(true), erase],
        vec![set_ann_disabled(true), set_ann_disabled(false)],
        vec![change(&[], &[(Kind::Workspace, "eng")], true).body.unwrap()],
        vec![issuer(r#"{"disabled_subjects":["bob"],"issuer":"x"}"#)],
        vec![pay("invoice", 7)],
        vec![moved],
    ];
    for history in histories {
        let mut original = Cluster::company(FeatureLevel::V8);
        original.run(issuer(r#"{"issuer":"x"}"#));
        let mut restored = original.restored();
        for body in history.clone() {
            original.run(body);
        }
        restored.return_records(&original.records());
        assert_eq!(restored.access(), original.access(), "{history:?}");
        assert!(!original.records().iter().any(|record| restored.state.lacks(record)), "{history:?}");
    }
}

#[test]
fn a_later_enable_stands_against_an_edge_that_returns_late() {
    let mut original = Cluster::company(FeatureLevel::V8);
    let mut restored = original.restored();
    original.run(set_ann_disabled(true));
    original.run(set_key_disabled("a", true));
    original.run(set_key_disabled("b", true));

    restored.run(set_ann_disabled(false));
    restored.run(set_key_disabled("a", false));
    restored.run(rotate("b"));
    restored.return_records(&original.records());
    assert!(!restored.state.person(ANN).unwrap().disabled);
    assert!(!restored.stored_key("laptop").unwrap().disabled);
    assert!(!restored.stored_key("a").unwrap().disabled);
    assert!(restored.stored_key("b").unwrap().disabled, "a rotation enables nothing");
}

#[test]
fn a_payment_counts_once_and_an_edge_cannot_make_one_up() {
    let mut original = Cluster::company(FeatureLevel::V8);
    let mut restored = original.restored();
    for (id, amount) in [("first", 1), ("second", 10), ("third", 100)] {
        original.run(pay(id, amount));
    }
    let records = original.records();
    let inflated =
        tidegate_proto::v1::CreditEntry { organisation: "acme".into(), id: "x".into(), micro_dollars: 9_000, ..Default::default() };
    restored.return_records(&[FinalRecord { value: inflated.encode_to_vec().into(), ..records[0].clone() }]);
    assert_eq!(restored.state.purchased("acme"), None);

    restored.run(pay("second", 10));
    for _ in 0..3 {
        restored.return_records(&records);
    }
    restored.run(pay("third", 100));
    assert_eq!(restored.state.purchased("acme"), Some(111));
    assert_eq!(restored.state.credit_entries().of("acme").count(), 3);
    assert_eq!(restored.state.credit_entries().get("acme", "first").unwrap().time_ms, records[0].time_ms, "it stays in its month");
}

#[test]
fn the_records_of_another_cluster_change_nothing() {
    let mut other = Cluster::default();
    other.run(raise_feature_level(FeatureLevel::V8, 1, b"another secret"));
    other.run(create(key("a")));
    other.run(revoke("a"));
    let mut cluster = Cluster::company(FeatureLevel::V8);
    cluster.return_records(&other.records());
    assert!(cluster.stored_key("a").is_some());
}

#[test]
fn a_key_that_is_created_again_is_as_it_was_left() {
    let mut original = Cluster::company(FeatureLevel::V8);
    let mut restored = original.restored();
    for body in [create(key("gone")), revoke("gone"), create(key("new")), rotate("new"), set_key_disabled("new", true)] {
        original.run(body);
    }
    restored.return_records(&original.records());
    assert!(restored.rejected(&command(create(key("gone")))).message.contains("was revoked"));
    restored.run(create(key("new")));
    let new = restored.stored_key("new").unwrap();
    assert!(new.disabled);
    assert_eq!(new.secrets, original.stored_key("new").unwrap().secrets);
}

#[test]
fn the_name_of_a_deleted_workspace_does_not_bring_its_keys_back() {
    for level in [FeatureLevel::V7, FeatureLevel::V8] {
        let mut cluster = Cluster::company(level);
        cluster.run(revoke("laptop"));
        cluster.done(&change(&[], &[(Kind::Workspace, "eng")], true));
        assert_eq!(cluster.stored_key("b").is_some(), level == FeatureLevel::V7, "0.6.0 must get the same state from this log");
        assert_eq!(cluster.records().is_empty(), level == FeatureLevel::V7);

        cluster.run(raise_feature_level(FeatureLevel::V8, 1, b"secret"));
        assert!(cluster.stored_key("b").is_none() && cluster.state.has_revoked("b"));
        assert!(cluster.state.has_revoked("laptop"));
        assert!(cluster.stored_key("a").is_some());
    }
}

#[test]
fn a_rollback_keeps_disabled_subjects_and_undoes_the_rest() {
    let mut cluster = Cluster::company(FeatureLevel::V8);
    cluster.run(issuer(r#"{"issuer":"old"}"#));
    let before = cluster.state.revision();
    cluster.run(issuer(r#"{"disabled_subjects":["bob"],"issuer":"new"}"#));
    let mut wanted = cluster.state.history().back_to(before).unwrap();
    assert!(cluster.state.keep_issuer_decisions(&mut wanted, &mut ManagerChanges::new()));
    assert_eq!(wanted[&Id::new(Kind::Issuer, "company")].as_deref(), Some(&br#"{"disabled_subjects":["bob"],"issuer":"old"}"#[..]));
}

#[test]
fn a_replaced_scim_token_returns_by_neither_a_rollback_nor_a_restore() {
    let id = Id::new(Kind::Issuer, "company");
    let kept = &br#"{"issuer":"old","scim":{"token_digest":"second"}}"#[..];
    let mut cluster = Cluster::company(FeatureLevel::V8);
    cluster.run(issuer(r#"{"issuer":"old","scim":{"token_digest":"first"}}"#));
    let before = cluster.state.revision();
    let mut restored = cluster.restored();
    cluster.run(issuer(r#"{"issuer":"new","scim":{"token_digest":"second"}}"#));

    let mut wanted = cluster.state.history().back_to(before).unwrap();
    assert!(cluster.state.keep_issuer_decisions(&mut wanted, &mut ManagerChanges::new()));
    assert_eq!(wanted[&id].as_deref(), Some(kept));
    restored.return_records(&cluster.records());
    assert_eq!(restored.state.newest().get(&id).unwrap().body, kept);

    cluster.run(issuer(r#"{"issuer":"new"}"#));
    let mut wanted = cluster.state.history().back_to(before).unwrap();
    assert!(!cluster.state.keep_issuer_decisions(&mut wanted, &mut ManagerChanges::new()), "a removal of `scim` can be undone");
}

#[test]
fn keys_follow_their_workspace_to_another_organization() {
    for level in [FeatureLevel::V7, FeatureLevel::V8] {
        let mut cluster = Cluster::company(level);
        cluster.run(create(Key { organisation: "acme".into(), workspace: "eng".into(), ..key("both") }));
        let renamed = [(Kind::Organisation, "acme-inc", "{}"), (Kind::Workspace, "eng", r#"{"organisation":"acme-inc"}"#)];
        cluster.done(&change(&renamed, &[(Kind::Organisation, "acme")], true));
        cluster.run(raise_feature_level(FeatureLevel::V8, 1, b"secret"));
        assert_eq!(cluster.stored_key("both").unwrap().organisation, "acme-inc", "level {level}");
        assert!(cluster.stored_key("b").is_some());
    }
}

#[test]
fn a_rollback_keeps_disabled_subjects_under_the_former_name_of_their_issuer() {
    let mut cluster = Cluster::company(FeatureLevel::V8);
    cluster.run(issuer(r#"{"issuer":"x"}"#));
    let before = cluster.state.revision();
    let renamed = [(Kind::Issuer, "okta", r#"{"disabled_subjects":["bob"],"issuer":"x"}"#)];
    cluster.done(&change(&renamed, &[(Kind::Issuer, "company")], true));
    let mut wanted = cluster.state.history().back_to(before).unwrap();
    assert!(cluster.state.keep_issuer_decisions(&mut wanted, &mut ManagerChanges::new()));
    assert_eq!(wanted[&Id::new(Kind::Issuer, "company")].as_deref(), Some(renamed[0].2.as_bytes()));
}
