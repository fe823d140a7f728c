//! Every route with every role.

use serde_json::json;

use super::Harness;
use crate::routes::{Handler, ROUTES};

/// The letter of each role in the table. Those from `finance` on are of the organisation `acme`, and from `lead` on of its workspace `search`.
const ROLES: [(char, &str); 9] = [
    ('v', "viewer"),
    ('o', "operator"),
    ('k', "key-admin"),
    ('s', "secret-admin"),
    ('f', "finance"),
    ('w', "owner"),
    ('l', "lead"),
    ('m', "member"),
    ('h', "holder"),
];
const ALL: &str = "voksfwlmh";

/// The route, a request to it, the form of a POST, and who is allowed.
const TABLE: &[(&str, &str, Option<&str>, &str)] = &[
    ("/", "/", None, ALL),
    ("/health", "/health", None, ALL),
    ("/health/{provider}", "/health/a", None, ALL),
    ("/overrides", "/overrides", Some("provider=a&action=drain"), "o"),
    ("/overrides/lift", "/overrides/lift", Some("provider=a&name=provider%2Fa"), "o"),
    ("/requests", "/requests", None, "vokswlmh"),
    ("/requests", "/requests?key=other-key", None, "vokswlm"),
    ("/requests/{id}", "/requests/gen-own-key", None, "vokswlmh"),
    ("/requests/{id}", "/requests/gen-other-key", None, "vokswl"),
    ("/requests/{id}", "/requests/gen-support-key", None, "voksw"),
    ("/requests/{id}", "/requests/gen-globex-key", None, "voks"),
    ("/models", "/models", None, ALL),
    ("/models/{*slug}", "/models/x/m", None, ALL),
    ("/compare", "/compare?model=x%2Fm", None, ALL),
    ("/rankings", "/rankings?by=app", None, ALL),
    ("/playground", "/playground", None, ALL),
    ("/usage", "/usage?by=key", None, ALL),
    ("/usage", "/usage?by=user", None, ALL),
    ("/usage", "/usage?by=organisation", None, ALL),
    ("/usage", "/usage?by=workspace&key=other-key", None, "voksfwlm"),
    ("/usage", "/usage?scope=mesh", None, "voks"),
    ("/usage", "/usage?scope=organisation:acme", None, "voksfw"),
    ("/usage", "/usage?scope=workspace:search", None, "voksfwlm"),
    ("/usage", "/usage?scope=workspace:support", None, "voksfw"),
    ("/usage", "/usage?scope=organisation:globex", None, "voks"),
    ("/usage", "/usage?scope=workspace:globex-claims", None, "voks"),
    ("/budgets", "/budgets", None, ALL),
    ("/keys", "/keys", None, "vokswlmh"),
    ("/keys", "/keys", Some("name=n&team=workspace:search"), "kwlm"),
    ("/keys", "/keys", Some("name=n&team=workspace:search&expires=never"), "kwl"),
    ("/keys", "/keys", Some("name=n&team=organisation:acme"), "kw"),
    ("/keys", "/keys", Some("name=n&team=workspace:globex-claims"), "k"),
    ("/keys", "/keys", Some("name=n&team=mesh"), "k"),
    ("/keys/{id}", "/keys/own-key", None, "vokswlmh"),
    ("/keys/{id}", "/keys/other-key", None, "vokswl"),
    ("/keys/{id}", "/keys/globex-key", None, "voks"),
    ("/keys/{id}/rotate", "/keys/own-key/rotate", Some(""), "kwlm"),
    ("/keys/{id}/rotate", "/keys/other-key/rotate", Some(""), "kwl"),
    ("/keys/{id}/rotate", "/keys/globex-key/rotate", Some(""), "k"),
    ("/keys/{id}/revoke", "/keys/own-key/revoke", Some("confirm=on"), "kwlm"),
    ("/keys/{id}/revoke", "/keys/support-key/revoke", Some("confirm=on"), "kw"),
    ("/keys/{id}/limits", "/keys/own-key/limits", Some("revision=1"), "kwl"),
    ("/keys/{id}/limits", "/keys/globex-key/limits", Some("revision=1"), "k"),
    ("/team", "/team?organisation=acme&workspace=search", None, "ow"),
    ("/team", "/team?organisation=acme", None, "o"),
    ("/team", "/team?organisation=globex&workspace=globex-claims", None, "o"),
    ("/team/plan", "/team/plan?organisation=acme&workspace=search", Some(""), "ow"),
    ("/team/apply", "/team/apply?organisation=acme&workspace=search", Some("revision=1"), "ow"),
    ("/team/apply", "/team/apply?organisation=acme", Some("revision=1"), "o"),
    ("/team/apply", "/team/apply?organisation=acme&workspace=globex-claims", Some("revision=1"), ""),
    ("/people", "/people", None, "voks"),
    ("/people/disable", "/people/disable", Some("person=jwt:a:1"), "k"),
    ("/people/enable", "/people/enable", Some("person=jwt:a:1"), "k"),
    ("/setup", "/setup", None, "o"),
    // These need a second role.
    ("/setup/provider", "/setup/provider", Some("provider=openai&secret=s"), ""),
    ("/setup/key", "/setup/key", Some("name=n"), ""),
    ("/cluster", "/cluster", None, "voks"),
    ("/rollouts/{revision}/revert", "/rollouts/1/revert", Some(""), "o"),
    ("/changes", "/changes", None, "voks"),
    ("/changes/{revision}", "/changes/1", None, "voks"),
];

#[test]
fn the_table_has_every_route_and_only_sign_in_is_public() {
    let mut public = Vec::new();
    for route in ROUTES {
        match route.handler {
            Handler::Public(_) => public.push(route.path),
            Handler::Private(..) => {
                assert!(TABLE.iter().any(|(path, _, form, _)| *path == route.path && form.is_some() == route.is_change), "{}", route.path);
            }
        }
    }
    public.retain(|path| !path.starts_with("/sign-"));
    assert_eq!(public, ["/assets/{name}", "/status"]);
}

#[tokio::test]
async fn each_role_is_allowed_exactly_what_the_table_says() {
    let console = Harness::new();
    let viewers = ROLES.map(|(letter, who)| (letter, console.cookie_of(who)));
    let strangers = [('0', String::new()), ('1', console.cookie_of("unbound"))];
    for (_, path, form, allowed) in TABLE {
        let mut found = String::new();
        for (letter, cookie) in viewers.iter().chain(&strangers) {
            let reply = match form {
                Some(form) => console.post(cookie, path, &format!("{form}&reason=r&nonce=n")).await,
                None => console.get(cookie, path).await,
            };
            let is_allowed = reply.status == 200 || (reply.status == 303 && form.is_some());
            let changes = std::mem::take(&mut *console.source.changes.lock());
            assert!(reply.status < 500 && (is_allowed || changes.is_empty()), "{letter} {path}: {} {changes:?}", reply.status);
            found.extend(is_allowed.then_some(letter));
        }
        assert_eq!(found, *allowed, "{path} {form:?}");
    }
}

#[tokio::test]
async fn no_page_shows_anything_outside_of_the_viewers_scope() {
    let console = Harness::new();
    let hidden: [(&str, &[&str]); 6] = [
        ("viewer", &[]),
        ("finance", &["globex", "gen-"]),
        ("owner", &["globex"]),
        ("lead", &["globex", "support"]),
        ("member", &["globex", "support", "gen-other-key"]),
        ("holder", &["globex", "support", "other-key"]),
    ];
    for (who, names) in hidden {
        let (cookie, mut seen) = (console.cookie_of(who), String::new());
        // Errors repeat nothing of the request, but links to the same view do.
        let pages = TABLE.iter().filter(|(_, path, form, _)| form.is_none() && !names.iter().any(|name| path.contains(name)));
        for (path, format) in pages.flat_map(|(_, path, ..)| ["html", "json", "csv"].map(|format| (path, format))) {
            let text = console.get(&cookie, &format!("{path}{}format={format}", if path.contains('?') { '&' } else { '?' })).await.text;
            assert_eq!(names.iter().find(|name| text.contains(**name)), None, "{who} {path} {format}");
            seen += &text;
        }
        assert!(seen.contains("own-key") && (who != "viewer" || seen.contains("gen-globex-key")), "{who}");
    }
    let foreign = console.get(&console.cookie_of("owner"), "/usage?key=globex-key&format=json").await.json();
    assert_eq!(foreign["data"]["total"]["requests"], 0);
}

#[tokio::test]
async fn a_members_key_expires_and_has_only_the_settings_of_the_form() {
    let console = Harness::new();
    let form = "name=n&team=workspace:search&reason=r&nonce=n&spend_per_day=2&store_content=true&role=management&policy={}&person=jwt:a:1";
    assert!(console.post(&console.cookie_of("member"), "/keys", form).await.text.contains("secret"));
    let expires_at = (console.app.clock.unix_seconds() / 86_400 + 90) * 86_400;
    let policy = json!({ "limits": [{ "spend_per_day": "2" }] });
    let expected = json!({
        "name": "n", "organisation": "acme", "workspace": "search", "expires_at": expires_at, "policy": policy, "reason": "r",
        "person": "https://idp.test#member",
    });
    assert_eq!(*console.source.changes.lock(), [("/admin/v1/keys".to_owned(), expected)]);
}

#[tokio::test]
async fn no_form_changes_a_provider() {
    let console = Harness::new();
    let query = "organisation=acme&kind=provider&name=p";
    let form = "reason=r&nonce=n&revision=1&kind=provider&base_url=http://b.test&spend_per_day=2";
    console.post(&console.cookie_of("operator"), &format!("/team/apply?{query}"), form).await;
    let changes = console.source.changes.lock();
    let [(path, change)] = &changes[..] else { panic!("{changes:?}") };
    assert!(path == "/admin/v1/resources/organisation/acme" && !change.to_string().contains("b.test"), "{change}");
}

#[tokio::test]
async fn a_limit_of_a_file_is_read_only_and_names_its_source() {
    let console = Harness::new();
    let page = console.get(&console.cookie_of("operator"), "/team?organisation=acme&workspace=support").await.text;
    assert!(page.contains(r#"name="spend_per_day" value="5" readonly"#) && page.contains("Set by <code>mesh.yaml</code>"), "{page}");
    assert!(page.contains(r#"name="spend_per_month" value="50" inputmode"#), "{page}");
}
