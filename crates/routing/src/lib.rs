//! Chooses the endpoint for a request's next attempt, given a configuration snapshot, measured health and the time.
//!
//! This crate decides, and does nothing else: it has no clock, no sockets, no tasks and no random source of its own. Time and seed are arguments,
//! so the same snapshot, health and seed always give the same decision, and a recorded [`Decision`] can be replayed. The edge carries out the
//! attempts (encode, send, stream), and the quota decides what a key may spend.
//!
//! The steps: an [`Intent`] becomes a [`Plan`] over a [`Snapshot`]; [`Plan::next`] says where to try; the edge tries; [`Plan::ended`] learns how
//! the attempt ended, and [`Health`] learns from it; then the plan goes on or gives up.
//!
//! ```
//! use std::time::Duration;
//! use tidegate_routing::{
//!     AttemptEnd, AttemptOutcome, CredentialSpec, EndpointSpec, Health, Intent, ModelSpec, Next, Plan, ProviderSpec, Snapshot,
//!     SnapshotSpec, Timestamp,
//! };
//!
//! let account = CredentialSpec { name: "main".into(), weight: 1 };
//! let snapshot = Snapshot::build(SnapshotSpec {
//!     providers: vec![ProviderSpec { slug: "acme".into(), name: "Acme".into(), credentials: vec![account] }],
//!     models: vec![ModelSpec { slug: "author/model".into(), ..ModelSpec::default() }],
//!     endpoints: vec![EndpointSpec::new("acme-model", "acme", "author/model")],
//!     ..SnapshotSpec::default()
//! })
//! .map_err(|errors| format!("{errors:?}"))?;
//! let health = Health::new(&snapshot, None);
//!
//! let now = Timestamp(0);
//! let model = snapshot.model("author/model").ok_or("no such model")?;
//! let mut plan = Plan::new(&snapshot, Intent::new(model, now + Duration::from_secs(60), 42))?;
//! let mut served = false;
//! while let Next::Attempt(attempt) = plan.next(&snapshot, &health, now) {
//!     // ... send the request to `attempt.endpoint` with `attempt.credential` ...
//!     let outcome = AttemptOutcome::new(AttemptEnd::Success, Duration::from_millis(700));
//!     served = outcome.end == AttemptEnd::Success;
//!     plan.ended(&snapshot, &health, &attempt, &outcome, now);
//! }
//! assert!(served);
//! println!("{}", plan.decision().render(&snapshot));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod endpoint;
mod explain;
mod filter;
mod gate;
mod health;
mod id;
mod intent;
mod modality;
mod model;
mod outcome;
mod parameter;
mod plan;
pub mod preferences;
mod price;
mod quantization;
pub mod record;
pub mod residency;
mod retry_budget;
mod settings;
mod snapshot;
mod strategy;
#[cfg(test)]
mod testing;
mod weight;

pub use endpoint::{DataPolicy, Endpoint, EndpointSpec, MAX_STANDBY, Tier};
pub use explain::{Candidate, Summary};
pub use filter::{Constraint, Excluded, Exclusion, NoRoute, NoRouteCode};
pub use gate::Gate;
pub use health::{
    BreakerReport, BreakerState, CONFIRMING_ERRORS, CanaryInbox, CanaryWanted, CredentialView, DomainMember, Durations, EndpointIds,
    EndpointView, Failure, FailureCause, FailureKind, FailureRate, FailureRates, Health, Histogram, HistogramError, Increment, Log8,
    MeasuredBy, News, Note, NoteKind, Observation, Observations, ObservedState, Opening, OutageCause, Pace, Paces, Part, Percentiles,
    Phase, ProbeResult, ProbeRoute, RegionBreakers, RegionTimes, RegionVerdict, SelfTest, SelfVerdict, Sight, Sign, StateReason, Status,
    Tally, TimedOut, Timing, UptimeWindow, domain_id, quorum, was_hang,
};
pub use id::{CredentialIndex, EndpointId, EndpointIndex, ModelIndex, ProviderIndex, Timestamp};
pub use intent::{Affinity, Intent, LimitScope, Mode, Needs, Placement, PoorQuality, Probe, ReasoningEffort, Strategy, TierChoice};
pub use modality::ModalitySet;
pub use model::{Credential, CredentialSpec, Model, ModelSpec, Provider, ProviderSpec};
pub use outcome::{AttemptEnd, AttemptOutcome, BlockReason, RateHint};
pub use parameter::ParameterSet;
pub use plan::{Abandoned, AttemptPlan, Check, Exhausted, Next, Plan, Progress, ReplicaHealth, SessionSlot};
pub use preferences::{Cutoffs, DataCollection, Preferences, PreferencesError, SortBy};
pub use price::{MaxPrice, Price};
pub use quantization::{Quantization, QuantizationSet};
pub use record::{Decision, Quality, Reason};
pub use settings::Settings;
pub use snapshot::{BuildError, Snapshot, SnapshotSpec};
