//! Keeps web pages from using a listener that has no authentication.
//!
//! Such a listener is on a loopback address, but a browser on the same machine sends it whatever a page asks for: a form or `fetch` from
//! another site (CSRF), or a same-origin request after the page's DNS name was pointed at 127.0.0.1 (DNS rebinding). Browsers mark both, with
//! headers that a page cannot forge. Other clients send neither `Origin` nor `Sec-Fetch-Site`, so the content type is not restricted.

use std::net::IpAddr;

use http::request::Parts;
use http::uri::Authority;
use http::{StatusCode, header};

use crate::error::AdminError;

/// Rejects a request that a browser sent for a foreign page. `own_name` is a DNS name of this listener besides `localhost`.
pub(crate) fn check(request: &Parts, own_name: Option<&str>) -> Result<(), AdminError> {
    let values = |name| request.headers.get_all(name).iter().map(|value| String::from_utf8_lossy(value.as_bytes()));
    // HTTP/2 has the host in the URI.
    let hosts: Vec<_> = request.uri.authority().map(|host| host.as_str().into()).into_iter().chain(values(header::HOST)).collect();
    if let Some(host) = hosts.iter().find(|host| !is_own(host, own_name)) {
        return Err(rejected(&format!("`Host: {host}` is not a name of this listener"), "call it by its IP address or as `localhost`"));
    }
    let is_same = |origin: &str| origin.split_once("://").is_some_and(|(_, from)| hosts.iter().any(|host| host.eq_ignore_ascii_case(from)));
    if let Some(origin) = values(header::ORIGIN).find(|origin| !is_same(origin)) {
        return Err(rejected(&format!("`Origin: {origin}` is another site"), "call it without a browser"));
    }
    if values(header::HeaderName::from_static("sec-fetch-site")).any(|site| site.eq_ignore_ascii_case("cross-site")) {
        return Err(rejected("the request comes from another site (`Sec-Fetch-Site: cross-site`)", "call it without a browser"));
    }
    Ok(())
}

/// Rebinding needs a name that the attacker controls, so every IP address is safe. The port is not compared: tunnels change it.
fn is_own(host: &str, own_name: Option<&str>) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let name = authority.host();
    name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || ["localhost"].into_iter().chain(own_name).any(|own| own.eq_ignore_ascii_case(name.trim_end_matches('.')))
}

fn rejected(what: &str, help: &str) -> AdminError {
    let message = format!("{what}, and this listener has no authentication: {help}, or configure `admin.tokens`");
    AdminError::new(StatusCode::FORBIDDEN, "cross_site", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passes(uri: &str, headers: &[(&str, &str)]) -> bool {
        let request = headers.iter().fold(http::Request::post(uri), |request, (name, value)| request.header(*name, *value));
        check(&request.body(()).unwrap().into_parts().0, Some("control.test")).is_ok()
    }

    #[test]
    fn a_host_is_an_ip_address_localhost_or_the_advertised_name() {
        for host in ["127.0.0.1:7203", "127.0.0.1", "[::1]:7203", "localhost:8000", "LOCALHOST.", "control.test:7203"] {
            assert!(passes("/", &[("host", host)]), "{host}");
            assert!(passes(&format!("http://{host}/"), &[]), "{host} in HTTP/2");
        }
        for host in ["other.test:7203", "localhost.other.test", "127.0.0.1.other.test", "localhost@other.test"] {
            assert!(!passes("/", &[("host", host)]), "{host}");
            assert!(!passes(&format!("http://{host}/"), &[]), "{host} in HTTP/2");
        }
        assert!(passes("/", &[]), "HTTP/1.0 has no host");
    }

    #[test]
    fn an_origin_is_the_listener_itself() {
        let from = |origin| passes("/", &[("host", "localhost:7203"), ("origin", origin)]);
        assert!(from("http://localhost:7203"));
        for origin in ["http://localhost:3000", "http://localhost", "https://other.test", "null", ""] {
            assert!(!from(origin), "{origin}");
        }
    }

    #[test]
    fn an_address_that_was_typed_into_a_browser_passes() {
        let site = |site| passes("/", &[("host", "localhost:7203"), ("sec-fetch-site", site)]);
        assert_eq!(["none", "same-origin", "cross-site"].map(site), [true, true, false]);
    }
}
