//! The origin of a provider: scheme, host and port, with the settings of its connections.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use http::HeaderValue;
use http::uri::{Authority, Scheme, Uri};
use rustls_pki_types::ServerName;
use thiserror::Error;
use tidegate_runtime::proxy::{Proxy, ProxyVariables, simulated_for};
use tidegate_runtime::tls::{CertificateFiles, ClientCertificate, ClientTlsOptions, SystemRoots, TlsError, TrustedRoots, client_config};

use tidegate_spec::resource::{ProviderConfig, ProxyChoice, UpstreamHttp};

/// One address that connections are pooled for.
#[derive(Clone)]
pub struct Origin {
    /// Key of this origin in every pool; unique in the process.
    pub id: u32,
    /// Slug of the provider, for errors and logs.
    pub provider: String,
    /// Host name or address literal, without brackets.
    pub host: String,
    pub port: u16,
    /// `None` speaks plain TCP.
    pub tls: Option<(Arc<rustls::ClientConfig>, ServerName<'static>)>,
    /// What `tls` presents when the server asks for it.
    pub certificate: Option<Arc<ClientCertificate>>,
    /// Only with TLS.
    pub proxy: Option<Proxy>,
    /// Value of the `Host` header.
    pub authority: HeaderValue,
    /// The same as a URI part, for HTTP/2.
    pub uri_authority: Authority,
    /// Path prefix of the base URL, without a trailing slash.
    pub base_path: String,
    pub http: UpstreamHttp,
    pub(crate) allow_private: bool,
    pub connect_timeout: Duration,
    pub idle_connections: usize,
    pub idle_timeout: Duration,
    /// Microseconds that the last two direct connections took to open, newest first; 0 for none.
    connect_times: Arc<[AtomicU32; 2]>,
    identity: Identity,
}

/// What must be equal for an origin to be kept, with its connections, over a reload.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Identity {
    provider: String,
    base_url: String,
    extra_roots: Vec<std::path::PathBuf>,
    only_extra_roots: bool,
    certificate: Option<CertificateFiles>,
    proxy: ProxyChoice,
    http: UpstreamHttp,
    allow_private: bool,
    allow_plain_http: bool,
    connect_timeout: Duration,
    idle_connections: usize,
    idle_timeout: Duration,
}

/// Why a provider's address cannot be used.
#[derive(Debug, Error)]
pub enum OriginError {
    /// The base URL does not parse.
    #[error("base_url `{url}` is not a URL: {reason}")]
    Url {
        /// As configured.
        url: String,
        /// What is wrong with it.
        reason: String,
    },
    /// `http://` without permission.
    #[error("base_url `{0}` is plain http; set `allow_plain_http: true` on this provider if that is meant")]
    PlainHttp(String),
    /// The base URL holds a user name or password.
    #[error("base_url of provider `{0}` holds a user name or password; use `credentials` instead")]
    UserInfo(String),
    /// Certificates could not be read.
    #[error("TLS of provider `{provider}`: {reason}")]
    Tls {
        /// Slug of the provider.
        provider: String,
        /// What is wrong.
        reason: String,
    },
}

/// Read on first use: an edge without https providers starts without them.
static SYSTEM_ROOTS: LazyLock<SystemRoots> = LazyLock::new(SystemRoots::load);
static NEXT_ID: AtomicU32 = AtomicU32::new(0);

impl Origin {
    /// To its host, as new connections have shown it. A lost packet lengthens one measurement, so the shorter of two counts.
    pub fn round_trip(&self) -> Option<Duration> {
        let known = self.connect_times.iter().map(|time| time.load(Ordering::Relaxed)).filter(|micros| *micros > 0);
        known.min().map(|micros| Duration::from_micros(micros.into()))
    }

    pub(super) fn note_connect_time(&self, time: Duration) {
        let [newest, older] = &*self.connect_times;
        let micros = u32::try_from(time.as_micros()).unwrap_or(u32::MAX).max(1);
        older.store(newest.swap(micros, Ordering::Relaxed), Ordering::Relaxed);
    }

    /// Reads a provider's address, or keeps `previous` when nothing about it changed.
    pub fn of(provider: &ProviderConfig, previous: Option<&Arc<Origin>>) -> Result<Arc<Origin>, OriginError> {
        let identity = Identity::of(provider);
        if let Some(previous) = previous.filter(|previous| previous.identity == identity) {
            return Ok(Arc::clone(previous));
        }
        let base_url = identity.base_url.clone();
        let bad = |reason: &str| OriginError::Url { url: base_url.clone(), reason: reason.to_owned() };
        let uri: Uri = base_url.parse().map_err(|error: http::uri::InvalidUri| bad(&error.to_string()))?;
        let authority = uri.authority().ok_or_else(|| bad("it has no host"))?.clone();
        if authority.as_str().contains('@') {
            return Err(OriginError::UserInfo(provider.info.slug.to_string()));
        }
        if uri.query().is_some() {
            return Err(bad("it must not have a query"));
        }
        let secure = match uri.scheme() {
            Some(scheme) if *scheme == Scheme::HTTPS => true,
            Some(scheme) if *scheme == Scheme::HTTP => false,
            _ => return Err(bad("it must start with https:// or http://")),
        };
        if !secure && !provider.allow_plain_http {
            return Err(OriginError::PlainHttp(base_url));
        }
        let host = authority.host().trim_start_matches('[').trim_end_matches(']').to_owned();
        let port = authority.port_u16().unwrap_or(if secure { 443 } else { 80 });
        let unreadable = |error: TlsError| OriginError::Tls { provider: provider.info.slug.to_string(), reason: error.to_string() };
        let certificate = match &identity.certificate {
            Some(files) if secure => Some(ClientCertificate::open(files.clone()).map_err(unreadable)?),
            Some(_) | None => None,
        };
        let tls = if secure { Some(tls_of(provider, &host, certificate.clone())?) } else { None };
        let header = HeaderValue::from_str(authority.as_str()).map_err(|_| bad("the host holds characters that a header cannot"))?;
        let proxy = match &provider.proxy {
            _ if let Some(simulated) = uri.authority().and_then(|address| simulated_for(address.as_str())) => Some(simulated.clone()),
            ProxyChoice::Environment => ProxyVariables::of_process().proxy_for(&uri).cloned(),
            ProxyChoice::Through(proxy) if secure => Some(proxy.clone()),
            ProxyChoice::Through(_) | ProxyChoice::Direct => None,
        };
        Ok(Arc::new(Origin {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            provider: provider.info.slug.to_string(),
            host,
            port,
            tls,
            certificate,
            proxy,
            authority: header,
            uri_authority: authority,
            base_path: uri.path().trim_end_matches('/').to_owned(),
            http: provider.http,
            allow_private: provider.allow_private_addresses,
            connect_timeout: provider.connect_timeout,
            idle_connections: provider.idle_connections,
            idle_timeout: provider.idle_timeout,
            connect_times: Arc::default(),
            identity,
        }))
    }

    /// The same origin with connections of its own, to another address. The `Host` header and the TLS name stay.
    pub fn at(&self, host: String, port: u16) -> Arc<Origin> {
        Arc::new(Origin { id: NEXT_ID.fetch_add(1, Ordering::Relaxed), host, port, ..self.clone() })
    }
}

impl Identity {
    fn of(provider: &ProviderConfig) -> Self {
        Self {
            provider: provider.info.slug.to_string(),
            base_url: provider.info.base_url.to_string(),
            extra_roots: provider.tls.extra_roots.clone(),
            only_extra_roots: provider.tls.only_extra_roots,
            certificate: provider.tls.certificate(),
            proxy: provider.proxy.clone(),
            http: provider.http,
            allow_private: provider.allow_private_addresses,
            allow_plain_http: provider.allow_plain_http,
            connect_timeout: provider.connect_timeout,
            idle_connections: provider.idle_connections,
            idle_timeout: provider.idle_timeout,
        }
    }
}

fn tls_of(
    provider: &ProviderConfig,
    host: &str,
    certificate: Option<Arc<ClientCertificate>>,
) -> Result<(Arc<rustls::ClientConfig>, ServerName<'static>), OriginError> {
    let bad = |reason: String| OriginError::Tls { provider: provider.info.slug.to_string(), reason };
    let name = ServerName::try_from(host.to_owned()).map_err(|error| bad(format!("`{host}` is not a host name: {error}")))?;
    let alpn: &[&[u8]] = match provider.http {
        UpstreamHttp::Auto => &[b"h2", b"http/1.1"],
        UpstreamHttp::Http1 => &[b"http/1.1"],
        UpstreamHttp::Http2 => &[b"h2"],
    };
    let options = ClientTlsOptions {
        extra_roots: provider.tls.extra_roots.clone(),
        trusted: if provider.tls.only_extra_roots { TrustedRoots::OnlyExtra } else { TrustedRoots::SystemAndExtra },
        identity: certificate,
        alpn: alpn.iter().map(|name| name.to_vec()).collect(),
    };
    let config = client_config(&options, &SYSTEM_ROOTS).map_err(|error| bad(error.to_string()))?;
    Ok((config, name))
}
