//! The web console, in the file of a control node or of a standalone edge.

use std::net::SocketAddr;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Deserialize;

use super::process::Address;
use crate::scalar::{Named, SecretRef};

/// The web console.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Console {
    /// The address and port of its listener. It speaks plain HTTP, so put an ingress or a proxy with TLS in front of it.
    #[serde(default = "listen")]
    pub(crate) listen: Address,
    /// The address that browsers open, with a path prefix if it has one. It must be `https` unless its host is `localhost` or a loopback
    /// address. Requests with another `Host` are rejected.
    pub(crate) url: String,
    /// A random secret of at least 32 characters that encrypts cookies: `env:NAME` or `file:PATH`. Use the same one on every node. Whoever has it
    /// can sign in with all roles.
    pub(crate) session_key: SecretRef,
    /// The address at which clients and browsers reach your edges, without `/v1`. Code snippets and the playground use it.
    pub(crate) edge_url: Option<String>,
    /// Sign-in with OpenID Connect. Admin tokens, API keys and sign-in links work without it.
    pub(crate) oidc: Option<Oidc>,
    /// The roles of people who sign in with OpenID Connect. Somebody without a binding cannot sign in.
    #[serde(default)]
    pub(crate) bindings: Vec<Binding>,
    /// Whether keys that members created before feature level 4 become personal keys at their creator's next sign-in. They then count against
    /// that person's budgets and obey their mapping, as newer keys do. Default: `false`, with a warning if a binding gives `member`.
    pub(crate) bind_existing_keys: Option<bool>,
    /// Publish `/status`, which shows the names and uptime of providers without sign-in.
    #[serde(default)]
    pub(crate) status_page: bool,
    /// A ClickHouse table of exported records, to search months of requests.
    pub(crate) clickhouse: Option<ClickHouse>,
    /// The country of each model author that the catalog does not know, for rankings.
    #[serde(default)]
    pub(crate) author_countries: Named<String>,
    /// Show a fictional history, labelled as demo data. It has no effect if any provider is not one of `tidegate dev providers`.
    #[serde(default)]
    pub(crate) demo: bool,
}

fn listen() -> Address {
    Address(SocketAddr::from(([127, 0, 0, 1], 7204)))
}

/// An OpenID Connect client. Its redirect URI is `console.url` followed by `/sign-in/callback`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Oidc {
    /// The identity provider's issuer URL, exactly as in its tokens.
    pub(crate) issuer: String,
    /// The client's id at the identity provider.
    pub(crate) client_id: String,
    /// The client's secret: `env:NAME` or `file:PATH`. Leave it out for a public client.
    pub(crate) client_secret: Option<SecretRef>,
    /// The scopes to request. Some providers, such as Okta and Dex, also need `groups`.
    #[serde(default = "scopes")]
    pub(crate) scopes: Vec<String>,
    /// The claim that lists a person's groups, in the ID token or at the userinfo endpoint: a name, a dotted path or a JSON pointer.
    #[serde(default = "groups_claim")]
    pub(crate) groups_claim: String,
    /// The accepted signature algorithms of ID tokens. Symmetric ones are not allowed.
    #[serde(default = "algorithms")]
    pub(crate) algorithms: Vec<String>,
    /// A PEM file of CAs to trust in addition to the system's.
    pub(crate) ca: Option<PathBuf>,
}

fn scopes() -> Vec<String> {
    ["openid", "email", "profile"].map(str::to_owned).into()
}

fn groups_claim() -> String {
    "groups".to_owned()
}

fn algorithms() -> Vec<String> {
    ["RS256", "ES256"].map(str::to_owned).into()
}

/// Gives a role to groups or people.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Binding {
    /// The role to grant.
    pub(crate) role: ConsoleRole,
    /// Values of the groups claim. `*` stands for any text.
    #[serde(default)]
    pub(crate) groups: Vec<String>,
    /// Values of the `sub` claim, which is usually not the e-mail address. `*` stands for any text.
    #[serde(default)]
    pub(crate) subjects: Vec<String>,
    /// Restricts `finance` or `owner` to this organization.
    pub(crate) organisation: Option<String>,
    /// Restricts `owner` or `member` to this workspace.
    pub(crate) workspace: Option<String>,
}

/// A role in the console.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ConsoleRole {
    /// Reads everything.
    Viewer,
    /// Also drains, pins, reverts rollouts and edits teams.
    Operator,
    /// Also manages all API keys.
    KeyAdmin,
    /// Reads everything, like `viewer`. The console does not handle credentials.
    SecretAdmin,
    /// Reads usage totals, budgets and prices of the mesh or an organization, but no keys or single requests.
    Finance,
    /// Manages the keys of an organization or workspace, and the limits of what is below it.
    Owner,
    /// Reads the totals of a workspace, and manages their own keys in it.
    Member,
}

/// A table with the schema of `docs/examples/clickhouse.sql`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClickHouse {
    /// The address of ClickHouse's HTTP interface, such as `https://clickhouse.internal:8443`.
    pub(crate) url: String,
    /// The database of the table.
    #[serde(default = "database")]
    pub(crate) database: String,
    /// Name of the table.
    #[serde(default = "table")]
    pub(crate) table: String,
    /// A user with `SELECT` on the table.
    #[serde(default = "user")]
    pub(crate) user: String,
    /// Password of the ClickHouse user: `env:NAME` or `file:PATH`.
    pub(crate) password: Option<SecretRef>,
    /// A PEM file of CAs to trust in addition to the system's.
    pub(crate) ca: Option<PathBuf>,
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
