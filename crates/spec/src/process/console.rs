//! The web console, in the file of a control node or of a standalone edge.

mod binding;
mod url;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

pub use binding::{Binding, Role};
use schemars::JsonSchema;
use secrecy::{ExposeSecret, SecretString};
use serde::Deserialize;
pub use tidegate_identity::Algorithm as SigningAlgorithm;
use tidegate_runtime::client_address::ClientAddresses;
pub use url::PublicUrl;

use super::listener::same_port;
use crate::document::Place;
use crate::file::File;
use crate::validator::Validator;
use crate::value::{Address, As, Convert, Named, SecretRef};

/// The web console.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Console")]
pub struct ConsoleConfig {
    /// The address and port of its listener. It speaks plain HTTP, so put an ingress or a proxy with TLS in front of it. Only
    /// `tidegate serve` uses the certificate of the API's listener here too.
    #[serde(default = "listen", with = "As::<Address>")]
    pub listen: SocketAddr,
    /// Connections from `trusted_proxies` begin with a PROXY protocol header, version 1 or 2, which names the client.
    #[serde(default)]
    pub proxy_protocol: bool,
    /// The address that browsers open, with a path if it has one, which a proxy may keep or strip. It must be `https` unless its host is
    /// `localhost` or a loopback address. Requests with another `Host` are rejected.
    pub url: PublicUrl,
    /// A random secret of at least 32 characters that encrypts cookies: `env:NAME` or `file:PATH`. Use the same one on every node. Whoever has it
    /// can sign in with all roles.
    #[serde(rename = "session_key")]
    pub session_key_ref: SecretRef,
    /// How long a sign-in lasts, at most 30 days. A shorter time also ends the sessions that exist.
    #[serde(default = "session_lifetime")]
    pub session_lifetime: Duration,
    /// The address at which clients and browsers reach your edges, without `/v1`. Code snippets and the playground use it. Default: `public_url`.
    pub edge_url: Option<PublicUrl>,
    /// Sign-in with OpenID Connect. Admin tokens, API keys and sign-in links work without it.
    pub oidc: Option<OidcConfig>,
    /// The roles of people who sign in with OpenID Connect. Somebody without a binding here or in `role_bindings` cannot sign in.
    #[serde(default)]
    pub bindings: Vec<Binding>,
    /// Whether API keys that a member has created, but that belong to no person, become personal keys at that member's next sign-in. They then
    /// count against that person's budgets and obey their mapping. Keys that members create in the console are personal already.
    #[serde(default)]
    pub bind_existing_keys: bool,
    /// Publish `/status`, which shows the names and uptime of providers without sign-in.
    #[serde(default)]
    pub status_page: bool,
    /// A ClickHouse table of exported records, to search months of requests.
    pub clickhouse: Option<ClickHouseConfig>,
    /// The country of each model author that the catalog does not know, for rankings.
    #[serde(default, with = "As::<Named<String>>")]
    pub author_countries: BTreeMap<String, String>,
    /// Show a fictional history, labelled as demo data. It has no effect if any provider is not one of `tidegate dev providers`.
    #[serde(default)]
    pub demo: bool,

    /// The secret itself. It also seals sign-in links.
    #[serde(skip)]
    pub session_key: SecretString,
    /// Seals refresh tokens instead of the session key. `tidegate serve` has one, because a restore makes its session key anew.
    #[serde(skip)]
    pub refresh_token_key: Option<SecretString>,
    /// As the whole process has it.
    #[serde(skip)]
    pub clients: ClientAddresses,
}

impl ConsoleConfig {
    /// A console with every other setting at its default. Port 0 in `url` stands for the port that is bound.
    #[must_use]
    pub fn new(listen: SocketAddr, url: PublicUrl, session_key: SecretString) -> Self {
        Self {
            listen,
            proxy_protocol: false,
            url,
            session_key_ref: SecretRef::None,
            session_lifetime: session_lifetime(),
            edge_url: None,
            oidc: None,
            bindings: Vec::new(),
            bind_existing_keys: false,
            status_page: false,
            clickhouse: None,
            author_countries: BTreeMap::new(),
            demo: false,
            session_key,
            refresh_token_key: None,
            clients: ClientAddresses::default(),
        }
    }
}

/// An OpenID Connect client. Its redirect URI is `console.url` followed by `/sign-in/callback`.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Oidc")]
pub struct OidcConfig {
    /// The identity provider's issuer URL, exactly as in its tokens.
    pub issuer: String,
    /// The client's id at the identity provider.
    pub client_id: String,
    /// The client's secret: `env:NAME` or `file:PATH`. Leave it out for a public client.
    #[serde(rename = "client_secret")]
    pub client_secret_ref: Option<SecretRef>,
    /// The scopes to request. Some providers, such as Okta and Dex, also need `groups`. `offline_access` is added if the provider supports it.
    #[serde(default = "scopes")]
    pub scopes: Vec<String>,
    /// The claim that lists a person's groups, in the ID token or at the userinfo endpoint: a name, a dotted path or a JSON pointer.
    #[serde(default = "groups_claim")]
    pub groups_claim: String,
    /// The accepted signature algorithms of ID tokens. Symmetric ones are not allowed. Default: `[RS256, ES256]`.
    #[serde(default = "algorithms", with = "As::<Vec<String>>")]
    pub algorithms: Vec<SigningAlgorithm>,
    /// A PEM file of CAs to trust in addition to the system's.
    pub ca: Option<PathBuf>,

    /// The secret itself.
    #[serde(skip)]
    pub client_secret: Option<SecretString>,
}

/// A table with the schema of `docs/examples/clickhouse.sql`.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ClickHouse")]
pub struct ClickHouseConfig {
    /// The address of ClickHouse's HTTP interface, such as `https://clickhouse.internal:8443`.
    pub url: PublicUrl,
    /// The database of the table.
    #[serde(default = "database")]
    pub database: String,
    /// Name of the table.
    #[serde(default = "table")]
    pub table: String,
    /// A user with `SELECT` on the table.
    #[serde(default = "user")]
    pub user: String,
    /// Password of the ClickHouse user: `env:NAME` or `file:PATH`.
    #[serde(rename = "password")]
    pub password_ref: Option<SecretRef>,
    /// A PEM file of CAs to trust in addition to the system's.
    pub ca: Option<PathBuf>,

    /// The password itself.
    #[serde(skip)]
    pub password: Option<SecretString>,
}

impl Validator<'_> {
    /// `taken` are the other addresses of the process.
    pub(crate) fn console(
        &mut self,
        raw: &ConsoleConfig,
        taken: &[SocketAddr],
        clients: &ClientAddresses,
        place: Place<'_>,
    ) -> ConsoleConfig {
        self.proxy_protocol(raw.proxy_protocol, clients, place);
        if taken.iter().any(|address| same_port(*address, raw.listen)) {
            self.error(place.get("listen"), format!("{} is the address of another listener", raw.listen), "give the console another port");
        }
        if raw.oidc.is_none() && !raw.bindings.is_empty() {
            self.error(place.get("bindings"), "bindings have no effect without an identity provider", "add `console.oidc`");
        }
        self.confidential(&raw.url, place.get("url"));
        if raw.session_lifetime.is_zero() || raw.session_lifetime > Duration::from_hours(30 * 24) {
            self.error(place.get("session_lifetime"), "not the length of a session", "use a time such as `8h`, and at most `30d`");
        }
        if raw.edge_url.as_ref().is_some_and(|url| url.prefix().ends_with("/v1")) {
            self.error(place.get("edge_url"), "the console adds `/v1` itself", "remove `/v1`");
        }
        for (index, binding) in raw.bindings.iter().enumerate() {
            self.binding(binding, place.get("bindings").item(index));
        }
        ConsoleConfig {
            session_key: self.session_key(raw, place.get("session_key")).unwrap_or_default(),
            oidc: raw.oidc.as_ref().map(|oidc| self.oidc(oidc, place.get("oidc"))),
            clickhouse: raw.clickhouse.as_ref().map(|clickhouse| self.clickhouse(clickhouse, place.get("clickhouse"))),
            clients: clients.clone(),
            ..raw.clone()
        }
    }

    /// For a standalone edge. A control node may get `role_bindings` at any time.
    pub(crate) fn standalone_sign_in(&mut self, file: &File, root: Place<'_>) {
        let with_oidc = file.console.as_ref().filter(|console| console.oidc.is_some());
        match (with_oidc, file.role_bindings.0.is_empty()) {
            (Some(console), true) if console.bindings.is_empty() => {
                let help = "add an entry such as `sre: { role: viewer, groups: [sre] }` to `role_bindings`";
                self.warning(root.get("console").get("oidc"), "nobody can sign in with the identity provider", help);
            }
            (None, false) => {
                self.warning(root.get("role_bindings"), "bindings have no effect without an identity provider", "add `console.oidc`");
            }
            (Some(_), _) | (None, true) => {}
        }
    }

    fn session_key(&mut self, raw: &ConsoleConfig, place: Place<'_>) -> Option<SecretString> {
        let problems = self.report.problems.len();
        let key = self.secret(&raw.session_key_ref, place);
        // A secret that is missing has been reported, and has a placeholder.
        if self.report.problems.len() == problems && key.as_ref().is_none_or(|key| key.expose_secret().trim().len() < SHORTEST_KEY) {
            self.error(
                place,
                format!("the session key needs at least {SHORTEST_KEY} characters"),
                "make one with `openssl rand -base64 32`",
            );
        }
        key
    }

    fn confidential(&mut self, url: &PublicUrl, place: Place<'_>) {
        if !url.is_confidential() {
            self.error(place, "sign-in over plain HTTP can be read on the network", "use `https`, or `localhost` as the host");
        }
    }

    fn oidc(&mut self, raw: &OidcConfig, place: Place<'_>) -> OidcConfig {
        match PublicUrl::parse(&raw.issuer) {
            Ok(url) => self.confidential(&url, place.get("issuer")),
            Err(problem) => self.error(place.get("issuer"), problem, url::HELP),
        }
        self.optional_file(raw.ca.as_deref(), place.get("ca"));
        if !raw.scopes.iter().any(|scope| scope == "openid") {
            self.error(place.get("scopes"), "without `openid` there is no ID token", "add `openid` to the list");
        }
        let client_secret = raw.client_secret_ref.as_ref().and_then(|secret| self.secret(secret, place.get("client_secret")));
        OidcConfig { client_secret, ..raw.clone() }
    }

    fn clickhouse(&mut self, raw: &ClickHouseConfig, place: Place<'_>) -> ClickHouseConfig {
        self.optional_file(raw.ca.as_deref(), place.get("ca"));
        ClickHouseConfig {
            password: raw.password_ref.as_ref().and_then(|secret| self.secret(secret, place.get("password"))),
            ..raw.clone()
        }
    }
}

impl Convert<Vec<SigningAlgorithm>> for Vec<String> {
    fn convert(self) -> Result<Vec<SigningAlgorithm>, String> {
        let help = "use RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384 or EdDSA";
        let algorithms: Option<Vec<_>> = self.iter().map(|name| name.parse().ok().filter(|_| !name.starts_with("HS"))).collect();
        algorithms.filter(|all| !all.is_empty()).ok_or_else(|| format!("not a list of asymmetric signature algorithms\n{help}"))
    }
}

fn listen() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 7204))
}

/// A working day.
fn session_lifetime() -> Duration {
    Duration::from_hours(8)
}

fn algorithms() -> Vec<SigningAlgorithm> {
    vec![SigningAlgorithm::RS256, SigningAlgorithm::ES256]
}

fn scopes() -> Vec<String> {
    ["openid", "email", "profile"].map(str::to_owned).into()
}

fn groups_claim() -> String {
    "groups".to_owned()
}

fn database() -> String {
    "tidegate".to_owned()
}

fn table() -> String {
    "requests".to_owned()
}

fn user() -> String {
    "default".to_owned()
}

const SHORTEST_KEY: usize = 32;

#[cfg(test)]
mod tests {
    use crate::process::control_node::parse;
    use crate::{Environment, Secrets};

    /// The paths of the errors of a section.
    fn errors(section: &str) -> Vec<String> {
        let mut environment = Environment::default();
        environment.set("KEY", "k".repeat(32));
        environment.set("SHORT", "k".repeat(31));
        let text = format!("name: c\ndata_dir: d\nraft: {{ listen: 127.0.0.1:7201 }}\nconsole: {{ {section} }}\n");
        let (node, report) = parse("control.yaml", text, &environment, Secrets::Required);
        assert_eq!(node.is_some_and(|node| node.resolved.console.is_some()), !report.has_errors());
        report.problems.into_iter().map(|problem| problem.path).collect()
    }

    #[test]
    fn a_console_needs_tls_or_loopback_and_a_long_key() {
        assert!(errors("url: 'http://localhost:7204', session_key: 'env:KEY'").is_empty());
        assert_eq!(errors("url: 'http://llm.test', session_key: 'env:SHORT'"), ["console.url", "console.session_key"]);
        assert_eq!(errors("url: 'https://a', session_key: 'env:UNSET'"), ["console.session_key"]);
        assert_eq!(errors("url: 'https://a', session_key: none"), ["console.session_key"]);
        assert_eq!(
            errors("listen: '127.0.0.1:7203', url: 'https://a', session_key: 'env:KEY', edge_url: 'https://e/v1'"),
            ["console.listen", "console.edge_url"]
        );
    }

    #[test]
    fn a_binding_of_members_causes_no_warning() {
        let section = "url: 'https://a', session_key: 'env:KEY', oidc: { issuer: 'https://i', client_id: c }, \
                       bindings: [{ role: member, groups: [g], workspace: w }]";
        assert!(errors(section).is_empty());
    }

    #[test]
    fn a_role_has_only_the_scopes_that_it_is_made_for() {
        let with = |oidc: &str, binding: &str| {
            errors(&format!(
                "url: 'https://a', session_key: 'env:KEY', oidc: {{ issuer: 'https://i', client_id: c, {oidc} }}, bindings: [{{ {binding} }}]"
            ))
        };
        for good in
            ["viewer", "finance", "finance, organisation: o", "owner, organisation: o", "owner, workspace: w", "member, workspace: w"]
        {
            assert!(with("", &format!("groups: [g], role: {good}")).is_empty(), "{good}");
        }
        for bad in
            ["viewer, organisation: o", "finance, workspace: w", "owner", "owner, organisation: ''", "member", "member, organisation: o"]
        {
            assert_eq!(with("", &format!("groups: [g], role: {bad}")), ["console.bindings[0]"], "{bad}");
        }
        assert_eq!(with("algorithms: [RS256, HS256]", "role: viewer"), ["console.oidc.algorithms", "console.bindings[0]"]);
    }
}
