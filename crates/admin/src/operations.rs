//! The operations port of every process: metrics, probes, and the routes that its role adds. Never for clients of the data plane.
//!
//! It is plain HTTP/1.1 on a loopback or cluster-internal address. It runs on the runtime that starts it, so a busy data plane does not make
//! the process look dead. Its public routes accept any `Host`, as probes and Prometheus need, and show nothing secret.

mod listener;
mod region_label;

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;

use aide::OperationOutput;
use aide::generate::GenContext;
use aide::openapi::Operation;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::header::CONTENT_TYPE;
use http::{Method, StatusCode};
use prometheus::{Registry, TextEncoder};
use schemars::JsonSchema;
use serde::Serialize;
use tidegate_runtime::Tasks;
use tidegate_runtime::listen::{self, BindError};
use tidegate_runtime::mesh::PlainListener;
use tidegate_runtime::ops::{OpsAddress, Readiness};

use crate::PREFIX;
use crate::access::Access;
use crate::access::Permission::Public;
use crate::error::AdminError;
use crate::openapi::{self, Responses};
use crate::response::{Json, Text};
use crate::routes::{Route, Routes};
use crate::server::{self, ServerLimits};

/// What the operations port serves.
#[derive(Default)]
pub struct Operations {
    /// Everything under `/metrics`.
    pub registry: Registry,
    /// The region of the process, as a label of every series.
    pub region: Option<Arc<str>>,
    /// Decides `/readyz`.
    pub readiness: Readiness,
    /// The routes of the role.
    pub routes: Routes,
    /// Who may call the routes that are not public.
    pub access: Access,
}

/// An operations port that is bound but not yet served.
#[derive(Debug)]
pub struct OpsServer {
    listener: PlainListener,
    local_address: SocketAddr,
}

impl OpsServer {
    /// Binds the address; port 0 picks a free port. Panics outside of a tokio runtime.
    pub fn bind(address: SocketAddr) -> Result<Self, BindError> {
        let listener = PlainListener::new(listen::bind_tokio(address)?);
        let local_address = listener.local_addr().unwrap_or(address);
        Ok(Self { listener, local_address })
    }

    /// Binds the address of a configuration. Panics outside of a tokio runtime.
    pub fn bind_configured(address: OpsAddress) -> Result<Self, BindError> {
        match address {
            OpsAddress::Default => Self::bind_or_next(OpsAddress::DEFAULT),
            OpsAddress::Set(address) => Self::bind(address),
        }
    }

    /// Takes the next free port, with a warning, if `wanted` is in use.
    fn bind_or_next(wanted: SocketAddr) -> Result<Self, BindError> {
        let taken = match Self::bind(wanted) {
            Err(error) if error.kind() == ErrorKind::AddrInUse => error,
            other => return other,
        };
        let mut next = (wanted.port()..=u16::MAX).skip(1).take(FURTHER_PORTS);
        let server = next.find_map(|port| Self::bind(SocketAddr::new(wanted.ip(), port)).ok()).ok_or(taken)?;
        tracing::warn!(
            address = %server.local_address,
            "the default operations port {wanted} is in use, so the next free one is taken; set `operations.address` for a fixed port"
        );
        Ok(server)
    }

    /// The address that was bound.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_address
    }

    /// Serves until `tasks` is asked to stop. Probes must see a draining process as alive and unready, so give it tasks that stop last.
    pub fn serve(self, operations: Operations, tasks: &Tasks) {
        let Operations { registry, region, readiness, routes, access } = operations;
        let routes = Routes::new()
            .get("/metrics", metrics, Public.to("getMetrics", "metrics in the Prometheus text format"))
            .get("/livez", async || Text(StatusCode::OK, "alive\n".to_owned()), Public.to("getLiveness", "200 while the process runs"))
            .get("/readyz", ready, Public.to("getReadiness", "200 when it should get traffic, else 503 with the reasons"))
            .with_state(Arc::new(Process { registry, region, readiness }))
            .merge(routes)
            .with_document("Tidegate operations port", "Metrics, probes and the status of one process.");
        let index: String = routes.list().iter().map(index_line).collect();
        let routes = routes.get("/", async move || Text(StatusCode::OK, index), Public.to("listRoutes", "the routes of this port"));
        let admin_prefix = routes.list().iter().any(|route| route.path.starts_with(PREFIX)).then_some(PREFIX);
        let router = routes.into_router_with(access, admin_prefix);
        tasks.spawn(
            "operations-accept",
            server::serve(router, Arc::new(listener::Listener(self.listener)), ServerLimits::OPERATIONS, tasks.clone()),
        );
    }
}

fn index_line(Route { method, path, operation, .. }: &Route) -> String {
    match *method {
        Method::GET => format!("{path}  {}\n", operation.summary),
        _ => format!("{path}  {method}: {}\n", operation.summary),
    }
}

struct Process {
    registry: Registry,
    region: Option<Arc<str>>,
    readiness: Readiness,
}

/// Metrics in the Prometheus text format.
pub(crate) struct Exposition(pub(crate) String);

impl IntoResponse for Exposition {
    fn into_response(self) -> Response {
        ([(CONTENT_TYPE, prometheus::TEXT_FORMAT)], self.0).into_response()
    }
}

impl OperationOutput for Exposition {
    type Inner = Self;

    fn inferred_responses(_: &mut GenContext, _: &mut Operation) -> Responses {
        openapi::text(Some(200))
    }
}

async fn metrics(State(process): State<Arc<Process>>) -> Result<Exposition, Text> {
    let mut families = process.registry.gather();
    if let Some(region) = &process.region {
        region_label::label(&mut families, region);
    }
    TextEncoder::new().encode_to_string(&families).map(Exposition).map_err(|error| {
        tracing::error!(%error, "cannot encode the metrics");
        Text(StatusCode::INTERNAL_SERVER_ERROR, "the metrics cannot be encoded; see the log\n".to_owned())
    })
}

async fn ready(State(process): State<Arc<Process>>) -> Text {
    match process.readiness.missing().as_slice() {
        [] => Text(
            StatusCode::OK,
            process.readiness.warnings().iter().fold("ready\n".to_owned(), |text, one| format!("{text}warning: {one}\n")),
        ),
        missing => Text(StatusCode::SERVICE_UNAVAILABLE, format!("not ready\n{}\n", missing.join("\n"))),
    }
}

/// The error of a JSON route outside `/admin/v1`: only a message.
#[derive(Debug, Serialize, serde::Deserialize, JsonSchema)]
pub struct OpsError {
    #[serde(skip)]
    status: StatusCode,
    /// For people.
    pub error: String,
}

impl From<AdminError> for OpsError {
    fn from(error: AdminError) -> Self {
        OpsError { status: error.status, error: error.message }
    }
}

impl IntoResponse for OpsError {
    fn into_response(self) -> Response {
        (self.status, Json(self)).into_response()
    }
}

impl OperationOutput for OpsError {
    type Inner = Self;

    fn inferred_responses(context: &mut GenContext, _: &mut Operation) -> Responses {
        openapi::errors::<Self>(context)
    }
}

/// The result of a JSON route outside `/admin/v1`.
pub type OpsResult<T> = Result<Json<T>, OpsError>;

/// How many ports after the default are tried.
const FURTHER_PORTS: usize = 100;

#[cfg(test)]
mod tests;
