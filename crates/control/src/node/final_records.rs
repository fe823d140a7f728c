//! Copies the state's final records to the node's file, and gives them back when the node joins a restored cluster.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use prost::Message;
use tidegate_proto::Kind;
use tidegate_proto::v1::{FinalFact, FinalRecord, Resource};
use tidegate_runtime::{Shutdown, spawn_blocking};

use crate::admin::Admin;
use crate::cluster::record_file;
use crate::log::published::Published;
use crate::log::state::State;

/// Runs until the stop is requested.
pub(super) async fn run(directory: PathBuf, admin: Admin, published: Published, shutdown: Shutdown) {
    let mut copier = Copier { directory: directory.clone(), copied: None };
    // Dropping the work is safe: files are written on another thread, which goes on, and giving records back can be repeated.
    tokio::select! {
        () = shutdown.requested() => {}
        _ = async { tokio::join!(copier.follow(&published), give_back(&directory, &admin, &published)) } => {}
    }
    // If this fails, the next start copies them from the log.
    let _ = copier.copy(&published.load()).await;
}

struct Copier {
    directory: PathBuf,
    /// The index up to which the file has the state's records. `None` if it may end in a part of one.
    copied: Option<u64>,
}

impl Copier {
    async fn follow(&mut self, published: &Published) {
        let mut states = published.watch();
        let mut is_failing = false;
        loop {
            let state = states.borrow_and_update().clone();
            if let Err(error) = self.copy(&state).await {
                if !is_failing {
                    let directory = self.directory.display();
                    tracing::warn!(%error, %directory, "cannot write the file `final-records`, from which a restore recovers revocations");
                }
                is_failing = true;
                tokio::time::sleep(RETRY).await;
                continue;
            }
            is_failing = false;
            drop(state);
            if states.changed().await.is_err() {
                return;
            }
        }
    }

    async fn copy(&mut self, state: &State) -> io::Result<()> {
        let decode = |resource: &Resource| FinalRecord::decode(resource.body.clone()).ok();
        let directory = self.directory.clone();
        if let Some(changed) = self.copied.take().and_then(|copied| state.changed_ids_since(copied)) {
            let changed = changed.iter().filter(|id| id.kind() == Some(Kind::FinalRecord));
            let records: Vec<_> = changed.filter_map(|id| decode(state.newest().get(id)?)).collect();
            // Earlier records have the claims of a person who is erased.
            if records.iter().any(|record| record.fact() == FinalFact::PersonErased) {
                spawn_blocking(move || record_file::merge(&directory, records)).await.map_err(io::Error::other)??;
            } else if !records.is_empty() {
                spawn_blocking(move || record_file::append(&directory, &records)).await.map_err(io::Error::other)??;
            }
        } else {
            let records = state.newest().of_kind(Kind::FinalRecord).filter_map(|(_, resource)| decode(resource)).collect();
            spawn_blocking(move || record_file::merge(&directory, records)).await.map_err(io::Error::other)??;
        }
        self.copied = Some(state.applied());
        Ok(())
    }
}

/// A node that moves to another cluster starts again, so once for each start is enough.
async fn give_back(directory: &Path, admin: &Admin, published: &Published) {
    if published.watch().wait_for(|state| !state.cluster().predecessors.is_empty()).await.is_err() {
        return;
    }
    let path = directory.to_owned();
    let Ok(Ok(records)) = spawn_blocking(move || record_file::read(&path)).await else { return };
    while let Err(error) = admin.take_back(records.clone()).await {
        tracing::debug!(error = error.message, "the final records of this node are not given back yet");
        tokio::time::sleep(RETRY).await;
    }
}

const RETRY: Duration = Duration::from_secs(1);
