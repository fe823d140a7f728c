//! The console of a server: its URL, and the certificate that it shares with the API.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use anyhow::{Context, anyhow, bail};
use tidegate_admin::Token;
use tidegate_config::server::DERIVED_URL;
use tidegate_console::{Console, ConsoleConfig, PublicUrl, Source, StartError};
use tidegate_edge::config::{ListenerConfig, ListenerTls};
use tidegate_runtime::tls::{self, CertificateFiles, CertificateStore, Reloader, ServerTlsOptions, TlsVersion};
use tidegate_runtime::{Clock, Tasks};

/// The console's settings, completed from the API's first listener.
pub(super) struct ConsolePlan {
    pub(super) config: ConsoleConfig,
    tls: Option<ListenerTls>,
    /// The scheme and host of the API's URL.
    api_origin: String,
    /// The same for the console, unless its URL is configured.
    origin: Option<String>,
}

impl ConsolePlan {
    /// The console uses the API's certificate, unless it stays on loopback while the API does not: the certificate's name would not reach it.
    pub(super) fn new(config: ConsoleConfig, api: &ListenerConfig) -> Self {
        let is_derived = config.url.to_string() == DERIVED_URL;
        let is_beside_api = !config.listen.ip().is_loopback() || api.address.ip().is_loopback();
        let tls = api.tls.clone().filter(|_| is_beside_api && config.url.is_https());
        if api.tls.is_some() && tls.is_none() && !config.listen.ip().is_loopback() {
            tracing::warn!(url = %config.url, listen = %config.listen, "the console has no TLS, although the API has: its URL is not `https`");
        }
        let api_origin = match &api.tls {
            Some(tls) => {
                let named = config.edge_url.as_ref().map(|url| url.host().to_owned()).or_else(|| name_in_certificate(tls));
                format!("https://{}", named.unwrap_or_else(|| host_of(api.address.ip())))
            }
            None => format!("http://{}", host_of(api.address.ip())),
        };
        let origin = if tls.is_some() { api_origin.clone() } else { format!("http://{}", host_of(config.listen.ip())) };
        Self { config, tls, api_origin, origin: is_derived.then_some(origin) }
    }

    /// Fails if sign-in links and cookies would cross the network unencrypted. A configured URL was checked with its file.
    pub(super) fn require_confidential(&self) -> anyhow::Result<()> {
        match &self.origin {
            Some(origin) if !url(origin, self.config.listen.port())?.is_confidential() => bail!(
                "sign-in to the console at {} would be plain HTTP; give --tls-cert and --tls-key, or the --console-url of a proxy with TLS",
                self.config.listen
            ),
            _ => Ok(()),
        }
    }

    /// Where clients reach the API, which listens on `port`.
    pub(super) fn api_url(&self, port: u16) -> anyhow::Result<PublicUrl> {
        self.config.edge_url.clone().map_or_else(|| url(&self.api_origin, port), Ok)
    }

    /// Unless `is_fixed` or a URL is configured, it takes a free port if the default is in use. The reloader's task ends with `tasks`.
    pub(super) fn start(
        &self,
        api: PublicUrl,
        is_fixed: bool,
        tokens: Vec<Token>,
        source: Arc<dyn Source>,
        tasks: &Tasks,
    ) -> anyhow::Result<(Console, Option<Reloader>)> {
        let mut server_tls = None;
        let mut reloader = None;
        if let Some(ListenerTls { certificates, tls12, reload_every, .. }) = &self.tls {
            let clock = Clock::start();
            let files = certificates.iter().map(|files| CertificateFiles { cert: files.cert.clone(), key: files.key.clone() });
            let store = CertificateStore::load(files.collect(), clock.unix_seconds()).context("load the console's certificate")?;
            let min_version = if *tls12 { TlsVersion::Tls12 } else { TlsVersion::Tls13 };
            server_tls = Some(tls::server_config(&store, &ServerTlsOptions { min_version, ..ServerTlsOptions::default() })?);
            reloader.insert(Reloader::new(store, clock)).start(*reload_every, tasks);
        }
        let start = |listen: SocketAddr| {
            let url = self.origin.as_ref().map_or_else(|| Ok(self.config.url.clone()), |origin| url(origin, listen.port()))?;
            let config = ConsoleConfig { listen, url, edge_url: Some(api.clone()), ..self.config.clone() };
            anyhow::Ok(Console::start_with_tls(config, tokens.clone(), Arc::clone(&source), server_tls.clone()))
        };
        let may_move = !is_fixed && self.origin.is_some() && self.config.listen == DEFAULT_LISTEN;
        let started = match start(self.config.listen)? {
            Err(StartError::Bind(error)) if may_move && error.kind() == ErrorKind::AddrInUse => {
                tracing::warn!(address = %DEFAULT_LISTEN, "the default address of the console is in use; using a free port");
                start(SocketAddr::new(DEFAULT_LISTEN.ip(), 0))?
            }
            started => started,
        };
        Ok((started.context("start the console; `--console` sets its address")?, reloader))
    }
}

fn url(origin: &str, port: u16) -> anyhow::Result<PublicUrl> {
    PublicUrl::parse(&format!("{origin}:{port}")).map_err(|problem| anyhow!("{origin}: {problem}; give --public-url and --console-url"))
}

/// A listener on all addresses, as in a container, is opened through a forwarded port of this machine.
pub(super) fn host_of(address: IpAddr) -> String {
    match address {
        IpAddr::V4(ip) => if ip.is_unspecified() { Ipv4Addr::LOCALHOST } else { ip }.to_string(),
        IpAddr::V6(ip) => format!("[{}]", if ip.is_unspecified() { Ipv6Addr::LOCALHOST } else { ip }),
    }
}

/// The edge reports a certificate that cannot be read.
fn name_in_certificate(tls: &ListenerTls) -> Option<String> {
    let leaf = tls::describe(&tls.certificates.first()?.cert).ok()?.into_iter().next()?;
    leaf.dns.into_iter().find(|name| !name.contains('*')).or_else(|| leaf.ips.first().copied().map(host_of))
}

const DEFAULT_LISTEN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7204);
