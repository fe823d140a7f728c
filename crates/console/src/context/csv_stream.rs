//! CSV files that are sent while they are written, so that their size does not matter.
//!
//! A failure before the first chunk is an error response. A later one aborts the body, so that no client takes the part for the whole.

use std::sync::Arc;

use axum::body::Body;
use axum::response::Response;
use futures_util::{FutureExt, StreamExt, TryStreamExt, future, stream};
use tidegate_admin::{AdminError, Result};
use tidegate_runtime::BoxFuture;
use tokio::sync::mpsc;

use super::Context;
use crate::csv;
use crate::reader::Reader;

/// A file that is being sent.
pub(crate) struct CsvFile {
    chunk: String,
    chunks: mpsc::Sender<String>,
}

impl CsvFile {
    /// Waits while the client is behind.
    pub(crate) async fn write(&mut self, line: String) {
        self.chunk.push_str(&line);
        if self.chunk.len() >= CHUNK_BYTES {
            self.flush().await;
        }
    }

    async fn flush(&mut self) {
        // The receiver and this writer are dropped together.
        let _ = self.chunks.send(std::mem::take(&mut self.chunk)).await;
    }
}

impl Context<'_> {
    /// Responds with the file whose rows `write` writes. It runs after the headers are sent, so it must fail where a page would say what it lacks.
    pub(crate) async fn stream_csv<W>(&self, name: &str, head: &[&str], write: W) -> Result<Response>
    where
        W: for<'w> FnOnce(&'w Context<'w>, &'w mut CsvFile) -> BoxFuture<'w, Result<()>> + Send + 'static,
    {
        let (sender, mut receiver) = mpsc::channel(1);
        let mut file = CsvFile { chunk: csv::line(head), chunks: sender };
        let visit = self.visit.clone();
        let viewer = self.viewer.clone();
        let scope = self.scope.clone();
        let regions = Arc::clone(&self.regions);
        let is_demo = self.data.is_demo();
        let writer: BoxFuture<'static, Result<()>> = Box::pin(async move {
            let data = if is_demo { visit.app.with_demo.as_ref() } else { None };
            let data = Reader::new(&visit.app, data.unwrap_or(&visit.app.recorded), &viewer, &scope);
            let rights = viewer.rights(&scope);
            let cx = Context { visit: &visit, viewer, scope, rights, data, regions, missing: Default::default(), shows_usage: true.into() };
            write(&cx, &mut file).await?;
            file.flush().await;
            Ok(())
        });

        // The body drives the writer, so a client that leaves ends it.
        let failure = writer.into_stream().filter_map(|result| future::ready(result.err().map(Err)));
        let mut chunks = stream::select(stream::poll_fn(move |task| receiver.poll_recv(task)).map(Ok), failure).boxed();
        let first = chunks.try_next().await?.unwrap_or_default();
        let has_rows = first.lines().nth(1).is_some();
        let rest = chunks.map_err(|error: AdminError| {
            tracing::warn!(error = error.message, "a download from the console has failed, and is cut off");
            std::io::Error::other(error.message)
        });
        self.download(name, has_rows, Body::from_stream(stream::iter([Ok(first)]).chain(rest)))
    }
}

const CHUNK_BYTES: usize = 64 << 10;
