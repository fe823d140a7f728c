//! The TLS client configuration: the CAs trusted for upstreams, and our client certificate.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::client::{ClientSessionMemoryCache, Resumption};
use rustls::{ClientConfig, RootCertStore};

use super::resumption::WhileTrusted;
use super::trust::TrustedFiles;
use super::{ALPN_H2, ALPN_HTTP1, ClientCertificate, TlsError, provider};

/// How to be a TLS client.
#[derive(Debug, Clone)]
pub struct ClientTlsOptions {
    /// PEM files with further CAs, or with the certificate of the server itself. They are read again when they change.
    pub extra_roots: Vec<PathBuf>,
    /// Whether the system's authorities are trusted beside `extra_roots`.
    pub trusted: TrustedRoots,
    /// The certificate we present when asked.
    pub identity: Option<Arc<ClientCertificate>>,
    /// Application protocols, most wanted first.
    pub alpn: Vec<Vec<u8>>,
}

impl Default for ClientTlsOptions {
    fn default() -> Self {
        Self {
            extra_roots: Vec::new(),
            trusted: TrustedRoots::SystemAndExtra,
            identity: None,
            alpn: vec![ALPN_H2.to_vec(), ALPN_HTTP1.to_vec()],
        }
    }
}

/// Which authorities count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TrustedRoots {
    /// Those of the operating system and the extra ones.
    SystemAndExtra,
    /// Only the extra ones.
    OnlyExtra,
}

/// The authorities of the operating system, read once: there are some 140 of them, and every provider wants them.
#[derive(Debug, Clone)]
pub struct SystemRoots {
    store: Arc<RootCertStore>,
}

impl SystemRoots {
    /// Reads them. Files that do not parse are skipped, as every TLS library does, and a log line says how many.
    pub fn load() -> Self {
        let found = rustls_native_certs::load_native_certs();
        for error in &found.errors {
            tracing::warn!(%error, "cannot read the system's certificate authorities");
        }
        let mut store = RootCertStore::empty();
        let (_, skipped) = store.add_parsable_certificates(found.certs);
        if skipped > 0 {
            tracing::debug!(skipped, "certificate authorities of the system that do not parse");
        }
        Self { store: Arc::new(store) }
    }

    /// None at all, where nothing outside is ever called.
    pub fn none() -> Self {
        Self { store: Arc::new(RootCertStore::empty()) }
    }

    /// How many authorities there are.
    pub fn len(&self) -> usize {
        self.store.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.store.is_empty()
    }
}

/// The configuration of connections to one upstream. Sessions are resumed within it, so make one per upstream and keep it.
pub fn client_config(options: &ClientTlsOptions, system: &SystemRoots) -> Result<Arc<ClientConfig>, TlsError> {
    let roots = match options.trusted {
        TrustedRoots::SystemAndExtra => Arc::clone(&system.store),
        TrustedRoots::OnlyExtra => Arc::new(RootCertStore::empty()),
    };
    let builder = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13, &rustls::version::TLS12])
        .map_err(|error| TlsError::Config(error.to_string()))?;
    let trust = match options.extra_roots.as_slice() {
        [] if roots.is_empty() => return Err(TlsError::NoRoots),
        [] => None,
        files => Some(TrustedFiles::open(files.to_vec(), Arc::clone(&roots))?),
    };
    let builder = match &trust {
        Some(trust) => builder.dangerous().with_custom_certificate_verifier(Arc::clone(trust) as _),
        None => builder.with_root_certificates(roots),
    };
    let mut config = match &options.identity {
        None => builder.with_no_client_auth(),
        Some(certificate) => builder.with_client_cert_resolver(Arc::clone(certificate) as _),
    };
    config.alpn_protocols.clone_from(&options.alpn);
    if options.identity.is_some() {
        // A resumed session would keep the certificate of its first handshake after a renewal.
        config.resumption = Resumption::disabled();
    } else if let Some(trust) = &trust {
        config.resumption = Resumption::store(WhileTrusted::new(ClientSessionMemoryCache::new(SESSIONS), trust));
    }
    Ok(Arc::new(config))
}

/// As many as rustls keeps by default.
const SESSIONS: usize = 256;
