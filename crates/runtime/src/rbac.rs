//! The roles and tokens that a process is configured with. `tidegate-admin` enforces them.

use std::collections::BTreeSet;
use std::fmt;

/// An RBAC role. Every role can read everything except secrets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Read-only access.
    Viewer,
    /// Applies and rolls back configuration, sets overrides, and changes the cluster.
    Operator,
    /// Manages API keys. With `operator`, also issuers.
    KeyAdmin,
    /// Sets provider credentials. With `operator`, also their destinations.
    SecretAdmin,
}

impl Role {
    /// Every role.
    pub const ALL: [Role; 4] = [Role::Viewer, Role::Operator, Role::KeyAdmin, Role::SecretAdmin];

    /// The name in configurations and responses.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Viewer => "viewer",
            Role::Operator => "operator",
            Role::KeyAdmin => "key-admin",
            Role::SecretAdmin => "secret-admin",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}

/// A bearer token, known by its digest.
#[derive(Clone, PartialEq, Eq)]
pub struct Token {
    /// Shown in the audit log.
    pub name: String,
    /// BLAKE3 of the token's text.
    pub digest: [u8; 32],
    /// What it may do.
    pub roles: BTreeSet<Role>,
}

impl fmt::Debug for Token {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Token").field("name", &self.name).field("roles", &self.roles).finish_non_exhaustive()
    }
}
