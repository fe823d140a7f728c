use bytes::Bytes;
use serde_json::{Value, json};
use tidegate_quota::{Dimension, Limit, Scope, StoreDown, Window};

use tidegate_identity::DirectoryName;
use tidegate_spec::resource::{Authority, ScimConfig};

use super::*;
use crate::active_config::auth::{Account, Keys, Membership, Owners, Policies, Policy, Principal};
use crate::config::{KeyPolicy, KeySource, MeshConfig, OrganisationConfig, Rules, WorkspaceConfig};

const ISSUER: &str = "https://idp.test";

fn daily(scope: Scope, amount: u64) -> Limit {
    Limit::new(scope, Dimension::Spend(Window::Day), amount)
}

/// Interns have a mapping. The organization has a budget per user.
fn config(workspace: Option<&str>) -> MeshConfig {
    let policy = KeyPolicy {
        allowed_models: vec!["small".into()],
        limits: vec![daily(Scope::Key, 5)],
        deny_paid_tools: true,
        store_content: true,
        on_store_down: StoreDown::Closed,
        rules: Rules { mcp_tools: Some(vec!["wiki/*".into()]), ..Rules::default() },
        ..KeyPolicy::default()
    };
    let issuer = IssuerConfig {
        name: "company".into(),
        issuer: ISSUER.into(),
        audiences: Vec::new(),
        keys: KeySource::Discovery,
        ca: None,
        subject_claim: "sub".into(),
        disabled_subjects: vec!["listed".into()],
        email_verification: None,
        scim: None,
        login: None,
        mappings: vec![ClaimMapping { claims: vec![("groups".into(), "interns".into())], workspace: workspace.map(Into::into), policy }],
    };
    let per_user = Limit { per_user: true, ..daily(Scope::Organisation, 9) };
    MeshConfig {
        issuers: vec![issuer],
        organisations: vec![OrganisationConfig { limits: vec![per_user], ..OrganisationConfig::new("acme") }],
        workspaces: vec![WorkspaceConfig::new("eng", "acme")],
        ..crate::control_link::nothing()
    }
}

fn person(subject: &str, claims: &Value, workspaces: &[&str]) -> Arc<Person> {
    let workspaces = workspaces.iter().map(|name| (*name).to_owned()).collect();
    let keys = vec!["k".into(), "revoked".into()];
    let record = v1::Person { claims: claims.to_string().into(), workspaces, keys, has_issuer: true, ..v1::Person::default() };
    Arc::new(Person::new(PersonId::new(ISSUER, subject), record, 1))
}

/// The key has a budget of its own, and arrives before its person.
fn key_of(person: &Arc<Person>) -> Arc<Principal> {
    let mut policies = Policies::new(Arc::new(|_| Ok(KeyPolicy { limits: vec![daily(Scope::Key, 7)], ..KeyPolicy::default() })));
    let key = v1::Key {
        public_id: "k".into(),
        workspace: "eng".into(),
        person: person.id.to_string(),
        policy: "{}".into(),
        secrets: vec![v1::KeySecret { digest: vec![1; 32].into(), ..v1::KeySecret::default() }],
        ..v1::Key::default()
    };
    let mut keys = Keys::empty(None);
    keys.put(&Arc::new(Principal::of_agreed(&key, 1, &mut policies, keys.people()).unwrap()));
    keys.put_person(person);
    Arc::clone(keys.by_id("k").unwrap())
}

fn counters(account: &Account) -> Vec<String> {
    let limits = account.limits.as_ref().unwrap();
    limits.buckets(limits.select_all()).map(|bucket| bucket.key.to_string()).collect()
}

#[test]
fn a_personal_key_has_the_counters_of_its_persons_tokens_and_one_of_its_own() {
    let ann = person("ann", &json!({ "groups": ["interns"] }), &["eng"]);
    for (workspace, shared) in [(Some("eng"), 2), (None, 1)] {
        let config = config(workspace);
        let owners = Arc::new(Owners::of_config(&config, config.models.len()));
        let policy = Policy::new(config.issuers[0].mappings[0].policy.clone(), Bytes::new());
        let membership = Arc::new(Membership { organisation: None, workspace: workspace.map(Into::into) });
        let token = Principal::of_token(&ann.id.usage_key("company"), Some(Arc::clone(&ann)), policy, membership).charged(&owners).unwrap();
        let key = key_of(&ann).charged(&owners).unwrap();
        assert_eq!((counters(&token).len(), counters(&key).len()), (shared, 3));
        assert!(counters(&token).iter().all(|counter| counters(&key).contains(counter)), "{:?} {:?}", counters(&token), counters(&key));
        let spenders = |account: &Account| account.person.as_ref().unwrap().spenders.clone();
        assert_eq!(spenders(&token), spenders(&key));
        assert_eq!(spenders(&key).iter().map(|(_, key)| &**key).collect::<Vec<_>>(), ["jwt:company:ann", "k", "revoked"]);
    }
}

#[test]
fn a_personal_key_has_the_restrictions_of_the_mapping() {
    let key = key_of(&person("ann", &json!({ "groups": "interns" }), &[]));
    let owners = Arc::new(Owners::of_config(&config(Some("eng")), 0));
    let account = key.charged(&owners).unwrap();
    assert!(account.restrictions.limits_models() && account.restrictions.deny_paid_tools && key.stores_content());
    assert_eq!(account.rules.as_ref().unwrap().mcp_tools, [["wiki/*"]]);
    assert_eq!(account.limits.as_ref().unwrap().on_store_down(), StoreDown::Closed);
}

#[test]
fn a_key_works_only_while_the_claims_give_access() {
    let owners = Arc::new(Owners::of_config(&config(Some("eng")), 0));
    let omitted = AuthFailure::Forbidden(tidegate_identity::Undecided::Omitted.message());
    let unavailable = AuthFailure::Forbidden(tidegate_identity::Undecided::Unavailable.message());
    for (subject, claims, workspaces, expected) in [
        ("ann", json!({ "groups": ["interns"] }), &["eng"][..], None),
        ("ann", json!({ "groups": [] }), &["other"], Some(AuthFailure::Forbidden(NO_ACCESS))),
        ("ann", json!({ "_claim_names": { "groups": "src1" } }), &["eng"], Some(omitted)),
        ("ann", json!({ "_userinfo_failed": true }), &["eng"], Some(unavailable)),
        ("earlier", json!({ "sub": "listed", "groups": ["interns"] }), &["eng"], Some(AuthFailure::PersonDisabled)),
        ("listed", json!({ "groups": ["interns"] }), &["eng"], Some(AuthFailure::PersonDisabled)),
    ] {
        assert_eq!(key_of(&person(subject, &claims, workspaces)).charged(&owners).err(), expected, "{subject} {claims}");
    }
}

#[test]
fn the_client_must_be_in_the_addresses_of_every_level() {
    let only = |range: &str| Rules { allowed_addresses: Some(vec![range.parse().unwrap()]), ..Rules::default() };
    let mut config = config(Some("eng"));
    config.organisations[0].rules = only("10.0.0.0/8");
    config.issuers[0].mappings[0].policy.rules = only("10.1.0.0/16");
    let owners = Arc::new(Owners::of_config(&config, config.models.len()));
    let key = key_of(&person("ann", &json!({ "groups": ["interns"] }), &[]));
    let clients = tidegate_runtime::client_address::ClientAddresses::default();
    let admits = |address: [u8; 4]| key.admits(clients.of_peer(address.into()), &owners).is_ok();
    assert_eq!([[10, 1, 0, 1], [10, 2, 0, 1], [192, 0, 2, 1]].map(admits), [true, false, false]);
    assert_eq!(key.admits(Default::default(), &owners), Err(AuthFailure::Address(None)));
}

#[test]
fn a_mapping_to_another_workspace_or_to_none_is_no_membership() {
    for mapped_to in [Some("sales"), None] {
        let mut config = config(mapped_to);
        config.workspaces.push(WorkspaceConfig::new("sales", "acme"));
        let owners = Arc::new(Owners::of_config(&config, config.models.len()));
        let failure = |roles: &[&str]| key_of(&person("ann", &json!({ "groups": ["interns"] }), roles)).charged(&owners).err();
        assert_eq!([failure(&["eng"]), failure(&["sales"])], [None, Some(AuthFailure::Forbidden(NO_ACCESS))], "{mapped_to:?}");
    }
}

/// The account of an intern's key in `eng`.
fn of_intern(config: &MeshConfig) -> Result<Arc<Account>, AuthFailure> {
    key_of(&person("ann", &json!({ "groups": ["interns"] }), &["eng"])).charged(&Arc::new(Owners::of_config(config, config.models.len())))
}

#[test]
fn a_key_does_not_escape_the_workspace_of_its_mapping() {
    let plain = WorkspaceConfig::new("box", "acme");
    let per_user = |scope| vec![Limit { per_user: true, ..daily(scope, 1) }];
    for (workspace, works) in [
        (plain.clone(), true),
        (WorkspaceConfig { allowed_models: vec!["small".into()], ..plain.clone() }, false),
        (WorkspaceConfig { limits: per_user(Scope::Workspace), ..plain }, false),
        (WorkspaceConfig::new("box", "strict"), false),
    ] {
        let mut config = config(Some("box"));
        config.organisations.push(OrganisationConfig { limits: per_user(Scope::Organisation), ..OrganisationConfig::new("strict") });
        config.workspaces.push(workspace);
        assert_eq!(of_intern(&config).err(), (!works).then_some(AuthFailure::Forbidden(OTHER_WORKSPACE)), "{:?}", config.workspaces);
    }
}

#[test]
fn a_change_of_the_issuer_lifts_no_restriction() {
    let mut config = config(Some("eng"));
    config.issuers[0].issuer.push('/');
    assert!(of_intern(&config).unwrap().restrictions.limits_models());
    config.issuers.clear();
    assert_eq!(of_intern(&config).err(), Some(AuthFailure::Forbidden(NO_ISSUER)));
}

#[test]
fn an_address_is_its_person_in_any_letter_case_and_another_subject_is_not() {
    let mut people = People::default();
    for subject in ["Ann@example.org", "aB"] {
        people.set(&person(subject, &json!({}), &[]));
    }
    let stored = |subject| people.stored(&PersonId::new(ISSUER, subject)).map(|person| person.id.subject().to_owned());
    assert_eq!(["ann@EXAMPLE.org", "ab"].map(stored), [Some("Ann@example.org".to_owned()), None]);
}

#[test]
fn a_key_without_a_mapping_works_only_where_no_mapping_restricts_people() {
    let support = person("ann", &json!({ "groups": ["support"] }), &["eng"]);
    let support = Person::new(support.id.clone(), v1::Person { has_issuer: false, ..support.record.clone() }, 1);
    let failure = |change: &dyn Fn(&mut IssuerConfig)| {
        let mut issuers = config(Some("eng")).issuers;
        change(&mut issuers[0]);
        support.grant(&issuers, Some("eng"), 0).err()
    };
    assert_eq!(failure(&|_| {}), Some(AuthFailure::Forbidden(NO_MAPPING)));
    assert_eq!(failure(&|issuer| issuer.mappings[0].workspace = None), Some(AuthFailure::Forbidden(NO_MAPPING)));
    assert_eq!(failure(&|issuer| issuer.issuer.push_str("/oauth2/default")), Some(AuthFailure::Forbidden(OTHER_ISSUER)));
    assert_eq!(failure(&|issuer| issuer.mappings[0].workspace = Some("sales".into())), None, "it restricts another workspace");
    assert_eq!(failure(&|issuer| issuer.mappings[0].policy = KeyPolicy::default()), None, "it restricts nothing");
    let of_pods = |issuer: &mut IssuerConfig| {
        issuer.issuer = "https://cluster.test".into();
        issuer.keys = KeySource::Kubernetes;
    };
    assert_eq!(failure(&of_pods), None, "service accounts are no people");
}

#[test]
fn claims_count_for_30_days_unless_the_issuer_has_refused_them() {
    const DAY: u64 = 86_400;
    let issuers = config(Some("eng")).issuers;
    let ann = person("ann", &json!({ "groups": ["interns"] }), &[]);
    for (confirmed_at, suspended_at, now, expected) in [
        (DAY, 0, 31 * DAY - 1, None),
        (DAY, 0, 31 * DAY, Some(LAPSED)),
        (DAY, DAY + 1, DAY + 2, Some(SUSPENDED)),
        // Below feature level 8, nothing confirms them.
        (0, 0, 400 * DAY, None),
    ] {
        let ann = Person::new(ann.id.clone(), v1::Person { confirmed_at, suspended_at, ..ann.record.clone() }, 1);
        assert_eq!(ann.grant(&issuers, Some("eng"), now).err(), expected.map(AuthFailure::Forbidden), "{confirmed_at} {now}");
    }
}

#[test]
fn a_role_ends_with_the_group_that_gave_it() {
    let roles = vec![WorkspaceRole { workspace: "eng".into(), claim: "groups".into(), pattern: "eng-*".into() }];
    for (group, works) in [("eng-search", true), ("sales", false)] {
        let ann = person("ann", &json!({ "groups": [group] }), &["eng"]);
        let ann = Person::new(ann.id.clone(), v1::Person { roles: roles.clone(), ..ann.record.clone() }, 1);
        assert_eq!(ann.grant(&config(Some("other")).issuers, Some("eng"), 0).is_ok(), works, "{group}");
    }
}

#[test]
fn the_directory_decides_about_a_key_as_far_as_it_is_the_authority() {
    let ann = person("opaque", &json!({ "email": "ann@corp.test", "groups": ["interns"] }), &[]);
    let listed = |active, groups: Option<&str>| DirectoryEntry {
        active,
        has_groups: groups.is_some(),
        groups: groups.into_iter().map(Into::into).collect(),
        ..DirectoryEntry::default()
    };
    for (authority, entry, expected) in [
        (Authority::Directory, listed(true, None), None),
        (Authority::Directory, listed(true, Some("interns")), None),
        (Authority::Directory, listed(true, Some("sales")), Some(AuthFailure::Forbidden(NO_ACCESS))),
        (Authority::Directory, DirectoryEntry { replaced_at: 5, ..listed(true, None) }, Some(AuthFailure::Forbidden(LAPSED))),
        (Authority::Token, listed(true, Some("sales")), None),
        (Authority::Token, listed(false, None), Some(AuthFailure::PersonDisabled)),
    ] {
        let mut config = config(Some("eng"));
        config.issuers[0].scim = Some(ScimConfig { token_digest: [0; 32], authority, groups_claim: "groups".into() });
        let owners = Arc::new(Owners::of_config(&config, 0));
        let mut keys = Keys::empty(None);
        keys.put(&key_of(&ann));
        keys.put_person(&ann);
        assert!(keys.by_id("k").unwrap().charged(&owners).is_ok(), "the directory does not have them yet");
        keys.put_listing(&DirectoryName::UserName.of(ISSUER, "Ann@corp.test"), Some(entry.clone()));
        assert_eq!(keys.by_id("k").unwrap().charged(&owners).err(), expected, "{authority:?} {entry:?}");
    }
}

#[test]
fn the_directory_enables_nobody_whom_an_administrator_has_disabled() {
    let ann = person("ann", &json!({ "groups": ["interns"] }), &[]);
    let listing = Some(Arc::new(DirectoryEntry { active: true, ..DirectoryEntry::default() }));
    let ann = Person { listing, ..Person::new(ann.id.clone(), v1::Person { disabled: true, ..ann.record.clone() }, 1) };
    assert_eq!(ann.grant(&config(Some("eng")).issuers, Some("eng"), 0).err(), Some(AuthFailure::PersonDisabled));
}
