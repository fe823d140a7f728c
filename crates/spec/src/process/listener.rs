//! The ports of a process.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use smart_default::SmartDefault;
use tidegate_runtime::client_address::{AddressRange, ClientAddresses};
use tidegate_runtime::ops::OpsAddress;

use super::logging::Log;
use crate::document::Place;
use crate::validator::Validator;
use crate::value::{Address, As};

/// One address that clients connect to.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Listener")]
pub struct ListenerConfig {
    /// Label of the listener in metrics and logs. Default: `https` with `tls`, else `http`; a number is added when taken.
    #[serde(default)]
    pub name: String,
    /// Address and port, such as `0.0.0.0:8443` or `[::]:8443`. Port 0 picks a free one.
    #[serde(with = "As::<Address>")]
    pub address: SocketAddr,
    /// Serve TLS. Default: plain HTTP.
    pub tls: Option<ListenerTls>,
    /// Connections from `trusted_proxies` begin with a PROXY protocol header, version 1 or 2, which names the client. Others connect as usual.
    #[serde(default)]
    pub proxy_protocol: bool,
}

impl ListenerConfig {
    /// A listener with every other setting at its default.
    #[must_use]
    pub fn new(name: &str, address: SocketAddr, tls: Option<ListenerTls>) -> Self {
        Self { name: name.to_owned(), address, tls, proxy_protocol: false }
    }
}

/// TLS of a listener. HTTP/2 and HTTP/1.1 are both offered.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListenerTls {
    /// Certificates, selected by SNI. The first is the default.
    pub certificates: Vec<CertificateFiles>,
    /// PEM file of client CAs. If set, clients must present a certificate from one of them (mTLS).
    pub client_ca: Option<PathBuf>,
    /// Offer TLS 1.2 besides 1.3.
    #[serde(default)]
    pub tls12: bool,
    /// Interval for checking the certificate files. Changes are reloaded without a restart.
    #[serde(default = "default_reload_every")]
    pub reload_every: Duration,
}

/// A certificate chain and its private key.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Certificate")]
pub struct CertificateFiles {
    /// PEM file of the chain, leaf first.
    pub cert: PathBuf,
    /// PEM file of the leaf's private key.
    pub key: PathBuf,
}

/// The operations port: metrics, probes and reports.
#[derive(Debug, Clone, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Operations {
    /// Enable the operations port.
    #[default(true)]
    pub enabled: bool,
    /// Address and port. Do not expose it to clients: it has no authentication. If it is not set and the default is in use, the next free port is
    /// taken, with a warning.
    #[serde(with = "As::<Address>")]
    #[default(OpsAddress::DEFAULT)]
    pub address: SocketAddr,
}

impl Operations {
    /// The address to bind, unless the port is off.
    pub(crate) fn bound(&self) -> Option<SocketAddr> {
        self.enabled.then_some(self.address)
    }

    /// The same, and whether the section at `place` sets it.
    pub(crate) fn resolve(&self, place: Place<'_>) -> Option<OpsAddress> {
        self.bound().map(|address| if place.is_set("address") { OpsAddress::Set(address) } else { OpsAddress::Default })
    }
}

impl Validator<'_> {
    pub(crate) fn listeners(&mut self, raw: &[ListenerConfig], clients: &ClientAddresses, place: Place<'_>) -> Vec<ListenerConfig> {
        if raw.is_empty() {
            return vec![ListenerConfig::new("http", DEFAULT_LISTENER, None)];
        }
        let mut names: HashSet<String> = raw.iter().map(|listener| listener.name.clone()).collect();
        let mut configs: Vec<ListenerConfig> = Vec::with_capacity(raw.len());
        for (index, listener) in raw.iter().enumerate() {
            let place = place.item(index);
            let name = match listener.name.as_str() {
                "" => free_name(if listener.tls.is_some() { "https" } else { "http" }, &mut names),
                name => {
                    if configs.iter().any(|other| other.name == name) {
                        self.error(place.get("name"), format!("a second listener named `{name}`"), "names are labels of metrics");
                    }
                    name.to_owned()
                }
            };
            let address = listener.address;
            if configs.iter().any(|other| same_port(other.address, address)) {
                self.error(place.get("address"), format!("{address} is taken by another listener"), "give one of them another port");
            }
            if let Some(tls) = &listener.tls {
                self.listener_tls(tls, place.get("tls"));
            }
            self.proxy_protocol(listener.proxy_protocol, clients, place);
            configs.push(ListenerConfig { name, ..listener.clone() });
        }
        configs
    }

    pub(crate) fn client_addresses(&mut self, trusted_proxies: &[AddressRange], log: &Log, root: Place<'_>) -> ClientAddresses {
        if let Some(index) = trusted_proxies.iter().position(AddressRange::is_everything) {
            let message = "every client can choose its own address, and so pass `allowed_addresses`";
            self.warning(root.get("trusted_proxies").item(index), message, "list only the addresses of your proxies");
        }
        ClientAddresses { trusted_proxies: trusted_proxies.into(), are_recorded: log.client_addresses }
    }

    /// `place` is the section that has the setting.
    pub(crate) fn proxy_protocol(&mut self, is_on: bool, clients: &ClientAddresses, place: Place<'_>) {
        if is_on && clients.trusted_proxies.is_empty() {
            let help = "list the addresses of your load balancer in `trusted_proxies`";
            self.error(place.get("proxy_protocol"), "no peer may send the PROXY protocol header", help);
        }
    }

    fn listener_tls(&mut self, raw: &ListenerTls, place: Place<'_>) {
        if raw.certificates.is_empty() {
            self.error(place.get("certificates"), "TLS without a certificate", "add `{cert: chain.pem, key: key.pem}`");
        }
        for (index, certificate) in raw.certificates.iter().enumerate() {
            let place = place.get("certificates").item(index);
            self.file_exists(&certificate.cert, place.get("cert"));
            self.file_exists(&certificate.key, place.get("key"));
        }
        self.optional_file(raw.client_ca.as_deref(), place.get("client_ca"));
        if raw.reload_every.is_zero() {
            self.error(place.get("reload_every"), "looking at files without a pause", "use `30s`");
        }
    }
}

/// Whether both want the same port of the same address, or of all addresses. Port 0 means a different free port each time.
pub(crate) fn same_port(a: SocketAddr, b: SocketAddr) -> bool {
    a.port() != 0
        && a.port() == b.port()
        && (a.ip() == b.ip() || a.is_ipv4() == b.is_ipv4() && (a.ip().is_unspecified() || b.ip().is_unspecified()))
}

fn free_name(base: &str, taken: &mut HashSet<String>) -> String {
    let mut name = base.to_owned();
    let mut number = 2;
    while !taken.insert(name.clone()) {
        name = format!("{base}-{number}");
        number += 1;
    }
    name
}

fn default_reload_every() -> Duration {
    Duration::from_secs(30)
}

/// Where an edge listens when the file does not say.
const DEFAULT_LISTENER: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 8080);
