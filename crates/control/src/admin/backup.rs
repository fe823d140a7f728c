//! Backup and restore. Both stream the usage totals, which can be larger than the node's memory.

use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::StatusCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_admin::api::Restored;
use tidegate_admin::{AdminError, Download, Json, Permission, Query, Result, Role};
use tidegate_consensus::{BackupContents, BackupError};
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{EditCluster, FormerMember};
use tidegate_runtime::spawn_blocking;
use tokio::io::AsyncWriteExt;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;

use super::Admin;
use super::request::{Consistency, ReasonOnly, Upload, Write, WriteContext};
use crate::log::applied::Applied;
use crate::log::machine::Machine;
use crate::log::state::{Audit, State};
use crate::usage::{Backup, StagedRestore, WriteBackup};

pub(super) async fn backup(admin: Admin, consistency: Consistency) -> Result<Download> {
    let write = admin.backup(consistency.stale).await?;
    let (chunks, body) = mpsc::channel(2);
    admin.parts.tasks.spawn("backup", async move {
        let mut out = BufWriter::with_capacity(CHUNK_BYTES, Chunks(chunks.clone()));
        let written = spawn_blocking(move || write(&mut out).and_then(|()| out.flush())).await;
        // An error breaks the response off, so that no client takes a part for the whole.
        if let Err(error) = written.map_err(io::Error::other).flatten() {
            tracing::warn!(%error, "a backup download was interrupted and is incomplete");
            let _ = chunks.send(Err(error)).await;
        }
    });
    Ok(Download(Body::from_stream(ReceiverStream::new(body))))
}

struct Chunks(mpsc::Sender<io::Result<Bytes>>);

impl io::Write for Chunks {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let chunk = &bytes[..bytes.len().min(CHUNK_BYTES)];
        let sent = tokio::runtime::Handle::current().block_on(self.0.send_timeout(Ok(Bytes::copy_from_slice(chunk)), STALL));
        sent.map(|()| chunk.len()).map_err(|_| io::Error::other("the client has stopped reading"))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Serialize, JsonSchema)]
pub(super) struct BackupRecorded {
    /// Unix milliseconds.
    last_backup_ms: u64,
}

pub(super) async fn record(admin: Admin, Write(context, ReasonOnly): Write<ReasonOnly>) -> Result<Json<BackupRecorded>> {
    admin.edit_cluster(&context, EditCluster { backed_up: true, ..EditCluster::default() }).await?;
    Ok(Json(BackupRecorded { last_backup_ms: admin.parts.published.load().cluster().last_backup_ms }))
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct RestoreQuery {
    /// The name of the new cluster.
    #[schemars(required)]
    cluster_id: Option<String>,
}

pub(super) async fn restore(admin: Admin, Query(query): Query<RestoreQuery>, Upload(context, body): Upload) -> Result<Json<Restored>> {
    // Whoever has a backup can edit it, and it brings API keys, issuers and the destinations of secrets.
    context.principal.may(Permission::Needs(Role::SecretAdmin))?;
    context.principal.may(Permission::Needs(Role::KeyAdmin))?;
    context.needs_reason()?;
    let Some(cluster_id) = query.cluster_id.filter(|id| !id.trim().is_empty()) else {
        return Err(AdminError::bad_request("a restored cluster is a new one: name it, `?cluster_id=…`"));
    };
    let standing = admin.standing()?;
    let _changing = standing.changing.lock().await;
    let path = standing.directory.join("incoming.backup");
    let restored = match receive(body, &path).await {
        Ok(()) => admin.restore_file(&context, cluster_id, path.clone()).await,
        Err(error) => Err(of_storage(error)),
    };
    // The next restore overwrites what is left.
    let _ = tokio::fs::remove_file(path).await;
    restored.map(Json)
}

async fn receive(body: Body, path: &Path) -> io::Result<()> {
    let mut file = tokio::fs::File::create(path).await?;
    let mut chunks = body.into_data_stream();
    while let Some(chunk) = timeout(STALL, chunks.next()).await? {
        file.write_all(&chunk.map_err(io::Error::other)?).await?;
    }
    file.flush().await
}

impl Admin {
    /// If it may be `stale`, it needs no quorum.
    pub(super) async fn backup(&self, stale: bool) -> Result<WriteBackup> {
        let consensus = &self.standing()?.consensus;
        if !stale {
            self.wait_until_introduced(consensus.status().node_id).await;
        }
        let snapshot = match (stale, self.fence()) {
            (true, _) => consensus.backup_without_quorum(Box::new(Applied(Machine::new()))).await,
            (false, Some(why)) => Err(BackupError::Stopped(why)),
            (false, None) => consensus.backup().await,
        };
        let snapshot = snapshot.map_err(failed)?;
        match &self.parts.usage {
            Some(usage) => Ok(usage.backup(snapshot, stale).await?),
            None => Ok(Box::new(move |out| out.write_all(&snapshot))),
        }
    }

    /// A restore finds later revocations by the data directories in the backup, and a node writes its own shortly after its start.
    async fn wait_until_introduced(&self, node_id: u64) {
        let mut states = self.parts.published.watch();
        let introduced = states.wait_for(|state| {
            state.feature_level() < FeatureLevel::V8 || state.members_meta().get(&node_id).is_some_and(|own| !own.data_directory.is_empty())
        });
        // A backup without the directory is better than none.
        let _ = timeout(INTRODUCTION, introduced).await;
    }

    pub(super) async fn restore_file(&self, context: &WriteContext, cluster_id: String, path: PathBuf) -> Result<Restored> {
        let consensus = &self.standing()?.consensus;
        let before = consensus.status();
        if before.cluster_id == cluster_id {
            return Ok(Restored { cluster_id, node_id: before.node_id, ..Restored::default() });
        }
        let opened = spawn_blocking(move || Backup::open(&path)).await;
        let Backup { snapshot, usage } = opened.map_err(io::Error::other).flatten().map_err(of_storage)?;
        // Consensus rejects a node that is not empty, whose usage must stay as it is.
        let staged = match self.parts.usage.as_ref().zip(usage).filter(|_| before.cluster_id.is_empty()) {
            Some((store, dump)) => Some(store.stage_restore(dump).await.map_err(of_storage)?),
            None => None,
        };
        let new_id = cluster_id.clone();
        let is_mesh = self.embedded.is_none();
        let (found, directories) = oneshot::channel();
        let prepare = move |old: &mut BackupContents| succeed(old, &new_id, is_mesh).map(|directories| drop(found.send(directories)));
        consensus.restore_from(&cluster_id, snapshot, Box::new(prepare)).await.map_err(failed)?;
        staged.into_iter().for_each(StagedRestore::keep);
        let backup_time_ms = time_of(&self.parts.published.load());
        let audited = self.note(context, Audit::restore_action(&cluster_id, backup_time_ms)).await;
        self.standing()?.may_migrate.store(true, Ordering::Relaxed);
        self.wait_until_migrated().await?;

        let recovered = self.recover_records(directories.await.unwrap_or_default()).await?;
        Ok(Restored {
            cluster_id,
            node_id: consensus.status().node_id,
            restored: true,
            audited: Some(audited),
            backup_time_ms,
            has_final_records: self.parts.published.load().feature_level() >= FeatureLevel::V8,
            recovered,
        })
    }
}

/// When a state was last changed, in Unix milliseconds. Requests move the time of health.
pub(super) fn time_of(state: &State) -> u64 {
    state.audit().entries().next_back().map_or(0, |entry| entry.time_ms).max(state.health().leader_time_ms())
}

/// Records the backup's cluster as the predecessor. Returns the data directories of its nodes.
fn succeed(old: &mut BackupContents, new_id: &str, is_mesh: bool) -> std::result::Result<Vec<PathBuf>, String> {
    let mut state = State::from_sections(old.sections.clone()).map_err(|error| error.to_string())?;
    if state.cluster().predecessors.iter().any(|earlier| earlier.id == new_id) {
        return Err(format!("an earlier cluster had the ID `{new_id}`: choose a new one"));
    }
    let members = old.members.drain(..).map(|member| FormerMember { name: member.name, region: member.region, address: member.address });
    // The node of `tidegate serve` has no port, and nothing can join it.
    let can_join = |member: &FormerMember| is_mesh && member.address.ends_with(|last: char| last.is_ascii_digit());
    let expected = members.chain(state.cluster().former_members.clone()).filter(can_join).collect();
    let directories = state.members_meta().values().map(|member| &member.data_directory).filter(|path| !path.is_empty());
    let directories = directories.map(PathBuf::from).collect();
    state.succeed(old.cluster_id.clone(), expected, fastrand::u64(1..));
    old.sections = state.to_sections();
    Ok(directories)
}

pub(super) fn of_storage(error: io::Error) -> AdminError {
    match error.kind() {
        io::ErrorKind::InvalidData => AdminError::new(StatusCode::UNPROCESSABLE_ENTITY, "damaged", error.to_string()),
        _ => AdminError::new(StatusCode::INTERNAL_SERVER_ERROR, "storage", error.to_string()),
    }
}

fn failed(error: BackupError) -> AdminError {
    let message = error.to_string();
    match error {
        BackupError::Read(_) => AdminError::unavailable("no_backup", format!("{message}; `--stale` takes a backup without a quorum")),
        BackupError::Stopped(_) => AdminError::unavailable("no_backup", message),
        BackupError::Damaged(_) => AdminError::new(StatusCode::UNPROCESSABLE_ENTITY, "damaged", message),
        BackupError::Behind(_) => AdminError::new(StatusCode::CONFLICT, "behind", message),
        BackupError::NotEmpty(_) => AdminError::new(StatusCode::CONFLICT, "not_empty", message),
        BackupError::Start(_) => AdminError::new(StatusCode::INTERNAL_SERVER_ERROR, "storage", message),
    }
}

const CHUNK_BYTES: usize = 256 << 10;
/// Longer than a client needs to send one part to its bucket.
const STALL: Duration = Duration::from_secs(300);
const INTRODUCTION: Duration = Duration::from_secs(6);
