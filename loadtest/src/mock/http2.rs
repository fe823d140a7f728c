//! Serves the mock's responses over HTTP/2, which an edge negotiates with any provider that offers it.

use std::rc::Rc;

use anyhow::Result;
use bytes::Bytes;
use h2::RecvStream;
use h2::server::{Builder, SendResponse};
use http::{Request, Response, header::CONTENT_TYPE};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;

use super::{LARGEST_BODY, Pace, Prepared, responses, scenario_of};
use crate::dialect::Dialect;

/// Serves one connection until the client leaves.
pub(super) async fn serve<S: AsyncRead + AsyncWrite + Unpin>(socket: S, prepared: &Rc<Prepared>) -> Result<()> {
    let mut builder = Builder::new();
    builder.max_concurrent_streams(STREAMS).initial_window_size(WINDOW).initial_connection_window_size(WINDOW);
    let mut connection = builder.handshake(socket).await?;
    let mut streams = JoinSet::new();
    while let Some((request, respond)) = connection.accept().await.transpose()? {
        while streams.try_join_next().is_some() {}
        streams.spawn_local(handle(request, respond, Rc::clone(prepared)));
    }
    Ok(())
}

async fn handle(mut request: Request<RecvStream>, mut respond: SendResponse<Bytes>, prepared: Rc<Prepared>) -> Result<()> {
    let (dialect, in_path) = Dialect::of_path(request.uri().path());
    let mut body = Vec::new();
    while let Some(data) = request.body_mut().data().await.transpose()? {
        anyhow::ensure!(body.len() <= LARGEST_BODY, "request body is larger than {LARGEST_BODY} bytes");
        request.body_mut().flow_control().release_capacity(data.len())?;
        body.extend_from_slice(&data);
    }
    let shape = in_path.unwrap_or_else(move || scenario_of(&body)).stream();
    let head = Response::builder().header(CONTENT_TYPE, if shape.is_some() { "text/event-stream" } else { "application/json" });
    let mut out = respond.send_response(head.body(())?, false)?;
    let Some(shape) = shape else { return Ok(out.send_data(responses::json_response(dialect).into(), true)?) };
    let (before, _, after) = responses::events(dialect);
    let mut pace = Pace::of(shape);
    let mut chunk = prepared.stream(dialect).chunk.clone();
    for event in before {
        out.send_data((*event).into(), false)?;
    }
    for _ in 0..shape.chunks {
        pace.stamp(&mut chunk);
        out.send_data(Bytes::copy_from_slice(chunk.event()), false)?;
        pace.wait().await;
    }
    Ok(out.send_data(after.concat().into(), true)?)
}

/// Streams on one connection: the least that RFC 9113 recommends (6.5.2).
const STREAMS: u32 = 100;
/// Bytes of requests that may be on their way.
const WINDOW: u32 = 1024 * 1024;
