//! The usage gRPC service, for edges and other control nodes.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use tidegate_history::totals::Question;
use tidegate_proto::v1::usage_store_server::{UsageStore, UsageStoreServer};
use tidegate_proto::v1::{
    AlertClaim, AlertClaimed, RollupRow, UsageBatch, UsageBatches, UsageChunk, UsageEmpty, UsageFetch, UsageFound, UsageLookup,
    UsageResult, UsageRows, UsageSources, UsageSourcesRequest, UsageTail, UsageTailRequest, UsageUpload,
};
use tidegate_runtime::mesh::{MeshName, Peer, Role};
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::node::{MeshUsage, UsageError};
use super::{alert_claim, progress};
use crate::sync::publisher::stands_for;

impl MeshUsage {
    /// To be mounted on the listeners for edges and for other control nodes.
    #[must_use]
    pub fn grpc(&self) -> UsageStoreServer<Self> {
        UsageStoreServer::new(self.clone()).max_decoding_message_size(LARGEST_UPLOAD)
    }

    fn require_cluster(&self, cluster_id: &str) -> Result<(), Status> {
        let status = self.0.parts.agreement.status();
        if status.cluster_id == cluster_id && status.role != tidegate_consensus::Role::Removed {
            return Ok(());
        }
        Err(Status::failed_precondition(format!("this control node is no member of cluster `{cluster_id}`")))
    }
}

#[tonic::async_trait]
impl UsageStore for MeshUsage {
    type CopyStream = BoxStream<UsageChunk>;

    async fn report(&self, request: Request<UsageUpload>) -> Result<Response<UsageEmpty>, Status> {
        let certificate = admit(&request, Role::Edge)?.cloned();
        let UsageUpload { cluster_id, mut batches } = request.into_inner();
        self.require_cluster(&cluster_id)?;
        for edge in batches.iter_mut().filter_map(|batch| batch.edge.as_mut()) {
            // The same name and region as in the list of edges.
            if let Some(certificate) = &certificate {
                certificate.region().clone_into(&mut edge.region);
                if !stands_for(certificate.name(), &edge.name) {
                    certificate.name().clone_into(&mut edge.name);
                }
            }
            // A clock that is ahead must not hide the later reports of this edge.
            edge.until_ms = edge.until_ms.min(self.0.parts.clock.unix_millis());
        }
        let valid = move |_: &_| Ok(batches.iter().all(is_usage).then_some(batches));
        let turn = self.0.validations.acquire().await;
        let batches = self.blocking(valid).await?.ok_or_else(|| Status::invalid_argument("a batch is not well-formed usage"))?;
        drop(turn);
        self.0.metrics.batches.with_label_values(&["edge"]).inc_by(batches.len() as u64);
        self.replicate(batches).await?;
        Ok(Response::new(UsageEmpty {}))
    }

    async fn stored(&self, request: Request<UsageSourcesRequest>) -> Result<Response<UsageSources>, Status> {
        admit(&request, Role::Edge)?;
        let UsageSourcesRequest { cluster_id, ids } = request.into_inner();
        self.require_cluster(&cluster_id)?;
        self.require_current().await?;
        let sources = self.blocking(move |store| ids.iter().map(|id| store.source(id)).collect()).await?;
        Ok(Response::new(UsageSources { sources }))
    }

    async fn lookup(&self, request: Request<UsageLookup>) -> Result<Response<UsageFound>, Status> {
        admit(&request, Role::Edge)?;
        let UsageLookup { cluster_id, source, region, questions } = request.into_inner();
        self.require_cluster(&cluster_id)?;
        let _turn = self.0.lookups.acquire().await;
        self.require_current().await?;
        let questions: Vec<_> = questions.iter().map(Question::from).collect();
        let now_ms = self.0.parts.clock.unix_millis();
        let found = self.blocking(move |store| {
            let (rows_by_question, included) = store.query(&questions, &source, now_ms)?;
            let results = rows_by_question.iter().map(|rows| UsageResult { rows: rows.iter().map(RollupRow::from).collect() }).collect();
            let region_in_flux = !region.is_empty() && progress::is_in_flux(&store.edges()?, &region, now_ms);
            Ok(UsageFound { results, included: Some(included), region_in_flux })
        });
        Ok(Response::new(found.await?))
    }

    async fn claim(&self, request: Request<AlertClaim>) -> Result<Response<AlertClaimed>, Status> {
        admit(&request, Role::Edge)?;
        self.require_cluster(&request.get_ref().cluster_id)?;
        Ok(Response::new(AlertClaimed { is_granted: alert_claim::decide(&self.0.parts, request.into_inner()).await? }))
    }

    async fn tail(&self, request: Request<UsageTailRequest>) -> Result<Response<UsageTail>, Status> {
        admit(&request, Role::Control)?;
        let UsageTailRequest { cluster_id, node_id, after } = request.into_inner();
        self.require_cluster(&cluster_id)?;
        let after = after.unwrap_or_default();
        let mut commits = self.0.commits.subscribe();
        if self.others().iter().any(|member| member.id == node_id) {
            self.copied_by(node_id, after);
        }
        let tail = self.blocking(move |store| store.tail(after)).await?;
        if tail.after != Some(after) || !tail.batches.is_empty() {
            return Ok(Response::new(tail));
        }
        // All branches only wait.
        tokio::select! {
            _ = commits.changed() => {}
            () = tokio::time::sleep(TAIL_WAIT) => {}
            () = self.0.stopping.requested() => {}
        }
        Ok(Response::new(self.blocking(move |store| store.tail(after)).await?))
    }

    async fn fetch(&self, request: Request<UsageFetch>) -> Result<Response<UsageBatches>, Status> {
        admit(&request, Role::Control)?;
        let UsageFetch { epoch, indices } = request.into_inner();
        Ok(Response::new(UsageBatches { batches: self.blocking(move |store| store.fetch(epoch, &indices)).await? }))
    }

    async fn inventory(&self, request: Request<UsageEmpty>) -> Result<Response<UsageSources>, Status> {
        admit(&request, Role::Control)?;
        Ok(Response::new(UsageSources { sources: self.blocking(|store| store.sources()).await? }))
    }

    async fn copy(&self, request: Request<UsageEmpty>) -> Result<Response<Self::CopyStream>, Status> {
        admit(&request, Role::Control)?;
        let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let mut out = io::BufWriter::with_capacity(CHUNK_BYTES, ChunkWriter(sender));
        let usage = self.clone();
        let dumping = async move { usage.blocking(move |store| store.dump_to(&mut out)).await.err() };
        let failure = tokio_stream::once(dumping).then(|dumping| dumping).filter_map(|error| Some(Err(error?.into())));
        Ok(Response::new(Box::pin(ReceiverStream::new(chunks).merge(failure))))
    }
}

/// The caller's certificate, which must be of this role. Where there are no certificates, only the listener's address protects the service.
pub(crate) fn admit<T>(request: &Request<T>, role: Role) -> Result<Option<&MeshName>, Status> {
    match request.extensions().get::<Peer>().and_then(|peer| peer.name.as_ref()) {
        Some(name) if name.role() != role => Err(Status::permission_denied(format!("{name} may not make this call"))),
        name => Ok(name),
    }
}

/// Whether an edge may send this batch. Nodes of every version must be able to read it, so the generated code does.
fn is_usage(batch: &UsageBatch) -> bool {
    batch.source.len() == SOURCE_BYTES
        && batch.charge.is_none()
        && batch.journal.as_ref().is_none_or(|journal| UsageRows::unpack(&journal.open).is_ok_and(|rows| rows.erasures.is_empty()))
        && UsageRows::unpack(&batch.rows).is_ok_and(|rows| rows.erasures.is_empty() && rows.revoked_keys.is_empty())
}

/// Sends what is written to it as chunks of a response.
struct ChunkWriter(mpsc::Sender<Result<UsageChunk, Status>>);

impl io::Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let data = Bytes::copy_from_slice(&bytes[..bytes.len().min(CHUNK_BYTES)]);
        let written = data.len();
        self.0.blocking_send(Ok(UsageChunk { data })).map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl From<UsageError> for Status {
    fn from(error: UsageError) -> Self {
        Self::unavailable(error.to_string())
    }
}

/// An inventory of a million sources.
pub(super) const LARGEST_MESSAGE: usize = 64 << 20;
/// An upload ends with the batch that takes it above 256 KiB.
const LARGEST_UPLOAD: usize = 8 << 20;
const SOURCE_BYTES: usize = 16;
const CHUNK_BYTES: usize = 256 << 10;
const CHUNKS_AHEAD: usize = 16;
const TAIL_WAIT: Duration = Duration::from_secs(2);
