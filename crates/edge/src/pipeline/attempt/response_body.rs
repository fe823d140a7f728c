//! Reads a provider's response body into memory, within limits.

use std::pin::pin;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::time::Instant;

use crate::net::deadline::before;
use crate::net::memory::Room;
use crate::net::upstream::{Broken, ResponseBody};

pub(super) enum Collect {
    TooLarge,
    Broken(Broken),
}

/// Reads a body to its end; one that came at once is not copied. A large one is read as the memory budget has room for `copies` of it.
pub(super) async fn collect(
    mut body: ResponseBody,
    limit: usize,
    copies: usize,
    empty_room: impl Fn() -> Room,
) -> Result<(Bytes, Option<Room>), Collect> {
    let mut room = None;
    let mut first = Bytes::new();
    let mut rest = BytesMut::new();
    while let Some(data) = body.data().await {
        let data = data.map_err(Collect::Broken)?;
        let length = first.len() + rest.len() + data.len();
        if length > limit {
            return Err(Collect::TooLarge);
        }
        if length >= LARGE_RESPONSE {
            Box::pin(room.get_or_insert_with(&empty_room).grow(copies * length.next_multiple_of(LARGE_RESPONSE))).await;
        }
        if first.is_empty() && rest.is_empty() {
            first = data;
        } else {
            if rest.is_empty() {
                rest.reserve(2 * (first.len() + data.len()));
                rest.extend_from_slice(&std::mem::take(&mut first));
            }
            rest.extend_from_slice(&data);
        }
    }
    Ok((if rest.is_empty() { first } else { rest.freeze() }, room))
}

/// Reads the beginning of an error body; what breaks off or does not come in time is left out.
pub(super) async fn read_up_to(mut body: ResponseBody, most: usize) -> Bytes {
    let mut bytes = BytesMut::new();
    let deadline = Instant::now() + ERROR_BODY_TIMEOUT;
    while let Some(Some(Ok(data))) = before(deadline, pin!(body.data())).await {
        let room = most - bytes.len();
        bytes.extend_from_slice(&data[..data.len().min(room)]);
        if bytes.len() == most {
            break;
        }
    }
    bytes.freeze()
}

const LARGE_RESPONSE: usize = 256 << 10;
/// Error bodies are a few hundred bytes; more is not read.
pub(super) const ERROR_BYTES: usize = 64 * 1024;
/// The status is known already; the body only explains it.
const ERROR_BODY_TIMEOUT: Duration = Duration::from_secs(5);
