//! Admission control: limits on the size and upload rate of bodies, and on concurrent requests.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use http_body::Body;
use hyper::body::Incoming;
use tokio::time::{Instant, Sleep, sleep};

use crate::config::Limits;
use crate::error::EdgeError;
use crate::net::buffer_pool::Spares;
use crate::net::content_encoding::Coding;
use crate::net::http1::{Progress, Unread, Upload};
use crate::net::memory::{MemoryWatch, Urgency};
use crate::net::read_error::Unreadable;
use crate::net::request::RequestBody;
use crate::worker::Worker;

/// Counts requests in flight; dropping it counts one out.
pub(crate) struct InFlight(Arc<AtomicUsize>);

impl InFlight {
    /// Lets one more request in, unless `most` are in flight already or memory is short.
    pub(crate) fn take(in_flight: &Arc<AtomicUsize>, most: usize, memory: &MemoryWatch) -> Result<Self, EdgeError> {
        if memory.is_short() {
            return Err(EdgeError::Saturated { retry_after: SATURATED_RETRY });
        }
        if in_flight.fetch_add(1, Ordering::Relaxed) >= most {
            in_flight.fetch_sub(1, Ordering::Relaxed);
            return Err(EdgeError::Saturated { retry_after: SATURATED_RETRY });
        }
        Ok(Self(Arc::clone(in_flight)))
    }

    /// For work that a provider has done already, and that must be billed.
    pub(crate) fn regardless(in_flight: &Arc<AtomicUsize>) -> Self {
        in_flight.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(in_flight))
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Reads a whole request body. Bytes are counted before they are kept; a body that came at once is not copied, a larger one is
/// collected in a buffer of the worker's.
pub(crate) async fn read_body(body: RequestBody, limits: &Limits, spares: &Arc<Spares>) -> Result<Bytes, Unreadable> {
    match body {
        RequestBody::Whole(bytes) if bytes.len() <= limits.body_bytes => Ok(bytes),
        RequestBody::Whole(_) => Err(Unreadable::BodyTooLarge { limit: limits.body_bytes }),
        // Boxed: most bodies come whole, and every request's future would carry the state of both branches.
        RequestBody::Coming(upload) => Box::pin(read_upload(&upload, limits, 0, spares)).await,
        RequestBody::Http2(body) => Box::pin(read_frames(body, limits, 0, spares)).await,
    }
}

/// Reads and decompresses a body of at most `most` bytes. Such bodies are rare, so their buffers are not kept.
pub(crate) async fn read_small_body(
    body: RequestBody,
    fields: &tidegate_http::Fields,
    most: usize,
    shared: &crate::shared::Shared,
) -> Result<Bytes, EdgeError> {
    let limits = Limits { body_bytes: most.min(shared.config.limits.body_bytes), ..shared.config.limits.clone() };
    let body = read_body(body, &limits, &Arc::default()).await?;
    match fields.get("content-encoding").and_then(Coding::of) {
        Some(coding) => Ok(Box::pin(coding.decode(body, limits.body_bytes)).await?),
        None => Ok(body),
    }
}

/// Reads a body that has files or [is large](is_large), and decompresses it, within the memory budget. `needed` gives the memory for a body of some size.
pub(crate) async fn read_large(
    body: RequestBody,
    coding: Option<Coding>,
    needed: fn(usize) -> usize,
    workspace: Option<&str>,
    worker: &Worker,
) -> Result<Bytes, EdgeError> {
    let limits = &worker.shared.config.limits;
    let spares = &worker.spares;
    let announced = announced(&body);
    if announced.is_some_and(|bytes| bytes > limits.body_bytes) {
        return Err(Unreadable::BodyTooLarge { limit: limits.body_bytes }.into());
    }
    let most = announced.filter(|_| coding.is_none()).unwrap_or(limits.body_bytes);
    let room = worker.shared.room(workspace, Urgency::Foreground).resized_in_time(needed(most)).await;
    let room = room.ok_or(EdgeError::Saturated { retry_after: SATURATED_RETRY })?;
    // Others may be waiting for this memory, so a large upload may not trickle.
    let limits = &Limits { body_rate: limits.body_rate.max(most as u64 / LONGEST_UPLOAD_SECONDS), ..limits.clone() };
    let mut bytes = match body {
        RequestBody::Whole(bytes) => bytes,
        RequestBody::Coming(upload) => read_upload(&upload, limits, announced.unwrap_or(0), spares).await?,
        RequestBody::Http2(body) => read_frames(body, limits, announced.unwrap_or(0), spares).await?,
    };
    if let Some(coding) = coding {
        bytes = coding.decode(bytes, limits.body_bytes).await?;
    }
    let needed = needed(bytes.len());
    Ok(room.keep_for(bytes, needed))
}

async fn read_upload(upload: &Upload, limits: &Limits, reserved: usize, spares: &Arc<Spares>) -> Result<Bytes, Unreadable> {
    upload.want(limits.body_bytes, reserved, spares);
    let mut pace = Pace::new(limits);
    let bytes = poll_fn(|context| match upload.progress() {
        // The connection reads on and comes back.
        Progress::Coming(read) => pace.poll_too_slow(context, read).map(Err),
        Progress::Ended(Ok(bytes)) => Poll::Ready(Ok(bytes)),
        Progress::Ended(Err(Unread::TooLarge)) => Poll::Ready(Err(Unreadable::BodyTooLarge { limit: limits.body_bytes })),
        Progress::Ended(Err(Unread::Broken(reason))) => Poll::Ready(Err(Unreadable::BodyBroken { reason: reason.to_owned() })),
    });
    Ok(spares.into_bytes(bytes.await?))
}

/// Reads the frames of a stream of HTTP/2.
async fn read_frames(mut body: Incoming, limits: &Limits, reserved: usize, spares: &Arc<Spares>) -> Result<Bytes, Unreadable> {
    let too_large = || Unreadable::BodyTooLarge { limit: limits.body_bytes };
    let announced = body.size_hint().exact().map(|exact| usize::try_from(exact).unwrap_or(usize::MAX));
    if announced.is_some_and(|announced| announced > limits.body_bytes) {
        return Err(too_large());
    }
    let mut pace = Pace::new(limits);
    let mut first = Bytes::new();
    let mut all = Vec::new();
    loop {
        let read = first.len() + all.len();
        let frame = poll_fn(|context| {
            if let Poll::Ready(frame) = Pin::new(&mut body).poll_frame(context) {
                return Poll::Ready(Ok(frame));
            }
            pace.poll_too_slow(context, read).map(Err)
        });
        let Some(frame) = frame.await? else { break };
        let frame = frame.map_err(|error| Unreadable::BodyBroken { reason: error.to_string() })?;
        let Ok(data) = frame.into_data() else { continue };
        if read + data.len() > limits.body_bytes {
            return Err(too_large());
        }
        if read == 0 {
            first = data;
        } else {
            if all.is_empty() {
                // An announced length is trusted only as far as the limit, and only up to a megabyte in advance.
                all = spares.take(announced.unwrap_or(2 * read).min(RESERVE).max(read + data.len()).max(reserved));
                all.extend_from_slice(&first);
                first = Bytes::new();
            }
            all.extend_from_slice(&data);
        }
    }
    Ok(if all.is_empty() { first } else { spares.into_bytes(all) })
}

/// A body that is read in pieces, and never kept whole.
pub(crate) struct Pieces<'a> {
    body: RequestBody,
    pace: Pace<'a>,
    read: usize,
    most: usize,
}

impl<'a> Pieces<'a> {
    /// For a body of at most `most` bytes.
    pub(crate) fn new(body: RequestBody, most: usize, limits: &'a Limits) -> Result<Self, Unreadable> {
        match announced(&body) {
            Some(bytes) if bytes > most => Err(Unreadable::BodyTooLarge { limit: most }),
            _ => Ok(Self { body, pace: Pace::new(limits), read: 0, most }),
        }
    }

    /// `None` after the last one.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Unreadable> {
        let broken = |reason: String| Unreadable::BodyBroken { reason };
        let piece = poll_fn(|context| match &mut self.body {
            RequestBody::Whole(bytes) => Poll::Ready(Ok(std::mem::take(bytes))),
            RequestBody::Coming(upload) => match upload.next_piece(PIECE) {
                Progress::Coming(read) => self.pace.poll_too_slow(context, self.read + read).map(Err),
                Progress::Ended(Ok(bytes)) => Poll::Ready(Ok(bytes.into())),
                Progress::Ended(Err(Unread::TooLarge)) => Poll::Ready(Err(Unreadable::BodyTooLarge { limit: self.most })),
                Progress::Ended(Err(Unread::Broken(reason))) => Poll::Ready(Err(broken(reason.to_owned()))),
            },
            RequestBody::Http2(body) => loop {
                match Pin::new(&mut *body).poll_frame(context) {
                    Poll::Pending => break self.pace.poll_too_slow(context, self.read).map(Err),
                    Poll::Ready(None) => break Poll::Ready(Ok(Bytes::new())),
                    Poll::Ready(Some(Err(error))) => break Poll::Ready(Err(broken(error.to_string()))),
                    Poll::Ready(Some(Ok(frame))) => {
                        if let Some(data) = frame.into_data().ok().filter(|data| !data.is_empty()) {
                            break Poll::Ready(Ok(data));
                        }
                    }
                }
            },
        });
        let piece: Bytes = piece.await?;
        self.read += piece.len();
        if self.read > self.most {
            Err(Unreadable::BodyTooLarge { limit: self.most })
        } else {
            Ok(Some(piece).filter(|piece| !piece.is_empty()))
        }
    }
}

/// The length of a body, if its head has it.
/// Whether a body needs room in the memory budget. Smaller ones come slowly enough for the [`MemoryWatch`].
pub(crate) fn is_large(body: &RequestBody) -> bool {
    announced(body).is_some_and(|bytes| bytes >= LARGE_BODY)
}

fn announced(body: &RequestBody) -> Option<usize> {
    let bytes = match body {
        RequestBody::Whole(bytes) => Some(bytes.len() as u64),
        RequestBody::Coming(upload) => upload.announced(),
        RequestBody::Http2(body) => body.size_hint().exact(),
    };
    bytes.map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX))
}

/// Rejects bodies that come too slowly. The timer exists only once the body makes us wait.
struct Pace<'a> {
    limits: &'a Limits,
    timer: Option<Pin<Box<Sleep>>>,
    begun: Option<Instant>,
}

impl<'a> Pace<'a> {
    fn new(limits: &'a Limits) -> Self {
        Self { limits, timer: None, begun: None }
    }

    fn poll_too_slow(&mut self, context: &mut std::task::Context<'_>, read: usize) -> Poll<Unreadable> {
        let begun = *self.begun.get_or_insert_with(Instant::now);
        // Not before there is something to judge: a timer that is earlier than all others costs the runtime a system call.
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep(self.limits.body_grace.max(CHECK_EVERY))));
        while timer.as_mut().poll(context).is_ready() {
            let elapsed = begun.elapsed();
            let judged = elapsed.saturating_sub(self.limits.body_grace);
            if !judged.is_zero() && (read as u64) < self.limits.body_rate.saturating_mul(judged.as_secs().max(1)) {
                return Poll::Ready(Unreadable::BodyTooSlow);
            }
            timer.as_mut().reset(Instant::now() + CHECK_EVERY);
        }
        Poll::Pending
    }
}

const PIECE: usize = 256 << 10;
/// Overload passes quickly, so a client may retry soon.
const SATURATED_RETRY: Duration = Duration::from_secs(1);
const LARGE_BODY: usize = 2 << 20;
/// Sets the slowest pace of an upload: 25 MB at 0.7 Mbit/s.
const LONGEST_UPLOAD_SECONDS: u64 = 300;
/// How often a waiting body's pace is looked at.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Most bytes that are allocated for an announced length alone: a megabyte and what is beside its text.
const RESERVE: usize = 1024 * 1024 + 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_rejected_while_memory_is_short() {
        let watch = MemoryWatch::default();
        let in_flight = Arc::default();
        assert!(InFlight::take(&in_flight, 10, &watch).is_ok());
        watch.set(true);
        assert!(matches!(InFlight::take(&in_flight, 10, &watch), Err(EdgeError::Saturated { .. })));
        watch.set(false);
        assert!(InFlight::take(&in_flight, 10, &watch).is_ok());
        assert_eq!(in_flight.load(Ordering::Relaxed), 0);
    }
}
