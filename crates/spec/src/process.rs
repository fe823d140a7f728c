//! The settings of one process: ports, directories, stores and identities. They are not replicated, and a change requires a restart.

mod access;
mod backups;
pub mod console;
mod control_link;
pub mod control_node;
mod edge;
mod files;
mod ledger;
mod limits;
mod listener;
mod logging;
mod quota;
mod storage;

pub use access::{AdminCertificate, AdminToken, EdgeAdmin};
pub use backups::BackupsConfig;
pub use control_link::{ControlEndpoint, ControlFiles, ControlLinkConfig};
pub(crate) use edge::default_region;
pub use edge::{AccessLogConfig, EdgeConfig, Generations, RuntimeModel, WorkerConfig};
pub use files::FilesConfig;
pub use ledger::objects::parse_bucket;
pub use ledger::{ContentConfig, LedgerConfig, LedgerQueue, retention};
pub use limits::Limits;
pub(crate) use listener::same_port;
pub use listener::{CertificateFiles, ListenerConfig, ListenerTls, Operations};
pub use logging::{Log, Telemetry};
pub use quota::{QuotaConfig, Redis, StoreConfig};
pub use storage::StorageConfig;
pub use tidegate_runtime::ops::OpsAddress;
