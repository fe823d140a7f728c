//! RBAC for the console: who may see and change what. Pure.
//!
//! A viewer has grants, each a role in a scope. Every page works in one scope, with the rights of the grants that contain it. `reader` applies
//! both to whatever a page reads.

use std::collections::BTreeSet;

use http::StatusCode;
use serde::Serialize;
use tidegate_admin::read::FailureQuery;
use tidegate_admin::{AdminError, Result, Role as AdminRole};
use tidegate_identity::PersonId;
pub use tidegate_spec::process::console::{Binding, Role};

/// A part of the mesh. A workspace comes with its organisation, and a key with both; nothing set is the whole mesh.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Scope {
    pub(crate) organisation: Option<String>,
    pub(crate) workspace: Option<String>,
    /// The id.
    pub(crate) key: Option<String>,
}

impl Scope {
    pub(crate) fn of(organisation: Option<&str>, workspace: Option<&str>) -> Self {
        Self { organisation: organisation.map(str::to_owned), workspace: workspace.map(str::to_owned), key: None }
    }

    pub(crate) fn is_mesh(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn contains(&self, other: &Scope) -> bool {
        let covers = |own: &Option<String>, other| own.is_none() || own == other;
        covers(&self.organisation, &other.organisation) && covers(&self.workspace, &other.workspace) && covers(&self.key, &other.key)
    }

    /// The value of the `scope` parameter.
    pub(crate) fn parameter(&self) -> String {
        match (&self.key, &self.workspace, &self.organisation) {
            (Some(_), ..) => "key".to_owned(),
            (_, Some(workspace), _) => format!("workspace:{workspace}"),
            (_, _, Some(organisation)) => format!("organisation:{organisation}"),
            _ => "mesh".to_owned(),
        }
    }

    pub(crate) fn label(&self) -> String {
        match (&self.key, &self.organisation, &self.workspace) {
            (Some(_), ..) => "This key".to_owned(),
            (_, Some(organisation), Some(workspace)) => format!("{organisation} / {workspace}"),
            (_, Some(name), None) | (_, None, Some(name)) => name.clone(),
            _ => "All organizations".to_owned(),
        }
    }

    pub(crate) fn failure_query(&self) -> FailureQuery {
        let Self { organisation, workspace, key } = self.clone();
        FailureQuery { organisation, workspace, key }
    }
}

/// A signed-in person, token or key.
#[derive(Debug, Clone)]
pub(crate) struct Viewer {
    /// For the page.
    pub(crate) name: String,
    /// Unique and stable. The audit log and the creator of a key end with it.
    pub(crate) id: String,
    /// For the audit log.
    pub(crate) actor: String,
    pub(crate) grants: Vec<(Role, Scope)>,
    /// Whose personal keys this viewer creates. `None` if their sign-in was not stored.
    pub(crate) person: Option<PersonId>,
    /// For the holder of a JWT: the name of its issuer, and the position of its mapping.
    pub(crate) mapping: Option<(String, usize)>,
}

impl Viewer {
    /// The widest scope of any grant.
    pub(crate) fn default_scope(&self) -> Option<&Scope> {
        self.grants.iter().map(|(_, scope)| scope).min_by_key(|scope| (scope.workspace.is_some(), *scope))
    }

    pub(crate) fn rights(&self, scope: &Scope) -> Rights {
        Rights(self.grants.iter().filter(|(_, granted)| granted.contains(scope)).map(|(role, _)| *role).collect())
    }

    /// Whether this viewer is the person with this `ISSUER#SUBJECT`.
    pub(crate) fn is_person(&self, id: &str) -> bool {
        PersonId::parse(id).is_some_and(|id| self.id == id.actor_suffix() || self.person.as_ref().is_some_and(|own| own.is(&id)))
    }

    /// Whether this viewer is a person, and nothing says which tokens are theirs.
    pub(crate) fn is_unknown_person(&self) -> bool {
        self.id.starts_with('<') && self.person.is_none()
    }

    /// Whether this viewer is the actor of an audit entry or the creator of a key. A person's display name may have changed since.
    pub(crate) fn is(&self, actor: &str) -> bool {
        actor == self.actor || (self.id.starts_with('<') && actor.ends_with(&self.id))
    }
}

/// The roles of a viewer in one scope.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rights(BTreeSet<Role>);

/// What a route or a part of a page needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Right {
    /// Health, models, usage totals and budgets. Every role has it.
    Read,
    /// Keys and their requests: at least one's own.
    Details,
    /// Those of everyone in the scope.
    AllDetails,
    /// The names of other people, beside what they have spent.
    Names,
    /// Create, rotate and revoke keys: at least one's own.
    ChangeKeys,
    /// Change the keys of everyone in the scope, and their limits.
    ChangeAllKeys,
    /// Disable and enable people.
    ChangePeople,
    /// Change organisations or workspaces.
    ChangeTeams,
    /// Enter exchange rates. They hold for the whole mesh, so it counts only in that scope.
    EnterRates,
    /// The cluster, its configuration and the audit log.
    ReadMesh,
    /// Drain, pin, revert, and change settings.
    Operate,
    /// Replace provider credentials.
    ChangeSecrets,
}

impl Rights {
    pub(crate) fn has(&self, right: Right) -> bool {
        self.0.iter().any(|role| match right {
            Right::Read => true,
            Right::Details => *role != Role::Finance,
            Right::AllDetails => matches!(role, Role::Admin(_) | Role::Owner),
            Right::Names => matches!(role, Role::Admin(_) | Role::Owner | Role::Finance),
            Right::ChangeKeys => matches!(role, Role::Admin(AdminRole::KeyAdmin) | Role::Owner | Role::Member),
            Right::ChangeAllKeys => matches!(role, Role::Admin(AdminRole::KeyAdmin) | Role::Owner),
            Right::ChangePeople => *role == Role::Admin(AdminRole::KeyAdmin),
            Right::ChangeTeams => matches!(role, Role::Admin(AdminRole::Operator) | Role::Owner),
            Right::EnterRates => matches!(role, Role::Admin(AdminRole::Operator) | Role::Finance),
            Right::ReadMesh => matches!(role, Role::Admin(_)),
            Right::Operate => *role == Role::Admin(AdminRole::Operator),
            Right::ChangeSecrets => *role == Role::Admin(AdminRole::SecretAdmin),
        })
    }

    pub(crate) fn has_role(&self, role: Role) -> bool {
        self.0.contains(&role)
    }

    /// Those of the roles that the admin API knows.
    pub(crate) fn admin_roles(&self) -> Vec<AdminRole> {
        AdminRole::ALL.into_iter().filter(|role| self.has_role(Role::Admin(*role))).collect()
    }

    pub(crate) fn names(&self) -> String {
        if AdminRole::ALL.iter().all(|role| self.has_role(Role::Admin(*role))) {
            return "all roles".to_owned();
        }
        self.0.iter().map(|role| role.as_str()).collect::<Vec<_>>().join(", ")
    }
}

impl Right {
    /// The roles that have it, for error messages.
    pub(crate) fn roles(self) -> &'static str {
        match self {
            Right::Read => "any role",
            Right::Details => "`member`, `owner` or a role of the admin API",
            Right::AllDetails => "`owner` or a role of the admin API",
            Right::Names => "`finance`, `owner` or a role of the admin API",
            Right::ChangeKeys => "`member`, `owner` or `key-admin`",
            Right::ChangeAllKeys => "`owner` or `key-admin`",
            Right::ChangePeople => "`key-admin`",
            Right::ChangeTeams => "`owner` of the organization, or `operator`",
            Right::EnterRates => "`finance` for all organizations, or `operator`",
            Right::ReadMesh => "a role of the admin API, such as `viewer`",
            Right::Operate => "`operator`",
            Right::ChangeSecrets => "`secret-admin`",
        }
    }
}

pub(crate) fn require(rights: &Rights, right: Right) -> Result<()> {
    if rights.has(right) { Ok(()) } else { Err(forbidden(format!("This needs {}. Ask an operator for the role.", right.roles()))) }
}

pub(crate) fn forbidden(message: impl Into<String>) -> AdminError {
    AdminError::new(StatusCode::FORBIDDEN, "forbidden", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn viewer(grants: Vec<(Role, Scope)>) -> Viewer {
        Viewer { name: "Ann".into(), id: "<1@idp>".into(), actor: "Ann <1@idp>".into(), grants, person: None, mapping: None }
    }

    #[test]
    fn rights_of_one_scope_do_not_leak_into_another() {
        let acme = Scope::of(Some("acme"), None);
        let search = Scope::of(Some("acme"), Some("search"));
        let ann = viewer(vec![(Role::Owner, search.clone()), (Role::Finance, acme.clone())]);
        assert_eq!(ann.default_scope(), Some(&acme));
        assert!(ann.rights(&search).has(Right::ChangeAllKeys));
        assert!(ann.rights(&acme).has(Right::Read) && !ann.rights(&acme).has(Right::Details));
        for elsewhere in [Scope::default(), Scope::of(Some("globex"), None), Scope::of(Some("globex"), Some("search"))] {
            assert!(!ann.rights(&elsewhere).has(Right::Read), "{elsewhere:?}");
        }
    }

    #[test]
    fn a_person_is_known_by_subject_and_not_by_name() {
        let ann = viewer(Vec::new());
        assert!(ann.is("Ann Renamed <1@idp>"));
        assert!(!ann.is("Ann <11@idp>") && !ann.is("Ann <1@idp> <2@idp>") && !ann.is("Ann"));
    }
}
