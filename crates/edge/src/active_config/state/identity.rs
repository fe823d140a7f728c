//! The identity of a provider, with the way to its token endpoint.

use std::sync::Arc;
use std::time::Duration;

use http::{Method, StatusCode, Uri};
use tidegate_cloud::{Identity, TokenEndpoint};
use tidegate_runtime::Tasks;

use super::Provider;
use crate::config::ProviderConfig;
use crate::net::upstream::{ConnectionPool, Origin, Outgoing, SegmentBody};

/// The identity, and the origin of its token endpoint if it has one.
type Compiled = (Option<Arc<Identity>>, Option<Arc<Origin>>);

/// That of `previous` stays with its token, if neither it nor the way to its endpoint has changed.
pub(super) fn of(config: &ProviderConfig, previous: Option<&Provider>) -> Result<Compiled, String> {
    let Some(wanted) = &config.identity else { return Ok((None, None)) };
    let slug = &config.info.slug;
    let unchanged = previous.and_then(|previous| previous.identity.clone()).filter(|known| known.config() == wanted);
    let Some(endpoint) = &config.token_endpoint else {
        return Ok((unchanged.or_else(|| Some(Arc::new(Identity::new(slug, wanted.clone())))), None));
    };

    let known_origin = previous.and_then(|previous| previous.token_origin.as_ref());
    let origin = Origin::of(endpoint, known_origin).map_err(|error| format!("identity: {error}"))?;
    if unchanged.is_some() && known_origin.is_some_and(|known| Arc::ptr_eq(known, &origin)) {
        return Ok((unchanged, Some(origin)));
    }
    let url = endpoint.info.base_url.parse::<Uri>().ok();
    let uri: Uri = url.and_then(|url| url.path().parse().ok()).ok_or("identity: `token_url` is not a URL")?;
    let own = Arc::clone(&origin);
    let endpoint = TokenEndpoint::new(origin.host.clone(), move |headers, body| {
        let body = SegmentBody::new([body].into_iter().collect());
        Box::pin(post(Arc::clone(&own), Outgoing { method: Method::POST, uri: uri.clone(), body, headers }))
    });
    Ok((Some(Arc::new(Identity::with_endpoint(slug, wanted.clone(), endpoint))), Some(origin)))
}

/// Over a new connection: a pool sends a request again if a kept one has closed, and an identity token may be used only once.
async fn post(origin: Arc<Origin>, outgoing: Outgoing) -> Result<(StatusCode, Vec<u8>), String> {
    let host = &origin.host;
    let exchange = async {
        let pool = ConnectionPool::new(Tasks::new());
        let (head, mut body) = pool.send(&origin, &outgoing).await.map_err(|error| format!("token request to {host}: {error}"))?;
        let mut bytes = Vec::new();
        while let Some(chunk) = body.data().await {
            bytes.extend_from_slice(&chunk.map_err(|error| format!("the response of {host} was cut off: {error}"))?);
            if bytes.len() > MAX_RESPONSE {
                return Err(format!("the response of {host} has more than {MAX_RESPONSE} bytes"));
            }
        }
        Ok((head.status, bytes))
    };
    tokio::time::timeout(TIMEOUT, exchange).await.map_err(|_| format!("{host} did not respond within {} s", TIMEOUT.as_secs()))?
}

/// As for the token services of the clouds.
const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RESPONSE: usize = 1 << 20;
