//! Lists and explains the requests of the mesh.

use tidegate_admin::read::{Explanation, RequestList, RequestQuery};
use tidegate_admin::{AdminError, Result};
use tidegate_history::requests::Search;

use super::{Admin, edge_queries};

pub(super) async fn list(admin: &Admin, mut query: RequestQuery) -> Result<RequestList> {
    if let Some(person) = query.person.take() {
        let mut keys = admin.keys_of_person(&person).await?;
        if let Some(asked) = &query.keys {
            keys.retain(|key| asked.contains(key));
        }
        query.keys = Some(keys);
    }
    page(admin, query).await
}

/// A first page has the requests that have ended just now.
pub(super) async fn page(admin: &Admin, query: RequestQuery) -> Result<RequestList> {
    let edges = if query.cursor.is_none() { edge_queries::send_requests(admin).await } else { Vec::new() };
    let mut list = admin.parts.requests.search(Search::Page(Box::new(query)), None).await?.page;
    list.missing.extend(edges);
    Ok(list)
}

pub(super) async fn explain(admin: &Admin, id: &str) -> Result<Explanation> {
    // Each of these waits for an edge that does not respond, so they wait together.
    let (in_memory, policies, edges) =
        tokio::join!(edge_queries::explain(admin, id), edge_queries::notes(admin, id), edge_queries::send_requests(admin));
    let search = || admin.parts.requests.search(Search::Request(id.to_owned()), None);
    if let Some(remembered) = in_memory {
        // An erasure does not reach the memory of edges.
        let stored = if remembered.request.user.is_some() { search().await.ok().and_then(|found| found.request) } else { None };
        let erased = stored.filter(|stored| stored.request.user.is_none() && stored.request.client_address.is_none());
        return Ok(erased.unwrap_or(remembered));
    }
    let found = search().await?;
    if let Some(request) = found.request {
        return Ok(Explanation { policies, ..request });
    }
    let missing = [found.page.missing, edges].concat();
    if missing.is_empty() {
        return Err(AdminError::not_found("there is no such request: it is still running, or the list of requests no longer has it"));
    }
    Err(AdminError::not_found(format!("the request was not found, and there is no response from {}", missing.join(", "))))
}
