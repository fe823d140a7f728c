//! From the section `console` to the settings of the console.

use std::net::SocketAddr;
use std::path::Path;

use secrecy::{ExposeSecret, SecretString};
use tidegate_console::{Binding, ClickHouseConfig, ConsoleConfig, OidcConfig, PublicUrl, Role, SigningAlgorithm};
use tidegate_control::admin::Role as AdminRole;

use super::process::same_port;
use super::{Lowering, Place};
use crate::file::console::{self as raw, ConsoleRole};

impl Lowering<'_> {
    /// `taken` are the other addresses of the process.
    pub(super) fn console(&mut self, raw: &raw::Console, taken: &[SocketAddr], place: Place<'_>) -> Option<ConsoleConfig> {
        if taken.iter().any(|address| same_port(*address, raw.listen.0)) {
            self.error(
                place.get("listen"),
                format!("{} is the address of another listener", raw.listen.0),
                "give the console another port",
            );
        }
        if raw.oidc.is_none() && !raw.bindings.is_empty() {
            self.error(place.get("bindings"), "bindings have no effect without an identity provider", "add `console.oidc`");
        }
        if raw.oidc.is_some() && raw.bindings.is_empty() {
            let help = "add an entry such as `{ role: viewer, groups: [sre] }` to `console.bindings`";
            self.warning(place.get("oidc"), "nobody can sign in with the identity provider", help);
        }
        let url = self.confidential_url(&raw.url, place.get("url"));
        let session_key = self.session_key(raw, place.get("session_key"));
        let edge_url = raw.edge_url.as_ref().and_then(|url| self.url(url, place.get("edge_url")));
        if raw.edge_url.as_ref().is_some_and(|url| url.trim_end_matches('/').ends_with("/v1")) {
            self.error(place.get("edge_url"), "the console adds `/v1` itself", "remove `/v1`");
        }
        let oidc = raw.oidc.as_ref().map(|oidc| self.oidc(oidc, place.get("oidc")));
        let clickhouse = raw.clickhouse.as_ref().and_then(|clickhouse| self.clickhouse(clickhouse, place.get("clickhouse")));
        let bindings = raw.bindings.iter().enumerate().map(|(at, binding)| self.binding(binding, place.get("bindings").item(at))).collect();
        Some(ConsoleConfig {
            listen: raw.listen.0,
            url: url?,
            session_key: session_key?,
            edge_url,
            oidc,
            bindings,
            bind_existing_keys: raw.bind_existing_keys.unwrap_or_default(),
            status_page: raw.status_page,
            clickhouse,
            author_countries: raw.author_countries.0.iter().cloned().collect(),
            demo: raw.demo,
        })
    }

    /// For a control node: a standalone edge has no keys of members.
    pub(super) fn existing_member_keys(&mut self, raw: &raw::Console, place: Place<'_>) {
        let member = raw.bindings.iter().position(|binding| binding.role == ConsoleRole::Member);
        if let Some(index) = member.filter(|_| raw.bind_existing_keys.is_none()) {
            self.warning(
                place.get("bindings").item(index).get("role"),
                "existing keys that members created before 0.3.0 do not count against their person's budgets or obey their mapping",
                "set `console.bind_existing_keys: true` to change that at each member's next sign-in, or `false` to keep it",
            );
        }
    }

    fn session_key(&mut self, raw: &raw::Console, place: Place<'_>) -> Option<SecretString> {
        let problems = self.report.problems.len();
        let key = self.secret(&raw.session_key, place);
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

    fn url(&mut self, text: &str, place: Place<'_>) -> Option<PublicUrl> {
        PublicUrl::parse(text).inspect_err(|problem| self.error(place, *problem, "write an address such as `https://llm.example.org`")).ok()
    }

    fn confidential_url(&mut self, text: &str, place: Place<'_>) -> Option<PublicUrl> {
        let url = self.url(text, place)?;
        if !url.is_confidential() {
            self.error(place, "sign-in over plain HTTP can be read on the network", "use `https`, or `localhost` as the host");
        }
        Some(url)
    }

    fn oidc(&mut self, raw: &raw::Oidc, place: Place<'_>) -> OidcConfig {
        self.confidential_url(&raw.issuer, place.get("issuer"));
        self.optional_file(raw.ca.as_deref(), place.get("ca"));
        if !raw.scopes.iter().any(|scope| scope == "openid") {
            self.error(place.get("scopes"), "without `openid` there is no ID token", "add `openid` to the list");
        }
        let algorithms: Vec<SigningAlgorithm> =
            raw.algorithms.iter().filter(|name| !name.starts_with("HS")).filter_map(|name| name.parse().ok()).collect();
        if algorithms.is_empty() || algorithms.len() < raw.algorithms.len() {
            let help = "use RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384 or EdDSA";
            self.error(place.get("algorithms"), "not a list of asymmetric signature algorithms", help);
        }
        OidcConfig {
            issuer: raw.issuer.clone(),
            client_id: raw.client_id.clone(),
            client_secret: raw.client_secret.as_ref().and_then(|secret| self.secret(secret, place.get("client_secret"))),
            scopes: raw.scopes.clone(),
            groups_claim: raw.groups_claim.clone(),
            algorithms,
            ca: raw.ca.clone(),
        }
    }

    fn clickhouse(&mut self, raw: &raw::ClickHouse, place: Place<'_>) -> Option<ClickHouseConfig> {
        self.optional_file(raw.ca.as_deref(), place.get("ca"));
        Some(ClickHouseConfig {
            password: raw.password.as_ref().and_then(|secret| self.secret(secret, place.get("password"))),
            url: self.url(&raw.url, place.get("url"))?,
            database: raw.database.clone(),
            table: raw.table.clone(),
            user: raw.user.clone(),
            ca: raw.ca.clone(),
        })
    }

    fn optional_file(&mut self, path: Option<&Path>, place: Place<'_>) {
        if let Some(path) = path {
            self.file_exists(path, place);
        }
    }

    fn binding(&mut self, raw: &raw::Binding, place: Place<'_>) -> Binding {
        let scope = (raw.organisation.is_some(), raw.workspace.is_some());
        let admin =
            |role| (Role::Admin(role), scope == (false, false), "this role is for the whole mesh: remove `organisation` and `workspace`");
        let (role, fits, help) = match raw.role {
            ConsoleRole::Viewer => admin(AdminRole::Viewer),
            ConsoleRole::Operator => admin(AdminRole::Operator),
            ConsoleRole::KeyAdmin => admin(AdminRole::KeyAdmin),
            ConsoleRole::SecretAdmin => admin(AdminRole::SecretAdmin),
            ConsoleRole::Finance => (Role::Finance, !scope.1, "`finance` is for the whole mesh or an `organisation`: remove `workspace`"),
            ConsoleRole::Owner => (Role::Owner, scope.0 != scope.1, "`owner` needs either `organisation` or `workspace`"),
            ConsoleRole::Member => (Role::Member, scope == (false, true), "`member` needs `workspace`, and no `organisation`"),
        };
        if !fits || [&raw.organisation, &raw.workspace].into_iter().flatten().any(String::is_empty) {
            self.error(place, "the role cannot have this scope", help);
        }
        if raw.groups.is_empty() && raw.subjects.is_empty() {
            self.error(place, "the binding names nobody", "add `groups` or `subjects`");
        }
        let raw::Binding { groups, subjects, organisation, workspace, .. } = raw;
        Binding {
            role,
            groups: groups.clone(),
            subjects: subjects.clone(),
            organisation: organisation.clone(),
            workspace: workspace.clone(),
        }
    }
}

const SHORTEST_KEY: usize = 32;

#[cfg(test)]
mod tests {
    use crate::lower::control_node;
    use crate::{Environment, Secrets};

    /// The paths of the errors of a section.
    fn errors(section: &str) -> Vec<String> {
        let mut environment = Environment::default();
        environment.set("KEY", "k".repeat(32));
        environment.set("SHORT", "k".repeat(31));
        let text = format!("name: c\ndata_dir: d\nraft: {{ listen: 127.0.0.1:7201 }}\nconsole: {{ {section} }}\n");
        let (node, report) = control_node("control.yaml", text, &environment, Secrets::Required);
        assert_eq!(node.is_some_and(|node| node.console.is_some()), !report.has_errors());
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
    fn members_need_a_decision_about_their_existing_keys() {
        let section = "url: 'https://a', session_key: 'env:KEY', oidc: { issuer: 'https://i', client_id: c }, \
                       bindings: [{ role: member, groups: [g], workspace: w }]";
        assert_eq!(errors(section), ["console.bindings[0].role"]);
        assert!(errors(&format!("{section}, bind_existing_keys: true")).is_empty());
    }

    #[test]
    fn a_role_has_only_the_scopes_that_it_is_made_for() {
        let with = |oidc: &str, binding: &str| {
            errors(&format!(
                "url: 'https://a', session_key: 'env:KEY', oidc: {{ issuer: 'https://i', client_id: c, {oidc} }}, bindings: [{{ {binding} }}], bind_existing_keys: false"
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
