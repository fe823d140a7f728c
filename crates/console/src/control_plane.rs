//! The control nodes and their edges, as this node finds them by asking all others.

use bytes::Bytes;
use http::Request;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tidegate_admin::api::{ClusterStatus, EdgeList, NodeStatus};
use tidegate_admin::{AdminError, InProcess, PREFIX, Principal, Result, Role};

/// Each part is the response of the admin API's route of that name.
#[derive(Clone, Default, Serialize)]
pub(crate) struct ControlPlane {
    pub(crate) status: NodeStatus,
    pub(crate) cluster: ClusterStatus,
    pub(crate) edges: EdgeList,
}

impl ControlPlane {
    /// This waits up to 2 s for nodes that are down.
    pub(crate) async fn ask(admin: &InProcess) -> Result<Self> {
        let (cluster, edges) = tokio::try_join!(read(admin, "/cluster?check=true&disks=true"), read(admin, "/edges?stale=true"))?;
        Ok(Self { status: read(admin, "/status").await?, cluster, edges })
    }
}

async fn read<T: DeserializeOwned>(admin: &InProcess, path: &str) -> Result<T> {
    let unreadable = || AdminError::unavailable("unavailable", format!("`{path}` of the admin API could not be read"));
    let viewer = Principal { name: "console".to_owned(), roles: [Role::Viewer].into() };
    let request = Request::get(format!("{PREFIX}{path}")).body(Bytes::new()).map_err(|_| unreadable())?;
    serde_json::from_slice(&admin.call(viewer, request).await?).map_err(|_| unreadable())
}
