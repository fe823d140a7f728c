//! Provider credentials: references to secrets, read where they are needed.

use std::collections::HashSet;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use secrecy::SecretString;
use serde::Deserialize;
use serde::de::{self, Deserializer, MapAccess, Visitor, value::MapAccessDeserializer};
use tidegate_runtime::text_file;
use tidegate_wire_core::{AuthScheme, ProviderInfo};

use super::settings::ProviderConfig;
use crate::document::{Environment, Place};
use crate::validator::{Disabled, Files, Validator, placeholder};
use crate::value::{Convert, SecretRef};

/// One account at a provider.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "FullCredential")]
pub struct CredentialConfig {
    /// Name in logs and metrics. Default: the name of the variable or file.
    #[serde(default)]
    pub name: String,
    /// Where the secret is found.
    #[serde(rename = "secret")]
    pub secret_ref: SecretRef,
    /// Share of requests relative to the provider's other credentials; 0 disables the credential.
    #[serde(default = "default_weight")]
    pub weight: u32,
    /// Bring your own key (BYOK): the provider bills the client directly, and Tidegate charges only `fee.own_key_percent`. The provider
    /// needs an `organisation`.
    #[serde(default)]
    pub own_key: bool,

    /// The secret itself. `None` sends no authentication.
    #[serde(skip)]
    pub secret: Option<SecretString>,
}

impl CredentialConfig {
    /// A credential with every other setting at its default.
    #[must_use]
    pub fn new(name: impl Into<String>, secret: Option<SecretString>) -> Self {
        Self { name: name.into(), secret_ref: SecretRef::None, weight: default_weight(), own_key: false, secret }
    }
}

fn default_weight() -> u32 {
    1
}

impl Validator<'_> {
    /// At least one credential; `None` is a reported problem that leaves the provider unusable.
    pub(crate) fn credentials(&mut self, raw: &ProviderConfig, info: &ProviderInfo, place: Place<'_>) -> Option<Vec<CredentialConfig>> {
        if raw.credentials.is_empty() {
            let unreadable = self.whole.get("providers").get(&info.slug).get("credentials").node().items();
            if !unreadable.is_empty() {
                // The file has credentials, but none that can be read; this has been reported.
                return Some(vec![CredentialConfig::new("unreadable", Some(placeholder()))]);
            }
            if (raw.server.is_some() || raw.service.is_some()) && well_known(info, self.environment).is_none() {
                return Some(vec![CredentialConfig::new("none", None)]);
            }
            return self.well_known_credential(info, place);
        }
        let place = place.get("credentials");
        let mut names = HashSet::new();
        let mut configs = Vec::with_capacity(raw.credentials.len());
        for (index, credential) in raw.credentials.iter().enumerate() {
            let place = place.item(index);
            let name = &credential.name;
            if !names.insert(name) {
                self.error(place, format!("a second credential named `{name}`"), "give one of them a `name`");
                continue;
            }
            let mut config = self.credential(&info.slug, credential, raw.identity_spec.is_none(), place);
            // The secret of a service may be any text.
            if let Some(secret) = config.secret.as_mut().filter(|_| raw.service.is_none()) {
                *secret = without_wrapping(secrecy::ExposeSecret::expose_secret(secret)).into();
            }
            configs.push(config);
        }
        if configs.iter().all(|credential| credential.weight == 0) {
            self.error(place, "no credential has a weight", "give one a `weight` of at least 1, or set `drained` on the endpoints");
        }
        Some(configs)
    }

    pub(super) fn credential(&mut self, provider: &str, raw: &CredentialConfig, is_sent: bool, place: Place<'_>) -> CredentialConfig {
        let place = if place.has("secret") { place.get("secret") } else { place };
        let reported = self.report.problems.len();
        let mut secret = match raw.secret_ref {
            SecretRef::Sealed => Some(self.sealed(provider, &raw.name, place)),
            SecretRef::Env(_) | SecretRef::File(_) | SecretRef::None => self.secret(&raw.secret_ref, place),
        };
        if let Some(secret) = secret.as_ref().filter(|_| is_sent)
            && http::HeaderValue::try_from(secrecy::ExposeSecret::expose_secret(secret)).is_err()
        {
            self.error(place, "the secret holds characters that no key has", "check for line breaks or quotes around it");
        }
        // A file differs from edge to edge, so the control plane could not reject the revision.
        let is_file_of_edge = matches!((self.files, &raw.secret_ref), (Files::Allowed(_), SecretRef::File(_)));
        if (is_file_of_edge || (self.skips_undecryptable && matches!(raw.secret_ref, SecretRef::Sealed)))
            && let Some(problem) = self.report.problems.drain(reported..).next()
        {
            let reason = [problem.message].into_iter().chain(problem.help).collect::<Vec<_>>().join("; ");
            self.disabled.push(Disabled { provider: provider.to_owned(), credential: raw.name.clone(), reason });
            secret = Some(placeholder());
        }
        CredentialConfig { secret, ..raw.clone() }
    }

    fn well_known_credential(&mut self, info: &ProviderInfo, place: Place<'_>) -> Option<Vec<CredentialConfig>> {
        if matches!(info.auth, AuthScheme::None) {
            return Some(vec![CredentialConfig::new("none", None)]);
        }
        if let Some((name, secret)) = well_known(info, self.environment) {
            return Some(vec![CredentialConfig::new(name, Some(secret))]);
        }
        let message = format!("no credentials for `{}`", info.slug);
        match info.key_env.first() {
            Some(variable) => {
                self.missing(place, message, format!("set {variable}, or add `credentials: [env:NAME]`"));
                Some(vec![CredentialConfig::new(variable, Some(placeholder()))])
            }
            None => {
                self.error(place, message, "add `credentials: [env:NAME]`, or `[none]` for a provider that needs no key");
                None
            }
        }
    }
}

/// Whether the JSON of a provider names no credential, although the built-in provider that it stands for needs one.
pub fn is_lacking(slug: &str, spec: &serde_json::Value) -> bool {
    let info = tidegate_wire_core::ProviderCatalog::shipped().get(spec["inherits"].as_str().unwrap_or(slug));
    let says_nothing = ["credentials", "identity", "server", "service"].iter().all(|field| spec[field].is_null());
    says_nothing && spec["auth"] != "none" && info.is_some_and(|info| !matches!(info.auth, AuthScheme::None))
}

/// The key found in the variables that customarily hold one.
pub fn well_known(info: &ProviderInfo, environment: &Environment) -> Option<(String, SecretString)> {
    info.key_env.iter().find_map(|name| {
        let value = environment.get(name).map(|text| text_file::without_mark(text).trim()).filter(|value| !value.is_empty())?;
        Some((name.clone(), SecretString::from(without_wrapping(value))))
    })
}

/// An API key without what was copied with it from a shell or an `.env` file: `export OPENAI_API_KEY="sk-1"` is `sk-1`.
fn without_wrapping(text: &str) -> &str {
    fn unquoted(text: &str) -> &str {
        let within = |(open, close)| text.strip_prefix(open)?.strip_suffix(close).filter(|inner| !inner.is_empty());
        [('"', '"'), ('\'', '\''), ('`', '`'), ('“', '”'), ('‘', '’')].into_iter().find_map(within).unwrap_or(text)
    }
    let is_variable = |name: &str| {
        name.split('_').any(|word| ["KEY", "APIKEY", "TOKEN", "SECRET"].contains(&word))
            && name.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_')
    };
    let text = unquoted(text);
    match ["export ", "set ", "$env:"].into_iter().find_map(|shell| text.strip_prefix(shell)).unwrap_or(text).split_once('=') {
        // Base64 ends in `=` too.
        Some((name, value)) if is_variable(name.trim()) && !value.trim_matches('=').is_empty() => {
            unquoted(value.split_once(" #").map_or(value, |(value, _comment)| value).trim())
        }
        _ => text,
    }
}

/// The name of a credential that has none of its own.
pub fn default_name(reference: &SecretRef) -> String {
    match reference {
        SecretRef::Env(name) => name.clone(),
        SecretRef::File(path) => path.file_name().map_or_else(|| "file".to_owned(), |name| name.to_string_lossy().into_owned()),
        SecretRef::Sealed => "sealed".to_owned(),
        SecretRef::None => "none".to_owned(),
    }
}

/// A credential as it is written: only the reference to its secret, or a mapping with more.
pub(super) struct Credential(CredentialConfig);

impl Convert<CredentialConfig> for Credential {
    fn convert(self) -> Result<CredentialConfig, String> {
        let Self(config) = self;
        Ok(if config.name.is_empty() { CredentialConfig { name: default_name(&config.secret_ref), ..config } } else { config })
    }
}

impl<'de> Deserialize<'de> for Credential {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either;

        impl<'de> Visitor<'de> for Either {
            type Value = Credential;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a reference such as `env:OPENAI_API_KEY`, or a mapping with `secret`")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Credential, E> {
                let secret_ref = SecretRef::deserialize(de::value::StrDeserializer::new(text))?;
                Ok(Credential(CredentialConfig { secret_ref, ..CredentialConfig::new("", None) }))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Credential, A::Error> {
                Deserialize::deserialize(MapAccessDeserializer::new(map)).map(Credential)
            }
        }

        deserializer.deserialize_any(Either)
    }
}

impl JsonSchema for Credential {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Credential".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        schemars::json_schema!({
            "description": "An account at a provider: a reference to its secret, or a mapping with more.",
            "anyOf": [generator.subschema_for::<SecretRef>(), generator.subschema_for::<CredentialConfig>()],
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pasted_credential_loses_only_its_wrapping() {
        for pasted in [
            "sk-1=",
            "\"sk-1=\"",
            "'sk-1='",
            "“sk-1=”",
            "OPENAI_API_KEY=sk-1=",
            "$env:A_APIKEY='sk-1=' # test",
            "export HF_TOKEN=\"sk-1=\"",
            "\"API_KEY = sk-1=\"",
        ] {
            assert_eq!(without_wrapping(pasted), "sk-1=");
        }
        for own in ["A_KEY==", "QUJD=", "user=a", "SESSION=a", "\"a", "\"\"", "{\"type\": \"a=b\"}"] {
            assert_eq!(without_wrapping(own), own);
        }
    }
}
