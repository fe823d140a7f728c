//! Converts the console's sign-ins and refreshes to the commands of the control node.

use tidegate_admin::Result;
use tidegate_console::{RefreshResult, RefreshTokens, SignIn, StoredSignIn};
use tidegate_control::State;
use tidegate_identity::PersonId;
use tidegate_proto::v1::{self, RecordRefreshes, RecordSignIn, RefreshToken, WorkspaceRole};
use tidegate_runtime::BoxFuture;

use super::ControlSource;

impl RefreshTokens for ControlSource {
    fn due(&self, now_ms: u64) -> Vec<StoredSignIn> {
        let state = self.published.load();
        state.refresh_tokens().filter(|token| token.due_ms <= now_ms).filter_map(|token| stored(&state, token)).collect()
    }

    fn take(&self, people: Vec<PersonId>, holder: u64) -> BoxFuture<'_, Result<Vec<StoredSignIn>>> {
        Box::pin(async move {
            let taken = self.admin.take_refresh_tokens(people.iter().map(PersonId::to_string).collect(), holder).await?;
            let state = self.published.load();
            Ok(taken.iter().filter_map(|token| stored(&state, token)).collect())
        })
    }

    fn record(&self, holder: u64, results: Vec<(PersonId, RefreshResult)>) -> BoxFuture<'_, Result<()>> {
        let result = |(person, result): (PersonId, RefreshResult)| {
            let person = person.to_string();
            match result {
                RefreshResult::Refused => v1::RefreshResult { person, is_refused: true, ..v1::RefreshResult::default() },
                RefreshResult::Renewed { refresh_token, sign_in } => {
                    let sign_in = sign_in.map(|sign_in| to_wire(*sign_in));
                    v1::RefreshResult { person, is_refused: false, refresh_token: refresh_token.into(), sign_in }
                }
            }
        };
        Box::pin(self.admin.record_refreshes(RecordRefreshes { holder, results: results.into_iter().map(result).collect() }))
    }
}

pub(super) fn to_wire(sign_in: SignIn) -> RecordSignIn {
    let SignIn { person, name, claims, workspaces, groups_claim, refresh_token, keys, other_ids, has_issuer } = sign_in;
    let role = |(workspace, pattern): (String, Option<String>)| match pattern {
        Some(pattern) => WorkspaceRole { workspace, claim: groups_claim.clone(), pattern },
        None => WorkspaceRole { workspace, ..WorkspaceRole::default() },
    };
    let roles: Vec<WorkspaceRole> = workspaces.into_iter().map(role).collect();
    let mut workspaces: Vec<String> = roles.iter().map(|role| role.workspace.clone()).collect();
    workspaces.dedup();
    RecordSignIn {
        person: person.to_string(),
        name,
        claims: claims.into(),
        workspaces,
        roles,
        refresh_token: refresh_token.into(),
        keys,
        other_ids: other_ids.iter().map(PersonId::to_string).collect(),
        has_issuer,
    }
}

fn stored(state: &State, token: &RefreshToken) -> Option<StoredSignIn> {
    let claims = state.person(&token.person)?.claims;
    Some(StoredSignIn { person: PersonId::parse(&token.person)?, claims, refresh_token: token.sealed.clone() })
}
