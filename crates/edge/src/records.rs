//! Logs and records of finished requests.

pub(crate) mod access_log;
pub(crate) mod content;
pub(crate) mod errors;
pub(crate) mod failovers;
pub(crate) mod failures;
pub(crate) mod finished;
pub(crate) mod generations;
pub(crate) mod list;
pub(crate) mod missing_models;
pub(crate) mod notes;
pub(crate) mod rejection;
pub(crate) mod remarks;
pub(crate) mod times;
pub(crate) mod tools;
pub(crate) mod traffic;
pub(crate) mod waiting;
