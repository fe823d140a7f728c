//! The gRPC service of the list of requests, for edges and other control nodes.

use std::io;

use tidegate_history::requests::{Found, Search};
use tidegate_proto::v1::request_store_server::{RequestStore, RequestStoreServer};
use tidegate_proto::v1::{RequestErasures, RequestSearch, RequestUpload, RequestsAdded, RequestsFound};
use tidegate_runtime::mesh::{MeshName, Role};
use tonic::{Request, Response, Status};

use super::{LARGEST_MESSAGE, MeshRequests};
use crate::sync::publisher::stands_for;
use crate::usage::admit;

impl MeshRequests {
    /// To be mounted on the listeners for edges and for other control nodes.
    #[must_use]
    pub fn grpc(&self) -> RequestStoreServer<Self> {
        RequestStoreServer::new(self.clone()).max_decoding_message_size(LARGEST_MESSAGE)
    }

    fn require_cluster(&self, cluster_id: &str) -> Result<(), Status> {
        let status = self.0.agreement.status();
        if !cluster_id.is_empty() && status.cluster_id == cluster_id && status.role != tidegate_consensus::Role::Removed {
            return Ok(());
        }
        Err(Status::failed_precondition(format!("this control node is no member of cluster `{cluster_id}`")))
    }
}

#[tonic::async_trait]
impl RequestStore for MeshRequests {
    async fn add(&self, request: Request<RequestUpload>) -> Result<Response<RequestsAdded>, Status> {
        let edge = edge_name(admit(&request, Role::Edge)?, &request.get_ref().edge);
        let upload = RequestUpload { edge, ..request.into_inner() };
        self.require_cluster(&upload.cluster_id)?;
        let _turn = self.0.uploads.acquire().await;
        let now = self.now();
        let omitted = self.blocking(move |list| list.add(upload, now)).await.map_err(|error| status_of(&error))?;
        Ok(Response::new(RequestsAdded { omitted }))
    }

    async fn search_own(&self, request: Request<RequestSearch>) -> Result<Response<RequestsFound>, Status> {
        let edge = edge_name(admit(&request, Role::Edge)?, &request.get_ref().edge);
        self.require_cluster(&request.get_ref().cluster_id)?;
        // Other nodes read an empty name as that of all edges.
        if edge.is_empty() {
            return Err(Status::invalid_argument("the edge has no name"));
        }
        let search = parse(request.get_ref())?;
        // A client may have been rejected by any edge.
        let edge = (!matches!(search, Search::LastRejection(_))).then_some(edge);
        let found = MeshRequests::search(self, search, edge).await;
        Ok(respond(&found.map_err(|error| Status::unavailable(error.message))?))
    }

    async fn search(&self, request: Request<RequestSearch>) -> Result<Response<RequestsFound>, Status> {
        admit(&request, Role::Control)?;
        let request = request.into_inner();
        self.require_cluster(&request.cluster_id)?;
        let search = parse(&request)?;
        let edge = (!request.edge.is_empty()).then_some(request.edge);
        Ok(respond(&self.search_here(search, edge).await.map_err(|error| status_of(&error))?))
    }

    async fn erase(&self, request: Request<RequestErasures>) -> Result<Response<RequestErasures>, Status> {
        admit(&request, Role::Control)?;
        let RequestErasures { cluster_id, erasures } = request.into_inner();
        self.require_cluster(&cluster_id)?;
        let own = self.blocking(move |list| list.erase(&erasures).and_then(|()| list.erasures())).await;
        Ok(Response::new(RequestErasures { cluster_id, erasures: own.map_err(|error| status_of(&error))? }))
    }
}

/// The same name as in the list of edges.
fn edge_name(certificate: Option<&MeshName>, claimed: &str) -> String {
    match certificate {
        Some(certificate) if !stands_for(certificate.name(), claimed) => certificate.name().to_owned(),
        Some(_) | None => claimed.to_owned(),
    }
}

fn parse(request: &RequestSearch) -> Result<Search, Status> {
    serde_json::from_slice(&request.json).map_err(|error| Status::invalid_argument(format!("this node cannot read the search: {error}")))
}

fn respond(found: &Found) -> Response<RequestsFound> {
    Response::new(RequestsFound { json: serde_json::to_vec(found).unwrap_or_default().into() })
}

fn status_of(error: &io::Error) -> Status {
    let message = format!("the control node's list of requests: {error}");
    if error.kind() == io::ErrorKind::TimedOut { Status::deadline_exceeded(message) } else { Status::unavailable(message) }
}
