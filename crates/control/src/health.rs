//! The health of providers: merged from the reports of a region's edges, and shared with other regions through the log.

pub mod batch;
pub mod fleet;
#[cfg(test)]
mod simulation;
