//! How a request was adapted for a provider.

/// A part of the request that is replaced by something similar.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    /// The caller's field.
    pub field: &'static str,
    /// What was done instead, as a sentence for the caller.
    pub instead: &'static str,
}
