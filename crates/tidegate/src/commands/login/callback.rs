//! The loopback address to which the browser returns with the authorization code (RFC 8252).

use std::collections::HashMap;
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};

pub(super) struct Callback {
    listener: TcpListener,
    pub(super) uri: String,
}

impl Callback {
    /// Port 0 takes any free one.
    pub(super) fn listen(port: u16) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).with_context(|| format!("listen on 127.0.0.1:{port}"))?;
        listener.set_nonblocking(true)?;
        Ok(Self { uri: format!("http://{}/callback", listener.local_addr()?), listener })
    }

    /// Waits for the request that has `state`, and returns its code. Other requests get 404.
    pub(super) fn code(&self, state: &str) -> anyhow::Result<String> {
        let deadline = Instant::now() + LONGEST_WAIT;
        while Instant::now() < deadline {
            let stream = match self.listener.accept() {
                Ok((stream, _)) => stream,
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    std::thread::sleep(Duration::from_millis(50));
                    continue;
                }
                Err(error) => return Err(error).context("wait for the browser"),
            };
            let mut query = query_of(&stream).unwrap_or_default();
            if query.get("state").is_none_or(|sent| sent != state) {
                respond(&stream, "404 Not Found", "This is not the sign-in that `tidegate login` waits for.");
                continue;
            }
            respond(&stream, "200 OK", "You can close this page. `tidegate login` shows the result.");
            let mut field = |name: &str| query.remove(name).unwrap_or_default();
            match field("code") {
                code if code.is_empty() => bail!("the sign-in was refused ({}: {})", field("error"), field("error_description")),
                code => return Ok(code),
            }
        }
        bail!("the sign-in was not completed; run `tidegate login` again")
    }
}

/// Reads the whole head: closing a connection with unread data resets it, and the browser would show an error.
fn query_of(stream: &TcpStream) -> Option<HashMap<String, String>> {
    stream.set_nonblocking(false).ok()?;
    stream.set_read_timeout(Some(READ_TIMEOUT)).ok()?;
    let head: Vec<String> =
        BufReader::new(stream.take(LARGEST_HEAD)).lines().map_while(|line| line.ok().filter(|line| !line.is_empty())).collect();
    let (_, query) = head.first()?.split(' ').nth(1)?.split_once('?')?;
    Some(form_urlencoded::parse(query.as_bytes()).into_owned().collect())
}

fn respond(mut stream: &TcpStream, status: &str, text: &str) {
    let response =
        format!("HTTP/1.1 {status}\r\ncontent-type: text/plain\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{text}", text.len());
    // The sign-in does not depend on the page.
    let _ = stream.write_all(response.as_bytes());
}

const LONGEST_WAIT: Duration = Duration::from_secs(10 * 60);
/// Browsers open connections on which they send nothing.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
const LARGEST_HEAD: u64 = 64 << 10;
