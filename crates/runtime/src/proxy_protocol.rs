//! Reads the header of the PROXY protocol, versions 1 and 2, with which a TCP load balancer names the client of a connection.

use std::io;
use std::net::SocketAddr;
use std::sync::Once;

use proxy_header::{ParseConfig, ProxyHeader};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};

use crate::mesh::Io;

/// Reads the header of a connection from `proxy`, and no byte after it. Returns the client, which is the proxy itself for its health checks.
pub async fn read_client(stream: &mut (impl AsyncRead + Unpin), proxy: SocketAddr) -> io::Result<SocketAddr> {
    let mut header = Vec::new();
    loop {
        let read = header.len();
        header.resize(read + missing_at_least(&header), 0);
        stream.read_exact(&mut header[read..]).await?;
        match ProxyHeader::parse(&header, ParseConfig { include_tlvs: false, allow_v1: true, allow_v2: true }) {
            Ok((parsed, _)) => return Ok(parsed.proxied_address().map_or(proxy, |addresses| addresses.source)),
            Err(proxy_header::Error::BufferTooShort) if header.len() < LONGEST_TEXT && !header.ends_with(b"\r\n") => {}
            Err(proxy_header::Error::BufferTooShort) if header.starts_with(b"\r\n") && header.len() <= BINARY_HEAD => {}
            Err(_) => break,
        }
    }
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        tracing::warn!(%proxy, "closed a connection without a PROXY protocol header from a trusted proxy; let the proxy send it, or remove `proxy_protocol`");
    });
    Err(io::Error::new(io::ErrorKind::InvalidData, "no PROXY protocol header"))
}

/// Whether the first bytes of a connection are those of a header. Neither HTTP nor TLS begins so.
pub fn begins_header(first: &[u8]) -> bool {
    first.starts_with(b"PROXY") || first.starts_with(b"\r\n\r\n\0")
}

/// Reads the header of a `peer` that is not trusted, and so may name only itself. That is so behind a balancer that keeps the client's
/// address, as AWS's does for instance targets. Any other name shows a proxy that is not listed, whose address must not pass for its clients'.
pub async fn read_own(stream: &mut (impl AsyncRead + Unpin), peer: SocketAddr) -> io::Result<()> {
    static WARNED: Once = Once::new();
    if read_client(stream, peer).await?.ip().to_canonical() == peer.ip().to_canonical() {
        return Ok(());
    }
    WARNED.call_once(|| {
        tracing::warn!(%peer, "closed a connection whose PROXY protocol header names another client; if this is your proxy, add it to `trusted_proxies`");
    });
    Err(io::Error::new(io::ErrorKind::PermissionDenied, "a PROXY protocol header from a peer that is not trusted"))
}

/// Waits for the first bytes of a connection. Returns it with nothing consumed, and whether it begins with a header.
pub async fn detect(io: Io) -> io::Result<(Io, bool)> {
    let mut buffered = BufReader::with_capacity(LONGEST_TEXT, io);
    let has_header = begins_header(buffered.fill_buf().await?);
    Ok((Box::new(buffered), has_header))
}

fn missing_at_least(header: &[u8]) -> usize {
    match header {
        [] => SHORTEST_TEXT,
        [b'\r', .., high, low] if header.len() == BINARY_HEAD => usize::from(u16::from_be_bytes([*high, *low])).max(1),
        [b'\r', ..] | [.., b'\r'] => 1,
        _ => 2,
    }
}

/// `PROXY UNKNOWN` and the line end.
const SHORTEST_TEXT: usize = 15;
const LONGEST_TEXT: usize = 107;
/// The fixed part of version 2, which ends with the length of the rest.
const BINARY_HEAD: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_header_is_read_to_its_end_and_no_further() {
        let proxy: SocketAddr = "10.0.0.1:1".parse().unwrap();
        let binary = |rest: &[u8]| [b"\r\n\r\n\0\r\nQUIT\n", rest].concat();
        let cases = [
            (b"PROXY TCP4 203.0.113.7 10.0.0.2 4711 443\r\n".to_vec(), Some("203.0.113.7:4711")),
            (b"PROXY TCP4 203.0.113.7 10.0.0.2 4711 80\r\n".to_vec(), Some("203.0.113.7:4711")),
            (b"PROXY TCP6 2001:db8::7 ::1 4711 443\r\n".to_vec(), Some("[2001:db8::7]:4711")),
            (b"PROXY UNKNOWN\r\n".to_vec(), Some("10.0.0.1:1")),
            (binary(&[0x21, 0x11, 0, 12, 203, 0, 113, 7, 10, 0, 0, 2, 0, 9, 1, 187]), Some("203.0.113.7:9")),
            // With an extension, as AWS sends.
            (binary(&[0x21, 0x11, 0, 17, 203, 0, 113, 7, 10, 0, 0, 2, 0, 9, 1, 187, 0xea, 0, 2, 1, b'x']), Some("203.0.113.7:9")),
            (binary(&[0x20, 0, 0, 0]), Some("10.0.0.1:1")),
            (b"GET /v1/models HTTP/1.1\r\n".to_vec(), None),
            (b"PROXY TCP4 203.0.113.7\r\n".to_vec(), None),
            ([b"PROXY UNKNOWN ".as_slice(), &[b'a'; 200]].concat(), None),
        ];
        for (header, expected) in cases {
            let sent = [&header[..], b"rest"].concat();
            let mut stream = &sent[..];
            let client = read_client(&mut stream, proxy).await;
            assert_eq!(client.ok(), expected.map(|address| address.parse().unwrap()), "{}", header.escape_ascii());
            assert!(expected.is_none() || stream == b"rest", "{}", header.escape_ascii());
        }
    }

    #[tokio::test]
    async fn a_peer_that_is_not_trusted_may_name_only_itself() {
        let peer: SocketAddr = "[::ffff:203.0.113.7]:4711".parse().unwrap();
        for (header, is_read) in [
            (&b"PROXY TCP4 203.0.113.7 10.0.0.2 4711 443\r\n"[..], true),
            (b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0", true),
            (b"PROXY TCP4 10.0.0.9 10.0.0.2 4711 443\r\n", false),
        ] {
            assert!(begins_header(header));
            assert_eq!(read_own(&mut &*header, peer).await.is_ok(), is_read, "{}", header.escape_ascii());
        }
        for request in [&b"POST / HTTP/1.1"[..], b"PRI * HTTP/2.0", b"\r\n\r\nGET /", b"\x16\x03\x01\x02\x00"] {
            assert!(!begins_header(request));
        }
    }
}
