//! The tasks behind the quality of responses: one inspects, and one analyzes. A standalone edge keeps its analysis in its ledger's directory,
//! and an edge of a mesh the last directives in its state directory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tidegate_quality::{Analysis, Directives};
use tidegate_routing::Timestamp;
use tidegate_runtime::Shutdown;
use tokio::sync::mpsc::Receiver;

use crate::shared::Shared;
use crate::traffic::quality::Inspection;

/// Runs inspections on one thread beside the workers, until `stop`.
pub(crate) async fn inspect(mut queue: Receiver<Inspection>, stop: Shutdown) {
    loop {
        let mut batch = Vec::new();
        // Dropping a losing branch is safe: `recv_many` is cancel-safe, and a stop stays requested. What waits at a stop is still done.
        tokio::select! {
            biased;
            count = queue.recv_many(&mut batch, 64) => if count == 0 { return },
            () = stop.requested() => return,
        }
        if let Err(error) = tidegate_runtime::spawn_blocking(move || batch.into_iter().for_each(|inspection| inspection())).await {
            tracing::error!(%error, "the inspection of responses failed");
        }
    }
}

/// Reads what an earlier process has kept. To be called before the first request.
pub(crate) fn restore(shared: &Shared) {
    let now_ms = shared.clock.unix_millis();
    if let Some(records) = file(shared).and_then(read::<BTreeMap<String, String>>) {
        *shared.health.quality.own() = Analysis::restore(records.iter().map(|(key, json)| (&**key, json.as_bytes())), now_ms);
        step(shared);
    }
    if let Some(directives) = directives_file(shared).and_then(read) {
        shared.health.quality.recall(directives, now_ms);
    }
}

fn read<T: DeserializeOwned>(path: PathBuf) -> Option<T> {
    let text = tidegate_runtime::text_file::read(Some(&path).filter(|path| path.exists())?).map_err(|error| error.to_string());
    let warn = |error: &String| tracing::warn!(path = %path.display(), error, "cannot load saved findings and experiments; starting empty");
    text.and_then(|text| tidegate_json::from_str(&text).map_err(|error| error.to_string())).inspect_err(warn).ok()
}

/// Analyzes four times a second, until `stop`.
pub(crate) async fn analyze(shared: Arc<Shared>, stop: Shutdown) {
    let path = file(&shared);
    let mut saved = (0, 0);
    let mut is_failing = false;
    let mut kept = None;
    while !stop.is_requested() {
        // The timeout only ends the wait.
        let _ = tokio::time::timeout_at(shared.clock.next_tick(STEP_EVERY), stop.requested()).await;
        step(&shared);
        keep_directives(&shared, &mut kept).await;
        let Some(path) = path.clone() else { continue };
        let records = {
            let mut own = shared.health.quality.own();
            let now_ms = shared.clock.unix_millis();
            if own.version() == saved.0 && now_ms < saved.1 + SAVE_EVERY_MS && !stop.is_requested() {
                continue;
            }
            saved = (own.version(), now_ms);
            // At a stop, no change waits for its pause.
            if own.changes([], if stop.is_requested() { u64::MAX } else { now_ms }).is_empty() && !is_failing {
                continue;
            }
            own.records()
        };
        let records: BTreeMap<_, _> = records.into_iter().map(|one| (one.key, String::from_utf8(one.value).unwrap_or_default())).collect();
        let written = tidegate_runtime::spawn_blocking(move || save(&path, &records)).await.unwrap_or_else(|error| Err(error.into()));
        if let (Err(error), false) = (&written, std::mem::replace(&mut is_failing, written.is_err())) {
            tracing::warn!(%error, "findings and experiments cannot be saved in `ledger.directory`, and would not survive a restart");
        }
    }
}

/// Writes them if they differ from those that were `kept`.
async fn keep_directives(shared: &Shared, kept: &mut Option<Directives>) {
    let Some(path) = directives_file(shared) else { return };
    let steering = Arc::clone(&shared.health.quality.steering());
    if !steering.allows_splits || kept.as_ref() == Some(&steering.directives) {
        return;
    }
    *kept = Some(steering.directives.clone());
    let written =
        tidegate_runtime::spawn_blocking(move || save(&path, &steering.directives)).await.unwrap_or_else(|error| Err(error.into()));
    if let Err(error) = written {
        tracing::warn!(%error, "quality findings and traffic splits cannot be saved, and would not survive a restart \
            without the control plane");
    }
}

fn step(shared: &Shared) {
    shared.health.quality.step(
        &shared.state.load().config.policies.experiments,
        Timestamp(shared.clock.micros()),
        shared.clock.unix_millis(),
    );
}

fn file(shared: &Shared) -> Option<PathBuf> {
    shared.config.ledger.directory.as_ref().filter(|_| shared.config.control.is_none()).map(|directory| directory.join("quality.json"))
}

fn directives_file(shared: &Shared) -> Option<PathBuf> {
    // The edge of `tidegate serve` has no state directory.
    Some(shared.config.control.as_ref()?.state_dir.as_ref().or(shared.config.ledger.directory.as_ref())?.join("directives.json"))
}

fn save(path: &Path, records: &impl Serialize) -> std::io::Result<()> {
    tidegate_durable::replace(path, &serde_json::to_vec(records)?, tidegate_durable::Readers::Everybody)
}

const STEP_EVERY: Duration = Duration::from_millis(250);
const SAVE_EVERY_MS: u64 = 10_000;
