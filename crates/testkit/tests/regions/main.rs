//! Scenarios on the reference mesh, which `bash .ci/test regions` runs. Each fills the machine, so all are ignored by default.

#![cfg(target_os = "linux")]

mod at_rest;
#[path = "../../../../loadtest/src/backup.rs"]
mod backup;
mod balancer;
#[path = "../../../../loadtest/src/scale/keys.rs"]
mod bulk_keys;
mod credits;
mod cut_link;
mod large_transfers;
mod lost_control_nodes;
mod lost_region;
mod prometheus;
mod sdk;
mod update;
