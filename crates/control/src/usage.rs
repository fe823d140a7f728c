//! The usage totals of the mesh. Every control node has all of them, outside the Raft log, which must not grow with traffic.
//!
//! Edges send numbered batches (`usage.proto`). A node adds a batch to its totals once and keeps it in a log for a while, from which the other
//! nodes copy what they lack. There is no leader: addition commutes, so nodes with the same batches have the same totals. A node that lacks batches
//! which are no longer in any log copies a whole store.
//!
//! | file | job |
//! |---|---|
//! | `store` | the log of batches, beside the totals of `tidegate_history` |
//! | `service` | what edges and other nodes call |
//! | `replication` | copying from the other nodes |
//! | `revoked` | keeping the names of revoked keys |
//! | `progress` | which regions are behind |
//! | `backup` | the store as part of a backup |
//! | `shares` | global limits, which the leader allocates from these totals |

mod alert_claim;
mod backup;
mod lost_charges;
mod lost_journals;
mod metrics;
mod node;
mod progress;
mod replication;
mod revoked;
mod service;
pub mod shares;
mod store;

use tidegate_runtime::Tasks;

pub use backup::BackupOrigin;
pub(crate) use backup::{Backup, StagedRestore, WriteBackup};
pub use node::{MeshUsage, UsageConfig, UsageError, UsageParts};
pub(crate) use progress::regions;
pub(crate) use service::admit;
pub use store::SERVER_EDGE;
pub(crate) use store::Store;

impl MeshUsage {
    /// Starts the tasks, which end when `tasks` are asked to stop. They do nothing until this node is in a cluster.
    pub fn start(&self, tasks: &Tasks) {
        let stop = || tasks.shutdown().clone();
        tasks.spawn("usage-writer", self.clone().write_until(stop()));
        tasks.spawn("usage-upkeep", self.clone().maintain_until(stop()));
        tasks.spawn("usage-replication", replication::run(self.clone(), stop()));
        tasks.spawn("usage-lost-journals", lost_charges::run(self.clone(), stop()));
        tasks.spawn("usage-revoked-keys", revoked::run(self.clone(), stop()));
    }
}
