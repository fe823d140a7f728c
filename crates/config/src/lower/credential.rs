//! Credentials of providers: references to secrets, read where they are needed.

use std::collections::HashSet;
use std::path::Path;

use secrecy::SecretString;
use tidegate_edge::config::CredentialConfig;
use tidegate_runtime::text_file;
use tidegate_wire::{AuthScheme, ProviderInfo};

use super::files::{Files, not_allowed};
use super::{Lowering, Place, Sealed, Secrets};
use crate::file::{Credential, Provider};
use crate::read::Environment;
use crate::scalar::SecretRef;

/// A replicated credential that an edge cannot use. The rest of the revision is used.
pub(super) struct Disabled {
    pub(super) provider: String,
    pub(super) credential: String,
    pub(super) reason: String,
}

impl Lowering<'_> {
    /// At least one credential; `None` is a reported problem that leaves the provider unusable.
    pub(super) fn credentials(&mut self, raw: &Provider, info: &ProviderInfo, place: Place<'_>) -> Option<Vec<CredentialConfig>> {
        if raw.credentials.is_empty() {
            let unreadable = self.whole.get("providers").get(&info.slug).get("credentials").node().items();
            if !unreadable.is_empty() {
                // The file has credentials, but none that can be read; this has been reported.
                return Some(vec![CredentialConfig {
                    name: "unreadable".to_owned(),
                    weight: 1,
                    secret: Some(placeholder()),
                    own_key: false,
                }]);
            }
            if (raw.server.is_some() || raw.service.is_some()) && well_known(info, self.environment).is_none() {
                return Some(vec![CredentialConfig { name: "none".to_owned(), weight: 1, secret: None, own_key: false }]);
            }
            return self.well_known_credential(info, place);
        }
        let place = place.get("credentials");
        let mut names = HashSet::new();
        let mut configs = Vec::with_capacity(raw.credentials.len());
        for (index, credential) in raw.credentials.iter().enumerate() {
            let place = place.item(index);
            let name = credential.name.clone().unwrap_or_else(|| default_name(&credential.secret));
            if !names.insert(name.clone()) {
                self.error(place, format!("a second credential named `{name}`"), "give one of them a `name`");
                continue;
            }
            configs.push(self.credential(&info.slug, name, credential, raw.identity.is_none(), place));
        }
        if configs.iter().all(|credential| credential.weight == 0) {
            self.error(place, "no credential has a weight", "give one a `weight` of at least 1, or set `drained` on the endpoints");
        }
        Some(configs)
    }

    fn credential(&mut self, provider: &str, name: String, raw: &Credential, is_sent: bool, place: Place<'_>) -> CredentialConfig {
        let place = if place.has("secret") { place.get("secret") } else { place };
        let reported = self.report.problems.len();
        let mut secret = match raw.secret {
            SecretRef::Sealed => Some(self.sealed(provider, &name, place)),
            SecretRef::Env(_) | SecretRef::File(_) | SecretRef::None => self.secret(&raw.secret, place),
        };
        if let Some(secret) = secret.as_ref().filter(|_| is_sent)
            && http::HeaderValue::try_from(secrecy::ExposeSecret::expose_secret(secret)).is_err()
        {
            self.error(place, "the secret holds characters that no key has", "check for line breaks or quotes around it");
        }
        // A file differs from edge to edge, so the control plane could not reject the revision.
        if matches!((self.files, &raw.secret), (Files::Allowed(_), SecretRef::File(_)))
            && let Some(problem) = self.report.problems.drain(reported..).next()
        {
            let reason = [problem.message].into_iter().chain(problem.help).collect::<Vec<_>>().join("; ");
            self.disabled.push(Disabled { provider: provider.to_owned(), credential: name.clone(), reason });
            secret = Some(placeholder());
        }
        CredentialConfig { name, weight: raw.weight.unwrap_or(1), secret, own_key: raw.own_key.unwrap_or(false) }
    }

    fn well_known_credential(&mut self, info: &ProviderInfo, place: Place<'_>) -> Option<Vec<CredentialConfig>> {
        if matches!(info.auth, AuthScheme::None) {
            return Some(vec![CredentialConfig { name: "none".to_owned(), weight: 1, secret: None, own_key: false }]);
        }
        if let Some((name, secret)) = well_known(info, self.environment) {
            return Some(vec![CredentialConfig { name, weight: 1, secret: Some(secret), own_key: false }]);
        }
        let message = format!("no credentials for `{}`", info.slug);
        match info.key_env.first() {
            Some(variable) => {
                self.missing(place, message, format!("set {variable}, or add `credentials: [env:NAME]`"));
                Some(vec![CredentialConfig { name: variable.clone(), weight: 1, secret: Some(placeholder()), own_key: false }])
            }
            None => {
                self.error(place, message, "add `credentials: [env:NAME]`, or `[none]` for a provider that needs no key");
                None
            }
        }
    }

    /// Reads a secret; a placeholder stands in for one that could not be read, which has been reported.
    pub(super) fn secret(&mut self, reference: &SecretRef, place: Place<'_>) -> Option<SecretString> {
        self.read_secret(reference, place, text_file::read, text_file::without_mark)
    }

    /// Reads the pepper without any change, even with a byte-order mark: digests were made with exactly this text.
    pub(super) fn pepper(&mut self, reference: &SecretRef, place: Place<'_>) -> Option<SecretString> {
        self.read_secret(reference, place, |path| std::fs::read_to_string(path), |text| text)
    }

    fn read_secret(
        &mut self,
        reference: &SecretRef,
        place: Place<'_>,
        read: fn(&Path) -> std::io::Result<String>,
        of_variable: fn(&str) -> &str,
    ) -> Option<SecretString> {
        if let SecretRef::File(path) = reference {
            self.report.files.push(path.clone());
        }
        let text = match reference {
            SecretRef::None => return None,
            SecretRef::Sealed => {
                self.error(place, "only providers' credentials can be sealed", "write `env:NAME` or `file:/path`");
                return Some(placeholder());
            }
            SecretRef::Env(name) => match self.environment.get(name) {
                Some(value) => of_variable(value).to_owned(),
                None => {
                    let help = format!("set it where {} runs: `export {name}=…`", self.reader_of_secrets());
                    self.missing(place, format!("environment variable {name} is not set"), help);
                    return Some(placeholder());
                }
            },
            SecretRef::File(path) if !self.files.allows_secret(path) => {
                self.missing(place, not_allowed(path), "store the secret with `tidegate apply`, or add the path there");
                return Some(placeholder());
            }
            SecretRef::File(path) => match read(path) {
                Ok(text) => text,
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                    let help = format!("mount it where {} runs", self.reader_of_secrets());
                    self.missing(place, format!("{} does not exist", path.display()), help);
                    return Some(placeholder());
                }
                Err(error) => {
                    self.error(
                        place,
                        format!("cannot read {}: {error}", path.display()),
                        format!("check owner and mode; {} must be able to read it", self.reader_of_secrets()),
                    );
                    return Some(placeholder());
                }
            },
        };
        let text = text.trim();
        if text.is_empty() {
            self.error(place, format!("the secret at {reference} is empty"), "put the key there, or write `none` for no key");
            return Some(placeholder());
        }
        Some(SecretString::from(text))
    }

    /// The process that needs a secret of this file, for advice.
    fn reader_of_secrets(&self) -> &'static str {
        if self.is_part { "`tidegate apply`" } else { "the edge" }
    }

    /// Opens a secret of the agreed state.
    fn sealed(&mut self, provider: &str, credential: &str, place: Place<'_>) -> SecretString {
        match self.sealed {
            Sealed::Unopened => placeholder(),
            Sealed::Open(open) => match open(provider, credential) {
                Ok(secret) => secret,
                Err(message) => {
                    self.error(place, message, "put it again with `tidegate apply`, or check the key that seals secrets");
                    placeholder()
                }
            },
            Sealed::Nowhere => {
                let help = "a file of its own names its secrets: `env:NAME` or `file:/path`";
                self.error(place, "only the control plane has sealed secrets", help);
                placeholder()
            }
        }
    }

    /// Reports something that is missing: an error where it is needed now, a warning elsewhere.
    pub(super) fn missing(&mut self, place: Place<'_>, message: impl Into<String>, help: impl Into<String>) {
        match self.secrets {
            Secrets::Required => self.error(place, message, help),
            Secrets::Optional => self.warning(place, message, help),
        }
    }

    pub(super) fn file_exists(&mut self, path: &Path, place: Place<'_>) {
        if !path.is_file() {
            self.missing(place, format!("{} is not there", path.display()), "mount it where the edge runs");
        }
    }
}

/// The key found in the variables that customarily hold one.
pub(crate) fn well_known(info: &ProviderInfo, environment: &Environment) -> Option<(String, SecretString)> {
    info.key_env.iter().find_map(|name| {
        let value = environment.get(name).map(|text| text_file::without_mark(text).trim()).filter(|value| !value.is_empty())?;
        Some((name.clone(), SecretString::from(value)))
    })
}

/// Stands in for a secret that is not here, so that the rest of the configuration can be checked.
pub(super) fn placeholder() -> SecretString {
    SecretString::from("not-set")
}

pub(crate) fn default_name(reference: &SecretRef) -> String {
    match reference {
        SecretRef::Env(name) => name.clone(),
        SecretRef::File(path) => path.file_name().map_or_else(|| "file".to_owned(), |name| name.to_string_lossy().into_owned()),
        SecretRef::Sealed => "sealed".to_owned(),
        SecretRef::None => "none".to_owned(),
    }
}

pub(super) fn is_placeholder(secret: &SecretString) -> bool {
    secrecy::ExposeSecret::expose_secret(secret) == secrecy::ExposeSecret::expose_secret(&placeholder())
}
