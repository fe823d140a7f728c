//! What every process reports on its operations port: readiness, and metrics of the process and its disks. `tidegate-admin` serves the port.

mod address;
mod disk;
mod process;
mod readiness;

pub use crate::listen::BindError;
pub use address::OpsAddress;
pub use disk::register_disk_metrics;
pub use process::{BuildInfo, register_build_info, register_process_metrics};
pub use readiness::{Condition, Readiness};
