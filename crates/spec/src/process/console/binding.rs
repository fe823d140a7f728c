//! Roles in the console, and who has them.

use schemars::JsonSchema;
use serde::Deserialize;
use tidegate_runtime::rbac::Role as AdminRole;

use crate::document::Place;
use crate::validator::{Validator, validate_body};
use crate::value::{As, Convert, Named};

/// Gives a role to groups or people.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Binding {
    /// The role to grant.
    #[serde(with = "As::<ConsoleRole>")]
    pub role: Role,
    /// Values of the groups claim. `*` stands for any text.
    #[serde(default)]
    pub groups: Vec<String>,
    /// Values of the `sub` claim, which is usually not the e-mail address. `*` stands for any text.
    #[serde(default)]
    pub subjects: Vec<String>,
    /// Restricts `finance` or `owner` to this organization.
    pub organisation: Option<String>,
    /// Restricts `owner` or `member` to this workspace.
    pub workspace: Option<String>,
}

impl Binding {
    /// The role of a stored binding. `None` if the body cannot be read, which validation rejects.
    pub fn role_in(body: &[u8]) -> Option<Role> {
        validate_body(body, |_, binding: &Binding, _| binding.role)
    }
}

/// What a binding gives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// A role of the admin API, for the whole mesh.
    Admin(AdminRole),
    /// Reads usage totals, budgets and prices, but no keys and no single requests.
    Finance,
    /// Manages the keys of an organisation or workspace, and the limits of what is below it.
    Owner,
    /// Reads the totals of a workspace, and manages their own keys in it.
    Member,
    /// Signed in with an API key. No binding gives it.
    KeyHolder,
}

impl Role {
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Admin(role) => role.as_str(),
            Role::Finance => "finance",
            Role::Owner => "owner",
            Role::Member => "member",
            Role::KeyHolder => "key holder",
        }
    }

    /// The role of the admin API that covers what it may change beyond an operator's rights. Whoever grants or withdraws it needs that one.
    #[must_use]
    pub fn needed_to_grant(self) -> Option<AdminRole> {
        match self {
            Role::Admin(AdminRole::Viewer | AdminRole::Operator) | Role::Finance | Role::KeyHolder => None,
            Role::Admin(role) => Some(role),
            Role::Owner | Role::Member => Some(AdminRole::KeyAdmin),
        }
    }
}

impl Validator<'_> {
    pub(crate) fn role_bindings(&mut self, raw: &Named<Binding>, place: Place<'_>) -> Vec<Binding> {
        for (name, binding) in &raw.0 {
            self.slug_of(name, "a role binding", place);
            self.binding(binding, place.get(name));
        }
        raw.0.iter().map(|(_, binding)| binding.clone()).collect()
    }

    pub(crate) fn binding(&mut self, raw: &Binding, place: Place<'_>) {
        let scope = (raw.organisation.is_some(), raw.workspace.is_some());
        let (fits, help) = match raw.role {
            Role::Admin(_) | Role::KeyHolder => {
                (scope == (false, false), "this role is for the whole mesh: remove `organisation` and `workspace`")
            }
            Role::Finance => (!scope.1, "`finance` is for the whole mesh or an `organisation`: remove `workspace`"),
            Role::Owner => (scope.0 != scope.1, "`owner` needs either `organisation` or `workspace`"),
            Role::Member => (scope == (false, true), "`member` needs `workspace`, and no `organisation`"),
        };
        if !fits || [&raw.organisation, &raw.workspace].into_iter().flatten().any(String::is_empty) {
            self.error(place, "the role cannot have this scope", help);
        }
        if raw.groups.is_empty() && raw.subjects.is_empty() {
            self.error(place, "the binding names nobody", "add `groups` or `subjects`");
        }
    }
}

/// A role in the console.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum ConsoleRole {
    /// Reads everything.
    Viewer,
    /// Also drains, pins, reverts rollouts and changes the configuration.
    Operator,
    /// Also manages all API keys.
    KeyAdmin,
    /// Also sets provider credentials.
    SecretAdmin,
    /// Reads usage totals, budgets and prices of the mesh or an organization, but no keys or single requests.
    Finance,
    /// Manages the keys of an organization or workspace, and the limits of what is below it.
    Owner,
    /// Reads the totals of a workspace, and manages their own keys in it.
    Member,
}

impl Convert<Role> for ConsoleRole {
    fn convert(self) -> Result<Role, String> {
        Ok(match self {
            Self::Viewer => Role::Admin(AdminRole::Viewer),
            Self::Operator => Role::Admin(AdminRole::Operator),
            Self::KeyAdmin => Role::Admin(AdminRole::KeyAdmin),
            Self::SecretAdmin => Role::Admin(AdminRole::SecretAdmin),
            Self::Finance => Role::Finance,
            Self::Owner => Role::Owner,
            Self::Member => Role::Member,
        })
    }
}
