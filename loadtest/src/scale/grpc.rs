//! gRPC calls that leave messages encoded. Decoding every snapshot and health view of a thousand edges would cost more than sending them.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use tokio::net::TcpStream;

/// One HTTP/2 connection, which closes when this and its calls are dropped.
pub(crate) struct Connection(SendRequest<Bytes>);

/// The messages of a response.
pub(super) struct Messages {
    body: RecvStream,
    buffer: BytesMut,
}

impl Connection {
    pub(crate) async fn open(address: SocketAddr) -> Result<Self> {
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        let handshake = h2::client::Builder::new().initial_window_size(WINDOW).initial_connection_window_size(WINDOW).handshake(socket);
        let (requests, connection) = handshake.await?;
        #[expect(clippy::disallowed_methods, reason = "ends with its connection, or with the runtime")]
        tokio::spawn(connection);
        Ok(Self(requests))
    }

    /// Begins a call, such as `Sync/Follow`.
    pub(super) async fn call(&self, method: &str) -> Result<(SendStream<Bytes>, ResponseFuture)> {
        let request = http::Request::post(format!("http://localhost/tidegate.v1.{method}"));
        let request = request.header("content-type", "application/grpc").header("te", "trailers").body(())?;
        let (response, stream) = self.0.clone().ready().await?.send_request(request, false)?;
        Ok((stream, response))
    }

    /// Makes a call with one request and one response.
    pub(crate) async fn unary(&self, method: &str, request: &[u8]) -> Result<Bytes> {
        let (mut stream, response) = self.call(method).await?;
        stream.send_data(frame(&[request]), true)?;
        let mut messages = Messages::of(response).await?;
        let message = messages.next().await?.context("no response")?;
        while messages.next().await?.is_some() {}
        Ok(message)
    }
}

/// One message. Protobuf merges parts that follow each other.
pub(super) fn frame(parts: &[&[u8]]) -> Bytes {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let mut frame = BytesMut::with_capacity(HEAD + length);
    frame.put_u8(0);
    frame.put_u32(length as u32);
    parts.iter().for_each(|part| frame.put_slice(part));
    frame.freeze()
}

impl Messages {
    /// Fails if the call has failed without a message.
    pub(super) async fn of(response: ResponseFuture) -> Result<Self> {
        let (head, body) = response.await?.into_parts();
        ensure!(head.headers.get("grpc-status").is_none(), "the call failed: {:?}", head.headers.get("grpc-message"));
        Ok(Self { body, buffer: BytesMut::new() })
    }

    /// Cancel-safe. `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            if let Some(length) = self.buffer.get(1..HEAD).map(|mut length| length.get_u32() as usize) {
                ensure!(length <= LARGEST_MESSAGE, "a message of {length} bytes, which a real edge rejects");
                if self.buffer.len() >= HEAD + length {
                    return Ok(Some(self.buffer.split_to(HEAD + length).freeze().slice(HEAD..)));
                }
            }
            let Some(data) = self.body.data().await.transpose()? else { return Ok(None) };
            self.body.flow_control().release_capacity(data.len())?;
            self.buffer.extend_from_slice(&data);
        }
    }
}

const HEAD: usize = 5;
const WINDOW: u32 = 1 << 20;
const LARGEST_MESSAGE: usize = 4 << 20;
