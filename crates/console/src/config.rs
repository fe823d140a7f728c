//! The settings of the console, and HTTP clients for the servers that they name.

use std::path::Path;
use std::time::Duration;

use tidegate_runtime::http_client::{ClientLimits, HttpClient, Transport};
use tidegate_runtime::tls::TlsError;
pub use tidegate_spec::process::console::{ClickHouseConfig, ConsoleConfig, OidcConfig, PublicUrl, SigningAlgorithm};

/// A client for servers with the scheme of `url`.
pub(crate) fn client(url: &PublicUrl, ca: Option<&Path>, timeout: Duration) -> Result<HttpClient, TlsError> {
    let transport = if url.is_https() { Transport::external(ca)? } else { Transport::Plain };
    Ok(HttpClient::new(transport, ClientLimits { timeout, max_response_bytes: 4 << 20 }))
}
