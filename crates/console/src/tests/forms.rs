//! What holds for all forms.

use std::time::Duration;

use serde_json::json;

use super::Harness;

const NEW_KEY: &str = "name=n&team=workspace:search&reason=r&nonce=n";

#[tokio::test(start_paused = true)]
async fn a_form_that_is_sent_again_within_a_minute_gets_the_first_result() {
    let console = Harness::new();
    let owner = console.cookie_of("owner");
    let changes = || console.source.changes.lock().len();

    let (first, second) = tokio::join!(console.post(&owner, "/keys", NEW_KEY), console.post(&owner, "/keys", NEW_KEY));
    assert!(first.text.contains("Copy the key now"), "{}", first.text);
    assert_eq!(first.text, second.text);
    tokio::time::sleep(Duration::from_secs(59)).await;
    assert_eq!(console.post(&owner, "/keys", NEW_KEY).await.text, first.text);
    assert_eq!(changes(), 1);

    tokio::time::sleep(Duration::from_secs(2)).await;
    console.post(&owner, "/keys", NEW_KEY).await;
    assert_eq!(changes(), 2, "the first result is forgotten");
}

#[tokio::test]
async fn a_kept_result_is_only_for_the_same_form_in_a_session_that_lasts() {
    let console = Harness::new();
    let owner = console.cookie_of("owner");
    console.post(&owner, "/keys", NEW_KEY).await;
    console.post(&console.cookie_of("owner"), "/keys", NEW_KEY).await;
    console.post(&owner, "/keys", &NEW_KEY.replace("name=n", "name=other")).await;
    console.post(&owner, "/keys", &NEW_KEY.replace("nonce=n", "nonce=other")).await;
    assert_eq!(console.source.changes.lock().len(), 4);

    console.post(&owner, "/sign-out", "").await;
    assert_eq!(console.post(&owner, "/keys", NEW_KEY).await.status, 401);
}

#[tokio::test]
async fn an_error_keeps_the_form_with_its_values_and_its_idempotency_key() {
    let table = [
        ("operator", "/credits", "organisation=initech&amount=5&id=payment-7", "id", "payment-7"),
        ("operator", "/statement/rate", "month=2024-01&currency=chf&per_dollar=0.8", "per_dollar", "0.8"),
        ("operator", "/overrides", "provider=a&action=pin&for=8h", "for", "8h"),
        ("owner", "/keys/other-key/expiry", "expires_on=2999-01-01", "expires_on", "2999-01-01"),
        ("owner", "/keys", "name=laptop&team=workspace:search", "name", "laptop"),
    ];
    for (who, path, form, field, value) in table {
        let console = Harness::new();
        let page = console.post(&console.cookie_of(who), path, &format!("{form}&reason=no+leader&nonce=first")).await;
        assert_eq!(page.status, 503, "{path}");
        assert_eq!([page.field(field), page.field("nonce"), page.field("reason")], [value, "first", "no leader"], "{path}");
        assert!(!page.text.contains("Nothing was changed"), "{path}: the result is unknown");
    }
}

#[tokio::test]
async fn a_step_that_takes_something_away_shows_its_effect_first() {
    let grant = "person=https://idp.test%23member&budget=day+search&reason=r";
    let table = [
        ("operator", "/credits", "organisation=acme&amount=100&id=a&reason=r".to_owned(), "rejected once it has spent $100.00 more"),
        ("operator", "/credits", "organisation=acme&amount=-50&id=a&reason=r".to_owned(), "The balance is $0, and becomes −$50.00"),
        ("operator", "/overrides", "provider=a&action=drain".to_owned(), "no other provider, so their requests fail: x/m"),
        ("owner", "/keys/other-key/disable", String::new(), "until it is enabled again"),
        ("owner", "/keys/other-key/revoke", String::new(), "cannot be taken back"),
        ("owner", "/people/grant", format!("{grant}&amount=0.4"), "falls from $0.60 to $0.40 a day"),
    ];
    for (who, path, form, effect) in table {
        let console = Harness::new();
        let (asked, result) = console.confirm(&console.cookie_of(who), path, &form).await;
        assert!(asked.text.contains(effect), "{}", asked.text);
        assert_eq!((result.status, console.source.changes.lock().len()), (303, 1), "{path}");
    }

    let console = Harness::new();
    let raised = console.post(&console.cookie_of("owner"), "/people/grant", &format!("{grant}&amount=0.7&nonce=n")).await;
    assert_eq!(raised.status, 303, "a larger grant needs no confirmation");
}

#[tokio::test]
async fn a_confirmation_holds_only_for_the_effect_that_was_shown() {
    let console = Harness::new();
    let operator = console.cookie_of("operator");
    let asked = console.post(&operator, "/credits", "organisation=acme&amount=-5&id=a&reason=r").await;
    let other = format!("organisation=acme&amount=-500&id=a&reason=r&nonce=n&seen={}", asked.field("seen"));
    let page = console.post(&operator, "/credits", &other).await.text;
    assert!(page.contains("no longer what you have confirmed") && page.contains("$500.00"), "{page}");
    assert!(console.source.changes.lock().is_empty());
}

#[tokio::test]
async fn an_edit_of_a_key_sends_what_has_changed() {
    let policy = json!({ "allowed_models": ["x/m", "y/*"], "limits": [{ "spend_per_day": 5 }] });
    let table = [
        ("name=renamed&team=workspace:search&models=", json!({ "name": "renamed" })),
        ("name=other-key&team=workspace:support", json!({ "name": "other-key", "organisation": "acme", "workspace": "support" })),
        ("name=other-key&team=organisation:acme", json!({ "name": "other-key", "organisation": "acme", "workspace": "" })),
        ("name=other-key&team=workspace:search&models=x/m,+y/*", json!({ "name": "other-key", "policy": policy })),
    ];
    for (form, mut expected) in table {
        let console = Harness::new();
        console.confirm(&console.cookie_of("owner"), "/keys/other-key/edit", &format!("revision=1&{form}")).await;
        expected["expected_revision"] = 1.into();
        expected["reason"] = "r".into();
        assert_eq!(*console.source.changes.lock(), [("/admin/v1/keys/other-key".to_owned(), expected)]);
    }
}

#[tokio::test]
async fn a_workspace_of_a_new_organization_gets_the_form_that_creates_both() {
    let console = Harness::new();
    let operator = console.cookie_of("operator");
    let redirect = console.get(&operator, "/team?organisation=initech&workspace=billing").await;
    let path = redirect.headers["location"].to_str().unwrap().strip_prefix(super::URL).unwrap();
    let page = console.get(&operator, path).await.text;
    assert!(page.contains(r#"value="initech""#) && page.contains(r#"value="billing""#), "{page}");
    assert_eq!(console.get(&operator, "/team?organisation=acme&workspace=billing").await.status, 200);
}
