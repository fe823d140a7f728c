//! The whole mesh as it is now, for the roles that may read it.

use std::net::SocketAddr;
use std::sync::Arc;

use tidegate_admin::Result;
use tidegate_admin::read::{FailureList, Health};

use super::Reader;
use crate::access::{Right, require};
use crate::control_plane::ControlPlane;

/// What the edges and control nodes of all regions have said lately.
pub(crate) struct Survey {
    pub(crate) health: Arc<Health>,
    /// Absent on a standalone edge.
    pub(crate) plane: Option<Arc<ControlPlane>>,
    pub(crate) recent: Arc<FailureList>,
}

impl Reader<'_> {
    /// The API of `tidegate dev mesh`, if this is a node of it.
    pub(crate) fn demo_address(&self) -> Option<SocketAddr> {
        self.app.source.demo_address().filter(|_| self.rights.has(Right::ReadMesh))
    }

    /// `None` on a standalone edge. A lost region does not delay it.
    pub(crate) async fn control_plane(&self) -> Result<Option<Arc<ControlPlane>>> {
        require(&self.rights, Right::ReadMesh)?;
        self.app.recorded.latest_plane().await
    }

    /// A lost region does not delay it.
    pub(crate) async fn survey(&self) -> Result<Survey> {
        let recorded = &self.app.recorded;
        let (plane, recent) = tokio::try_join!(self.control_plane(), recorded.latest_failures())?;
        Ok(Survey { health: recorded.health()?, plane, recent })
    }
}
