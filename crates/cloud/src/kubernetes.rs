//! New tokens of this pod's service account, from the TokenRequest API.
//!
//! A projected file would not do. Anthropic accepts each token once, and the file stays the same after a restart of the container, after a lost
//! response, and for a second provider.

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::Request;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use serde_json::{Value, json};
use tidegate_runtime::http_client::Transport;
use tidegate_runtime::tls::TrustedRoots;

use crate::issuer::{json, read_file, send_over};

/// A token for `audience` that nobody has used. Like a projected one, it names this pod.
pub(crate) async fn new_token(audience: &str) -> Result<String, String> {
    request(audience).await.map_err(|cause| format!("no token of the Kubernetes service account: {cause}; {HELP}"))
}

async fn request(audience: &str) -> Result<String, String> {
    let variable = |name| std::env::var(name).map_err(|_| format!("{name} is not set, so this is no pod"));
    let host = variable("KUBERNETES_SERVICE_HOST")?;
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    let port = variable("KUBERNETES_SERVICE_PORT")?;

    let own = read_file(&format!("{MOUNT}/token")).await?;
    let claims = claims_of(&own).unwrap_or_default();
    let about = &claims["kubernetes.io"];
    let (Some(namespace), Some(account)) = (about["namespace"].as_str(), about["serviceaccount"]["name"].as_str()) else {
        return Err(format!("{MOUNT}/token names no service account"));
    };
    let mut spec = json!({ "audiences": [audience], "expirationSeconds": LIFETIME });
    if let Some(pod) = about.get("pod") {
        spec["boundObjectRef"] = json!({ "apiVersion": "v1", "kind": "Pod", "name": pod["name"], "uid": pod["uid"] });
    }

    let body = json!({ "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": spec });
    let request = Request::post(format!("https://{host}:{port}/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token"))
        .header(AUTHORIZATION, format!("Bearer {own}"))
        .header(CONTENT_TYPE, "application/json");
    let transport = Transport::tls(TrustedRoots::OnlyExtra, Some(&Path::new(MOUNT).join("ca.crt"))).map_err(|error| error.to_string())?;
    let response = json(&send_over(transport, request, body.to_string().into()).await?)?;
    response["status"]["token"].as_str().map(str::to_owned).ok_or_else(|| "the API server's response has no token".to_owned())
}

/// The signature is not checked here: the API server does that.
fn claims_of(token: &str) -> Option<Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()
}

const MOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// Seconds, as in the vendors' guides. Anthropic's token lives at most twice as long.
const LIFETIME: u64 = 3600;
const HELP: &str = "with the chart, set `edge.identityFederation: true`";
