//! Serves several gRPC services on one listener, routed by the first path segment.

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use tidegate_proto::v1::relay_server::RelayServer;
use tidegate_proto::v1::request_store_server::RequestStoreServer;
use tidegate_proto::v1::shares_server::SharesServer;
use tidegate_proto::v1::sync_server::SyncServer;
use tidegate_proto::v1::usage_store_server::UsageStoreServer;
use tidegate_runtime::Shutdown;
use tidegate_runtime::mesh::{Accept, BoxFuture, incoming, server};
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::server::NamedService;

use super::relay_service::RelayService;
use crate::health::FleetService;
use crate::node::sync_service::SyncService;
use crate::requests::MeshRequests;
use crate::usage::MeshUsage;
use crate::usage::shares::ShareService;

type Request = http::Request<Body>;
type Response = http::Response<Body>;
type Responding = BoxFuture<'static, Result<Response, Infallible>>;

/// The services of one listener. They are one type, because tonic's server is compiled for each.
#[derive(Clone)]
pub(super) enum Services {
    Nodes(Box<Mounted>),
    Edges(ForEdges),
}

impl Service<Request> for Services {
    type Response = Response;
    type Error = Infallible;
    type Future = Responding;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // All of them are always ready.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Responding {
        match self {
            Self::Nodes(services) => services.call(request),
            Self::Edges(services) => services.call(request),
        }
    }
}

/// What other control nodes call.
#[derive(Clone)]
pub(super) struct Mounted {
    pub(super) raft: tidegate_consensus::RaftService,
    pub(super) relay: RelayServer<RelayService>,
    pub(super) sync: SyncServer<SyncService>,
    pub(super) shares: SharesServer<ShareService>,
    pub(super) usage: UsageStoreServer<MeshUsage>,
    pub(super) requests: RequestStoreServer<MeshRequests>,
    /// Empty until the node has a place in a cluster.
    pub(super) fleet: Arc<OnceLock<FleetService>>,
}

impl Mounted {
    fn call(&mut self, request: Request) -> Responding {
        let name = service_of(&request);
        if name == tidegate_consensus::RaftService::NAME {
            return self.raft.call(request);
        }
        if name == RelayServer::<RelayService>::NAME {
            return self.relay.call(request);
        }
        if name == SyncServer::<SyncService>::NAME {
            return self.sync.call(request);
        }
        if name == SharesServer::<ShareService>::NAME {
            return self.shares.call(request);
        }
        if name == UsageStoreServer::<MeshUsage>::NAME {
            return self.usage.call(request);
        }
        if name == RequestStoreServer::<MeshRequests>::NAME {
            return self.requests.call(request);
        }
        match self.fleet.get() {
            Some(fleet) if name == tidegate_proto::v1::fleet_server::FleetServer::<FleetService>::NAME => fleet.grpc().call(request),
            Some(_) | None => Box::pin(async { Ok(tonic::Status::unimplemented("not served here").into_http()) }),
        }
    }
}

/// What edges call.
#[derive(Clone)]
pub(super) struct ForEdges {
    pub(super) sync: SyncServer<SyncService>,
    pub(super) usage: UsageStoreServer<MeshUsage>,
    pub(super) requests: RequestStoreServer<MeshRequests>,
}

impl ForEdges {
    fn call(&mut self, request: Request) -> Responding {
        match service_of(&request) {
            UsageStoreServer::<MeshUsage>::NAME => self.usage.call(request),
            RequestStoreServer::<MeshRequests>::NAME => self.requests.call(request),
            _ => self.sync.call(request),
        }
    }
}

fn service_of(request: &Request) -> &str {
    request.uri().path().trim_start_matches('/').split('/').next().unwrap_or_default()
}

/// Serves until the stop is requested or the listener is closed.
pub(super) async fn serve(services: Services, door: Arc<dyn Accept>, shutdown: Shutdown) {
    let stop = async move { shutdown.requested().await };
    if let Err(error) = server().serve_with_incoming_shutdown(services, incoming(door), stop).await {
        tracing::error!(%error, "the gRPC server for edges and other control nodes failed");
    }
}
