//! The address of a client, also behind proxies. Pure.
//!
//! What a request says about its origin counts only if its sender is a trusted proxy. Each proxy appends its own peer to `X-Forwarded-For`, so the
//! client is the rightmost entry that is no trusted proxy. Everything to the left of it was written by the client.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::sync::Arc;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// An IP address, or a range of them in CIDR notation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(inline, with = "String"))]
pub struct AddressRange(IpNet);

impl AddressRange {
    /// Whether the address is in the range.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address)
    }

    /// Whether it has every address of its family.
    pub fn is_everything(&self) -> bool {
        self.0.prefix_len() == 0
    }
}

impl FromStr for AddressRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let help = "write an address or a CIDR range, such as `203.0.113.7`, `10.0.0.0/8` or `2001:db8::/32`";
        let text = text.trim();
        let (address, length) = text.split_once('/').map_or((text, None), |(address, length)| (address, Some(length)));
        let invalid = || format!("not an address range\n{help}");
        let address: IpAddr = address.parse().map_err(|_| invalid())?;
        if address.to_canonical() != address {
            return Err(format!("an IPv4 address in IPv6 notation never matches\nwrite it as `{}`", address.to_canonical()));
        }
        let range = match length {
            Some(length) => length.parse().ok().and_then(|length| IpNet::new(address, length).ok()).ok_or_else(invalid)?,
            None => IpNet::from(address),
        };
        // Either the address or the length is mistyped, and a guess could admit far too many.
        if range.trunc() != range {
            return Err(format!("the range does not begin at this address\nwrite `{}` for the range, or `{address}` alone", range.trunc()));
        }
        Ok(Self(range))
    }
}

impl TryFrom<String> for AddressRange {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<AddressRange> for String {
    fn from(range: AddressRange) -> Self {
        range.to_string()
    }
}

impl fmt::Display for AddressRange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.prefix_len() == self.0.max_prefix_len() { self.0.addr().fmt(formatter) } else { self.0.fmt(formatter) }
    }
}

/// Where a request came from. The default is unknown, as for the gateway's own requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClientAddress {
    ip: Option<IpAddr>,
    is_recorded: bool,
}

impl ClientAddress {
    /// For decisions. `None` if a trusted proxy has sent something that is no address.
    pub fn ip(self) -> Option<IpAddr> {
        self.ip
    }

    /// For logs and records. `None` also if the configuration leaves addresses out of them.
    pub fn recorded(self) -> Option<IpAddr> {
        self.ip.filter(|_| self.is_recorded)
    }

    /// Whether it is in one of the ranges. An unknown address is in none.
    pub fn is_in(self, ranges: &[AddressRange]) -> bool {
        self.ip.is_some_and(|ip| ranges.iter().any(|range| range.contains(ip)))
    }
}

/// How a process finds and records the addresses of its clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientAddresses {
    /// Peers that may name the client.
    pub trusted_proxies: Arc<[AddressRange]>,
    /// Whether logs and records have the addresses.
    pub are_recorded: bool,
}

impl Default for ClientAddresses {
    fn default() -> Self {
        Self { trusted_proxies: Arc::default(), are_recorded: true }
    }
}

impl ClientAddresses {
    /// The peer of a connection. A listener on `[::]` sees IPv4 peers in IPv6 notation.
    pub fn of_peer(&self, ip: IpAddr) -> ClientAddress {
        ClientAddress { ip: Some(ip.to_canonical()), is_recorded: self.are_recorded }
    }

    /// Whether this is a trusted proxy.
    #[inline]
    pub fn trusts(&self, peer: ClientAddress) -> bool {
        peer.is_in(&self.trusted_proxies)
    }

    /// The client of a request from `peer` with these lines of `X-Forwarded-For`.
    pub fn of_request<'a>(&self, peer: ClientAddress, lines: impl DoubleEndedIterator<Item = &'a [u8]>) -> ClientAddress {
        let entries = lines.rev().flat_map(|line| line.rsplit(|byte| *byte == b',')).map(<[u8]>::trim_ascii);
        let mut entries = entries.filter(|entry| !entry.is_empty());
        let mut client = peer;
        while self.trusts(client)
            && let Some(mut entry) = entries.next()
        {
            // Google's load balancer appends the client, and then its own public address.
            if client.ip.is_some_and(is_google_front_end) {
                entry = entries.next().unwrap_or(entry);
            }
            client.ip = parse_entry(entry);
        }
        client
    }
}

/// The header in which proxies name the client.
pub const FORWARDED_FOR: &str = "x-forwarded-for";

/// Whether it is in 35.191.0.0/16 or 130.211.0.0/22, from which Google's global load balancers connect.
fn is_google_front_end(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if matches!(ip.octets(), [35, 191, ..] | [130, 211, 0..4, _]))
}

/// Azure's Application Gateway adds the client's port, and AWS's load balancer can.
fn parse_entry(entry: &[u8]) -> Option<IpAddr> {
    let entry = str::from_utf8(entry).ok()?;
    let bare = entry.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(entry);
    bare.parse().ok().or_else(|| entry.parse().ok().map(|address: SocketAddr| address.ip())).map(|ip: IpAddr| ip.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_client_is_the_rightmost_address_that_is_no_trusted_proxy() {
        let trusted_proxies = ["10.0.0.0/8", "fd00::1"].map(|range| range.parse().unwrap()).into();
        let addresses = ClientAddresses { trusted_proxies, are_recorded: true };
        let cases: [(&str, &[&str], Option<&str>); 12] = [
            ("198.51.100.1", &["203.0.113.7"], Some("198.51.100.1")),
            ("10.0.0.1", &[], Some("10.0.0.1")),
            ("10.0.0.1", &[""], Some("10.0.0.1")),
            ("10.0.0.1", &["203.0.113.7"], Some("203.0.113.7")),
            ("::ffff:10.0.0.1", &["::ffff:203.0.113.7"], Some("203.0.113.7")),
            ("10.0.0.1", &["192.0.2.1, 203.0.113.7 ,10.0.0.2"], Some("203.0.113.7")),
            ("10.0.0.1", &["192.0.2.1", "203.0.113.7", "fd00::1"], Some("203.0.113.7")),
            ("10.0.0.1", &["10.0.0.3, 10.0.0.2"], Some("10.0.0.3")),
            ("10.0.0.1", &["garbage, 203.0.113.7:4711"], Some("203.0.113.7")),
            ("fd00::1", &["[2001:db8::7]:4711"], Some("2001:db8::7")),
            ("fd00::1", &["[2001:db8::7]"], Some("2001:db8::7")),
            ("10.0.0.1", &["203.0.113.7, unknown"], None),
        ];
        for (peer, lines, expected) in cases {
            let client = addresses.of_request(addresses.of_peer(peer.parse().unwrap()), lines.iter().map(|line| line.as_bytes()));
            assert_eq!(client.recorded(), expected.map(|ip| ip.parse().unwrap()), "{peer} {lines:?}");
        }
    }

    #[test]
    fn the_address_of_googles_load_balancer_is_not_the_clients() {
        let trusted_proxies = ["35.191.0.0/16", "130.211.4.0/24", "10.0.0.1"].map(|range| range.parse().unwrap()).into();
        let addresses = ClientAddresses { trusted_proxies, are_recorded: true };
        for (peer, line, expected) in [
            ("35.191.3.4", "192.0.2.1,203.0.113.7,198.51.100.9", "203.0.113.7"),
            ("10.0.0.1", "203.0.113.7,198.51.100.9, 35.191.3.4", "203.0.113.7"),
            ("35.191.3.4", "203.0.113.7", "203.0.113.7"),
            // Another proxy, and one of Google's that is not trusted.
            ("130.211.4.1", "192.0.2.1, 203.0.113.7", "203.0.113.7"),
            ("130.211.0.1", "203.0.113.7,198.51.100.9", "130.211.0.1"),
        ] {
            let client = addresses.of_request(addresses.of_peer(peer.parse().unwrap()), [line.as_bytes()].into_iter());
            assert_eq!(client.ip(), expected.parse().ok(), "{peer} {line}");
        }
    }

    #[test]
    fn an_address_that_is_not_recorded_still_decides() {
        let client = ClientAddresses { are_recorded: false, ..ClientAddresses::default() }.of_peer([10, 0, 0, 1].into());
        assert_eq!(client.recorded(), None);
        assert!(client.is_in(&["10.0.0.0/24".parse().unwrap()]));
        assert!(!ClientAddress::default().is_in(&["0.0.0.0/0".parse().unwrap()]));
    }

    #[test]
    fn a_range_is_exact() {
        for text in ["10.0.0.0/8", "203.0.113.7", "2001:db8::/32", "::1", "0.0.0.0/0"] {
            assert_eq!(text.parse::<AddressRange>().unwrap().to_string(), text);
        }
        for text in ["", "10.0.0.1/8", "10.0.0.0/33", "10.0.0", "010.0.0.1", "example.org", "10.0.0.0/", "::ffff:10.0.0.1", "10.0.0.*"] {
            assert!(text.parse::<AddressRange>().is_err(), "{text}");
        }
    }
}
