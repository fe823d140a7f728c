//! The certificate that a client presents, which follows its files when they are renewed.
//!
//! As with CA files, they are looked at in a handshake, at most once a second, so a client needs no task for it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustls::client::ResolvesClientCert;
use rustls::sign::CertifiedKey;
use rustls::{AlertDescription, SignatureScheme};

use super::store::CertificateInfo;
use super::{CertificateFiles, TlsError, material, provider};

/// A chain and its key.
#[derive(Debug)]
pub struct ClientCertificate {
    files: CertificateFiles,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    key: Arc<CertifiedKey>,
    info: CertificateInfo,
    checked_at: Instant,
    /// Why the files could not be used when they were last looked at.
    problem: Option<String>,
}

impl ClientCertificate {
    /// Reads the files. An expired certificate is no error here: it fails at its one server, and must not keep a process from starting.
    pub fn open(files: CertificateFiles) -> Result<Arc<Self>, TlsError> {
        let state = Mutex::new(State::read(&files)?);
        Ok(Arc::new(Self { files, state }))
    }

    /// What the next handshake presents.
    pub fn info(&self) -> CertificateInfo {
        self.with_current(|state| state.info.clone())
    }

    /// Whether an error says that the server has rejected our certificate, or demands one.
    ///
    /// It goes by the text, because TLS 1.3 reports this at the first read, and HTTP/2 keeps nothing else of an I/O error.
    pub fn is_rejection(error: &(dyn std::error::Error + 'static)) -> bool {
        let texts: Vec<String> = std::iter::successors(Some(error), |error| error.source()).map(ToString::to_string).collect();
        let alerts = REJECTIONS.map(|alert| rustls::Error::AlertReceived(alert).to_string());
        texts.iter().any(|text| alerts.iter().any(|alert| text.contains(alert)))
    }

    fn with_current<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        let mut state = self.state.lock();
        if state.checked_at.elapsed() >= CHECK_INTERVAL {
            state.renew(&self.files);
        }
        read(&state)
    }
}

impl State {
    fn read(files: &CertificateFiles) -> Result<Self, TlsError> {
        let chain = material::read_certificates(&files.cert)?;
        let facts = material::leaf_facts(&files.cert, chain.first().ok_or(TlsError::NoCertificates)?)?;
        let info =
            CertificateInfo { path: files.cert.clone(), names: facts.names, not_after: facts.not_after, not_before: facts.not_before };
        Ok(Self { key: Arc::new(material::certified_key(files, chain, &provider())?), info, checked_at: Instant::now(), problem: None })
    }

    /// The two files may be replaced one after the other. The previous pair stays until they match.
    fn renew(&mut self, files: &CertificateFiles) {
        self.checked_at = Instant::now();
        if material::read_certificates(&files.cert).is_ok_and(|chain| chain == self.key.cert) {
            return;
        }
        match Self::read(files) {
            Ok(renewed) => {
                tracing::info!(path = %files.cert.display(), "the renewed client certificate is in use");
                *self = renewed;
            }
            Err(error) => {
                let problem = Some(error.to_string());
                if self.problem != problem {
                    tracing::error!(%error, "cannot read the renewed client certificate; the previous one stays in use");
                }
                self.problem = problem;
            }
        }
    }
}

impl ResolvesClientCert for ClientCertificate {
    fn resolve(&self, _issuers: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.with_current(|state| Arc::clone(&state.key)))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The alerts that are about the peer's certificate (RFC 8446, section 6.2).
const REJECTIONS: [AlertDescription; 8] = [
    AlertDescription::BadCertificate,
    AlertDescription::UnsupportedCertificate,
    AlertDescription::CertificateRevoked,
    AlertDescription::CertificateExpired,
    AlertDescription::CertificateUnknown,
    AlertDescription::UnknownCA,
    AlertDescription::AccessDenied,
    AlertDescription::CertificateRequired,
];
