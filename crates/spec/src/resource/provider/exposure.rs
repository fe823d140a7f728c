//! What a replicated resource does with secrets: which ones it uses, and where it sends them.
//!
//! Control nodes decide by this which roles a change needs, and edges whether a sealed credential is bound to its provider's destination.

use std::collections::{BTreeSet, HashMap};

use serde_json::{Value, json};
use tidegate_proto::v1::{Destination, SealedCredential};
use tidegate_proto::{Kind, Problem, header_secret};
use tidegate_wire_core::AuthScheme;

use super::cloud::identity::Identity;
use super::headers::Header;
use super::pass_through::{PassThrough, PassThroughRoute};
use super::server::ServerConfig;
use super::settings::ProviderConfig;
use super::tls::ProviderTls;
use crate::permissive;
use crate::resource::issuer::IssuerConfig;
use crate::validator::{Disabled, validate_body};
use crate::value::{Named, SecretRef};

/// What a resource does with secrets, and what it leaves unrestricted.
#[derive(Debug, Clone, Default)]
pub struct Inspection {
    /// Where a provider sends its secrets.
    pub destination: Destination,
    /// The names of the sealed credentials that it uses.
    pub sealed: BTreeSet<String>,
    /// The secrets of an edge's host or of its clients that it sends, as they are called in messages.
    pub host_secrets: BTreeSet<String>,
    /// The files that it makes an edge read but not send.
    pub files: BTreeSet<String>,
    /// Settings that look like a restriction and are none.
    pub permissive: Vec<Problem>,
}

/// Reads the body of a resource, or the policy of a key. What cannot be read is left out; validation rejects it.
pub fn inspect(kind: Kind, body: &[u8]) -> Inspection {
    let exposed = match kind {
        Kind::Provider => validate_body(body, |_, raw: &ProviderConfig, _| of_provider(raw)),
        // `jwks: kubernetes` sends the pod's token to its own API server only, and no setting changes that.
        Kind::Issuer => validate_body(body, |_, raw: &IssuerConfig, _| Inspection { files: names(&raw.ca), ..Inspection::default() }),
        Kind::Defaults
        | Kind::Routing
        | Kind::Credential
        | Kind::Model
        | Kind::Endpoint
        | Kind::Preset
        | Kind::Class
        | Kind::Name
        | Kind::ExchangeRate
        | Kind::Experiment
        | Kind::Pool
        | Kind::Guardrail
        | Kind::Organisation
        | Kind::Workspace
        | Kind::RoleBinding
        | Kind::Key
        | Kind::Person
        | Kind::Override
        | Kind::TopUps
        | Kind::DirectoryEntry
        | Kind::FinalRecord => None,
    };
    Inspection { permissive: permissive::in_resource(kind, body), ..exposed.unwrap_or_default() }
}

fn of_provider(raw: &ProviderConfig) -> Inspection {
    let mut found = Inspection { destination: destination(raw), files: names(&raw.tls.extra_roots), ..Inspection::default() };
    for (name, reference) in secrets(raw) {
        match reference {
            SecretRef::Sealed => found.sealed.extend([name]),
            // Edges do not read variables for replicated configuration. If they ever do, the rule is there.
            reference @ (SecretRef::File(_) | SecretRef::Env(_)) => found.host_secrets.extend([format!("the secret at `{reference}`")]),
            SecretRef::None => {}
        }
    }
    found.host_secrets.extend(raw.identity_spec.as_ref().map(|_| "the token of its identity".to_owned()));
    found.host_secrets.extend(raw.tls.cert.as_ref().map(|path| format!("the client certificate `{}`", path.display())));
    found.host_secrets.extend(raw.pass_through.as_ref().map(|_| "pass-through requests".to_owned()));
    found.host_secrets.extend(raw.token_exchange.as_ref().map(|_| "the tokens of callers".to_owned()));
    found
}

/// The credentials and the secret headers, by the names under which they are stored.
fn secrets(raw: &ProviderConfig) -> impl Iterator<Item = (String, &SecretRef)> {
    let of_headers = raw.headers.0.iter().filter_map(|(name, header)| match header {
        Header::Secret(reference) => Some((header_secret::name(name), reference)),
        Header::Text(_) | Header::Variable { .. } => None,
    });
    raw.credentials.iter().map(|credential| (credential.name.clone(), &credential.secret_ref)).chain(of_headers)
}

/// All of it but the prices.
fn grant(PassThrough { workspace, keys, routes }: &PassThrough) -> Value {
    let routes: Vec<Value> = routes.iter().map(|PassThroughRoute { methods, path, price: _ }| json!([methods, path])).collect();
    json!([workspace, keys.iter().collect::<BTreeSet<_>>(), routes])
}

/// Everything that decides where a provider's secrets go, or who can read them on the way.
///
/// The patterns have no `..`, so a new setting does not compile until it is classified here. Digests are stored: a setting at its default is left
/// out, so that a new one changes none of them. Settings count as written, so a release may change a built-in address.
fn destination(raw: &ProviderConfig) -> Destination {
    let ProviderConfig {
        // The host, and the path, which selects the tenant on a shared host.
        inherits,
        base_url,
        region,
        project,
        resource,
        server,
        dialect,
        chat_path,
        embeddings_path,
        rerank_path,
        // The way there.
        proxy_spec: proxy,
        tls: ProviderTls { extra_roots, only_extra_roots, cert, key },
        allow_plain_http,
        allow_private_addresses,
        // The form in which a secret is sent. A receiver may log or echo another header, and gateways forward by headers.
        auth,
        service,
        identity_spec: identity,
        headers,
        // Who uses the account directly, and where clients' tokens go.
        pass_through,
        token_exchange,
        // These have no say.
        credentials: _,
        name: _,
        deployments: _,
        global_profiles: _,
        prices_updated: _,
        discount_ppm: _,
        reachable_from: _,
        preferred_in: _,
        organisation: _,
        service_region: _,
        filter: _,
        // Without STARTTLS, it can have no secret.
        email: _,
        catalog: _,
        http: _,
        connect_timeout: _,
        idle_connections: _,
        idle_timeout: _,
        propagate_trace: _,
        native_batches: _,
        cancels_billing: _,
        rate_limits: _,
        quirks: _,
        models: _,
        // These are derived from the others.
        info: _,
        identity: _,
        token_endpoint: _,
        resolved_headers: _,
        proxy: _,
        is_preferred: _,
    } = raw;
    let replicas = server.as_ref().map(|server| {
        let ServerConfig {
            replicas,
            refresh: _,
            only_configured: _,
            models: _,
            prices: _,
            region: _,
            context_length: _,
            output: _,
            slots: _,
            queue_length: _,
            queue_timeout: _,
            completions: _,
            count_tokens: _,
        } = server;
        replicas.iter().collect::<BTreeSet<_>>()
    });
    let auth = auth.as_ref().map(|auth| match auth {
        AuthScheme::Bearer => "bearer".to_owned(),
        AuthScheme::Header(name) => format!("header:{name}"),
        AuthScheme::Query(name) => format!("query:{name}"),
        AuthScheme::None => "none".to_owned(),
    });
    let mut settings = vec![
        ("inherits", json!(inherits)),
        ("base_url", json!(base_url)),
        ("region", json!(region)),
        ("project", json!(project)),
        ("resource", json!(resource)),
        ("server", json!(server.is_some())),
        ("server.replicas", json!(replicas)),
        ("dialect", json!(dialect)),
        ("chat_path", json!(chat_path)),
        ("embeddings_path", json!(embeddings_path)),
        ("rerank_path", json!(rerank_path)),
        ("proxy", json!(proxy)),
        ("tls.extra_roots", json!(names(extra_roots))),
        ("tls.only_extra_roots", json!(only_extra_roots)),
        ("tls.cert", json!(names(cert))),
        ("tls.key", json!(names(key))),
        ("allow_plain_http", json!(allow_plain_http)),
        ("allow_private_addresses", json!(allow_private_addresses)),
        ("auth", json!(auth)),
        ("service", json!(service)),
        ("headers", headers.0.iter().map(|(name, header)| json!([name, header.to_json()])).collect()),
        ("pass_through", json!(pass_through.as_ref().map(grant))),
        ("token_exchange", json!(token_exchange)),
    ];
    if let Some(identity) = identity {
        let Identity {
            kind,
            access_key_id,
            assume_role,
            external_id,
            tenant_id,
            client_id,
            scope,
            token_url,
            audience,
            client_auth,
            federation_rule_id,
            organization_id,
            workspace_id,
            identity_provider_id,
            service_account_id,
        } = identity;
        settings.extend([
            ("identity.type", json!(kind)),
            ("identity.access_key_id", json!(access_key_id)),
            ("identity.assume_role", json!(assume_role)),
            ("identity.external_id", json!(external_id)),
            ("identity.tenant_id", json!(tenant_id)),
            ("identity.client_id", json!(client_id)),
            ("identity.scope", json!(scope)),
            ("identity.token_url", json!(token_url)),
            ("identity.audience", json!(audience)),
            ("identity.client_auth", json!(client_auth)),
            ("identity.federation_rule_id", json!(federation_rule_id)),
            ("identity.organization_id", json!(organization_id)),
            ("identity.workspace_id", json!(workspace_id)),
            ("identity.identity_provider_id", json!(identity_provider_id)),
            ("identity.service_account_id", json!(service_account_id)),
        ]);
    }
    settings
        .retain(|(_, value)| !matches!(value, Value::Null | Value::Bool(false)) && value.as_array().is_none_or(|list| !list.is_empty()));
    settings.sort_by_key(|(name, _)| *name);
    let digest = blake3::derive_key("tidegate 2026 destination of a credential", json!(settings).to_string().as_bytes());
    let address = base_url.as_deref().unwrap_or("the built-in address").chars().take(ADDRESS_SHOWN).collect();
    Destination { address, digest: digest.to_vec().into() }
}

/// The sealed credentials that a provider uses although they are bound to other destinations. Control nodes store no such thing by themselves.
pub(crate) fn misdirected(providers: &Named<ProviderConfig>, stored: &[SealedCredential]) -> Vec<Disabled> {
    let providers: HashMap<&str, Inspection> = providers.0.iter().map(|(slug, raw)| (slug.as_str(), of_provider(raw))).collect();
    let is_misdirected = |sealed: &&SealedCredential| {
        providers.get(sealed.provider.as_str()).is_some_and(|provider| {
            let is_bound = sealed.destinations.iter().any(|bound| bound.digest == provider.destination.digest);
            provider.sealed.contains(&sealed.credential) && !sealed.destinations.is_empty() && !is_bound
        })
    };
    let disabled = stored.iter().filter(is_misdirected).map(|sealed| Disabled {
        provider: sealed.provider.clone(),
        credential: sealed.credential.clone(),
        reason: "it was stored for another destination; store it again with `PUT /admin/v1/credentials`".to_owned(),
    });
    disabled.collect()
}

/// A warning for each `env:` reference that reached the control plane without `tidegate apply`, which would have sealed its value.
pub(crate) fn unread_variables(providers: &Named<ProviderConfig>) -> impl Iterator<Item = String> {
    providers.0.iter().flat_map(|(slug, raw)| {
        let references = secrets(raw).map(|(_, reference)| reference).filter(|secret| matches!(secret, SecretRef::Env(_)));
        references.map(move |reference| {
            format!("provider `{slug}`: edges do not read `{reference}` for the control plane; store the secret with `tidegate apply`")
        })
    })
}

fn names<'a>(paths: impl IntoIterator<Item = &'a std::path::PathBuf>) -> BTreeSet<String> {
    paths.into_iter().map(|path| path.display().to_string()).collect()
}

/// Characters of an address that are stored for people.
const ADDRESS_SHOWN: usize = 200;

#[cfg(test)]
mod tests;
