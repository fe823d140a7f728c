//! The console of `tidegate dev`.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, anyhow};
use secrecy::SecretString;
use tidegate_console::{Console, ConsoleConfig, PublicUrl, StartError};
use tidegate_edge::Edge;
use tidegate_runtime::{Clock, Tasks};

use crate::console::{StandaloneSource, new_session_key};

/// Starts it, and returns it with a sign-in link. Without `address`, it takes another port if the usual one is in use.
pub(super) fn start(edge: &Edge, api: SocketAddr, address: Option<SocketAddr>, tasks: &Tasks) -> anyhow::Result<(Console, String)> {
    let session_key = SecretString::from(new_session_key()?);
    let config = |listen| -> anyhow::Result<ConsoleConfig> {
        Ok(ConsoleConfig { edge_url: Some(url_of(api)?), demo: true, ..ConsoleConfig::new(listen, url_of(listen)?, session_key.clone()) })
    };
    let wanted = config(address.unwrap_or(USUAL))?;
    let source = StandaloneSource::start(edge, super::REGION, &wanted, tasks);
    let console = match Console::start(wanted, Vec::new(), source.clone()) {
        Err(StartError::Bind(error)) if address.is_none() && error.kind() == ErrorKind::AddrInUse => {
            Console::start(config(SocketAddr::new(USUAL.ip(), 0))?, Vec::new(), source)
        }
        started => started,
    };
    let console = console.context("start the console; `--console` sets its address")?;
    let link = tidegate_console::sign_in_link(console.url(), &session_key, Clock::start().unix_millis(), Duration::from_secs(24 * 3_600));
    Ok((console, link))
}

/// A listener on all addresses, as in a container, is opened through a forwarded port of this machine.
fn url_of(mut address: SocketAddr) -> anyhow::Result<PublicUrl> {
    if address.ip().is_unspecified() {
        address.set_ip(USUAL.ip());
    }
    PublicUrl::parse(&format!("http://{address}")).map_err(|problem| anyhow!("{address}: {problem}"))
}

const USUAL: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 7204);
