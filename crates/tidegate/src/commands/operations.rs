//! Queries the operations port of a running process.

use std::time::Duration;

use anyhow::{Context, bail};
use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{Request, StatusCode};
use secrecy::{ExposeSecret, SecretString};
use tidegate_runtime::http_client::{ClientLimits, Transport};

use crate::admin_client::{LOCAL_EDGE, LocalGateway};
use crate::blocking_client::{BlockingClient, is_connect_error};
use crate::data_dir::{DataDir, LocalServer, ServerState};

/// The operations port of the gateway on this machine, or else the default one.
pub(super) fn local(gateway: &LocalGateway) -> anyhow::Result<String> {
    Ok(gateway.find(LOCAL_EDGE)?.and_then(|server| server.addresses.operations).unwrap_or_else(|| LOCAL_EDGE.to_owned()))
}

/// Returns the status and body of `GET path` at the operations port `url`. If that is the local `gateway`'s, it gets its admin token.
pub(super) fn get(gateway: &LocalGateway, url: &str, path: &str) -> anyhow::Result<(StatusCode, String)> {
    get_with_token(gateway, None, url, path)
}

/// The same for a route that needs a role. `token` may be meant for a control node, so it is sent only if the edge asks for one.
pub(super) fn report(gateway: &LocalGateway, token: Option<&SecretString>, url: &str, path: &str) -> anyhow::Result<(StatusCode, String)> {
    let mut response = get(gateway, url, path)?;
    if response.0 == StatusCode::UNAUTHORIZED && token.is_some() {
        response = get_with_token(gateway, token, url, path)?;
    }
    if response.0 == StatusCode::UNAUTHORIZED {
        bail!("the edge at {url} needs a token: set TIDEGATE_TOKEN to one of its `admin.tokens`");
    }
    Ok(response)
}

pub(super) fn get_with_token(
    gateway: &LocalGateway,
    token: Option<&SecretString>,
    url: &str,
    path: &str,
) -> anyhow::Result<(StatusCode, String)> {
    if !url.parse::<http::Uri>().is_ok_and(|uri| uri.scheme_str() == Some("http") && uri.path() == "/") {
        bail!("`{url}` is not the address of an operations port, such as http://127.0.0.1:9090");
    }
    let mut request = Request::builder();
    let is_at_url = |server: &LocalServer| server.addresses.operations.as_deref() == Some(url.trim_end_matches('/'));
    let named = gateway.data_dir.as_deref();
    let server = DataDir::find_server(named)
        .ok()
        .and_then(ServerState::running)
        .filter(is_at_url)
        .or_else(|| DataDir::find_dev(named).filter(is_at_url));
    if let Some(token) = server.map(|server| server.admin_token()).transpose()?.flatten().as_ref().or(token) {
        request = request.header(AUTHORIZATION, format!("Bearer {}", token.expose_secret()));
    }
    let response = match BlockingClient::with_transport(url, Transport::Plain, LIMITS)?.send(request, path, Bytes::new()) {
        Err(error) if is_connect_error(&error) => bail!("{error}: is the edge running, and is this its operations port?"),
        other => other?,
    };
    Ok((response.status(), String::from_utf8(response.into_body().into()).context("the response is not text")?))
}

/// A local edge responds in milliseconds; a forwarded port may take longer. Routing decisions over thousands of endpoints, and a year of usage
/// grouped by every facet, stay below the size.
const LIMITS: ClientLimits = ClientLimits { timeout: Duration::from_secs(10), max_response_bytes: 256 << 20 };
