//! Every route with every role.

use std::sync::atomic::Ordering;

use serde_json::json;

use super::Harness;
use crate::pages::{rankings, statement, usage};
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
    ("/map", "/map", None, "voks"),
    // Only the demo has it.
    ("/map/faults", "/map/faults", Some("kind=cut&target=eu"), ""),
    ("/health", "/health", None, ALL),
    ("/health", "/health?target=99.5", None, ALL),
    ("/health/{provider}", "/health/a", None, ALL),
    ("/overrides", "/overrides", Some("provider=a&action=drain"), "o"),
    ("/overrides/lift", "/overrides/lift", Some("provider=a&name=provider%2Fa"), "o"),
    ("/requests", "/requests", None, "vokswlmh"),
    ("/requests", "/requests?key=other-key", None, "vokswlm"),
    ("/requests", "/requests?q=key", None, "vokswlmh"),
    ("/requests", "/requests?person=member", None, "vokswlmh"),
    ("/requests/{id}", "/requests/gen-own-key", None, "vokswlmh"),
    ("/requests/{id}", "/requests/gen-other-key", None, "vokswl"),
    ("/requests/{id}", "/requests/gen-support-key", None, "voksw"),
    ("/requests/{id}", "/requests/gen-globex-key", None, "voks"),
    ("/models", "/models", None, ALL),
    ("/models/{*slug}", "/models/x/m", None, ALL),
    ("/compare", "/compare?model=x%2Fm", None, ALL),
    ("/media", "/media", None, ALL),
    ("/policies", "/policies", None, ALL),
    ("/rankings", "/rankings?by=app", None, ALL),
    ("/playground", "/playground", None, ALL),
    ("/usage", "/usage?by=key", None, ALL),
    ("/usage", "/usage?by=person", None, ALL),
    ("/usage", "/usage?by=user", None, ALL),
    ("/usage", "/usage?by=organisation", None, ALL),
    ("/usage", "/usage?by=workspace&key=other-key", None, "voksfwlm"),
    ("/usage", "/usage?scope=mesh", None, "voks"),
    ("/usage", "/usage?scope=organisation:acme", None, "voksfw"),
    ("/usage", "/usage?scope=workspace:search", None, "voksfwlm"),
    ("/usage", "/usage?scope=workspace:support", None, "voksfw"),
    ("/usage", "/usage?scope=organisation:globex", None, "voks"),
    ("/usage", "/usage?scope=workspace:globex-claims", None, "voks"),
    ("/statement", "/statement?by=organisation&by=workspace&by=key", None, ALL),
    ("/statement", "/statement?scope=organisation:globex", None, "voks"),
    ("/statement/focus", "/statement/focus", None, ALL),
    ("/statement/rate", "/statement/rate", Some("month=2024-01&currency=eur&per_dollar=0.92"), "o"),
    ("/credits", "/credits", None, ALL),
    ("/credits", "/credits?organisation=globex", None, ALL),
    ("/credits", "/credits", Some("organisation=acme&amount=5&id=a"), "o"),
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
    ("/keys/{id}/rotate", "/keys/own-key/rotate", Some(""), "m"),
    ("/keys/{id}/rotate", "/keys/other-key/rotate", Some(""), "kwl"),
    ("/keys/{id}/rotate", "/keys/globex-key/rotate", Some(""), "k"),
    ("/keys/{id}/revoke", "/keys/own-key/revoke", Some(""), "kwlm"),
    ("/keys/{id}/revoke", "/keys/support-key/revoke", Some(""), "kw"),
    ("/keys/{id}/expiry", "/keys/own-key/expiry", Some("expires_on=2999-01-01"), "kwl"),
    ("/keys/{id}/expiry", "/keys/globex-key/expiry", Some(""), "k"),
    ("/keys/{id}/edit", "/keys/own-key/edit", Some("revision=1&name=n&team=workspace:search"), "kwl"),
    ("/keys/{id}/edit", "/keys/own-key/edit", Some("revision=1&name=n&team=workspace:support"), "kw"),
    ("/keys/{id}/edit", "/keys/own-key/edit", Some("revision=1&name=n&team=workspace:globex-claims"), "k"),
    ("/keys/{id}/edit", "/keys/own-key/edit", Some("revision=1&name=n&team=mesh"), "k"),
    ("/keys/{id}/edit", "/keys/globex-key/edit", Some("revision=1&name=n&team=workspace:search"), "k"),
    ("/keys/{id}/disable", "/keys/own-key/disable", Some(""), "kwl"),
    ("/keys/{id}/disable", "/keys/globex-key/disable", Some(""), "k"),
    ("/keys/{id}/enable", "/keys/own-key/enable", Some(""), "kwl"),
    ("/keys/{id}/enable", "/keys/globex-key/enable", Some(""), "k"),
    ("/team", "/team?organisation=acme&workspace=search", None, "ow"),
    ("/team", "/team?organisation=acme", None, "o"),
    ("/team", "/team?organisation=globex&workspace=globex-claims", None, "o"),
    ("/team/plan", "/team/plan?organisation=acme&workspace=search", Some(""), "ow"),
    ("/team/apply", "/team/apply?organisation=acme&workspace=search", Some("revision=1"), "ow"),
    ("/team/apply", "/team/apply?organisation=acme", Some("revision=1"), "o"),
    ("/team/apply", "/team/apply?organisation=acme&workspace=globex-claims", Some("revision=1"), ""),
    ("/capacity", "/capacity", None, "voks"),
    ("/batches", "/batches", None, "vokswl"),
    ("/batches/cancel", "/batches/cancel", Some("batch=batch_1"), "o"),
    ("/files", "/files", None, "voks"),
    ("/files/delete", "/files/delete", Some("file=file-1"), "o"),
    ("/experiments", "/experiments", None, "vokswl"),
    ("/people", "/people", None, "vokswl"),
    ("/people/{id}", "/people/https%3A%2F%2Fidp.test%23member", None, "voksfwlm"),
    ("/people/{id}", "/people/https%3A%2F%2Fidp.test%23claims", None, "voks"),
    ("/people/erase", "/people/erase", Some("person=jwt:a:1"), "k"),
    ("/people/grant", "/people/grant", Some("person=https://idp.test%23member&budget=day+search&amount=1"), "kwl"),
    ("/people/grant", "/people/grant", Some("person=https://idp.test%23member&budget=day+support&amount=1"), "kw"),
    ("/people/grant", "/people/grant", Some("person=https://idp.test%23claims&budget=day+search&amount=1"), "k"),
    ("/people/disable", "/people/disable", Some("person=jwt:a:1"), "k"),
    ("/people/enable", "/people/enable", Some("person=jwt:a:1"), "k"),
    ("/setup", "/setup", None, "o"),
    // These need a second role.
    ("/setup/provider", "/setup/provider", Some("provider=openai&secret=s"), ""),
    ("/setup/key", "/setup/key", Some("name=n"), ""),
    ("/add/{task}", "/add/team", None, "o"),
    ("/add/{task}", "/add/server", Some("name=gpu&engine=vllm&base_url=http://b.test"), "o"),
    ("/settings", "/settings", None, "voks"),
    ("/settings/{section}", "/settings/issuers", None, "voks"),
    ("/settings/{section}/edit", "/settings/providers/edit?name=a", None, "voks"),
    ("/settings/{section}/edit", "/settings/providers/edit", None, "o"),
    ("/settings/{section}/plan", "/settings/classes/plan", Some("name=n&spec.models=x%2Fm"), "o"),
    ("/settings/{section}/apply", "/settings/classes/apply", Some("plan=forged"), ""),
    ("/settings/{section}/try", "/settings/guardrails/try", Some("spec.action=mask&spec.detect=email"), "o"),
    ("/settings/{section}/test", "/settings/providers/test?name=a", Some(""), "o"),
    ("/settings/{section}/secret", "/settings/providers/secret?name=a", Some("replaced=main&secret=s"), "s"),
    ("/cluster", "/cluster", None, "voks"),
    ("/cluster/drain", "/cluster/drain", Some("region=eu&action=drain"), "o"),
    ("/rollouts/{revision}/revert", "/rollouts/1/revert", Some(""), "o"),
    ("/changes", "/changes", None, "voks"),
    ("/changes/{revision}", "/changes/1", None, "voks"),
    ("/changes/{revision}/take-back", "/changes/1/take-back", Some(""), "o"),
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

/// The pages of the table, and every grouping that a page offers.
fn views() -> Vec<String> {
    let pages = TABLE.iter().filter(|(_, _, form, _)| form.is_none()).map(|(_, path, ..)| (*path).to_owned());
    let facets = statement::FACETS.map(|facet| facet.name);
    let pairs = facets.iter().enumerate().flat_map(|(at, one)| facets[at + 1..].iter().map(move |other| format!("{one},{other}")));
    pages
        .chain(usage::BY.map(|by| format!("/usage?by={}", by.name)))
        .chain(rankings::BY.map(|by| format!("/rankings?by={}", by.name)))
        .chain(facets.map(str::to_owned).into_iter().chain(pairs).map(|by| format!("/statement?by={by}")))
        .collect()
}

#[test]
fn pages_read_only_through_the_reader() {
    let mut open = vec![std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src/pages")];
    while let Some(path) = open.pop() {
        if path.is_dir() {
            open.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        // These two have no viewer.
        } else if !path.ends_with("pages/sign_in.rs") && !path.ends_with("pages/status.rs") {
            let text: String = std::fs::read_to_string(&path).unwrap().split_whitespace().collect();
            let ways = ["app.source", "app.recorded", "app.with_demo", "app.demo()", "app.archive", "app.failure_log", "Request::get("];
            assert_eq!(ways.iter().find(|way| text.contains(**way)), None, "{}", path.display());
        }
    }
}

#[tokio::test]
async fn no_page_shows_anything_outside_of_the_viewers_scope() {
    let console = Harness::new();
    console.source.is_crowded.store(true, Ordering::Relaxed);
    let of_others = ["globex", "7654321", "7,654,321"];
    let hidden: [(&str, &[&str]); 7] = [
        ("viewer", &[]),
        ("finance", &["gen-"]),
        ("owner", &[]),
        ("lead", &["support"]),
        ("member", &["support", "gen-other-key", "colleague", "user of"]),
        ("holder", &["support", "other-key", "colleague"]),
        ("unbound", &["acme", "-key"]),
    ];
    for (who, names) in hidden {
        let names = if who == "viewer" { Vec::new() } else { [names, &of_others].concat() };
        let cookie = console.cookie_of(who);
        let mut seen = String::new();
        // Errors repeat nothing of the request, but links to the same view do.
        let pages = views().into_iter().filter(|path| !names.iter().any(|name| path.contains(name)));
        for (path, format) in pages.flat_map(|path| ["html", "json", "csv"].map(|format| (path.clone(), format))) {
            let text = console.get(&cookie, &format!("{path}{}format={format}", if path.contains('?') { '&' } else { '?' })).await.text;
            assert_eq!(names.iter().find(|name| text.contains(**name)), None, "{who} {path} {format}");
            seen += &text;
        }
        let expected: &[&str] = match who {
            "viewer" => &["gen-globex-key", "7654321", "7,654,321", "req-globex", "colleague", "user of"],
            "finance" | "owner" | "lead" => &["own-key", "colleague", "user of other-key"],
            "member" => &["own-key", "(other people)"],
            "holder" => &["user of own-key"],
            _ => &[],
        };
        assert_eq!(expected.iter().find(|name| !seen.contains(**name)), None, "{who}");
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
        "person": "https://idp.test#member", "env": "live", "role": "inference",
    });
    assert_eq!(*console.source.changes.lock(), [("/admin/v1/keys".to_owned(), expected)]);
}

#[tokio::test]
async fn the_form_of_a_team_changes_no_provider() {
    let console = Harness::new();
    let query = "organisation=acme&kind=provider&name=p";
    let form = "reason=r&nonce=n&revision=1&kind=provider&base_url=http://b.test&spend_per_day=2";
    console.post(&console.cookie_of("operator"), &format!("/team/apply?{query}"), form).await;
    let changes = console.source.changes.lock();
    let [(path, change)] = &changes[..] else { panic!("{changes:?}") };
    assert!(path == "/admin/v1/resources/organisation/acme" && !change.to_string().contains("b.test"), "{change}");
}

#[tokio::test]
async fn a_member_sees_the_requests_of_their_own_tokens_and_of_no_others() {
    let console = Harness::new();
    let member = console.cookie_of("member");
    let list = console.get(&member, "/requests?format=json").await.text;
    for (id, is_own) in [("gen-jwt:idp:member", true), ("gen-jwt:idp:neighbour", false)] {
        assert_eq!(list.contains(id), is_own, "{id}");
        let page = console.get(&member, &format!("/requests/{id}")).await;
        assert_eq!((page.status == 200, page.text.contains("told gen-")), (is_own, is_own), "{id}");
    }
}

#[tokio::test]
async fn a_message_is_for_administrators_and_the_keys_owner() {
    let console = Harness::new();
    // `own-key` is the member's personal key, and `other-key` is the team's.
    let table = [
        ("viewer", "own-key", [true, true]),
        ("member", "own-key", [true, false]),
        ("holder", "own-key", [true, false]),
        ("lead", "own-key", [false; 2]),
        ("lead", "other-key", [true, false]),
    ];
    for (who, key, expected) in table {
        for format in ["html", "json"] {
            let page = console.get(&console.cookie_of(who), &format!("/requests/gen-{key}?format={format}")).await.text;
            assert_eq!(["told gen-", "kept from the client"].map(|text| page.contains(text)), expected, "{who} {key} {format}");
        }
    }
}

#[tokio::test]
async fn a_reviewed_change_is_applied_as_it_was_and_no_page_has_its_secret() {
    let console = Harness::new();
    let form = "name=b&secret=sk-typed&spec.base_url=https://b.test";
    let operator = console.cookie_of("operator");
    let rejected = console.post(&operator, "/settings/providers/plan", &format!("{form}&spec.idle_connections=many")).await;
    assert!(rejected.status == 400 && rejected.text.contains(r#"value="https://b.test""#) && !rejected.text.contains("sk-typed"));
    let review = console.post(&operator, "/settings/providers/plan", form).await.text;
    assert!(!review.contains("sk-typed"));
    let plan = review.split(r#"name="plan" value=""#).nth(1).and_then(|rest| rest.split('"').next()).unwrap();
    let confirmed = format!("plan={plan}&reason=r&nonce=n&spec.base_url=https://c.test");
    assert_eq!(console.post(&operator, "/settings/issuers/apply", &confirmed).await.status, 400);
    assert_eq!(console.post(&operator, "/settings/providers/apply", &confirmed).await.status, 303);
    let spec = json!({ "base_url": "https://b.test", "credentials": [{ "name": "main", "secret": "sealed" }] });
    let expected = json!({ "spec": spec, "revision": 0, "secrets": { "main": "sk-typed" }, "reason": "r" });
    assert_eq!(console.source.changes.lock().last(), Some(&("/admin/v1/resources/provider/b".to_owned(), expected)));
}

#[tokio::test]
async fn not_even_the_session_key_sends_a_stored_secret_to_a_new_address() {
    let console = Harness::new();
    let app = &console.app;
    let now_ms = console.app.clock.unix_millis();
    let link = crate::sign_in_link(&app.config.url, &app.config.session_key, now_ms, std::time::Duration::from_secs(60));
    let all_roles = console.get("", link.strip_prefix(super::URL).unwrap()).await.cookie();
    let spec = json!({ "base_url": "https://b.test", "credentials": [{ "name": "main", "secret": "sealed" }] });
    let plan = json!({ "viewer": "sign-in link", "section": "providers", "name": "a", "revision": 1, "spec": spec, "secrets": {} });
    let forged = format!("plan={}", app.sealer.seal(crate::session::Purpose::Plan, &plan, now_ms + 60_000));
    let attempts = [
        ("/settings/providers/plan?name=a", "spec.base_url=https://b.test"),
        ("/settings/providers/apply", &forged),
        ("/setup/provider", "provider=openai&base_url=https://b.test"),
    ];
    for (path, form) in attempts {
        assert_eq!(console.post(&all_roles, path, &format!("{form}&reason=r&nonce=n")).await.status, 403, "{path}");
    }
    assert!(console.source.changes.lock().is_empty());
    assert_eq!(console.post(&all_roles, attempts[0].0, "spec.base_url=https://b.test&secret=new").await.status, 200);
}

#[tokio::test]
async fn a_limit_of_a_file_is_read_only_and_names_its_source() {
    let console = Harness::new();
    let page = console.get(&console.cookie_of("operator"), "/team?organisation=acme&workspace=support").await.text;
    assert!(page.contains(r#"name="spend_per_day" value="5" readonly"#) && page.contains("Set by <code>mesh.yaml</code>"), "{page}");
    assert!(page.contains(r#"name="spend_per_month" value="50" inputmode"#), "{page}");
}
