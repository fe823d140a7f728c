//! What holds for all forms.

use std::time::Duration;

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
