//! What the pages about money say beside their figures.

use std::sync::atomic::Ordering;

use super::Harness;
use super::fixture::DEAR;

#[tokio::test]
async fn no_choice_of_a_statements_form_ends_on_an_error_page() {
    let console = Harness::new();
    let cookie = console.cookie_of("viewer");
    let by_model = console.get(&cookie, "/statement?by=model&by=model&by=&format=json").await.json();
    assert_eq!(by_model["data"]["by"], serde_json::json!(["model"]));

    let by_user = console.get(&cookie, "/statement?by=user&by=model").await;
    assert!(by_user.status == 200 && by_user.text.contains("The other dimensions are left out."), "{}", by_user.text);
    assert_eq!(console.get(&cookie, "/statement?by=user&by=model&format=csv").await.status, 400, "a file cannot say that");
}

#[tokio::test]
async fn a_page_says_what_its_scope_or_grouping_leaves_out() {
    let console = Harness::new();
    let table = [
        ("member", "/credits", "Credits belong to the whole organization", true),
        ("finance", "/credits", "Credits belong to the whole organization", false),
        ("finance", "/usage?by=user", "only the requests that name an end user", true),
        ("finance", "/usage?by=key", "only the requests that name an end user", false),
        ("finance", "/policies", "they need an admin role", true),
        ("viewer", "/policies", "they need an admin role", false),
    ];
    for (who, path, sentence, expected) in table {
        assert_eq!(console.get(&console.cookie_of(who), path).await.text.contains(sentence), expected, "{who} {path}");
    }
}

#[tokio::test]
async fn a_switch_of_the_scope_keeps_the_period_and_no_name() {
    let console = Harness::new();
    let page = console.get(&console.cookie_of("viewer"), "/usage?days=7&key=own-key").await.text;
    let form = page.split(r#"<form class="scope""#).nth(1).and_then(|rest| rest.split("</form>").next()).unwrap();
    assert!(form.contains(r#"name="days" value="7""#) && !form.contains("own-key"), "{form}");
}

#[tokio::test]
async fn a_file_has_its_period_in_its_name() {
    let console = Harness::new();
    let today = crate::format::date(console.app.clock.unix_millis());
    let file = console.get(&console.cookie_of("viewer"), "/usage?days=1&format=csv").await;
    let name = file.headers["content-disposition"].to_str().unwrap();
    assert!(name.contains(&format!("tidegate-usage-{today}-to-{today}")), "{name}");
}

#[tokio::test]
async fn an_idle_cheaper_provider_is_a_saving_for_keys_and_tokens() {
    let console = Harness::with(DEAR, |_| {});
    let saving = async || console.get(&console.cookie_of("viewer"), "/rankings?format=json").await.json()["data"]["savings"][0].clone();
    let of_keys = saving().await;
    assert_eq!(of_keys["alternative"], "idle");
    assert_eq!(of_keys["saving_usd"], "0.014", "four keys");
    console.source.is_crowded.store(true, Ordering::Relaxed);
    assert_eq!(saving().await["saving_usd"], "0.0175", "and one person's tokens");
    *console.source.restricted.lock() = Some("globex-key".to_owned());
    assert_eq!(saving().await["saving_usd"], "0.014", "not a key that may no longer use the model");
}
