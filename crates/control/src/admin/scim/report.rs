//! Tells operators whether their directories work: the last call, the counts, and who matches no user.

use serde_json::json;
use tidegate_admin::api::{DirectoryList, DirectoryView, UnmatchedPerson};
use tidegate_admin::{Json, Result};
use tidegate_identity::Claims;

use super::{ScimIssuer, scim_issuers};
use crate::admin::Admin;
use crate::admin::request::Consistency;
use crate::log::state::State;

pub(in crate::admin) async fn list(admin: Admin, consistency: Consistency) -> Result<Json<DirectoryList>> {
    let state = admin.read(consistency).await?;
    let directories = scim_issuers(&state).map(|(name, issuer)| view(&state, name, &issuer)).collect();
    Ok(Json(DirectoryList { directories }))
}

fn view(state: &State, name: &str, issuer: &ScimIssuer) -> DirectoryView {
    let directory = state.directory(&issuer.issuer);
    let mut unmatched = Vec::new();
    for (id, claims) in state.people_at(&issuer.issuer) {
        let Some(person) = state.person(id.as_str()).filter(|person| !person.disabled) else { continue };
        let claims = if person.claims.is_empty() {
            // Of somebody who has only used tokens, no other claims are stored.
            Claims::parse(json!({ "email": person.name, "sub": person.sub }).to_string().as_bytes()).unwrap_or_default()
        } else {
            claims
        };
        // After a restore, an active entry may be of a user whom the directory has to create again.
        if state.listing(&id, &claims).is_none_or(|entry| entry.active && directory.user(&entry.user).is_none()) {
            unmatched.push(UnmatchedPerson { id: id.to_string(), name: person.name });
        }
    }
    let unmatched_count = unmatched.len();
    unmatched.truncate(LISTED_PEOPLE);
    DirectoryView {
        name: name.to_owned(),
        issuer: issuer.issuer.clone(),
        last_call_ms: (directory.last_call_ms() > 0).then(|| directory.last_call_ms()),
        users: directory.users().len(),
        active_users: directory.users().filter(|user| state.is_active_in_directory(user)).count(),
        groups: directory.groups().len(),
        unmatched_count,
        unmatched,
    }
}

const LISTED_PEOPLE: usize = 1_000;
