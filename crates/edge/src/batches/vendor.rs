//! A client of OpenAI's and Anthropic's own batch APIs, for one account.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use http::header::CONTENT_TYPE;
use http::{HeaderName, HeaderValue, Method, StatusCode};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tidegate_wire::Dialect;

use super::record::Format;
use crate::active_config::state::Provider;
use crate::files::{self, Line, StoreError};
use crate::net::upstream::{Outgoing, ResponseBody, SegmentBody};
use crate::pipeline::vendor_batch_terms::Access;
use crate::provider_client::{NotSent, Signed};
use crate::provider_headers::{self, Caller};
use crate::worker::Worker;

pub(super) struct Vendor<'a> {
    worker: &'a Worker,
    provider: Arc<Provider>,
    headers: Vec<(HeaderName, HeaderValue)>,
    pub(super) format: Format,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum VendorError {
    /// Asking again would not help.
    #[error("the provider responds with {0}")]
    Rejected(StatusCode),
    #[error("the provider has no room at the moment")]
    Busy,
    #[error("{0}")]
    Unavailable(String),
}

type Result<T> = std::result::Result<T, VendorError>;

/// A batch at the vendor.
pub(super) struct Remote {
    pub(super) id: String,
    pub(super) has_ended: bool,
    /// OpenAI accepts such a batch, and then fails it.
    pub(super) has_found_queue_full: bool,
    /// The path of its results, once it has any.
    pub(super) results: Option<String>,
    /// The paths to delete when it has ended.
    pub(super) stored: Vec<String>,
    /// What OpenAI keeps of ours.
    tag: Option<String>,
    created_at: u64,
    lines: u64,
}

impl<'a> Vendor<'a> {
    /// `beta` is the client's `anthropic-beta`.
    pub(super) fn at(worker: &'a Worker, access: &Access, beta: Option<&str>, caller: Option<Caller<'_>>) -> Self {
        let provider = Arc::clone(&access.provider);
        let format = if provider.info.dialect == Dialect::AnthropicMessages { Format::Anthropic } else { Format::Openai };
        let mut headers: Vec<_> = provider.headers.iter().cloned().chain(access.state.credential_header(access.credential)).collect();
        for (name, value) in [("anthropic-version", Some("2023-06-01")), ("anthropic-beta", beta)] {
            let value = value.filter(|_| format == Format::Anthropic && headers.iter().all(|(known, _)| known != name));
            headers.extend(value.and_then(|value| Some((HeaderName::from_static(name), value.try_into().ok()?))));
        }
        provider_headers::add(&provider, caller, &mut headers);
        Self { worker, provider, headers, format }
    }

    /// Appends a request to the input of a batch.
    pub(super) fn write_request(format: Format, id: &str, path: &str, body: &[u8], input: &mut Vec<u8>) {
        let head = match format {
            Format::Openai => format!(r#"{{"custom_id":"{id}","method":"POST","url":{},"body":"#, json!(format!("/v1{path}"))),
            Format::Anthropic => format!(r#"{{"custom_id":"{id}","params":"#),
        };
        input.extend(head.bytes().chain(body.iter().map(|byte| if matches!(byte, b'\n' | b'\r') { b' ' } else { *byte })).chain(*b"}\n"));
    }

    /// The ID and the response in a line of results. The response is `None` unless the request has succeeded.
    pub(super) fn read_result(line: &Bytes) -> Option<(String, Option<Bytes>)> {
        #[derive(Deserialize)]
        struct VendorResult<'a> {
            status_code: Option<u16>,
            #[serde(borrow)]
            body: Option<&'a RawValue>,
            #[serde(borrow)]
            message: Option<&'a RawValue>,
        }
        #[derive(Deserialize)]
        struct ResultLine<'a> {
            custom_id: String,
            #[serde(borrow, alias = "result")]
            response: Option<VendorResult<'a>>,
        }
        let ResultLine { custom_id, response } = tidegate_json::from_slice(line).ok()?;
        let body = response.and_then(|outcome| outcome.body.filter(|_| outcome.status_code == Some(200)).or(outcome.message));
        Some((custom_id, body.map(|body| line.slice_ref(body.get().as_bytes()))))
    }

    /// `tag` names the batch and its file, so that both can be found if no response comes.
    pub(super) async fn create(&self, tag: &str, path: &str, input: &[u8]) -> Result<Remote> {
        let body = match self.format {
            Format::Openai => {
                let file = self.upload(tag, input).await?;
                let endpoint = format!("/v1{path}");
                json!({ "input_file_id": file, "endpoint": endpoint, "completion_window": "24h", "metadata": { "tidegate": tag } })
                    .to_string()
                    .into()
            }
            Format::Anthropic => {
                let requests = input.trim_ascii_end().iter().map(|byte| if *byte == b'\n' { b',' } else { *byte });
                br#"{"requests":["#.iter().copied().chain(requests).chain(*b"]}").collect()
            }
        };
        self.remote(&self.json(Method::POST, self.batches(), Some((JSON, body))).await?)
    }

    /// The batches that a creation without a response may have made, since `tried_at`. OpenAI's is certain. Anthropic's have no name, so
    /// these are all of the same size.
    pub(super) async fn find(&self, tag: &str, tried_at: u64, lines: usize) -> Result<Vec<String>> {
        let mut found = Vec::new();
        let mut after = String::new();
        for _ in 0..MOST_PAGES {
            let page = self.json(Method::GET, &format!("{}?limit=100{after}", self.batches()), None).await?;
            let batches = page["data"].as_array().ok_or_else(|| unavailable("the list of batches cannot be read"))?;
            let recent: Vec<Remote> =
                batches.iter().filter_map(|one| self.remote(one).ok()).filter(|one| one.created_at + CLOCK_SKEW >= tried_at).collect();
            let is_ours =
                |one: &&Remote| if self.format == Format::Openai { one.tag.as_deref() == Some(tag) } else { one.lines == lines as u64 };
            found.extend(recent.iter().filter(is_ours).map(|one| one.id.clone()));
            let Some(last) = recent.last().filter(|_| recent.len() == batches.len() && page["has_more"] == true) else { return Ok(found) };
            after = format!("&{}={}", if self.format == Format::Openai { "after" } else { "after_id" }, last.id);
        }
        Err(unavailable("the account has too many new batches to look through"))
    }

    pub(super) async fn get(&self, id: &str) -> Result<Remote> {
        self.remote(&self.json(Method::GET, &format!("{}/{id}", self.batches()), None).await?)
    }

    pub(super) async fn cancel(&self, id: &str) -> Result<()> {
        self.send(Method::POST, &format!("{}/{id}/cancel", self.batches()), None).await.map(drop)
    }

    /// What is not there counts as deleted.
    pub(super) async fn delete(&self, path: &str) -> Result<()> {
        match self.send(Method::DELETE, path, None).await {
            Err(VendorError::Rejected(StatusCode::NOT_FOUND)) => Ok(()),
            deleted => deleted.map(drop),
        }
    }

    /// Deletes the files that were uploaded for a batch that does not exist.
    pub(super) async fn delete_uploads(&self, tag: &str) -> Result<()> {
        if self.format == Format::Openai {
            let files = self.json(Method::GET, "/files?purpose=batch&limit=1000", None).await?;
            let name = format!("{tag}.jsonl");
            for id in
                files["data"].as_array().into_iter().flatten().filter(|file| file["filename"] == name).filter_map(|file| id_of(&file["id"]))
            {
                self.delete(&format!("/files/{id}")).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn results(&self, path: &str) -> Result<impl Stream<Item = Result<Line>> + Send + use<>> {
        let chunks = futures_util::stream::try_unfold(self.send(Method::GET, path, None).await?, |mut body| async move {
            let chunk = tokio::time::timeout(TIMEOUT, body.data()).await.ok().and_then(|chunk| chunk.transpose().ok());
            Ok(chunk
                .ok_or_else(|| StoreError::Failed("the download of the results was interrupted".to_owned()))?
                .map(|chunk| (chunk, body)))
        });
        Ok(files::lines(chunks, self.worker.shared.config.limits.response_bytes).map_err(unavailable))
    }

    async fn upload(&self, tag: &str, input: &[u8]) -> Result<String> {
        let field = |name: &str| format!("--{BOUNDARY}\r\nContent-Disposition: form-data; name=\"{name}\"");
        let head = format!("{}\r\n\r\nbatch\r\n{}; filename=\"{tag}.jsonl\"\r\n\r\n", field("purpose"), field("file"));
        // The lines have no carriage return, so no client can write the boundary.
        let form = [head.as_bytes(), input, b"\r\n--", BOUNDARY.as_bytes(), b"--\r\n"].concat();
        let file = self.json(Method::POST, "/files", Some((FORM, form))).await?;
        id_of(&file["id"]).ok_or_else(|| unavailable("the uploaded file has no ID"))
    }

    fn batches(&self) -> &'static str {
        if self.format == Format::Openai { "/batches" } else { "/v1/messages/batches" }
    }

    fn remote(&self, batch: &Value) -> Result<Remote> {
        let id = id_of(&batch["id"]).ok_or_else(|| unavailable("a batch has no ID"))?;
        let file = |name: &str| id_of(&batch[name]).map(|file| format!("/files/{file}"));
        let own = format!("{}/{id}", self.batches());
        let (status, results, stored) = match self.format {
            Format::Openai => {
                let files = ["input_file_id", "output_file_id", "error_file_id"].into_iter().filter_map(file).collect();
                (&batch["status"], file("output_file_id").map(|file| file + "/content"), files)
            }
            // `results_url` could lead the credential to another host.
            Format::Anthropic => (&batch["processing_status"], Some(format!("{own}/results")), vec![own]),
        };
        let created_at = batch["created_at"].as_u64().or_else(|| tidegate_spec::value::unix_seconds(batch["created_at"].as_str()?));
        Ok(Remote {
            id,
            has_ended: matches!(status.as_str(), Some("completed" | "failed" | "expired" | "cancelled" | "ended")),
            has_found_queue_full: status == "failed" && batch["errors"]["data"][0]["code"] == QUEUE_FULL,
            results,
            stored,
            tag: batch["metadata"]["tidegate"].as_str().map(str::to_owned),
            created_at: created_at.unwrap_or(u64::MAX / 2),
            lines: batch["request_counts"]
                .as_object()
                .into_iter()
                .flatten()
                .filter_map(|(_, count)| count.as_u64())
                .fold(0, u64::saturating_add),
        })
    }

    async fn json(&self, method: Method, path: &str, body: Option<(&'static str, Vec<u8>)>) -> Result<Value> {
        let mut body = self.send(method, path, body).await?;
        let mut json = Vec::new();
        while let Some(chunk) =
            tokio::time::timeout(TIMEOUT, body.data()).await.map_err(unavailable)?.filter(|_| json.len() < MOST_JSON_BYTES)
        {
            json.extend_from_slice(&chunk.map_err(unavailable)?);
        }
        tidegate_json::tree(&json, MOST_VALUES).map_err(|_| unavailable("the response cannot be read"))
    }

    async fn send(&self, method: Method, path: &str, body: Option<(&'static str, Vec<u8>)>) -> Result<ResponseBody> {
        // On a kept-alive connection, a creation could be sent twice.
        let origin = self.provider.unpooled();
        let (content_type, body) = body.unzip();
        let outgoing = Outgoing {
            method,
            uri: format!("{}{path}", origin.base_path).try_into().map_err(unavailable)?,
            body: SegmentBody::new(body.map(Bytes::from).into_iter().collect()),
            headers: self.headers.iter().cloned().chain(content_type.map(|kind| (CONTENT_TYPE, HeaderValue::from_static(kind)))).collect(),
        };
        let Worker { pool, shared, .. } = self.worker;
        let sending = async {
            match &self.provider.identity {
                Some(identity) => Signed { pool, origin, identity, now: &|| shared.clock.unix_seconds() }.send(&outgoing, &|| ()).await,
                None => Ok(pool.send(origin, &outgoing).await?),
            }
        };
        let sent = tokio::time::timeout(TIMEOUT, Box::pin(sending)).await.map_err(unavailable)?;
        let (head, mut body) = sent.map_err(|error| match error {
            NotSent::WithoutToken(_) => unavailable("the gateway has no token for the provider"),
            NotSent::Unprepared(_) | NotSent::Failed(_) => unavailable("the provider cannot be reached, or the connection broke"),
        })?;
        match head.status.as_u16() {
            200..300 => Ok(body),
            429 => Err(VendorError::Busy),
            400 if says_queue_is_full(&mut body).await => Err(VendorError::Busy),
            408 | 409 | 500.. => Err(unavailable(format!("the provider responds with {}", head.status))),
            _ => Err(VendorError::Rejected(head.status)),
        }
    }
}

/// An ID that can be put into a path.
fn id_of(id: &Value) -> Option<String> {
    id.as_str()
        .filter(|id| !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)))
        .map(str::to_owned)
}

pub(super) fn unavailable(reason: impl ToString) -> VendorError {
    VendorError::Unavailable(reason.to_string())
}

impl From<StoreError> for VendorError {
    fn from(error: StoreError) -> Self {
        unavailable(error)
    }
}

/// As Azure does when it rejects a batch.
async fn says_queue_is_full(error: &mut ResponseBody) -> bool {
    let beginning = tokio::time::timeout(TIMEOUT, error.data()).await;
    matches!(beginning, Ok(Some(Ok(text))) if memchr::memmem::find(&text, QUEUE_FULL.as_bytes()).is_some())
}

const QUEUE_FULL: &str = "token_limit_exceeded";
const JSON: &str = "application/json";
const BOUNDARY: &str = "tidegate-batch";
const FORM: &str = "multipart/form-data; boundary=tidegate-batch";
const TIMEOUT: Duration = Duration::from_secs(120);
/// Seconds.
const CLOCK_SKEW: u64 = 120;
const MOST_PAGES: usize = 20;
const MOST_JSON_BYTES: usize = 4 << 20;
const MOST_VALUES: usize = 50_000;
