//! Reads the secrets that a document refers to.

use std::path::Path;

use secrecy::SecretString;
use tidegate_runtime::text_file;

use super::files::not_allowed;
use super::{Sealed, Secrets, Validator};
use crate::document::Place;
use crate::value::SecretRef;

impl Validator<'_> {
    /// Reads a secret; a placeholder stands in for one that could not be read, which has been reported.
    pub(crate) fn secret(&mut self, reference: &SecretRef, place: Place<'_>) -> Option<SecretString> {
        self.read_secret(reference, place, text_file::read, text_file::without_mark)
    }

    /// Reads the pepper without any change, even with a byte-order mark: digests were made with exactly this text.
    pub(crate) fn pepper(&mut self, reference: &SecretRef, place: Place<'_>) -> Option<SecretString> {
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

    /// Opens a secret of the control plane.
    pub(crate) fn sealed(&mut self, provider: &str, credential: &str, place: Place<'_>) -> SecretString {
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
    pub(crate) fn missing(&mut self, place: Place<'_>, message: impl Into<String>, help: impl Into<String>) {
        match self.secrets {
            Secrets::Required => self.error(place, message, help),
            Secrets::Optional => self.warning(place, message, help),
        }
    }

    pub(crate) fn file_exists(&mut self, path: &Path, place: Place<'_>) {
        if !path.is_file() {
            self.missing(place, format!("{} is not there", path.display()), "mount it where the edge runs");
        }
    }

    pub(crate) fn optional_file(&mut self, path: Option<&Path>, place: Place<'_>) {
        if let Some(path) = path {
            self.file_exists(path, place);
        }
    }
}

/// Stands in for a secret that is not here, so that the rest of the configuration can be checked.
pub const SECRET_PLACEHOLDER: &str = "not-set";

pub(crate) fn placeholder() -> SecretString {
    SecretString::from(SECRET_PLACEHOLDER)
}

pub(crate) fn is_placeholder(secret: &SecretString) -> bool {
    secrecy::ExposeSecret::expose_secret(secret) == secrecy::ExposeSecret::expose_secret(&placeholder())
}
