//! Decides which endpoints produce too many unusable responses, and compares the variants of an experiment.
//!
//! An edge inspects a few responses (`tidegate-inspection`), and puts the [`Sample`]s and the tallies of its experiments into a [`Report`]. One [`Analysis`]
//! takes all reports: that of the Raft leader, or that of an edge without one. Its [`Directives`] tell edges what to avoid and which experiments
//! have stopped. Nothing here does I/O or asks for the time. Times are Unix milliseconds.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod analysis;
mod experiment;
mod finding;
mod hash;
mod interval;
mod monitor;
mod record;
mod sample;
mod validity;

pub use analysis::{Analysis, Directives, Report};
pub use experiment::{
    Assignment, Comparison, ComparisonResult, Conclusion, Experiment, ExperimentReport, Feedback, Saving, ShadowTraffic, Slice, Status,
    Stop, StopLimits, Tally, TurnOutcome, Unit, Variant, VariantSize,
};
pub use finding::{Action, Example, Finding};
pub use hash::mix;
pub use interval::Estimate;
pub use monitor::Monitor;
pub use record::Record;
pub use sample::{Check, Defect, Inspected, Sample, TurnKind};
pub use validity::ValidResponses;
