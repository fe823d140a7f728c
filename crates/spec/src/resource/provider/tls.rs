//! The CAs that a provider is trusted by, and the certificate that it is shown.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Deserialize;
use tidegate_runtime::tls::{CertificateFiles, ClientCertificate};

use crate::document::Place;
use crate::validator::{Disabled, Files, Validator};

/// CAs and the client certificate of a provider.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ProviderTls {
    /// PEM files of additional CAs, or of the server's self-signed certificate. A replaced file is read without a restart.
    pub extra_roots: Vec<PathBuf>,
    /// Trust only `extra_roots`, not the system's CAs.
    pub only_extra_roots: bool,
    /// PEM file of the client certificate and then its intermediates, for mTLS. A renewed one is read without a restart.
    pub cert: Option<PathBuf>,
    /// PEM file of the client certificate's private key. In a mesh, both files must be in the `control.allowed_files` of the edges.
    pub key: Option<PathBuf>,
}

impl ProviderTls {
    /// The client certificate, if there is one.
    #[must_use]
    pub fn certificate(&self) -> Option<CertificateFiles> {
        Some(CertificateFiles { cert: self.cert.clone()?, key: self.key.clone()? })
    }
}

impl Validator<'_> {
    /// Without the files that this process may not read. A control node has none, and connects to no provider.
    pub(super) fn provider_tls(&mut self, slug: &str, raw: &ProviderTls, base_url: &str, place: Place<'_>) -> ProviderTls {
        let mut extra_roots = Vec::new();
        for (index, path) in raw.extra_roots.iter().enumerate() {
            let place = place.get("extra_roots").item(index);
            let Some(path) = self.ca_file(path, place) else { continue };
            self.file_exists(&path, place);
            // A check may run where the file is not. For an edge with its own file, that was an error.
            if path.is_file() || !matches!(self.files, Files::Any) {
                extra_roots.push(path);
            }
        }
        if raw.only_extra_roots && raw.extra_roots.is_empty() {
            self.error(place, "no CA would be trusted", "list PEM files under `extra_roots`");
        }
        if raw.cert.is_some() != raw.key.is_some() {
            self.error(place, "a client certificate needs both `cert` and `key`", "they may name the same file");
        }
        if raw.cert.is_some() && base_url.starts_with("http://") {
            self.error(place.get("cert"), "plain HTTP has no client certificate", "use `https://` in `base_url`");
        }

        let files = raw.certificate().filter(|files| self.is_usable_certificate(slug, files, place));
        let (cert, key) = files.map(|files| (files.cert, files.key)).unzip();
        let is_only_checked = matches!(self.files, Files::Unread | Files::Any) && extra_roots.is_empty();
        ProviderTls { extra_roots, only_extra_roots: raw.only_extra_roots && !is_only_checked, cert, key }
    }

    fn is_usable_certificate(&mut self, slug: &str, files: &CertificateFiles, place: Place<'_>) -> bool {
        let problem = match self.files {
            Files::Unread => return false,
            Files::Any if !files.cert.is_file() || !files.key.is_file() => {
                self.file_exists(&files.cert, place.get("cert"));
                self.file_exists(&files.key, place.get("key"));
                return false;
            }
            Files::Any | Files::Allowed(_) => {
                let denied = [&files.cert, &files.key].into_iter().find_map(|path| self.why_not_certificate(path));
                denied.or_else(|| ClientCertificate::open(files.clone()).err().map(|error| error.to_string()))
            }
        };
        let Some(reason) = problem else { return true };
        if matches!(self.files, Files::Any) {
            self.error(place.get("cert"), reason, "name the PEM files of a certificate and of its own key");
        } else {
            // A file differs from edge to edge, so the control plane could not reject the revision.
            self.disabled.push(Disabled { provider: slug.to_owned(), credential: CERTIFICATE.to_owned(), reason });
        }
        false
    }
}

/// What stands for the client certificate among disabled credentials.
pub(crate) const CERTIFICATE: &str = "tls.cert";
