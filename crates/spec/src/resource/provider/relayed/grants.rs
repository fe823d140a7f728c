//! Checks who may use a relayed service: the grants of pass-through, and the token exchange of an MCP server.

use secrecy::ExposeSecret;

use crate::document::Place;
use crate::resource::provider::pass_through::PassThrough;
use crate::resource::provider::settings::{ProviderConfig, ServiceKind};
use crate::validator::Validator;

impl ProviderConfig {
    /// A pass-through provider of another workspace that has the same secret.
    #[must_use]
    pub fn shares_account_with<'a>(&self, providers: &'a [Self]) -> Option<&'a Self> {
        let (own, secret) = (self.pass_through.as_ref()?, self.credentials.first()?.secret.as_ref()?);
        providers.iter().find(|other| {
            let same = other
                .credentials
                .first()
                .and_then(|one| one.secret.as_ref())
                .is_some_and(|one| one.expose_secret() == secret.expose_secret());
            same && other.pass_through.as_ref().is_some_and(|other| other.workspace != own.workspace)
        })
    }
}

impl Validator<'_> {
    pub(crate) fn token_exchange(&mut self, raw: &ProviderConfig, place: Place<'_>) {
        let Some(exchange) = &raw.token_exchange else { return };
        if raw.service != Some(ServiceKind::Mcp) {
            self.error(place.get("token_exchange"), "only MCP servers get the caller's identity", "remove it, or set `service: mcp`");
        }
        for key in ["auth", "identity"].into_iter().filter(|key| place.has(key)) {
            self.error(
                place.get(key),
                format!("`{key}` has no effect with `token_exchange`"),
                "remove it: the server gets the exchanged token",
            );
        }
        self.address(raw, &exchange.url, place.get("token_exchange").get("url"));
    }

    pub(crate) fn pass_through(&mut self, raw: &ProviderConfig, place: Place<'_>) {
        let is_service = raw.service == Some(ServiceKind::PassThrough);
        let Some(config) = &raw.pass_through else {
            if is_service {
                self.error(place, "a pass-through provider without `pass_through`", "add its `workspace`, `keys` and `routes`");
            }
            return;
        };
        let place = place.get("pass_through");
        if !is_service {
            self.error(place, "`pass_through` needs a provider of its own", "add one with `service: pass-through` and its own credential");
        }
        for (index, route) in config.routes.iter().enumerate() {
            let place = place.get("routes").item(index);
            let example: Vec<&str> = route.path.split('/').map(|segment| if segment == "*" { "a" } else { segment }).collect();
            let example = example.join("/");
            if !PassThrough::is_plain(&example.strip_suffix("/**").map_or(example.clone(), |start| format!("{start}/a"))) {
                let help = "write `/vector_stores`, `/vector_stores/*/search` or `/vector_stores/**`";
                self.error(place.get("path"), format!("`{}` is not a pattern of paths", route.path), help);
            }
            if route.methods.is_empty() {
                self.error(place.get("methods"), "no method is allowed", "write `[GET, POST]`, or remove the route");
            }
        }
    }

    /// Checks that need the other resources.
    pub(crate) fn pass_through_owners(&mut self, providers: &[ProviderConfig], workspaces: &[&str], root: Place<'_>) {
        for (provider, config) in providers.iter().filter_map(|provider| Some((provider, provider.pass_through.as_ref()?))) {
            let place = root.get("providers").get(&provider.info.slug);
            if !self.is_part && !workspaces.contains(&config.workspace.as_str()) {
                let place = place.get("pass_through").get("workspace");
                self.error(place, format!("there is no workspace `{}`", config.workspace), "add it under `workspaces`");
            }
            // Secrets that are not read here have a placeholder. Edges compare the secrets themselves.
            let reference = |provider: &ProviderConfig| provider.credentials.first().map(|credential| credential.secret_ref.clone());
            let is_same = |other: &&ProviderConfig| {
                reference(other) == reference(provider) && reference(other) != Some(crate::value::SecretRef::Sealed)
            };
            if let Some(other) = provider.shares_account_with(providers).filter(is_same) {
                let message = format!("`{}` has the same credential for another workspace", other.info.slug);
                self.error(place.get("credentials"), message, "give each workspace a project or account of its own at the vendor");
            }
        }
    }
}
