//! Verifies peers by the certificates in files that the configuration names, and follows those files when they are replaced.
//!
//! The files are looked at in a handshake, at most once a second, so a client needs no task for it. Open connections are not verified again.
//! For resumed sessions, see `resumption`.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use super::{TlsError, material, provider};

/// The certificates of some PEM files, beside other CAs.
#[derive(Debug)]
pub(super) struct TrustedFiles {
    paths: Vec<PathBuf>,
    others: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    trusted: Arc<Trusted>,
    versions: Vec<Option<Version>>,
    checked_at: Instant,
    has_lost_certificate: bool,
}

/// A file's time of modification and length.
type Version = (SystemTime, u64);

#[derive(Debug)]
struct Trusted {
    roots: Arc<RootCertStore>,
    named: Vec<Named>,
    /// The names of the CAs, which tell a client which of its certificates to send. rustls borrows them for as long as the verifier lives.
    subjects: std::sync::OnceLock<&'static [DistinguishedName]>,
}

#[derive(Debug)]
struct Named {
    certificate: CertificateDer<'static>,
    validity: std::ops::RangeInclusive<u64>,
}

impl TrustedFiles {
    pub(super) fn open(paths: Vec<PathBuf>, others: Arc<RootCertStore>) -> Result<Arc<Self>, TlsError> {
        let versions = versions(&paths);
        let trusted = Arc::new(Trusted::read(&paths, &others)?);
        let state = Mutex::new(State { trusted, versions, checked_at: Instant::now(), has_lost_certificate: false });
        Ok(Arc::new(Self { paths, others, algorithms: provider().signature_verification_algorithms, state }))
    }

    /// Whether a certificate has left the files since they were opened.
    pub(super) fn has_lost_certificate(&self) -> bool {
        drop(self.current());
        self.state.lock().has_lost_certificate
    }

    fn current(&self) -> Arc<Trusted> {
        let mut state = self.state.lock();
        if state.checked_at.elapsed() < CHECK_INTERVAL {
            return Arc::clone(&state.trusted);
        }
        state.checked_at = Instant::now();
        let versions = versions(&self.paths);
        if versions != state.versions {
            state.versions = versions;
            match Trusted::read(&self.paths, &self.others) {
                Ok(trusted) => {
                    tracing::info!(paths = ?self.paths, "the replaced CA file is in use");
                    state.has_lost_certificate |= !trusted.includes(&state.trusted);
                    state.trusted = Arc::new(trusted);
                }
                Err(error) => tracing::error!(%error, "cannot read the replaced CA file; its previous certificates stay in use"),
            }
        }
        Arc::clone(&state.trusted)
    }
}

impl Trusted {
    fn read(paths: &[PathBuf], others: &RootCertStore) -> Result<Self, TlsError> {
        let mut roots = others.clone();
        let mut named = Vec::new();
        for path in paths {
            for certificate in material::read_certificates(path)? {
                roots.add(certificate.clone()).map_err(|error| material::content(path, error))?;
                // A CA whose names do not parse still signs.
                let facts = material::leaf_facts(path, &certificate).ok();
                named.extend(facts.map(|facts| Named { certificate, validity: facts.not_before..=facts.not_after }));
            }
        }
        Ok(Self { roots: Arc::new(roots), named, subjects: std::sync::OnceLock::new() })
    }

    fn includes(&self, earlier: &Self) -> bool {
        let is_named = |old: &Named| self.named.iter().any(|named| named.certificate == old.certificate);
        earlier.roots.roots.iter().all(|root| self.roots.roots.contains(root)) && earlier.named.iter().all(is_named)
    }
}

impl ServerCertVerifier for TrustedFiles {
    /// A certificate that is in a file needs no issuer. `openssl req -x509` marks its result as a CA, which a chain may not end with.
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let trusted = self.current();
        let parsed = ParsedCertificate::try_from(leaf)?;
        match trusted.named.iter().find(|named| named.certificate == *leaf) {
            Some(named) if now.as_secs() < *named.validity.start() => return Err(CertificateError::NotValidYet.into()),
            Some(named) if now.as_secs() > *named.validity.end() => return Err(CertificateError::Expired.into()),
            Some(_) => {}
            None => verify_server_cert_signed_by_trust_anchor(&parsed, &trusted.roots, intermediates, now, self.algorithms.all)?,
        }
        verify_server_name(&parsed, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(&self, message: &[u8], leaf: &CertificateDer<'_>, signed: &DigitallySignedStruct) -> Verified {
        verify_tls12_signature(message, leaf, signed, &self.algorithms)
    }

    fn verify_tls13_signature(&self, message: &[u8], leaf: &CertificateDer<'_>, signed: &DigitallySignedStruct) -> Verified {
        verify_tls13_signature(message, leaf, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for TrustedFiles {
    /// Leaks a few hundred bytes for each replacement of the file.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        let trusted = self.current();
        trusted.subjects.get_or_init(|| trusted.roots.subjects().leak())
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&self.current().roots), provider()).build();
        verifier.map_err(|error| Error::General(error.to_string()))?.verify_client_cert(leaf, intermediates, now)
    }

    fn verify_tls12_signature(&self, message: &[u8], leaf: &CertificateDer<'_>, signed: &DigitallySignedStruct) -> Verified {
        verify_tls12_signature(message, leaf, signed, &self.algorithms)
    }

    fn verify_tls13_signature(&self, message: &[u8], leaf: &CertificateDer<'_>, signed: &DigitallySignedStruct) -> Verified {
        verify_tls13_signature(message, leaf, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

type Verified = Result<HandshakeSignatureValid, Error>;

fn versions(paths: &[PathBuf]) -> Vec<Option<Version>> {
    let version = |path| fs::metadata(path).and_then(|about| Ok((about.modified()?, about.len()))).ok();
    paths.iter().map(version).collect()
}

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
