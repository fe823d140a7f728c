//! Which addresses a provider may have, and the forward proxy on the way there.

use std::net::IpAddr;

use http::Uri;
use tidegate_runtime::proxy::Proxy;

use super::settings::{ProviderConfig, ProxyChoice};
use crate::document::Place;
use crate::validator::Validator;

impl Validator<'_> {
    /// Checks an address; `None` is a reported error.
    pub(super) fn address(&mut self, raw: &ProviderConfig, url: &str, place: Place<'_>) -> Option<Host> {
        if let Some(start) = url.find('{') {
            let end = url[start..].find('}').map_or(url.len(), |end| start + end + 1);
            let message = format!("the address has a placeholder: `{}`", &url[start..end]);
            let setting = match url[start..end].trim_matches(['{', '}']) {
                "region" | "location" => "set `region`, or ".to_owned(),
                key @ ("project" | "resource") => format!("set `{key}`, or "),
                _ => String::new(),
            };
            self.error(place, message, format!("{setting}give the whole address: `base_url: {url}` with your own value in it"));
            return None;
        }
        let example = "write `https://api.example.com/v1`";
        let is_plain_http = url.starts_with("http://");
        if !is_plain_http && !url.starts_with("https://") {
            self.error(place, format!("`{url}` is not an http(s) address"), example);
            return None;
        }
        let uri = url.parse::<Uri>().ok();
        let Some(authority) = uri.as_ref().and_then(Uri::authority).filter(|authority| !authority.host().is_empty()) else {
            self.error(place, "an address without a host, or with characters that a URL cannot have", example);
            return None;
        };
        if authority.as_str().contains('@') {
            self.error(place, "an address with a user name", "put secrets under `credentials`");
            return None;
        }
        if url.contains(['?', '#', '\\']) {
            self.error(place, format!("`{url}` is not a plain address"), "leave out queries, fragments and backslashes");
            return None;
        }
        let host = Host::of(authority.host());
        if host == Host::Internal && !raw.allow_private_addresses {
            let message = "an internal address, which is rejected to prevent SSRF";
            self.error(place, message, "set `allow_private_addresses: true` if this provider is yours");
            return None;
        }
        if is_plain_http && host != Host::Loopback && !raw.allow_plain_http {
            let message = "plain HTTP sends credentials and prompts in the clear";
            self.error(place, message, "use `https://`, or set `allow_plain_http: true` for a network you trust");
            return None;
        }
        Some(host)
    }

    pub(super) fn proxy(&mut self, raw: &ProviderConfig, base_url: &str, place: Place<'_>) -> ProxyChoice {
        let proxy = match raw.proxy_spec.as_deref() {
            None if raw.allow_private_addresses => return ProxyChoice::Direct,
            None | Some("environment") => return ProxyChoice::Environment,
            Some("none") => return ProxyChoice::Direct,
            Some(url) if url.contains('@') => Err("a password here would be stored in the clear".to_owned()),
            Some(_) if base_url.starts_with("http://") => Err("only HTTPS goes through a proxy".to_owned()),
            Some(url) if !url.contains("://") => Err("not the address of a proxy".to_owned()),
            Some(url) => Proxy::parse(url),
        };
        proxy.map(ProxyChoice::Through).unwrap_or_else(|problem| {
            self.error(place, problem, "write `http://host:port`, `none`, or `environment` for the proxy and password in HTTPS_PROXY");
            ProxyChoice::Direct
        })
    }
}

/// Kind of host in an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Host {
    Loopback,
    /// A literal private or link-local address; names are checked when they are resolved.
    Internal,
    Other,
}

impl Host {
    fn of(host: &str) -> Host {
        if host.eq_ignore_ascii_case("localhost") {
            return Host::Loopback;
        }
        match host.trim_matches(['[', ']']).parse::<IpAddr>() {
            Ok(address) if address.is_loopback() => Host::Loopback,
            Ok(IpAddr::V4(v4)) if v4.is_private() || v4.is_link_local() || v4.is_unspecified() => Host::Internal,
            Ok(IpAddr::V6(v6)) if v6.is_unique_local() || v6.is_unicast_link_local() || v6.is_unspecified() => Host::Internal,
            _ => Host::Other,
        }
    }
}
