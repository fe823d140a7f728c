//! The record of uptime. It is made of what attempts and probes have shown. Routing reads which endpoints are down, and says which are degraded.
//!
//! A control node keeps one [`Recorder`] for its region, and an edge one for what it sees itself. Their minutes go into a [`History`] for each
//! endpoint and provider, and into the [`Archive`] of the report. Times are Unix seconds.

mod archive;
mod configured;
mod endpoint;
mod history;
mod incident;
mod joint_errors;
mod minifloat;
mod probes;
mod provider;
mod reach;
mod recorder;
mod region_fault;
mod report;
mod rules;
mod state_times;

pub use archive::Archive;
pub use configured::Configured;
pub use history::{History, UptimeCounts, UptimeSlot};
pub use probes::{Doubt, PROBE_TIMEOUT, ProbeSchedule};
pub use provider::{PROVIDER_STATES, provider_id, watched_count, watched_id};
pub use reach::merge_checks;
pub use recorder::{Recorder, SETTLED_AFTER, newest_minute};
pub use region_fault::RegionFault;
pub use report::{ReportedIncident, ReportedInterval, ReportedProvider, evidence_of};
pub use state_times::StateTimes;
