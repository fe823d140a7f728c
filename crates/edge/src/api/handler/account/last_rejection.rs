//! The newest rejected request of an API key or a person, at any edge.

use std::time::Duration;

use schemars::JsonSchema;
use serde::Serialize;
use tidegate_history::requests::Search;
use tidegate_ledger::UnixMillis;
use tokio::sync::Semaphore;

use crate::active_config::auth::Principal;
use crate::request_list;
use crate::shared::Shared;

#[derive(Serialize, JsonSchema)]
pub(super) struct RejectionSearch {
    /// The newest request that the gateway has rejected, of the 7 days that it lists. Null if there is none.
    last_rejection: Option<LastRejection>,
    /// Whether the list of requests could not be read whole.
    last_rejection_unknown: bool,
}

#[derive(Serialize, JsonSchema)]
struct LastRejection {
    id: String,
    created_at: String,
    /// As the request has named it. Empty if it was not read.
    model: String,
    status: Option<u16>,
    error_type: Option<String>,
    message: String,
}

pub(super) async fn find(shared: &Shared, principal: &Principal) -> RejectionSearch {
    // Any client can ask, and must not keep operators from searching.
    static ONE_AT_A_TIME: Semaphore = Semaphore::const_new(1);
    let search = async {
        let _turn = ONE_AT_A_TIME.acquire().await;
        request_list::search(shared, Search::LastRejection(ids_of(principal))).await
    };
    let Ok(Ok(found)) = tokio::time::timeout(TIMEOUT, search).await else {
        return RejectionSearch { last_rejection: None, last_rejection_unknown: true };
    };
    let last_rejection = found.request.map(|found| LastRejection {
        id: found.request.id,
        created_at: UnixMillis(found.request.created_ms).to_string(),
        model: found.request.model,
        status: found.request.status,
        error_type: found.request.error_type,
        message: found.text.trim_end().to_owned(),
    });
    RejectionSearch { last_rejection, last_rejection_unknown: !found.page.missing.is_empty() }
}

/// A token also stands for the newest personal keys of its person. A key stands only for itself.
fn ids_of(principal: &Principal) -> Vec<String> {
    let mut ids = Vec::new();
    if let Some(person) = &principal.person
        && !principal.is_personal_key
    {
        ids.extend(person.record.keys.iter().rev().take(MOST_KEYS).cloned());
    }
    ids.push(principal.counted_as().to_string());
    ids
}

const TIMEOUT: Duration = Duration::from_secs(8);
const MOST_KEYS: usize = 20;
