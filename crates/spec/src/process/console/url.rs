//! URLs that browsers open.

use std::fmt;

use http::Uri;
use schemars::JsonSchema;
use serde::Deserialize;

/// An `http` or `https` URL without query or credentials, in the form in which browsers send it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(inline, with = "String")]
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

    pub fn is_https(&self) -> bool {
        self.https
    }

    /// Its host name or IP address, without the port.
    pub fn host(&self) -> &str {
        &self.host
    }

    pub fn with_bound_port(self, bound: u16) -> Self {
        Self { port: self.port.map(|port| if port == 0 { bound } else { port }), ..self }
    }

    pub fn port(&self) -> Option<u16> {
        self.port
    }

    /// As in the `Host` header.
    pub fn authority(&self) -> String {
        self.port.map_or_else(|| self.host.clone(), |port| format!("{}:{port}", self.host))
    }

    /// As in the `Origin` header.
    pub fn origin(&self) -> String {
        format!("{}://{}", if self.https { "https" } else { "http" }, self.authority())
    }

    pub fn prefix(&self) -> &str {
        &self.prefix
    }
}

impl TryFrom<String> for PublicUrl {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Self::parse(&text).map_err(|problem| format!("{problem}\n{HELP}"))
    }
}

impl fmt::Display for PublicUrl {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}", self.origin(), self.prefix)
    }
}

pub(super) const HELP: &str = "write an address such as `https://llm.example.org`";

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
