//! The whole console over a fixture, without a socket. `testkit/conformance/console` runs it in a browser against a real mesh.

pub(crate) mod fixture;
mod forms;
mod large_company;
mod money;
mod roles;
mod verdict;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::body::Body;
use http::{HeaderMap, Request, request};
use serde_json::Value;
use tidegate_admin::{Role as AdminRole, Token};
use tidegate_ledger::Period;
use tidegate_runtime::Clock;
use tidegate_runtime::clock::Forward;
use tower_service::Service;

use self::fixture::{Fixture, MARKUP};
use crate::app::App;
use crate::session::{Identity, Purpose, Session, cookie_name};
use crate::{Binding, ConsoleConfig, OidcConfig, PublicUrl, Role, server, sign_in_link};

const URL: &str = "https://console.test/a/b";

struct Harness {
    app: Arc<App>,
    source: Arc<Fixture>,
    time: Forward,
}

struct Reply {
    status: u16,
    headers: HeaderMap,
    text: String,
}

impl Reply {
    fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|_| panic!("{}: {}", self.status, self.text))
    }

    /// The value of a form's field.
    fn field(&self, name: &str) -> &str {
        let rest = self.text.split(&format!(r#"name="{name}" value=""#)).nth(1);
        rest.and_then(|rest| rest.split('"').next()).unwrap_or_else(|| panic!("no field `{name}`: {}", self.text))
    }

    fn cookie(&self) -> String {
        self.headers["set-cookie"].to_str().unwrap().split(';').next().unwrap().to_owned()
    }
}

impl Harness {
    fn new() -> Self {
        Self::with("a", |_| {})
    }

    /// Each person's subject is the name of their role. The binding of `member` is a replicated one, in the fixture.
    fn with(provider: &str, change: impl FnOnce(&mut ConsoleConfig)) -> Self {
        let binding = |subject: &str, role, organisation: Option<&str>, workspace: Option<&str>| Binding {
            role,
            groups: Vec::new(),
            subjects: vec![subject.into()],
            organisation: organisation.map(Into::into),
            workspace: workspace.map(Into::into),
        };
        let mut bindings = AdminRole::ALL.map(|role| binding(role.as_str(), Role::Admin(role), None, None)).to_vec();
        bindings.extend([
            binding("finance", Role::Finance, Some("acme"), None),
            binding("owner", Role::Owner, Some("acme"), None),
            binding("lead", Role::Owner, None, Some("search")),
        ]);
        let issuer = "https://idp.test".into();
        let client_id = "console".into();
        let groups_claim = "groups".into();
        let mut config = ConsoleConfig {
            edge_url: Some(PublicUrl::parse("https://edge.test").unwrap()),
            oidc: Some(OidcConfig {
                issuer,
                client_id,
                client_secret_ref: None,
                client_secret: None,
                scopes: Vec::new(),
                groups_claim,
                algorithms: Vec::new(),
                ca: None,
            }),
            bindings,
            ..ConsoleConfig::new(([127, 0, 0, 1], 0).into(), PublicUrl::parse(URL).unwrap(), "session key".into())
        };
        change(&mut config);
        let (clock, time) = Clock::movable();
        let source = Arc::new(Fixture::new(provider, clock));
        let token = Token { name: "ci".into(), digest: *blake3::hash(b"token").as_bytes(), roles: [AdminRole::Viewer].into() };
        Self { app: Arc::new(App::new(config, vec![token], Arc::clone(&source) as _, clock).unwrap()), source, time }
    }

    /// The cookie of a person, or of the holder of `own-key`.
    fn cookie_of(&self, who: &str) -> String {
        let app = &self.app;
        let issued_ms = self.app.clock.unix_millis();
        let identity = match who {
            "holder" => app.identify("secret of own-key", issued_ms).unwrap(),
            _ => Identity::Person {
                issuer: "https://idp.test".into(),
                subject: who.into(),
                name: "Somebody".into(),
                groups: Vec::new(),
                api_subject: Some(who.into()),
                is_stored: true,
            },
        };
        let sealed = app.sealer.seal(Purpose::Session, &Session { identity, issued_ms }, issued_ms + 60_000);
        format!("{}={sealed}", cookie_name(&app.config.url, Purpose::Session))
    }

    async fn send(&self, request: request::Builder, body: &str) -> Reply {
        let Ok(response) = server::router(&self.app).call(request.body(Body::from(body.to_owned())).unwrap()).await;
        let (parts, body) = response.into_parts();
        let text = String::from_utf8_lossy(&axum::body::to_bytes(body, usize::MAX).await.unwrap()).into_owned();
        Reply { status: parts.status.as_u16(), headers: parts.headers, text }
    }

    async fn get(&self, cookie: &str, path: &str) -> Reply {
        self.send(Request::get(format!("{URL}{path}")).header("cookie", cookie), "").await
    }

    async fn post(&self, cookie: &str, path: &str, form: &str) -> Reply {
        self.send(Request::post(format!("{URL}{path}")).header("cookie", cookie).header("sec-fetch-site", "same-origin"), form).await
    }

    /// Sends a form that needs a confirmation, and confirms it. Returns the page that has asked for it, and the result.
    async fn confirm(&self, cookie: &str, path: &str, form: &str) -> (Reply, Reply) {
        let asked = self.post(cookie, path, form).await;
        assert!(self.source.changes.lock().is_empty(), "{path} has changed something before its confirmation");
        let result = self.post(cookie, path, &format!("{form}&reason=r&nonce=n&seen={}", asked.field("seen"))).await;
        (asked, result)
    }
}

#[tokio::test]
async fn a_token_signs_in_and_the_session_ends_after_eight_hours() {
    let console = Harness::new();
    assert_eq!(console.get("", "/usage?by=key").await.headers["location"], *format!("{URL}/sign-in?next=%2Fusage%3Fby%3Dkey"));
    assert_eq!(console.post("", "/sign-in", "secret=guess+own-key").await.status, 401);
    let signed_in = console.post("", "/sign-in?next=%2Fusage%3Fby%3Dkey", "secret=token").await;
    assert_eq!(signed_in.headers["location"], *format!("{URL}/usage?by=key"));
    assert_eq!(console.get(&signed_in.cookie(), "/usage").await.status, 200);
    console.time.pass(Duration::from_secs(8 * 3_600));
    assert_eq!(console.get(&signed_in.cookie(), "/usage?format=json").await.status, 401);
}

#[tokio::test]
async fn signing_out_ends_every_earlier_session_of_that_person_only() {
    let console = Harness::new();
    let [laptop, phone, colleague] = ["owner", "owner", "member"].map(|who| console.cookie_of(who));
    assert!(console.post(&laptop, "/sign-out", "").await.headers["set-cookie"].to_str().unwrap().contains("Max-Age=0"));
    console.time.pass(Duration::from_secs(1));
    for (cookie, status) in [(laptop, 303), (phone, 303), (colleague, 200), (console.cookie_of("owner"), 200)] {
        assert_eq!(console.get(&cookie, "/").await.status, status);
    }
}

#[tokio::test]
async fn a_link_signs_in_once_and_only_in_time() {
    let console = Harness::new();
    let link = || sign_in_link(&console.app.config.url, &"session key".into(), console.app.clock.unix_millis(), Duration::from_secs(60));
    let first = link();
    let second = link();
    let cookie = console.send(Request::get(&first), "").await.cookie();
    assert_eq!(console.get(&cookie, "/cluster").await.status, 200);
    assert_eq!(console.send(Request::get(&first), "").await.status, 401);
    console.time.pass(Duration::from_secs(61));
    assert_eq!(console.send(Request::get(&second), "").await.status, 401);
}

#[tokio::test]
async fn signing_out_of_one_link_leaves_the_sessions_of_other_links() {
    let console = Harness::new();
    let sign_in = async || {
        console.time.pass(Duration::from_secs(1));
        let link = sign_in_link(&console.app.config.url, &"session key".into(), console.app.clock.unix_millis(), Duration::from_secs(60));
        console.send(Request::get(&link), "").await.cookie()
    };
    let staying = sign_in().await;
    let leaving = sign_in().await;
    console.post(&leaving, "/sign-out", "").await;
    assert_eq!(console.get(&leaving, "/").await.status, 303);
    assert_eq!(console.get(&staying, "/").await.status, 200);
}

#[tokio::test]
async fn a_change_needs_a_session_and_a_page_of_the_console() {
    let console = Harness::new();
    let form = "provider=a&action=pin&reason=r&nonce=n";
    let cookie = console.cookie_of("operator");
    let post = || Request::post(format!("{URL}/overrides")).header("cookie", &cookie);
    for foreign in [
        post(),
        post().header("sec-fetch-site", "same-site"),
        post().header("origin", "https://other.test"),
        post().header("origin", "null"),
    ] {
        assert_eq!(console.send(foreign, form).await.status, 403);
    }
    let bearer = |request: request::Builder| request.header("authorization", "Bearer token").header("origin", "https://console.test");
    assert_eq!(console.send(bearer(Request::post(format!("{URL}/overrides"))), form).await.status, 401);
    assert_eq!(console.send(bearer(Request::get(format!("{URL}/health?format=json"))), "").await.status, 200);
    assert_eq!(console.post(&cookie, "/overrides", "provider=a&action=pin&nonce=n").await.status, 400, "no reason");
    assert!(console.source.changes.lock().is_empty());
    assert_eq!(console.send(post().header("origin", "https://console.test"), form).await.status, 303);
}

#[tokio::test]
async fn only_its_own_host_and_prefix_are_served_and_every_response_has_the_policy() {
    let console = Harness::new();
    for (uri, status) in [
        ("https://other.test/a/b/sign-in", 421),
        // A proxy may remove the prefix.
        ("https://console.test/sign-in", 200),
        ("https://console.test/a/b", 303),
        ("https://console.test:443/a/b/sign-in", 200),
        ("https://console.test/a/b/status", 404),
        ("http://10.0.0.1:7204/livez", 200),
    ] {
        let reply = console.send(Request::get(uri), "").await;
        assert_eq!(reply.status, status, "{uri}");
        assert!(reply.headers["content-security-policy"].to_str().unwrap().ends_with("connect-src 'self'"), "{uri}");
    }
    let playground = console.get(&console.cookie_of("member"), "/playground").await;
    assert!(playground.headers["content-security-policy"].to_str().unwrap().ends_with("connect-src 'self' https://edge.test"));
}

#[tokio::test]
async fn text_that_clients_chose_stays_text() {
    let console = Harness::new();
    let cookie = console.cookie_of("viewer");
    for path in ["/requests", "/requests/gen-own-key", "/usage?by=app", "/rankings?by=app"] {
        let page = console.get(&cookie, path).await.text;
        assert!(page.contains("&lt;img src=x") && !page.contains("<img"), "{path}");
    }
    for path in ["/requests?format=csv", "/usage?by=app&format=csv", "/rankings?by=app&format=csv"] {
        assert!(console.get(&cookie, path).await.text.contains(&format!("'{MARKUP}")), "{path}");
    }
}

#[tokio::test]
async fn totals_are_exact_cached_until_they_change_and_say_which_regions_they_lack() {
    let console = Harness::new();
    let cookie = console.cookie_of("viewer");
    let total = async |days: u32| console.get(&cookie, &format!("/usage?days={days}&format=json")).await.json();
    let year = total(365).await;
    assert_eq!(year["data"]["total"]["charged_usd"], "2190.00000000219");
    assert!(year["missing"][0].as_str().unwrap().starts_with("Region us is behind"));
    let reads = console.source.reads.load(Ordering::Relaxed);
    assert_eq!((total(365).await["data"].clone(), console.source.reads.load(Ordering::Relaxed)), (year["data"].clone(), reads));
    console.source.factor.store(2, Ordering::Relaxed);
    assert_eq!(total(365).await["data"]["total"]["charged_usd"], "4380.00000000438");
    // Four keys, without probes and shadow traffic.
    assert_eq!(console.get(&cookie, "/rankings?format=json").await.json()["data"]["ranking"][0]["tokens"], 4 * 7 * 2_000);
}

#[tokio::test]
async fn a_first_view_finds_the_weeks_that_were_read_ahead() {
    let console = Harness::new();
    let today = Period::day_of(console.app.clock.unix_millis()).number();
    console.app.recorded.read_ahead(&server::read_ahead(today)).await.unwrap();
    for page in ["/usage?days=365", "/rankings", "/rankings?by=app"] {
        console.source.reads.store(0, Ordering::Relaxed);
        assert_eq!(console.get(&console.cookie_of("viewer"), page).await.status, 200);
        let reads = console.source.reads.load(Ordering::Relaxed);
        // Each of the 52 weeks would be a read. The Usage page still reads its first and last week, by provider and by model.
        assert!(reads <= 4, "{page}: {reads}");
    }
}

#[tokio::test]
async fn usage_by_end_user_does_not_subtract_the_cache_hits_of_other_requests() {
    let console = Harness::new();
    let cookie = console.cookie_of("viewer");
    let served =
        async |by: &str| console.get(&cookie, &format!("/usage?by={by}&format=json")).await.json()["data"]["response_cache"].clone();
    assert_eq!(served("model").await["requests"], 0);
    assert_eq!(served("user").await, Value::Null);
}

#[tokio::test]
async fn demo_history_is_labelled_can_be_hidden_and_is_off_beside_a_real_provider() {
    for (provider, query, is_demo) in
        [("kelpforge", "", true), ("kelpforge", "&demo=off", false), ("openai", "", false), ("openai", "&demo=on", false)]
    {
        let console = Harness::with(provider, |config| config.demo = true);
        let usage = console.get(&console.cookie_of("viewer"), &format!("/usage?days=7&format=json{query}")).await.json();
        assert_eq!((usage["demo"] == true, usage["data"]["total"]["requests"] != 4_200), (is_demo, is_demo), "{provider}{query}");
        let report = console.get(&console.cookie_of("viewer"), &format!("/health?report=on{query}")).await.text;
        assert!(!report.contains("Demo data</span>"), "the report has only what was recorded");
        assert_eq!(report.contains("The demo data of Provider health is not in it."), is_demo);
    }
}

#[tokio::test]
async fn an_invalid_parameter_is_an_error_that_names_it() {
    let console = Harness::new();
    let cookie = console.cookie_of("viewer");
    for (path, name) in [
        ("/usage?by=colour", "by"),
        ("/usage?from=2026-11-31", "from"),
        ("/usage?from=1970-01-01", "from"),
        ("/usage?scope=all", "scope"),
        ("/health?range=2h", "range"),
        ("/models?page=x", "page"),
        ("/requests?from=2026-11-01T25:00", "from"),
    ] {
        let reply = console.get(&cookie, &format!("{path}&format=json")).await;
        assert_eq!(reply.status, 400, "{path}");
        assert!(reply.json()["error"]["message"].as_str().unwrap().contains(&format!("`{name}`")), "{path}");
    }
}
