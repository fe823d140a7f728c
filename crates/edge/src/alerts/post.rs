//! Sends a notification over HTTP: to a webhook, Teams or PagerDuty.

use std::sync::Arc;

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderName, HeaderValue, Uri};
use secrecy::ExposeSecret;
use serde_json::Value;

use super::formats;
use super::notification::{Kind, Notification};
use crate::active_config::services::Service;
use crate::net::upstream::ConnectionPool;
use crate::provider_client::ProviderClient;

/// A receiver at one moment. No error has a secret.
pub(super) struct Post<'a> {
    pub(super) pool: &'a Arc<ConnectionPool>,
    pub(super) service: &'a Service,
    /// Unix seconds.
    pub(super) now: u64,
}

impl Post<'_> {
    /// Signed as Standard Webhooks specifies.
    pub(super) async fn to_webhook(&self, notification: &Notification) -> Result<(), String> {
        let body = formats::webhook(notification);
        let id = &notification.id;
        let mut headers = vec![("webhook-id", id.clone()), ("webhook-timestamp", self.now.to_string())];
        if let Some(secret) = self.secret("signing") {
            headers.push(("webhook-signature", signature(secret, &format!("{id}.{}.{body}", self.now))));
        }
        self.send(self.secret("path"), headers, &body).await
    }

    pub(super) async fn to_teams(&self, notification: &Notification) -> Result<(), String> {
        self.send(self.service.secret(), Vec::new(), &formats::teams(notification)).await
    }

    pub(super) async fn to_pagerduty(&self, notification: &Notification, incident: &str, region: &str) -> Result<(), String> {
        let routing_key = self.service.secret().ok_or("it has no integration key")?;
        self.send(None, Vec::new(), &formats::pagerduty(notification, incident, routing_key, region)).await?;
        if notification.kind == Kind::Test {
            self.send(None, Vec::new(), &formats::pagerduty_resolve(incident, routing_key)).await?;
        }
        Ok(())
    }

    async fn send(&self, secret_path: Option<&str>, headers: Vec<(&'static str, String)>, body: &Value) -> Result<(), String> {
        let mut http_client = ProviderClient::of_service(self.pool, self.service, self.now)?;
        for (name, value) in headers {
            http_client.headers.extend(HeaderValue::try_from(value).map(|value| (HeaderName::from_static(name), value)));
        }
        let origin = &self.service.provider.origin;
        let path = path_of(&origin.host, &origin.base_path, secret_path)?;
        let sent = http_client.send(origin, &path, Some(body.to_string().into())).await;
        let (head, _) = sent.map_err(|error| if secret_path.is_some() { error.replace(&path, "the webhook") } else { error })?;
        if head.status.is_success() { Ok(()) } else { Err(format!("it responds with {}", head.status)) }
    }

    fn secret(&self, name: &str) -> Option<&str> {
        let credentials = &self.service.config.provider.credentials;
        Some(credentials.iter().find(|credential| credential.name == name)?.secret.as_ref()?.expose_secret())
    }
}

/// `secret` is the end of the URL, or all of it. It cannot choose the host.
fn path_of(host: &str, base_path: &str, secret: Option<&str>) -> Result<String, String> {
    let Some(secret) = secret else { return Ok(format!("/{}", base_path.trim_start_matches('/'))) };
    if !secret.starts_with("https://") && !secret.starts_with("http://") {
        return Ok(format!("{base_path}/{}", secret.trim_start_matches('/')));
    }
    let url: Uri = secret.parse().map_err(|_| "its credential is not a URL")?;
    match url.path_and_query() {
        Some(path) if url.host().is_some_and(|own| own.eq_ignore_ascii_case(host)) => Ok(path.to_string()),
        _ => Err("the URL in its credential has another host than `base_url`".to_owned()),
    }
}

fn signature(secret: &str, content: &str) -> String {
    let key = secret.strip_prefix("whsec_").and_then(|encoded| STANDARD.decode(encoded).ok()).unwrap_or_else(|| secret.into());
    format!("v1,{}", STANDARD.encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), content.as_bytes())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_url_is_used_only_at_the_configured_host() {
        let path = |secret| path_of("hooks.example.org", "/services", Some(secret));
        assert_eq!(path("T0/B0").unwrap(), "/services/T0/B0");
        assert_eq!(path("https://hooks.example.org:443/flow?sp=%2Frun&sig=s").unwrap(), "/flow?sp=%2Frun&sig=s");
        assert!(!path("https://other.example.org/flow?sig=secret").unwrap_err().contains("secret"));
    }
}
