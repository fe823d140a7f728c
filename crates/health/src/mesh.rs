//! What the regions agree on. The leader batches their digests into entries of the log, and each node applies those.

mod agreed;
mod batch;

pub use agreed::AgreedHealth;
pub use batch::{Disk, HealthBatcher};
