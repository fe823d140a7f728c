//! Calls to other control nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidegate_proto::v1::fleet_client::FleetClient;
use tidegate_runtime::mesh::{ChannelOptions, Dial, Expect, Role, channel};
use tonic::transport::Channel;

/// Channels to other nodes, one per address.
#[derive(Default)]
pub(super) struct Clients {
    channels: BTreeMap<String, Channel>,
}

impl Clients {
    pub(super) fn get(&mut self, address: &str, dial: &Arc<dyn Dial>) -> FleetClient<Channel> {
        let options = ChannelOptions { timeout: Some(CALL_TIMEOUT), ..ChannelOptions::default() };
        let new = || channel(Arc::clone(dial), address, Expect::role(Role::Control), options);
        FleetClient::new(self.channels.entry(address.to_owned()).or_insert_with(new).clone()).max_encoding_message_size(MOST_MESSAGE)
    }

    /// Drops channels to former members when there are too many. A few former leaders may stay.
    pub(super) fn keep_only(&mut self, neighbours: &[String]) {
        if self.channels.len() > MOST_CHANNELS {
            self.channels.retain(|address, _| neighbours.contains(address));
        }
    }
}

/// Waits for all of a handful of calls, each bounded by the channel's timeout.
pub(super) async fn join_all(calls: impl Iterator<Item = impl Future<Output = ()>>) {
    let mut calls: Vec<_> = calls.map(Box::pin).collect();
    std::future::poll_fn(|context| {
        calls.retain_mut(|call| call.as_mut().poll(context).is_pending());
        if calls.is_empty() { std::task::Poll::Ready(()) } else { std::task::Poll::Pending }
    })
    .await;
}

/// Longer than the longest round trip between regions; the next tick waits for it.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
const MOST_CHANNELS: usize = 64;
/// An exchange of 5,000 edges' reports; tonic's own limit is 4 MiB.
pub(super) const MOST_MESSAGE: usize = 32 << 20;
