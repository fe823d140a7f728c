//! Limits the memory that unsent messages to one edge may take.

use prost::Message;
use tidegate_proto::v1::ControlMessage;
use tidegate_runtime::mesh::Carried;

/// Keeps what the edge's connection has not taken yet to 64 KiB at most: half of that when the next part is made, and that part. A resource that is
/// larger than a part is sent alone.
#[derive(Debug)]
pub(super) struct Pace {
    carried: Carried,
    /// The least that the connection will have counted when it has taken everything.
    handed: u64,
}

impl Pace {
    pub(super) fn new(carried: Carried) -> Self {
        Self { carried, handed: 0 }
    }

    /// Completes when the next message may be handed over. Dropping it loses nothing.
    pub(super) async fn has_room(&self) {
        self.carried.reached(self.handed.saturating_sub(MOST_LEFT)).await;
    }

    /// Notes that a message is handed over. Returns how many bytes then wait to be taken.
    pub(super) fn hand(&mut self, message: &ControlMessage) -> u64 {
        let carried = self.carried.bytes();
        // The connection also counts the frames of HTTP/2 itself, which are not counted here. Starting from the connection's count whenever nothing
        // waits keeps the difference from adding up.
        self.handed = self.handed.max(carried) + message.encoded_len() as u64 + FRAME;
        self.handed - carried
    }
}

/// The prefix of a gRPC message.
const FRAME: u64 = 5;
/// As much as a part has (`publisher::transfer`), so that the connection does not run dry while the next one is made.
const MOST_LEFT: u64 = 32 * 1024;
