//! The settings of the console.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use http::Uri;
use secrecy::SecretString;
pub use tidegate_identity::Algorithm as SigningAlgorithm;
use tidegate_runtime::http_client::{HttpClient, Limits, Transport};
use tidegate_runtime::tls::TlsError;

use crate::access::Binding;

/// The settings of the console.
#[derive(Debug, Clone)]
pub struct ConsoleConfig {
    /// The address of its plain HTTP listener.
    pub listen: SocketAddr,
    /// Where browsers reach it. Port 0 stands for the port that is bound.
    pub url: PublicUrl,
    /// Seals cookies and sign-in links. The same on every node behind one URL.
    pub session_key: SecretString,
    /// Where clients reach an edge, for code snippets and the playground.
    pub edge_url: Option<PublicUrl>,
    /// Sign-in with an identity provider.
    pub oidc: Option<OidcConfig>,
    /// Which groups and people have which roles.
    pub bindings: Vec<Binding>,
    /// Make the earlier keys of a member personal keys when they sign in.
    pub bind_existing_keys: bool,
    /// Serve `/status` without sign-in.
    pub status_page: bool,
    /// The archive of requests.
    pub clickhouse: Option<ClickHouseConfig>,
    /// Countries of model authors, in addition to those of the catalog.
    pub author_countries: BTreeMap<String, String>,
    /// Show fictional history while all providers are simulated ones.
    pub demo: bool,
}

/// An OpenID Connect client.
#[derive(Debug, Clone)]
pub struct OidcConfig {
    /// Exactly as in the `iss` claim.
    pub issuer: String,
    /// The client's id at the identity provider.
    pub client_id: String,
    /// Absent for a public client.
    pub client_secret: Option<SecretString>,
    /// The scopes to request, `openid` included.
    pub scopes: Vec<String>,
    /// The claim that lists a person's groups.
    pub groups_claim: String,
    /// The accepted algorithms of ID tokens. All are asymmetric.
    pub algorithms: Vec<SigningAlgorithm>,
    /// A PEM file of further CAs to trust.
    pub ca: Option<PathBuf>,
}

/// A ClickHouse table that is fed from the export.
#[derive(Debug, Clone)]
pub struct ClickHouseConfig {
    /// The HTTP interface.
    pub url: PublicUrl,
    /// The database of the table.
    pub database: String,
    /// The table.
    pub table: String,
    /// A user who may read it.
    pub user: String,
    /// That user's password.
    pub password: Option<SecretString>,
    /// A PEM file of further CAs to trust.
    pub ca: Option<PathBuf>,
}

/// An `http` or `https` URL without query or credentials, in the form in which browsers send it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicUrl {
    https: bool,
    host: String,
    /// Absent if it is the default of the scheme.
    port: Option<u16>,
    /// Empty, or starts with a slash and does not end with one.
    prefix: String,
}

impl PublicUrl {
    /// Parses a URL. The error says what is wrong with it.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let uri: Uri = text.parse().map_err(|_| "not a URL")?;
        let https = match uri.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            _ => return Err("not an `http` or `https` URL"),
        };
        let authority = uri.authority().ok_or("not a URL")?;
        if uri.query().is_some() || text.contains('#') || authority.as_str().contains('@') {
            return Err("this URL cannot have a query, a fragment or credentials");
        }
        let prefix = uri.path().trim_end_matches('/');
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._~".contains(c);
        if !prefix.split('/').skip(1).all(|segment| segment.chars().all(is_plain) && !segment.trim_matches('.').is_empty()) {
            return Err("the path can have only letters, digits and `-._~` between its slashes");
        }
        if !authority.host().chars().all(|c| is_plain(c) || "[]:".contains(c))
            || (authority.port().is_none() && authority.as_str() != authority.host())
        {
            return Err("not a host name with an optional port");
        }
        let port = authority.port_u16().filter(|port| *port != if https { 443 } else { 80 });
        Ok(Self { https, host: authority.host().to_ascii_lowercase(), port, prefix: prefix.to_owned() })
    }

    /// Whether nobody on the network can read what is sent there: it has TLS, or it is on this machine.
    pub fn is_confidential(&self) -> bool {
        tidegate_identity::is_confidential(&self.origin())
    }

    pub(crate) fn is_https(&self) -> bool {
        self.https
    }

    pub(crate) fn with_bound_port(self, bound: u16) -> Self {
        Self { port: self.port.map(|port| if port == 0 { bound } else { port }), ..self }
    }

    pub(crate) fn port(&self) -> Option<u16> {
        self.port
    }

    /// As in the `Host` header.
    pub(crate) fn authority(&self) -> String {
        self.port.map_or_else(|| self.host.clone(), |port| format!("{}:{port}", self.host))
    }

    /// As in the `Origin` header.
    pub(crate) fn origin(&self) -> String {
        format!("{}://{}", if self.https { "https" } else { "http" }, self.authority())
    }

    pub(crate) fn prefix(&self) -> &str {
        &self.prefix
    }

    /// A client for servers with this scheme.
    pub(crate) fn client(&self, ca: Option<&Path>, timeout: Duration) -> Result<HttpClient, TlsError> {
        let transport = if self.https { Transport::external(ca)? } else { Transport::Plain };
        Ok(HttpClient::new(transport, Limits { timeout, max_response_bytes: 4 << 20 }))
    }
}

impl fmt::Display for PublicUrl {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}", self.origin(), self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_normalized_as_a_browser_does() {
        for (text, normal) in [
            ("https://LLM.example.org:443/a/b/", "https://llm.example.org/a/b"),
            ("http://localhost:7204", "http://localhost:7204"),
            ("http://[::1]:80/", "http://[::1]"),
        ] {
            assert_eq!(PublicUrl::parse(text).unwrap().to_string(), normal);
        }
        for text in [
            "example.org",
            "ftp://a",
            "https://u:p@a",
            "https://a/?x",
            "https://a/#x",
            "https://a//b",
            "https://a/..",
            "https://a;b",
            "https://a:99999",
        ] {
            assert!(PublicUrl::parse(text).is_err(), "{text}");
        }
    }
}
