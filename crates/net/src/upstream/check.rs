//! Checks whether a connection to a provider's host can be opened, and which hop fails if not. No request is sent.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::pin::pin;
use std::time::Duration;

use tidegate_runtime::Tasks;
use tidegate_runtime::tls::ClientCertificate;
use tokio::net::lookup_host;
use tokio::time::timeout;

use super::connect::{connect, resolve};
use super::origin::Origin;

/// What a check has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checked {
    Reached,
    /// The host or the way to it has failed.
    Unreached,
    /// The proxy does not listen, or denies access.
    ProxyFailed,
    /// The resolver responds for no name.
    ResolverFailed,
    /// This machine lacked the means.
    Untried,
}

/// Takes 4 s at most.
pub async fn check(origin: &Origin, tasks: &Tasks) -> Checked {
    let mut connecting = pin!(async {
        match timeout(2 * HALF, connect(origin, tasks)).await {
            Ok(Ok(_)) => Checked::Reached,
            Ok(Err(error)) if ClientCertificate::is_rejection(&error) => Checked::Reached,
            Ok(Err(error)) if error.shortage.is_some() => Checked::Untried,
            Ok(Err(_)) | Err(_) => Checked::Unreached,
        }
    });
    // Our own hop is examined while a slow connection goes on.
    let (checked, own_fault) = match timeout(HALF, &mut connecting).await {
        Ok(Checked::Unreached) => (Checked::Unreached, own_fault(origin).await),
        Ok(checked) => (checked, None),
        Err(_) => tokio::join!(connecting, own_fault(origin)),
    };
    own_fault.filter(|_| checked == Checked::Unreached).unwrap_or(checked)
}

async fn own_fault(origin: &Origin) -> Option<Checked> {
    if let Some(proxy) = &origin.proxy {
        let target = format!("{}:{}", origin.uri_authority.host(), origin.port);
        let (listens, tunnel) = tokio::join!(timeout(HALF, proxy.is_listening()), timeout(HALF, proxy.connect(&target)));
        // Any other response may be the proxy's report of the host.
        let is_denied = matches!(tunnel, Ok(Err(error)) if error.kind() == ErrorKind::PermissionDenied);
        return (listens != Ok(true) || is_denied).then_some(Checked::ProxyFailed);
    }
    if origin.host.parse::<IpAddr>().is_ok() {
        return None;
    }
    // The vendor's name servers may be at fault. A resolver that works says that a name which cannot exist does not.
    let (own, invalid) = tokio::join!(timeout(HALF, resolve(origin)), timeout(HALF, lookup_host((INVALID_NAME, 0))));
    let is_temporary = |error: std::io::Error| TEMPORARY.iter().any(|words| error.to_string().contains(words));
    let has_failed = invalid.map_or(true, |found| found.err().is_some_and(is_temporary));
    (has_failed && !matches!(own, Ok(Ok(_)))).then_some(Checked::ResolverFailed)
}

const HALF: Duration = Duration::from_secs(2);
/// Reserved by RFC 2606.
const INVALID_NAME: &str = "tidegate.invalid.";
/// `EAI_AGAIN` in the words of glibc and musl. The standard library does not give its code.
const TEMPORARY: [&str; 2] = ["Temporary failure", "Try again"];
