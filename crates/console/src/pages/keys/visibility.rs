//! Which keys a viewer sees and changes.

use tidegate_admin::{AdminError, Result, Role as AdminRole};

use crate::access::{Right, Role};
use crate::context::{Context, forbidden};
use crate::source::KeyInfo;

/// The key that the path names. A key that the viewer may not see does not exist.
pub(super) fn named(cx: &Context<'_>) -> Result<KeyInfo> {
    let key = cx.data.key(&cx.name).filter(|key| cx.data.shows_details(key));
    key.ok_or_else(|| AdminError::not_found("There is no such key in this scope. It may have been revoked."))
}

/// The key that the path names, if the viewer may change it with this right.
pub(super) fn changeable(cx: &Context<'_>, right: Right) -> Result<KeyInfo> {
    let key = named(cx)?;
    if may_change(cx, &key, right) {
        Ok(key)
    } else {
        Err(forbidden("You cannot change this key. Ask an owner, or a `key-admin` for a management key."))
    }
}

/// Whoever has the secret of a personal key spends in its person's name.
pub(super) fn may_hold_secret(cx: &Context<'_>, key: &KeyInfo) -> bool {
    key.person.as_deref().is_none_or(|person| cx.viewer.is_person(person))
}

/// Whether the viewer may rotate and revoke the key; with `ChangeAllKeys`, whether they may also edit, disable and enable it.
pub(super) fn may_change(cx: &Context<'_>, key: &KeyInfo, right: Right) -> bool {
    let is_reached = cx.rights.has(Right::ChangeAllKeys) || cx.data.is_own(key);
    cx.rights.has(right) && is_reached && (!key.management || cx.rights.has_role(Role::Admin(AdminRole::KeyAdmin)))
}
