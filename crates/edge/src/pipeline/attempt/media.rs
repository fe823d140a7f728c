//! The parts of an attempt that are specific to images and audio.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use bytes::BytesMut;
use tidegate_http::Fields;
use tidegate_routing::{AttemptEnd, RateHint, Timestamp};
use tidegate_wire::{Failure, FailureKind, MediaCall, MediaOptions, StreamReader, Task};

use super::failure::{reported, with_details};
use super::{Found, OpenStream, Prepared, UpstreamResponse};
use crate::active_config::state::Target;
use crate::net::upstream::ResponseBody;
use crate::shared::Shared;
use crate::traffic::failure::{AttemptFailure, seen};

pub(super) fn options(target: &Target) -> MediaOptions {
    // Keyed by the operating system's random numbers, unlike the generator of IDs, whose output clients see.
    let random = RandomState::new();
    let nonce = u128::from(random.hash_one(0)) << 64 | u128::from(random.hash_one(1));
    MediaOptions { needs_tokens: target.prices.charges_tokens(), nonce }
}

/// Reads up to the first audio or event.
pub(super) async fn open_stream(
    shared: &Shared,
    call: &MediaCall,
    fields: &Fields,
    mut body: ResponseBody,
    prepared: &Prepared,
    rate: Option<RateHint>,
) -> Result<Found, Box<AttemptFailure>> {
    let content_type = fields.text("content-type").unwrap_or_default();
    let limit = shared.config.limits.response_bytes;
    let mut reader = StreamReader::of_media(call, prepared.form.dialect, content_type, limit, prepared.stamp.clone());
    let failed = |failure: Failure| reported(failure, prepared.target(), rate);
    let mut first = BytesMut::new();
    let finished = loop {
        let Some(data) = body.data().await else {
            break reader.end_into(&mut first).map(|()| true).map_err(failed)?;
        };
        let data = data.map_err(|_| with_details(seen(FailureKind::Cut, "the response was interrupted"), AttemptEnd::Server(502), rate))?;
        let progress = reader.push(data, &mut first).map_err(failed)?;
        if progress.content {
            break progress.finished;
        }
    };
    let is_image = prepared.context.arrived.api.task() == Task::Draw;
    let idle_timeout = prepared.attempt.idle_timeout.max(if is_image { BETWEEN_IMAGES } else { Duration::ZERO });
    let stream = OpenStream { body, reader, first, room: Default::default(), idle_timeout, rate, finished, sampling: Default::default() };
    Ok(Found { response: UpstreamResponse::Stream(Box::new(stream)), at: Timestamp(shared.clock.micros()) })
}

/// A provider is silent from one partial image to the next.
const BETWEEN_IMAGES: Duration = Duration::from_secs(300);
