//! What an OpenID provider publishes about itself.

use std::net::IpAddr;

use http::Uri;
use serde::{Deserialize, Serialize};

/// A discovery document. Every endpoint is optional: a Kubernetes cluster publishes only its keys.
///
/// `tidegate login` stores it, so a field keeps its name.
#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[serde(default)]
#[allow(missing_docs, reason = "the names of OpenID Connect Discovery 1.0")]
pub struct Metadata {
    pub issuer: String,
    pub jwks_uri: Option<String>,
    pub authorization_endpoint: Option<String>,
    pub device_authorization_endpoint: Option<String>,
    pub token_endpoint: Option<String>,
    pub userinfo_endpoint: Option<String>,
    pub revocation_endpoint: Option<String>,
    pub token_endpoint_auth_methods_supported: Option<Vec<String>>,
    pub scopes_supported: Option<Vec<String>>,
}

impl Metadata {
    /// Where an issuer has its document.
    pub fn url(issuer: &str) -> String {
        format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))
    }

    /// Reads the document of `issuer`. If that has HTTPS, endpoints without it are dropped.
    pub fn parse(issuer: &str, json: &[u8]) -> Result<Self, String> {
        let mut all: Self = tidegate_json::from_slice(json).map_err(|_| format!("{} is not an OpenID configuration", Self::url(issuer)))?;
        for endpoint in [
            &mut all.jwks_uri,
            &mut all.authorization_endpoint,
            &mut all.device_authorization_endpoint,
            &mut all.token_endpoint,
            &mut all.userinfo_endpoint,
            &mut all.revocation_endpoint,
        ] {
            endpoint.take_if(|url| issuer.starts_with("https://") && !url.starts_with("https://"));
        }
        Ok(all)
    }

    /// As [`Self::parse`], for a client that signs people in: the provider must call itself exactly `issuer`.
    pub fn parse_exact(issuer: &str, json: &[u8]) -> Result<Self, String> {
        let all = Self::parse(issuer, json)?;
        if all.issuer != issuer {
            return Err(format!("{} is for the issuer `{}`: the setting `issuer` must be exactly that", Self::url(issuer), all.issuer));
        }
        Ok(all)
    }
}

/// Whether nobody on the network can read what is sent to `url`: it has TLS, or it is on this machine.
pub fn is_confidential(url: &str) -> bool {
    let is_loopback = |host: &str| host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    url.parse::<Uri>().is_ok_and(|uri| match uri.scheme_str() {
        Some("https") => true,
        Some("http") => uri.host().is_some_and(is_loopback),
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_is_confidential_only_on_this_machine() {
        let urls = ["https://a", "http://localhost:1", "http://127.0.0.1", "http://[::1]", "http://a", "http://localhost.a", "localhost"];
        assert_eq!(urls.map(is_confidential), [true, true, true, true, false, false, false]);
    }

    #[test]
    fn an_issuer_with_tls_has_no_endpoint_without_it() {
        let json = br#"{ "issuer": "https://idp.test", "jwks_uri": "http://idp.test/keys", "token_endpoint": "https://idp.test/token" }"#;
        let all = Metadata::parse_exact("https://idp.test", json).unwrap();
        assert_eq!((all.jwks_uri, all.token_endpoint.is_some()), (None, true));
        assert!(Metadata::parse_exact("https://idp.test/", json).unwrap_err().contains("must be exactly that"));
    }
}
