//! This edge's part in the list of single requests: it passes its records on, and searches them.
//!
//! ```text
//! journal, or frames in memory > `reader` > `sender` > a control node, or a standalone edge's own database
//! ```
//!
//! A request only writes its journal entry. The list reads the entries every 2 s, and before a search. It keeps no segment from being
//! deleted, and its failures never make the edge unready.

mod reader;
mod sender;

use std::sync::Arc;
use std::time::Duration;

use tidegate_admin::{AdminError, Result};
use tidegate_history::requests::{Found, Search, admin_error};
use tidegate_proto::v1::RequestSearch;
use tidegate_proto::v1::request_store_client::RequestStoreClient;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Code, Status};

pub(crate) use self::sender::run;
use crate::records::list::List;
use crate::shared::Shared;

/// Passes on the requests that have ended so far. False if that has failed or takes long.
pub(crate) async fn send_now(shared: &Shared) -> bool {
    let ledger = &shared.spend.ledger;
    timeout(SENT_WITHIN, ledger.feed().sent(ledger.flush_to_list())).await.unwrap_or(false)
}

/// Searches the requests of this edge.
pub(crate) async fn search(shared: &Shared, search: Search) -> Result<Found> {
    search.check()?;
    let is_current = send_now(shared).await;
    let mut found = match &shared.records.list {
        List::Own { requests, searches } => {
            let _turn = searches.acquire().await;
            let requests = Arc::clone(requests);
            let searched = tidegate_runtime::spawn_blocking(move || requests.search(&search, None)).await;
            searched.map_err(std::io::Error::other).flatten().map_err(|error| admin_error(&error))?
        }
        List::Mesh { edge } => search_mesh(shared, edge, &search).await.map_err(|status| {
            let why = if status.code() == Code::Unimplemented { "its control node is not upgraded yet" } else { status.message() };
            AdminError::unavailable(
                "requests_unavailable",
                format!("control nodes store this edge's requests, and the search failed: {why}"),
            )
        })?,
    };
    if !is_current {
        found.page.missing.push("this edge".to_owned());
    }
    Ok(found)
}

async fn search_mesh(shared: &Shared, edge: &str, search: &Search) -> std::result::Result<Found, Status> {
    let (mut client, cluster_id) = client(shared)?;
    let request = RequestSearch { cluster_id, edge: edge.to_owned(), json: serde_json::to_vec(search).unwrap_or_default().into() };
    let found =
        timeout(SEARCH_TIMEOUT, client.search_own(request)).await.map_err(|_| Status::deadline_exceeded("no response in time"))??;
    tidegate_json::from_slice(&found.get_ref().json).map_err(|error| Status::internal(error.to_string()))
}

/// A client on the connection for usage, and the cluster that its calls must name.
fn client(shared: &Shared) -> std::result::Result<(RequestStoreClient<Channel>, String), Status> {
    let totals = shared.spend.mesh_totals.as_ref().ok_or_else(|| Status::unavailable("this edge has no control plane"))?;
    let (channel, cluster_id) = totals.channel()?;
    Ok((RequestStoreClient::new(channel), cluster_id))
}

/// A control node waits 2 s for an edge.
const SENT_WITHIN: Duration = Duration::from_millis(1_500);
/// A control node waits 4 s for the others.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(6);
