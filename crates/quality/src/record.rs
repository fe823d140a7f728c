//! The stored form of an analysis: small JSON records, so that a change rewrites only one.

use serde::Serialize;

/// A change of the stored form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// `KIND/ID`.
    pub key: String,
    /// JSON; empty to delete the record.
    pub value: Vec<u8>,
}

impl Record {
    /// Whether edges act on the record with this key.
    #[must_use]
    pub fn is_directive(key: &str) -> bool {
        ["finding/", "stop/", "spent/"].iter().any(|kind| key.starts_with(kind))
    }

    /// Whether the record with this key is about endpoints, and not about experiments.
    #[must_use]
    pub fn is_of_endpoints(key: &str) -> bool {
        ["finding/", "incident/", "validity/"].iter().any(|kind| key.starts_with(kind))
    }

    /// Whether a report of experiments needs the record with this key.
    #[must_use]
    pub fn is_in_reports(key: &str) -> bool {
        !Self::is_of_endpoints(key) && !key.starts_with("feedback/")
    }

    /// The kind and the ID in a key.
    pub(crate) fn parse(key: &str) -> Option<(&str, u64)> {
        let (kind, id) = key.split_once('/')?;
        Some((kind, u64::from_str_radix(id, 16).ok()?))
    }
}

/// A record before it is serialized.
pub(crate) struct Entry<'a> {
    pub(crate) key: String,
    pub(crate) version: u64,
    /// The least time between two writes.
    pub(crate) pause_ms: u64,
    pub(crate) json: Box<dyn Fn() -> Vec<u8> + 'a>,
}

impl<'a> Entry<'a> {
    pub(crate) fn of(kind: &str, id: u64, version: u64, pause_ms: u64, value: &'a impl Serialize) -> Self {
        Self { key: format!("{kind}/{id:016x}"), version, pause_ms, json: Box::new(move || serde_json::to_vec(value).unwrap_or_default()) }
    }
}
