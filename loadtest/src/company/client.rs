//! HTTP requests, each on a connection of its own. A large body is read to its end, and only its beginning is kept.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::shape::MODEL;
use super::site::TIMEOUT;
use crate::http1::{BodyReader, Framing, Head};

/// A listener, and the header lines of every request to it.
#[derive(Clone)]
pub(super) struct Client {
    address: SocketAddr,
    headers: String,
}

pub(super) struct Response {
    pub(super) status: u16,
    /// Of the whole body, as it was sent.
    pub(super) bytes: usize,
    head: String,
    beginning: Vec<u8>,
}

impl Client {
    /// For the admin API and the client API.
    pub(super) fn with_token(address: SocketAddr, token: &str) -> Self {
        Self { address, headers: format!("authorization: Bearer {token}\r\ncontent-type: application/json\r\nx-reason: benchmark\r\n") }
    }

    /// A browser that has followed a link of `tidegate console link`.
    pub(super) fn signed_in(address: SocketAddr, link: &str) -> Result<Self> {
        let headers = "accept-encoding: gzip\r\ncontent-type: application/x-www-form-urlencoded\r\nsec-fetch-site: same-origin\r\n";
        let mut browser = Self { address, headers: headers.to_owned() };
        let path = link.find("/sign-in").with_context(|| format!("`{link}` is no sign-in link"))?;
        let response = browser.send("GET", &link[path..], "")?;
        let cookie = response.header("set-cookie").and_then(|cookie| cookie.split(';').next()).context("the sign-in has set no cookie")?;
        browser.headers += &format!("cookie: {cookie}\r\n");
        Ok(browser)
    }

    pub(super) fn chat(&self) -> Result<Response> {
        let body = json!({"model": MODEL, "max_tokens": 100, "messages": [{"role": "user", "content": "Hello"}]});
        self.send("POST", "/v1/chat/completions", &body.to_string())
    }

    /// Fails unless the request succeeds.
    pub(super) fn json(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value> {
        let response = self.send(method, path, &body.map(Value::to_string).unwrap_or_default())?;
        let response = response.success().with_context(|| format!("{method} {path}"))?;
        serde_json::from_slice(&response.beginning).with_context(|| format!("parse the response to {method} {path}"))
    }

    /// Fails unless the whole response arrives.
    pub(super) fn send(&self, method: &str, path: &str, body: &str) -> Result<Response> {
        let Self { address, headers } = self;
        let mut stream = TcpStream::connect(address).with_context(|| format!("connect to {address}"))?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let length = body.len();
        let request = format!("{method} {path} HTTP/1.1\r\nhost: {address}\r\n{headers}content-length: {length}\r\n\r\n{body}");
        stream.write_all(request.as_bytes())?;

        let mut buffer = vec![0; 64 << 10];
        let mut received = Vec::new();
        let head = loop {
            if let Some(head) = Head::response(&received)? {
                break head;
            }
            let count = stream.read(&mut buffer).context("wait for the response")?;
            ensure!(count > 0, "the connection was closed without a response");
            received.extend_from_slice(&buffer[..count]);
        };

        let (head_text, rest) = received.split_at(head.length);
        let mut response =
            Response { status: head.status, bytes: 0, head: String::from_utf8_lossy(head_text).into(), beginning: Vec::new() };
        let mut reader = BodyReader::new(head.framing);
        reader.feed(rest, |data| response.add(data))?;
        while !reader.done() {
            let count = stream.read(&mut buffer).context("read the body")?;
            if count == 0 {
                ensure!(head.framing == Framing::UntilClose, "the body was cut off after {} bytes", response.bytes);
                break;
            }
            reader.feed(&buffer[..count], |data| response.add(data))?;
        }
        Ok(response)
    }
}

impl Response {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    /// A redirect is a success too, unless it leads to the sign-in page.
    pub(super) fn success(self) -> Result<Self> {
        ensure!(self.status < 400, "status {}: {}", self.status, self.message());
        ensure!(!self.header("location").is_some_and(|to| to.contains("/sign-in")), "not signed in");
        Ok(self)
    }

    fn add(&mut self, data: &[u8]) {
        self.bytes += data.len();
        if self.beginning.len() < KEPT_BYTES {
            self.beginning.extend_from_slice(data);
        }
    }

    /// The body, or the text of a page's `<main>`.
    fn message(&self) -> String {
        let body = match self.header("content-encoding") {
            Some(_) => std::io::read_to_string(flate2::read::GzDecoder::new(&self.beginning[..])).unwrap_or_default(),
            None => String::from_utf8_lossy(&self.beginning).into_owned(),
        };
        match body.split_once("<main") {
            Some((_, main)) => main.split('<').filter_map(|part| Some(part.split_once('>')?.1)).collect::<Vec<_>>().join(" "),
            None => body,
        }
    }
}

/// Enough for the OpenAPI document.
const KEPT_BYTES: usize = 8 << 20;
