//! How a control node connects and is connected to.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tidegate_runtime::mesh::{
    Accept, Admit, Dial, Identity, IdentityFiles, MeshMetrics, MtlsDialer, MtlsListener, MtlsOptions, PlainDialer, PlainListener,
};
use tidegate_runtime::{Clock, Tasks, listen};

use super::NodeError;

/// How this node connects and is connected to.
pub(super) struct Connections {
    pub(super) identity: Option<Arc<Identity>>,
    pub(super) dial: Arc<dyn Dial>,
    metrics: MeshMetrics,
}

/// How often certificates are looked at for a change.
const RELOAD_IDENTITY: Duration = Duration::from_secs(30);

impl Connections {
    pub(super) fn open(files: Option<IdentityFiles>, metrics: MeshMetrics, clock: Clock, tasks: &Tasks) -> Result<Connections, NodeError> {
        let Some(files) = files else {
            tracing::warn!("no identity is configured: everything between nodes is plain, which is for one machine only");
            return Ok(Connections { identity: None, dial: Arc::new(PlainDialer::default()), metrics });
        };
        let identity = Identity::load(files, Identity::DEFAULT_OVERLAP, clock.unix_seconds())?;
        identity.start(RELOAD_IDENTITY, clock, tasks);
        let dial = Arc::new(MtlsDialer::new(Arc::clone(&identity), metrics.clone(), MtlsOptions::default()));
        Ok(Connections { identity: Some(identity), dial, metrics })
    }

    pub(super) fn listen(
        &self,
        address: SocketAddr,
        what: &'static str,
        admit: Admit,
        tasks: &Tasks,
    ) -> Result<(Arc<dyn Accept>, SocketAddr), NodeError> {
        let listener = listen::bind_tokio(address).map_err(|error| error.with_setting(what))?;
        let bound = listener.local_addr().map_err(|source| NodeError::Listener { what, source })?;
        let door: Arc<dyn Accept> = match &self.identity {
            Some(identity) => {
                let (identity, metrics) = (Arc::clone(identity), self.metrics.clone());
                let started = MtlsListener::start(listener, identity, admit, metrics, MtlsOptions::default(), tasks);
                Arc::new(started.map_err(|source| NodeError::Listener { what, source })?)
            }
            None => Arc::new(PlainListener::new(listener)),
        };
        Ok((door, bound))
    }
}
