//! Who may use a refresh token, and what its result does to the person.

use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{RecordRefreshes, RecordSignIn, RefreshResult, TakeRefreshTokens};

use super::*;

const ANN: &str = "https://idp.test#ann";
const MINUTE: u64 = 60_000;

fn at(time_ms: u64, body: command::Body) -> Command {
    Command { leader_time_ms: time_ms, ..command(body) }
}

fn sign_in(refresh_token: &'static str) -> RecordSignIn {
    RecordSignIn { person: ANN.into(), claims: r#"{"sub":"ann"}"#.into(), refresh_token: refresh_token.into(), ..RecordSignIn::default() }
}

fn take(holder: u64) -> command::Body {
    command::Body::TakeRefreshTokens(TakeRefreshTokens { people: vec![ANN.into()], holder })
}

fn result(holder: u64, result: RefreshResult) -> command::Body {
    command::Body::RecordRefreshes(RecordRefreshes { holder, results: vec![RefreshResult { person: ANN.into(), ..result }] })
}

/// Ann has signed in at minute 1, and has a key.
fn signed_in() -> Cluster {
    let mut cluster = Cluster::default();
    cluster.state.assume_feature_level(FeatureLevel::V8);
    cluster.done(&at(MINUTE, command::Body::RecordSignIn(sign_in("first"))));
    let key = Some(Key { person: ANN.into(), ..key("laptop") });
    cluster.done(&at(MINUTE, command::Body::CreateKey(CreateKey { key, expected_revision: None })));
    cluster
}

#[test]
fn one_node_gets_a_due_token_and_its_renewal_stays_out_of_the_audit_log() {
    let mut cluster = signed_in();
    let audited = cluster.state.audit().entries().count();
    let holder = |cluster: &Cluster| cluster.state.refresh_tokens().next().unwrap().holder;
    cluster.done(&at(20 * MINUTE, take(1)));
    assert_eq!(holder(&cluster), 0, "it is not due");
    cluster.done(&at(2_000 * MINUTE, take(1)));
    cluster.done(&at(2_000 * MINUTE, take(2)));
    assert_eq!(holder(&cluster), 1);

    let renewed = RefreshResult { refresh_token: "second".into(), sign_in: Some(sign_in("")), ..RefreshResult::default() };
    cluster.done(&at(2_000 * MINUTE, result(1, renewed)));
    let state = State::from_sections(cluster.state.to_sections()).unwrap();
    assert_eq!(state.refresh_tokens().next().unwrap().sealed, "second");
    assert_eq!(state.person(ANN).unwrap().confirmed_at, 2_000 * 60);
    assert_eq!(state.audit().entries().count(), audited);
}

#[test]
fn somebody_without_a_key_is_refreshed_often_only_on_the_day_of_their_sign_in() {
    let mut cluster = Cluster::default();
    cluster.state.assume_feature_level(FeatureLevel::V8);
    cluster.done(&at(MINUTE, command::Body::RecordSignIn(sign_in("first"))));
    for (minute, next) in [(21, 41), (1_440, 1_460), (1_460, 2_900)] {
        cluster.done(&at(minute * MINUTE, take(1)));
        assert_eq!(cluster.state.refresh_tokens().next().unwrap().due_ms, next * MINUTE);
    }
}

#[test]
fn a_refusal_suspends_until_the_next_sign_in_unless_that_came_first() {
    let refused = RefreshResult { is_refused: true, ..RefreshResult::default() };
    let is_suspended = |cluster: &Cluster| cluster.state.person(ANN).unwrap().suspended_at != 0;
    let mut cluster = signed_in();
    cluster.done(&at(21 * MINUTE, take(1)));
    cluster.done(&at(21 * MINUTE, result(1, refused.clone())));
    assert!(is_suspended(&cluster));
    cluster.done(&at(22 * MINUTE, command::Body::RecordSignIn(sign_in("second"))));
    assert!(!is_suspended(&cluster));

    cluster.done(&at(42 * MINUTE, take(2)));
    cluster.done(&at(42 * MINUTE, command::Body::RecordSignIn(sign_in("third"))));
    cluster.done(&at(42 * MINUTE, result(2, refused)));
    assert!(!is_suspended(&cluster), "the refusal was of the earlier sign-in");
}

#[test]
fn a_new_holder_of_a_token_reaches_edges_and_makes_no_plan_stale() {
    let mut cluster = signed_in();
    let revision = cluster.state.revision();
    let token =
        tidegate_proto::v1::RecordToken { person: "https://idp.test#bob".into(), token_id: "jwt:a:bob".into(), ..Default::default() };
    cluster.done(&command(command::Body::RecordToken(token)));
    assert_eq!(cluster.state.revision(), revision);
    assert_eq!(cluster.state.changed_ids_since(revision).unwrap().len(), 1);
}
