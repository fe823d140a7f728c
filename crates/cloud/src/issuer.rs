//! Requests to the services that issue tokens, and the variables and files that they need.

use std::fmt;
use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE, USER_AGENT};
use http::{HeaderName, HeaderValue, Request, StatusCode, request};
use serde_json::Value;
use tidegate_runtime::BoxFuture;
use tidegate_runtime::http_client::{ClientLimits, HttpClient, Transport};

pub(crate) const FORM: &str = "application/x-www-form-urlencoded";

/// The way to the [`token_url`](crate::IdentityConfig::token_url) of an identity.
///
/// A provider's settings apply to it: its CAs, its proxy, its certificate and its check of addresses. So the edge makes it.
pub struct TokenEndpoint {
    host: String,
    send: Box<dyn Fn(Headers, Bytes) -> Sending + Send + Sync>,
}

type Headers = Vec<(HeaderName, HeaderValue)>;
type Sending = BoxFuture<'static, Result<(StatusCode, Vec<u8>), String>>;

impl TokenEndpoint {
    /// `send` posts a body with these headers, and limits the time and the size of the response. `host` is for messages.
    pub fn new(host: String, send: impl Fn(Headers, Bytes) -> Sending + Send + Sync + 'static) -> Self {
        Self { host, send: Box::new(send) }
    }

    /// The JSON of a successful response.
    pub(crate) async fn post(&self, mut headers: Headers, body: Bytes) -> Result<Value, String> {
        headers.push((ACCEPT, HeaderValue::from_static("application/json")));
        headers.push((USER_AGENT, HeaderValue::from_static(concat!("tidegate/", env!("CARGO_PKG_VERSION")))));
        let (status, body) = (self.send)(headers, body).await?;
        json(&successful(&self.host, status, &body)?).map_err(|problem| format!("{}: {problem}", self.host))
    }
}

impl fmt::Debug for TokenEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.host)
    }
}

/// A variable that the platform sets for a workload identity.
pub(crate) fn variable(name: &str) -> Result<String, String> {
    let value = std::env::var(name).ok().filter(|value| !value.is_empty());
    value.ok_or_else(|| format!("{name} is not set; is the workload identity configured for this pod's service account?"))
}

/// Read for each token, because the platform rotates it.
pub(crate) async fn read_file(path: &str) -> Result<String, String> {
    tokio::fs::read_to_string(path).await.map(|text| text.trim().to_owned()).map_err(|error| format!("read {path}: {error}"))
}

pub(crate) fn form(fields: &[(&str, &str)]) -> Bytes {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish().into()
}

pub(crate) async fn post_form(url: &str, fields: &[(&str, &str)]) -> Result<Value, String> {
    json(&send(Request::post(url).header(CONTENT_TYPE, FORM), form(fields)).await?)
}

pub(crate) fn json(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|_| "the response is not JSON".to_owned())
}

/// The body of a successful response. Agents on the node use plain HTTP, and so never go through a proxy.
pub(crate) async fn send(request: request::Builder, body: Bytes) -> Result<String, String> {
    static EXTERNAL: LazyLock<Result<Transport, String>> = LazyLock::new(|| Transport::external(None).map_err(|error| error.to_string()));
    let is_plain = request.uri_ref().is_some_and(|uri| uri.scheme_str() == Some("http"));
    send_over(if is_plain { Transport::Plain } else { EXTERNAL.clone()? }, request, body).await
}

pub(crate) async fn send_over(transport: Transport, request: request::Builder, body: Bytes) -> Result<String, String> {
    let request = request.body(body).map_err(|error| format!("invalid token request: {error}"))?;
    let host = request.uri().host().unwrap_or_default().to_owned();
    let response = HttpClient::new(transport, LIMITS).send(request).await.map_err(|error| error.to_string())?;
    successful(&host, response.status(), response.body())
}

fn successful(host: &str, status: StatusCode, body: &[u8]) -> Result<String, String> {
    let text = String::from_utf8_lossy(body).into_owned();
    if status.is_success() { Ok(text) } else { Err(format!("{host} responded with {status}: {}", reason(&text))) }
}

/// The text of the first XML element with this name. STS puts no markup or entities into the fields that are read.
pub(crate) fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    Some(xml.split_once(&format!("<{name}>"))?.1.split_once('<')?.0.trim())
}

/// The message of an error response, without anything long enough to be a token.
fn reason(body: &str) -> String {
    let fields = json(body).unwrap_or_default();
    let messages = [&fields["error_description"], &fields["error"]["message"], &fields["error"], &fields["message"]];
    let message = messages.into_iter().find_map(Value::as_str).or_else(|| element(body, "Message")).unwrap_or(body);
    let words = message.split_whitespace().take(60).map(|word| if word.len() > 120 { "[redacted]" } else { word });
    words.collect::<Vec<_>>().join(" ")
}

const LIMITS: ClientLimits = ClientLimits { timeout: Duration::from_secs(10), max_response_bytes: 1 << 20 };

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_of_each_issuer_is_found_and_repeats_no_token() {
        let token = "e".repeat(400);
        for (body, expected) in [
            (
                r#"{"error": "invalid_client", "error_description": "AADSTS7000215: Invalid client secret"}"#,
                "AADSTS7000215: Invalid client secret",
            ),
            (r#"{"error": {"code": 403, "message": "Permission denied"}}"#, "Permission denied"),
            ("<ErrorResponse><Error><Code>AccessDenied</Code><Message>Not authorized</Message></Error></ErrorResponse>", "Not authorized"),
            (&format!("bad token {token}\n"), "bad token [redacted]"),
        ] {
            assert_eq!(reason(body), expected);
        }
    }
}
