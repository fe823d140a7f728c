//! Which commands are written although the disk is full. Pure.

use tidegate_consensus::Priority;
use tidegate_proto::Kind;
use tidegate_proto::v1::{Change, Command, DirectoryAction, EditDirectory, EditKey, command};

use crate::log::state::Id;

pub(super) fn of(command: &Command) -> Priority {
    match &command.body {
        // An end user's erasure is stored elsewhere, and a note is all that the audit log has of it.
        Some(command::Body::Note(_)) => Priority::Essential,
        // Edges wait for the first, and a refresh token that is not stored suspends its person.
        Some(command::Body::ReturnRecords(_) | command::Body::RecordRefreshes(_)) => Priority::Essential,
        Some(body) if only_takes_access_away(body) => Priority::Essential,
        Some(_) | None => Priority::Normal,
    }
}

/// A full disk must not keep a leaked key or a leaver working.
fn only_takes_access_away(body: &command::Body) -> bool {
    match body {
        command::Body::RevokeKeys(_) | command::Body::RotateKey(_) | command::Body::ErasePerson(_) | command::Body::RecordErasures(_) => {
            true
        }
        command::Body::SetPersonDisabled(asked) => asked.disabled,
        command::Body::EditKey(asked) => only_disables(asked),
        command::Body::EditDirectory(asked) => removes_from_directory(asked),
        command::Body::Change(asked) => only_removes_grants(asked),
        command::Body::Rollback(_)
        | command::Body::CreateKey(_)
        | command::Body::RecordSignIn(_)
        | command::Body::RecordToken(_)
        | command::Body::GrantPerson(_)
        | command::Body::PutCredential(_)
        | command::Body::RewrapCredentials(_)
        | command::Body::PutOverride(_)
        | command::Body::LiftOverride(_)
        | command::Body::Expire(_)
        | command::Body::HealthBatch(_)
        | command::Body::GrantBatch(_)
        | command::Body::AdvanceRollout(_)
        | command::Body::RevertRollout(_)
        | command::Body::PutMember(_)
        | command::Body::RemoveMember(_)
        | command::Body::EditCluster(_)
        | command::Body::AddEdgeRegion(_)
        | command::Body::TopUp(_)
        | command::Body::ReturnRecords(_)
        | command::Body::TakeRefreshTokens(_)
        | command::Body::RecordRefreshes(_)
        | command::Body::Note(_)
        | command::Body::Packed(_)
        | command::Body::SetFeatureLevel(_) => false,
    }
}

fn only_disables(edit: &EditKey) -> bool {
    let disabling = EditKey {
        public_id: edit.public_id.clone(),
        disabled: Some(true),
        expected_revision: edit.expected_revision,
        ..EditKey::default()
    };
    *edit == disabling
}

/// Entra renames a leaver in the same request, so other changes may come with it.
fn removes_from_directory(edit: &EditDirectory) -> bool {
    match edit.action() {
        DirectoryAction::Delete => true,
        DirectoryAction::Patch | DirectoryAction::Replace if edit.is_group => {
            edit.added_members.is_empty() && (edit.replaces_members || !edit.removed_members.is_empty())
        }
        DirectoryAction::Patch | DirectoryAction::Replace => edit.active == Some(false),
        DirectoryAction::Create | DirectoryAction::RecordCall | DirectoryAction::Unspecified => false,
    }
}

/// Other removals can give access, such as that of a guardrail.
fn only_removes_grants(change: &Change) -> bool {
    let is_grant = |id: Id| matches!(id.kind(), Some(Kind::Organisation | Kind::Workspace | Kind::Issuer | Kind::RoleBinding));
    let adds_nothing = change.upserts.is_empty() && change.credentials.is_empty() && change.bindings.is_empty();
    adds_nothing && !change.removes.is_empty() && change.removes.iter().map(Id::from).all(is_grant)
}

#[cfg(test)]
mod tests {
    use tidegate_proto::v1::{CreateKey, ErasePerson, Resource, RevokeKeys, RotateKey, SetPersonDisabled};

    use super::*;

    fn patch() -> EditDirectory {
        EditDirectory { action: DirectoryAction::Patch.into(), ..EditDirectory::default() }
    }

    fn removal_of(kind: Kind) -> Change {
        Change { removes: vec![(&Id::new(kind, "name")).into()], ..Change::default() }
    }

    #[test]
    fn what_only_takes_access_away_is_essential() {
        for body in [
            command::Body::RevokeKeys(RevokeKeys::default()),
            command::Body::RotateKey(RotateKey::default()),
            command::Body::ErasePerson(ErasePerson::default()),
            command::Body::SetPersonDisabled(SetPersonDisabled { disabled: true, ..SetPersonDisabled::default() }),
            command::Body::EditKey(EditKey { disabled: Some(true), expected_revision: Some(7), ..EditKey::default() }),
            command::Body::EditDirectory(EditDirectory { active: Some(false), ..patch() }),
            command::Body::EditDirectory(EditDirectory { is_group: true, removed_members: vec!["ann".into()], ..patch() }),
            command::Body::Change(removal_of(Kind::Workspace)),
            command::Body::Change(removal_of(Kind::RoleBinding)),
        ] {
            let command = Command { body: Some(body), ..Command::default() };
            assert_eq!(of(&command), Priority::Essential, "{command:?}");
        }
    }

    #[test]
    fn what_may_give_access_leaves_the_reserve_alone() {
        for body in [
            command::Body::CreateKey(CreateKey::default()),
            command::Body::SetPersonDisabled(SetPersonDisabled::default()),
            command::Body::EditKey(EditKey { disabled: Some(false), ..EditKey::default() }),
            command::Body::EditKey(EditKey { disabled: Some(true), policy: Some("{}".into()), ..EditKey::default() }),
            command::Body::EditDirectory(EditDirectory { active: Some(true), ..patch() }),
            command::Body::EditDirectory(EditDirectory { is_group: true, added_members: vec!["ann".into()], ..patch() }),
            command::Body::Change(Change::default()),
            command::Body::Change(removal_of(Kind::Guardrail)),
            command::Body::Change(Change { upserts: vec![Resource::default()], ..removal_of(Kind::Workspace) }),
        ] {
            let command = Command { body: Some(body), ..Command::default() };
            assert_eq!(of(&command), Priority::Normal, "{command:?}");
        }
    }
}
