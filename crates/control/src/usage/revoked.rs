//! Keeps the names of revoked keys, which leave the agreed state while their usage stays.
//!
//! Every node does this, so that it does not matter which ones are up at the time. The names replicate like usage.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tidegate_proto::Kind;
use tidegate_proto::v1::{Key, UsageBatch, UsageKeyName, UsageRows};
use tidegate_runtime::Shutdown;

use super::node::MeshUsage;
use crate::log::state::{Id, State};

/// Runs until the stop is requested.
pub(super) async fn run(usage: MeshUsage, stop: Shutdown) {
    let mut states = usage.0.parts.published.watch();
    let mut before = states.borrow_and_update().clone();
    let source = Bytes::copy_from_slice(&fastrand::u128(..).to_be_bytes());
    // Names wait here while the store takes nothing.
    let mut names = Vec::new();
    let mut sequence = 0;
    loop {
        // All branches only wait; the newest state is read afterwards.
        tokio::select! {
            () = stop.requested() => return,
            changed = states.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(RETRY_AFTER), if !names.is_empty() => {}
        }
        let state = states.borrow_and_update().clone();
        if state.revision() != before.revision() && names.len() < MOST_WAITING {
            names.extend(revoked(&before, &state));
        }
        before = state;
        if names.is_empty() {
            continue;
        }
        let count = names.len().min(NAMES_AT_ONCE);
        let Ok(rows) = UsageRows { revoked_keys: names[..count].to_vec(), ..UsageRows::default() }.pack() else { continue };
        sequence += 1;
        if usage.commit(vec![UsageBatch { source: source.clone(), sequence, rows, ..UsageBatch::default() }]).await.is_ok() {
            names.drain(..count);
        }
    }
}

/// The keys that `before` has and `after` has not.
fn revoked(before: &State, after: &State) -> Vec<UsageKeyName> {
    let name = |id: &Id| {
        let gone = before.newest().get(id).filter(|_| id.kind() == Some(Kind::Key) && after.newest().get(id).is_none())?;
        Some(UsageKeyName { id: id.name().to_owned(), name: Key::decode(gone.body.clone()).ok()?.name })
    };
    match after.changed_ids_since(before.applied()) {
        Some(changed) => changed.iter().filter_map(name).collect(),
        None => before.newest().of_kind(Kind::Key).filter_map(|(id, _)| name(id)).collect(),
    }
}

const RETRY_AFTER: Duration = Duration::from_secs(1);
const NAMES_AT_ONCE: usize = 2_000;
/// About 10 MB.
const MOST_WAITING: usize = 100_000;
