//! Feature levels: which stored fields, log entries and settings a cluster may use.
//!
//! A control node stops at a log entry that it cannot read in full, because it would apply it differently from its peers. So a newer binary
//! writes only what the cluster's level allows, and the previous release can run beside it or replace it. The level rises when an operator
//! finalizes an upgrade, and it never falls. `stored-fields.txt` lists every stored field with its level; a test holds this file to that list.
//!
//! A binary runs at two levels: that of the previous release, and its own. Data of a lower level is migrated before anything is served.

use std::fmt;

use crate::v1::Command;
use crate::v1::command::Body;

/// A feature level. It may be higher than [`Self::NEWEST`] when a newer peer reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeatureLevel(u32);

impl FeatureLevel {
    /// The level of 0.6.0.
    pub const V7: Self = Self(7);
    /// The level of 0.7.0.
    pub const V8: Self = Self(8);
    /// The level of the previous release. Peers must support it, and a cluster serves only at this level or above.
    pub const OLDEST: Self = Self::V7;
    /// The highest level that this binary supports.
    pub const NEWEST: Self = Self::V8;

    /// The level in a protobuf field. `None` for 0.
    pub fn new(number: u32) -> Option<Self> {
        (number != 0).then_some(Self(number))
    }

    /// The level as a number.
    pub fn get(self) -> u32 {
        self.0
    }
}

impl Default for FeatureLevel {
    /// The level of a state that has stored none: a new one, or one of 0.1.0.
    fn default() -> Self {
        Self(1)
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

impl Command {
    /// The level that a binary must support to read all of this command. It is at least [`FeatureLevel::OLDEST`].
    pub fn required_level(&self) -> FeatureLevel {
        let needs_v8 = match &self.body {
            Some(Body::SetFeatureLevel(set)) if set.level > FeatureLevel::OLDEST.0 => return FeatureLevel(set.level),
            Some(Body::SetFeatureLevel(set)) => !set.record_key.is_empty(),
            Some(Body::RecordSignIn(sign_in)) => !sign_in.roles.is_empty() || !sign_in.refresh_token.is_empty(),
            Some(Body::RecordToken(token)) => {
                !token.sub.is_empty() || token.issued_at != 0 || !token.claims.is_empty() || token.mapping != 0
            }
            Some(Body::CreateKey(create)) => create.key.as_ref().is_some_and(|key| key.declaration.is_some()),
            Some(Body::EditKey(edit)) => edit.declaration.is_some(),
            Some(Body::Expire(expire)) => !expire.records.is_empty(),
            Some(Body::TopUp(top_up)) => top_up.charged_micro_dollars != 0 || top_up.ends_prepayment,
            Some(Body::PutMember(put)) => put.member.as_ref().is_some_and(|member| !member.data_directory.is_empty()),
            Some(Body::ReturnRecords(_) | Body::RecordErasures(_) | Body::TakeRefreshTokens(_) | Body::RecordRefreshes(_)) => true,
            Some(Body::EditDirectory(_)) => true,
            _ => false,
        };
        if needs_v8 { FeatureLevel::V8 } else { FeatureLevel::OLDEST }
    }
}

/// The version of the release of [`FeatureLevel::OLDEST`], for messages.
pub const OLDEST_VERSION: &str = "0.6.0";

/// Whether `version` is that of a release before [`OLDEST_VERSION`]. A version that cannot be read is not.
pub fn is_too_old(version: &str) -> bool {
    let numbers = |version: &str| version.split('.').map(|number| number.parse().ok()).collect::<Option<Vec<u32>>>();
    numbers(version).is_some_and(|version| Some(version) < numbers(OLDEST_VERSION))
}

/// What to do with a mesh that is below [`FeatureLevel::OLDEST`].
pub const MIGRATE_HELP: &str = "back up with the old version, stop all control nodes and edges, and start the new control nodes with \
    `--migrate`, or the chart with `control.migrate=true` (docs/operate/upgrades.md#from-an-older-release)";

#[cfg(test)]
mod tests;
