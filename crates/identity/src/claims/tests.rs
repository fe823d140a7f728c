use serde_json::json;

use super::*;

fn mappings(lists: &[&[(&str, &str)]]) -> Vec<Vec<(String, String)>> {
    lists.iter().map(|list| list.iter().map(|(claim, pattern)| ((*claim).to_owned(), (*pattern).to_owned())).collect()).collect()
}

#[test]
fn a_claim_matches_by_value_element_or_scope() {
    let roles = json!({ "realm_access": { "roles": ["sre"] } });
    let unverified = json!({ "email": "a@corp.test", "email_verified": false });
    for (claims, claim, pattern, expected) in [
        (json!({ "groups": ["a", "engineering-search"] }), "groups", "engineering-*", Ok(true)),
        (json!({ "groups": "Domain Admins" }), "groups", "Admins", Ok(false)),
        (json!({ "level": 3, "staff": true }), "staff", "true", Ok(true)),
        (json!({}), "groups", "*", Ok(false)),
        (json!({ "scp": "mcp.use llm.use" }), "scp", "llm.use", Ok(true)),
        (json!({ "scp": "mcp.use llm.use" }), "/scp", "mcp.use llm.use", Ok(true)),
        (json!({ "scp": ["mcp.use", "llm.use"] }), "scp", "llm.use", Ok(true)),
        (json!({ "scope": "openid llm.user" }), "scope", "llm.use", Ok(false)),
        (roles.clone(), "/realm_access/roles", "sre", Ok(true)),
        (roles.clone(), "realm_access.roles", "sre", Ok(true)),
        (roles, "realm_access", "*", Ok(false)),
        (json!({ "a.b": "own", "a": { "b": "nested" } }), "a.b", "nested", Ok(false)),
        (json!({ "https://corp.test/groups": ["a"] }), "https://corp.test/groups", "a", Ok(true)),
        (json!({ "_claim_names": { "groups": "src1" } }), "groups", "a", Err(Undecided::Omitted)),
        (json!({ "_claim_names": { "groups": "src1" } }), "/groups", "a", Err(Undecided::Omitted)),
        (json!({ "_claim_names": { "groups": "src1" } }), "roles", "a", Ok(false)),
        (json!({ "hasgroups": true }), "groups", "a", Err(Undecided::Omitted)),
        (json!({ "email": "a@corp.test" }), "email", "*@corp.test", Ok(true)),
        (unverified.clone(), "email", "*@corp.test", Err(Undecided::UnverifiedEmail)),
        (unverified.clone(), "/email", "*@corp.test", Err(Undecided::UnverifiedEmail)),
        (unverified, "email", "*@other.test", Ok(false)),
        (json!({ "email": "a@corp.test", "email_verified": "False" }), "email", "*", Err(Undecided::UnverifiedEmail)),
        (json!({ "email": "a@corp.test", "xms_edov": false }), "email", "*", Err(Undecided::UnverifiedEmail)),
    ] {
        assert_eq!(Claims(claims.clone()).matches(claim, pattern), expected, "{claim}: {pattern} in {claims}");
    }
}

#[test]
fn an_undecided_mapping_is_not_skipped_unless_another_condition_rules_it_out() {
    let omitted = Claims(json!({ "tid": "t1", "_claim_names": { "groups": "src1" } }));
    let contractors = ("groups", "contractors");
    let tenant = ("tid", "t1");
    assert_eq!(omitted.select(&mappings(&[&[contractors], &[tenant]])), Err(Undecided::Omitted));
    assert_eq!(omitted.select(&mappings(&[&[tenant], &[contractors]])), Ok(Some(0)));
    assert_eq!(omitted.select(&mappings(&[&[contractors, ("tid", "t2")], &[]])), Ok(Some(1)));
    assert_eq!(omitted.select(&mappings(&[&[("tid", "t2")]])), Ok(None));
}

#[test]
fn a_key_gets_the_mapping_that_describes_its_person() {
    let intern = Claims(json!({ "aud": "console", "groups": ["interns"] }));
    let scope = ("scp", "llm.use");
    let interns = ("groups", "interns");
    let staff = ("groups", "staff");
    assert_eq!(intern.select_for_key(&mappings(&[&[scope, staff], &[scope, interns], &[]])), Ok(Some(1)));
    assert_eq!(intern.select_for_key(&mappings(&[&[("azp", "ci")], &[]])), Ok(Some(1)));
    assert_eq!(intern.select_for_key(&mappings(&[&[scope], &[staff]])), Ok(Some(0)));
    assert_eq!(intern.select_for_key(&mappings(&[&[staff]])), Ok(None));
}

#[test]
fn two_sign_ins_of_one_person_are_stored_alike() {
    let stored = |at: u64| Claims(json!({ "sub": "1", "groups": ["a"], "iat": at, "exp": at + 60, "nonce": at })).to_stored();
    assert_eq!((stored(1), Claims::parse(&stored(1)).unwrap().0), (stored(2), json!({ "sub": "1", "groups": ["a"] })));
}

#[test]
fn an_unverified_address_neither_identifies_nor_names_a_person() {
    let claims = Claims(json!({ "sub": "1", "name": "<Ann>", "email": "boss@corp.test", "email_verified": false }));
    assert_eq!(["email", "/email"].map(|claim| claims.subject(claim)), [Err(TokenError::UnverifiedEmail); 2]);
    assert_eq!((claims.subject("sub"), claims.subject("oid")), (Ok("1"), Err(TokenError::NoSubject)));
    assert_eq!(claims.display_name(), "Ann");
}

#[test]
fn userinfo_only_fills_gaps_and_its_failure_leaves_them_undecided() {
    let mut claims = Claims(json!({ "sub": "1", "groups": ["a"], "email_verified": true }));
    assert!(!claims.add_userinfo(Claims(json!({ "sub": "2", "roles": ["admin"] }))));
    assert!(claims.add_userinfo(Claims(json!({ "sub": "1", "groups": ["b"], "email": "a@corp.test", "email_verified": false }))));
    assert_eq!(claims.0, json!({ "sub": "1", "groups": ["a"], "email": "a@corp.test", "email_verified": false }));
    claims.mark_incomplete();
    assert_eq!((claims.matches("groups", "b"), claims.matches("roles", "admin")), (Ok(false), Err(Undecided::Unavailable)));
}

#[test]
fn times_have_an_allowance_for_clocks() {
    let claims = Claims(json!({ "nbf": 100, "exp": 200.5 }));
    let at = |now| claims.check_time(now, 30);
    assert_eq!([at(69), at(70), at(229), at(230)], [Err(TokenError::NotYetValid), Ok(200), Ok(200), Err(TokenError::Expired)]);
    assert_eq!(Claims(json!({})).check_time(0, 30), Err(TokenError::NoExpiry));
}

#[test]
fn a_token_updates_only_the_tested_claims_that_it_has() {
    let parse = |json: &str| Claims::parse(json.as_bytes()).unwrap();
    let stored = parse(r#"{"sub":"1","groups":["a","b"],"name":"Ann"}"#);
    let updated = |token: &str| stored.updated_by(&parse(token), ["groups", "sub", "scope", "roles"]);
    assert_eq!(updated(r#"{"sub":"2","groups":["b","a"],"name":"A","scope":"x"}"#).as_ref(), Some(&stored), "nothing tested differs");
    assert_eq!(updated(r#"{"sub":"1","groups":[]}"#), Some(parse(r#"{"sub":"1","groups":[],"name":"Ann"}"#)));
    assert_eq!(updated(r#"{"sub":"1"}"#), None, "a token without groups says nothing about them");
}

#[test]
fn groups_are_replaced_under_any_name_of_the_claim() {
    for claim in ["groups", "realm.roles", "/realm/roles", "/other/deep"] {
        let json = r#"{"realm":{"roles":["old"]},"hasgroups":true,"_claim_names":{"groups":"src"}}"#;
        let mut claims = Claims::parse(json.as_bytes()).unwrap();
        claims.replace_groups(claim, &["new".to_owned()]);
        assert_eq!(claims.matches(claim, "new"), Ok(true), "{claim}");
        assert_eq!(claims.matches(claim, "old"), Ok(false), "{claim}");
    }
}

#[test]
fn a_required_verification_must_be_stated() {
    for (stated, expected) in
        [("", Err(Undecided::UnverifiedEmail)), (r#","email_verified":true"#, Ok(true)), (r#","xms_edov":"true""#, Ok(true))]
    {
        let mut claims = Claims::parse(format!(r#"{{"email":"ann@corp.test"{stated}}}"#).as_bytes()).unwrap();
        claims.require_verified_email();
        assert_eq!(claims.matches("email", "*@corp.test"), expected, "{stated}");
    }
}
