//! The process around a reconciler: its operations port, its loop, and its end.

use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;

use anyhow::Context;
use tidegate_admin::operations::{Operations, OpsServer};
use tidegate_runtime::Tasks;
use tidegate_runtime::ops::Readiness;
use tidegate_runtime::signals::StopSignals;

/// Calls `step` every few seconds until the process is stopped.
pub(super) fn until_stopped(operations: SocketAddr, readiness: Readiness, step: &mut dyn FnMut()) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().context("start the runtime")?;
    let tasks = Tasks::new();
    let (stop, stopped) = sync_channel(1);
    runtime.block_on(async {
        let mut signals = StopSignals::install().context("listen for stop signals")?;
        let server = OpsServer::bind(operations).context("open the operations port")?;
        server.serve(Operations { readiness, ..Operations::default() }, &tasks);
        tasks.spawn("stop-signal", async move {
            signals.next().await;
            let _ = stop.try_send(());
        });
        anyhow::Ok(())
    })?;
    loop {
        step();
        if stopped.recv_timeout(POLL) != Err(RecvTimeoutError::Timeout) {
            return Ok(ExitCode::SUCCESS);
        }
    }
}

/// Each poll is a few requests to the API server.
const POLL: Duration = Duration::from_secs(3);
/// Well within a pod's grace period.
pub(super) const API_TIMEOUT: Duration = Duration::from_secs(10);
