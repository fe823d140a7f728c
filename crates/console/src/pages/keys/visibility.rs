//! Which keys a viewer sees and changes.

use std::ops::ControlFlow;

use tidegate_admin::{AdminError, Result, Role as AdminRole};

use crate::access::{Right, Role};
use crate::context::Context;
use crate::source::KeyInfo;

/// Whether the key is in the page's scope, and the viewer may see it and its requests.
pub(in crate::pages) fn is_visible(cx: &Context<'_>, key: &KeyInfo) -> bool {
    (cx.scope.is_mesh() || cx.scope.contains(&key.scope()))
        && (cx.rights.has(Right::AllDetails) || cx.scope.key.is_some() || is_own(cx, key))
}

/// The ids of the keys whose requests the viewer may see; `None` for all in the scope.
pub(in crate::pages) fn own_keys(cx: &Context<'_>) -> Option<Vec<String>> {
    if cx.rights.has(Right::AllDetails) || cx.scope.key.is_some() {
        return None;
    }
    let mut ids = Vec::new();
    cx.data.source.keys(None, &mut |key| {
        ids.extend(is_visible(cx, &key).then_some(key.id));
        ControlFlow::Continue(())
    });
    Some(ids)
}

/// The key that the path names. A key that the viewer may not see does not exist.
pub(super) fn named(cx: &Context<'_>) -> Result<KeyInfo> {
    let key = cx.data.source.key(&cx.name).filter(|key| is_visible(cx, key));
    key.ok_or_else(|| AdminError::not_found("There is no such key in this scope. It may have been revoked."))
}

/// Whether the viewer may rotate and revoke the key; with `ChangeAllKeys`, whether they may also change its limits.
pub(super) fn may_change(cx: &Context<'_>, key: &KeyInfo, right: Right) -> bool {
    let is_reached = cx.rights.has(Right::ChangeAllKeys) || is_own(cx, key);
    cx.rights.has(right) && is_reached && (!key.management || cx.rights.has_role(Role::Admin(AdminRole::KeyAdmin)))
}

pub(in crate::pages) fn is_own(cx: &Context<'_>, key: &KeyInfo) -> bool {
    cx.viewer.is(&key.creator) || cx.viewer.person.as_ref().is_some_and(|person| key.person.as_deref() == Some(person.as_str()))
}
