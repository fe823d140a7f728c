//! Which headers a provider may have, and the reading of their secrets.

use http::{HeaderName, HeaderValue};
use secrecy::{ExposeSecret, SecretString};
use tidegate_proto::header_secret;
use tidegate_wire_core::{AuthScheme, ProviderInfo};

use super::credential::CredentialConfig;
use super::headers::{Header, ProviderHeaders, VariableHeader};
use super::settings::{ProviderConfig, ServiceKind};
use crate::document::Place;
use crate::validator::Validator;
use crate::value::SecretRef;

impl Validator<'_> {
    /// Adds the fixed texts to `info`, and returns the other headers.
    pub(super) fn headers(&mut self, raw: &ProviderConfig, info: &mut ProviderInfo, place: Place<'_>) -> ProviderHeaders {
        let mut headers = ProviderHeaders::default();
        for (written, header) in &raw.headers.0 {
            let place = place.get(written);
            let Ok(name) = HeaderName::try_from(written.as_str()) else {
                self.error(place, format!("`{written}` is not a header"), SYNTAX_HELP);
                continue;
            };
            if let Some(help) = why_reserved(name.as_str(), header, credential_header(raw, info)) {
                self.error(place, format!("header `{written}` is Tidegate's own"), help);
                continue;
            }

            // It replaces a built-in header, or an earlier one that differs in case.
            info.extra_headers.remove(name.as_str());
            headers.secret.retain(|(earlier, _)| *earlier != name);
            headers.variable.retain(|earlier| earlier.name != name);
            match header {
                Header::Text(text) => {
                    if header_secret::is_reference(text) {
                        self.fault(place, "not a reference to a secret", "write `env:NAME` with letters, digits and `_`, or `file:/path`");
                    }
                    if self.header_value(written, text, place).is_some() {
                        info.extra_headers.insert(name.to_string(), text.clone());
                    }
                }
                Header::Secret(reference) => {
                    let secret = self.secret_of_header(raw, &info.slug, written, reference, place);
                    headers.secret.extend(secret.map(|secret| (name, secret)));
                }
                Header::Variable { source, default } => {
                    if raw.service.is_some_and(|kind| ServiceKind::author(kind).is_none()) {
                        self.error(place, "this service gets no requests of clients", "write a text, or `env:NAME` for a secret");
                    }
                    let default = default.as_ref().and_then(|text| self.header_value(written, text, place.get("default")));
                    headers.variable.push(VariableHeader { name, source: source.clone(), default });
                }
            }
        }
        headers
    }

    fn header_value(&mut self, name: &str, text: &str, place: Place<'_>) -> Option<HeaderValue> {
        HeaderValue::try_from(text).inspect_err(|_| self.error(place, format!("`{name}` is not a header"), SYNTAX_HELP)).ok()
    }

    fn secret_of_header(
        &mut self,
        raw: &ProviderConfig,
        provider: &str,
        header: &str,
        reference: &SecretRef,
        place: Place<'_>,
    ) -> Option<SecretString> {
        let name = header_secret::name(header);
        if raw.credentials.iter().any(|credential| credential.name == name) {
            self.error(place, format!("its secret is stored as `{name}`, like one of the credentials"), "rename that credential");
        }
        let stored = CredentialConfig { secret_ref: reference.clone(), ..CredentialConfig::new(name, None) };
        // A secret that is not valid has been reported, or has disabled the provider.
        self.credential(provider, &stored, true, place).secret.filter(|secret| HeaderValue::try_from(secret.expose_secret()).is_ok())
    }
}

/// The header in which the provider gets its credential or token.
fn credential_header<'a>(raw: &ProviderConfig, info: &'a ProviderInfo) -> Option<&'a str> {
    match &info.auth {
        _ if raw.identity_spec.is_some() || raw.token_exchange.is_some() => Some("authorization"),
        AuthScheme::Bearer => Some("authorization"),
        AuthScheme::Header(name) => Some(name),
        AuthScheme::Query(_) | AuthScheme::None => None,
    }
}

/// What to do instead, if a header of this name cannot have such a value.
fn why_reserved(name: &str, header: &Header, credential_header: Option<&str>) -> Option<&'static str> {
    let is_framing = FRAMING.contains(&name) || name.starts_with("sec-websocket-");
    let is_credential = credential_header == Some(name);
    match header {
        Header::Text(_) if ["authorization", "x-api-key", "x-goog-api-key"].contains(&name) => {
            Some("use `credentials` and `auth` for keys, or `env:NAME` for a second one")
        }
        Header::Text(_) => ["host", "content-length", "transfer-encoding", "connection"].contains(&name).then_some(FRAMING_HELP),
        Header::Secret(_) | Header::Variable { .. } if is_framing => Some(FRAMING_HELP),
        Header::Secret(_) => is_credential.then_some("it carries the provider's credential: put the secret under `credentials`"),
        Header::Variable { .. } if is_credential || CREDENTIALS.contains(&name) => Some("credentials are never taken from a request"),
        Header::Variable { .. } => {
            let is_protocol = PROTOCOL.contains(&name) || ["x-amz-", "mcp-"].iter().any(|prefix| name.starts_with(prefix));
            is_protocol.then_some("remove it: the gateway sets it as the provider's API needs it")
        }
    }
}

/// What describes one connection or the bytes of one body (RFC 9110, sections 7.6.1 and 8).
const FRAMING: [&str; 14] = [
    "host",
    "connection",
    "proxy-connection",
    "keep-alive",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "expect",
    "content-length",
    "content-type",
    "content-encoding",
    "accept-encoding",
    "accept",
];
/// Where clients put their keys and sessions.
const CREDENTIALS: [&str; 6] = ["authorization", "proxy-authorization", "cookie", "x-api-key", "x-goog-api-key", "api-key"];
const PROTOCOL: [&str; 3] = ["anthropic-beta", "anthropic-version", "x-goog-user-project"];
const FRAMING_HELP: &str = "remove it: the gateway sets it for each connection and body";
const SYNTAX_HELP: &str = "names are letters, digits and `-`; values are one line of ASCII";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::Severity;
    use crate::tests::parse;
    use crate::{Environment, Secrets};

    /// The provider, or the messages of the errors.
    fn validated(more: &str, headers: &str) -> Result<ProviderConfig, String> {
        let environment = Environment([("SECOND".to_owned(), "hunter2".to_owned()), ("LINES".to_owned(), "a\nb".to_owned())].into());
        let file = format!("providers: {{ p: {{ base_url: 'https://a.test', credentials: [none], headers: {{ {headers} }}, {more} }} }}");
        let (config, report) = parse("test.yaml", file, &environment, Secrets::Required);
        let errors = report.problems.into_iter().filter(|problem| problem.severity == Severity::Error);
        config.map(|mut config| config.mesh.providers.remove(0)).ok_or_else(|| errors.map(|problem| problem.message).collect())
    }

    #[test]
    fn a_text_is_sent_as_it_is_written() {
        for text in ["1.10", "007", "true", "2023-06-01", "sealed", "none"] {
            assert_eq!(validated("", &format!("X-A: {text}")).unwrap().info.extra_headers["x-a"], text);
        }
    }

    #[test]
    fn a_secret_is_read_and_never_shown() {
        for header in ["X-Api-Key: env:SECOND", "x-api-key: { secret: 'env:SECOND' }"] {
            let provider = validated("", header).unwrap();
            let [(name, secret)] = &provider.resolved_headers.secret[..] else { panic!("{header}") };
            assert_eq!(name, "x-api-key");
            assert_eq!(secret.expose_secret(), "hunter2");
            assert!(!format!("{provider:?}").contains("hunter2"));
        }
    }

    #[test]
    fn credentials_and_framing_cannot_be_forwarded() {
        for name in ["Authorization", "api-key", "cookie", "x-token", "host", "te", "content-type", "x-amz-date", "sec-websocket-protocol"]
        {
            let error = validated("auth: 'header:x-token'", &format!("{name}: {{ from: client }}")).unwrap_err();
            assert!(error.contains("is Tidegate's own"), "{name}: {error}");
        }
        for name in ["user-agent", "x-correlation-id", "x-amzn-trace-id", "openai-beta"] {
            assert_eq!(validated("", &format!("{name}: {{ from: client }}")).unwrap().resolved_headers.variable[0].name, name);
        }
    }

    #[test]
    fn a_mistyped_reference_is_rejected_when_it_is_written() {
        let file = "providers: { p: { base_url: 'https://a.test', credentials: [none], headers: { a: 'env:SECOND-KEY' } } }";
        let (_, report) = parse("test.yaml", file, &Environment::default(), Secrets::Required);
        assert!(report.problems.iter().any(|problem| problem.is_fault && problem.path == "providers.p.headers.a"));
    }

    #[test]
    fn a_header_that_cannot_work_is_an_error() {
        for (more, header, expected) in [
            ("", "a: env:ABSENT", "ABSENT is not set"),
            ("", "a: env:LINES", "characters that no key has"),
            ("", "a: { secret: sealed }", "only the control plane"),
            ("", "a: { secret: none }", "either a `secret` or a `from`"),
            ("", "a: { secret: 'env:SECOND', from: key }", "either a `secret` or a `from`"),
            ("", "a: { from: team }", "not a value that a header can have"),
            ("", "a: { from: 'tag:Cost Center' }", "not a value that a header can have"),
            ("", "a: { from: key, default: \"a\\nb\" }", "is not a header"),
            ("", "authorization: env:SECOND", "is Tidegate's own"),
            ("service: presidio", "a: { from: key }", "gets no requests of clients"),
        ] {
            let error = validated(more, header).unwrap_err();
            assert!(error.contains(expected), "{header}: {error}");
        }
    }
}
