//! Calls of management keys, passed on to the control node that the edge follows.

use std::time::Duration;

use arc_swap::ArcSwapOption;
use thiserror::Error;
use tidegate_proto::v1::sync_client::SyncClient;
use tidegate_proto::v1::{ManageReply, ManageRequest};
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::Code;
use tonic::transport::Channel;

/// The connection to the control node. Requests use it from their own tasks; the link keeps it up to date.
pub(crate) struct Management {
    /// Whether there is a control plane at all.
    follows: bool,
    /// Empty while no control node is connected.
    channel: ArcSwapOption<Channel>,
    /// Newest index that this edge holds.
    taken: watch::Sender<u64>,
}

/// Why a call has no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(crate) enum ManageError {
    /// The edge is configured by a file.
    #[error("This gateway has no control plane: its keys are defined in its configuration file.")]
    NoControlPlane,
    /// Nothing was done.
    #[error("No control node can be reached at the moment, so keys cannot be managed. Try again shortly.")]
    Away,
    /// It may have been done.
    #[error("The control node did not respond in time, and the change may have been applied. Check before you retry.")]
    Unknown,
}

impl Management {
    /// `follows`: whether there is a control plane.
    pub(crate) fn new(follows: bool) -> Self {
        Self { follows, channel: ArcSwapOption::empty(), taken: watch::Sender::new(0) }
    }

    pub(crate) fn connected(&self, channel: Channel) {
        self.channel.store(Some(channel.into()));
    }

    pub(crate) fn disconnected(&self) {
        self.channel.store(None);
    }

    pub(crate) fn taken(&self, index: u64) {
        self.taken.send_if_modified(|known| std::mem::replace(known, index) != index);
    }

    /// Whether there is a control plane to ask.
    ///
    /// # Errors
    /// [`ManageError::NoControlPlane`].
    pub(crate) fn follows(&self) -> Result<(), ManageError> {
        if self.follows { Ok(()) } else { Err(ManageError::NoControlPlane) }
    }

    /// The id of the key that owns a generation of any edge; empty if none has it. `None` if that cannot be found out now.
    pub(crate) async fn find_owner(&self, generation: &str) -> Option<String> {
        if !self.follows {
            return Some(String::new());
        }
        let mut client = SyncClient::new(Channel::clone(&*self.channel.load_full()?));
        let request = tidegate_proto::v1::FindOwnerRequest { generation_id: generation.to_owned() };
        match timeout(SEARCH_TIMEOUT, client.find_owner(request)).await.ok()? {
            Ok(reply) => Some(reply.into_inner().key),
            Err(status) => (status.code() == Code::Unimplemented).then(String::new),
        }
    }

    /// Whether the control plane has stored who holds a token.
    pub(crate) async fn report_token(&self, token: tidegate_proto::v1::RecordToken) -> bool {
        let Some(channel) = self.channel.load_full() else { return false };
        matches!(timeout(TIMEOUT, SyncClient::new(Channel::clone(&channel)).report_token(token)).await, Ok(Ok(_)))
    }

    /// Asks the control node. When it has changed something, returns once this edge has taken that in, or after two seconds.
    ///
    /// # Errors
    /// When no control node responds.
    pub(crate) async fn ask(&self, request: ManageRequest) -> Result<ManageReply, ManageError> {
        self.follows()?;
        let channel = self.channel.load_full().ok_or(ManageError::Away)?;
        let mut client = SyncClient::new(Channel::clone(&channel)).max_decoding_message_size(LARGEST_REPLY);
        let reply = match timeout(TIMEOUT, client.manage(request)).await {
            Ok(Ok(reply)) => reply.into_inner(),
            Ok(Err(status)) => {
                tracing::warn!(code = ?status.code(), message = status.message(), "a call of a management key failed");
                return Err(match status.code() {
                    Code::PermissionDenied | Code::ResourceExhausted => ManageError::Away,
                    _ => ManageError::Unknown,
                });
            }
            Err(_elapsed) => return Err(ManageError::Unknown),
        };
        let mut taken = self.taken.subscribe();
        // A timeout is no error: the edge then takes the change in a moment after the response.
        let _ = timeout(TAKE_IN, taken.wait_for(|taken| *taken >= reply.revision)).await;
        Ok(reply)
    }
}

/// A control node waits 2 seconds for its turn, and as long for its edges.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(6);
/// Longer than a control node looks for a leader.
const TIMEOUT: Duration = Duration::from_secs(15);
/// A page of SCIM groups with their members.
const LARGEST_REPLY: usize = 64 << 20;
/// A change reaches a connected edge within milliseconds.
const TAKE_IN: Duration = Duration::from_secs(2);
