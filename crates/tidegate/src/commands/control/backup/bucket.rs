//! Backups in an S3-compatible bucket, which is configured by the variables of the AWS tools.

use std::io;
use std::num::NonZeroUsize;

use anyhow::{Context, anyhow, bail, ensure};
use object_store::aws::AmazonS3;
use object_store::path::Path;
use object_store::{GetOptions, MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt, RetryConfig};
use serde_json::{Value, json};
use tidegate_config::Environment;
use tidegate_runtime::Clock;
use tokio::runtime::Runtime;

use super::EXTENSION;
use super::origin::{self, Retention, Stored};
use crate::blocking_client::Chunks;

/// What an `s3://` URL names: an object, or a prefix.
pub(super) struct Location {
    runtime: Runtime,
    store: AmazonS3,
    bucket: String,
    key: String,
}

impl Location {
    /// `None` for a path.
    pub(super) fn parse(place: &std::path::Path) -> anyhow::Result<Option<Self>> {
        let Some((scheme, rest)) = place.to_str().and_then(|place| place.split_once("://")) else { return Ok(None) };
        ensure!(
            scheme == "s3",
            "`{scheme}://` is not supported: use `s3://BUCKET/NAME`, with AWS_ENDPOINT_URL for a store other than Amazon's"
        );
        let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
        let config = tidegate_spec::process::parse_bucket("AWS_*", format!("{:#}", settings(bucket)?), &Environment::of_process());
        let config = config.map_err(|report| anyhow!("{}", report.render(false).trim_end()))?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("start the async runtime")?;
        let retry = RetryConfig { max_retries: 3, ..RetryConfig::default() };
        let store = tidegate_journal::objects::client(&config, bucket, Clock::start(), retry, PART_BYTES)?;
        Ok(Some(Self { runtime, store, bucket: bucket.to_owned(), key: key.to_owned() }))
    }

    /// The object appears only when it is complete. Returns its size.
    pub(super) fn write(&self, backup: Chunks<'_>) -> anyhow::Result<usize> {
        ensure!(!self.key.is_empty() && !self.key.ends_with('/'), "name the object too, such as `s3://BUCKET/tidegate/monday.{EXTENSION}`");
        let mut upload = self.runtime.block_on(self.store.put_multipart(&Path::parse(&self.key)?)).map_err(failed)?;
        let sent = self.send_parts(&mut *upload, backup);
        if sent.is_err() {
            // The first error is the one to report.
            let _ = self.runtime.block_on(upload.abort());
        }
        sent
    }

    fn send_parts(&self, upload: &mut dyn MultipartUpload, backup: Chunks<'_>) -> anyhow::Result<usize> {
        let mut part = Vec::new();
        let mut bytes = 0;
        for chunk in backup {
            let chunk = chunk.context("read the backup")?;
            bytes += chunk.len();
            part.extend_from_slice(&chunk);
            // Some stores want parts of exactly one size.
            if part.len() > PART_BYTES {
                let rest = part.split_off(PART_BYTES);
                self.runtime.block_on(upload.put_part(std::mem::replace(&mut part, rest).into())).map_err(failed)?;
            }
        }
        self.runtime.block_on(upload.put_part(part.into())).map_err(failed)?;
        self.runtime.block_on(upload.complete()).map_err(failed)?;
        Ok(bytes)
    }

    /// As [`super::files::keep`].
    pub(super) fn keep(&self, ending: &str, most: NonZeroUsize) -> anyhow::Result<Retention> {
        let new = self.stored(self.runtime.block_on(self.store.head(&Path::parse(&self.key)?)).map_err(failed)?)?;
        let mut others = self.list(self.key.rsplit_once('/').map_or("", |(prefix, _)| prefix), ending)?;
        others.retain(|other| other.place.location != new.place.location);
        origin::keep(&new, &others, most, |old| self.runtime.block_on(self.store.delete(&old.location)).map_err(failed))
    }

    /// The name and content of the object, or of the newest backup below the prefix.
    pub(super) fn read(&self) -> anyhow::Result<(String, Chunks<'_>)> {
        let path = Path::parse(&self.key)?;
        let named = (!self.key.is_empty() && !self.key.ends_with('/')).then(|| self.runtime.block_on(self.store.head(&path)));
        let object = match named {
            None | Some(Err(object_store::Error::NotFound { .. })) => {
                let newest = origin::newest(self.list(&self.key, EXTENSION)?)?;
                newest.with_context(|| format!("the bucket has no `{path}`, and no `{path}/*.{EXTENSION}`"))?.place
            }
            Some(found) => found.map_err(failed)?,
        };
        Ok((object.location.to_string(), self.content(object)))
    }

    fn stored(&self, object: ObjectMeta) -> anyhow::Result<Stored<ObjectMeta>> {
        Stored::read(object.clone(), format!("s3://{}/{}", self.bucket, object.location), self.content(object))
    }

    /// Each part is fetched when it is read.
    fn content(&self, object: ObjectMeta) -> Chunks<'_> {
        let parts = (0..object.size).step_by(PART_BYTES).map(move |start| {
            let range = start..object.size.min(start + PART_BYTES as u64);
            let options = GetOptions { range: Some(range.into()), if_match: object.e_tag.clone(), ..GetOptions::default() };
            self.runtime.block_on(async { self.store.get_opts(&object.location, options).await?.bytes().await }).map_err(io::Error::other)
        });
        Box::new(parts)
    }

    /// Oldest first.
    fn list(&self, prefix: &str, ending: &str) -> anyhow::Result<Vec<Stored<ObjectMeta>>> {
        let mut all = self.runtime.block_on(self.store.list_with_delimiter(Some(&Path::parse(prefix)?))).map_err(failed)?.objects;
        all.retain(|object| object.location.extension() == Some(ending));
        all.sort_by(|a, b| (a.last_modified, &a.location).cmp(&(b.last_modified, &b.location)));
        all.into_iter().map(|object| self.stored(object)).collect()
    }
}

/// The library's message has its causes already.
fn failed(error: object_store::Error) -> anyhow::Error {
    anyhow!("{error}")
}

fn settings(bucket: &str) -> anyhow::Result<Value> {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let reference = |name| variable(name).map(|_| format!("env:{name}"));
    let identity = match ["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_FULL_URI"].map(variable) {
        [Some(_), ..] => None,
        [_, Some(_), _] => Some(json!({ "type": "aws-web-identity" })),
        [.., Some(_)] => Some(json!({ "type": "aws-pod-identity" })),
        [None, None, None] => {
            bail!("the bucket needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give the pod an IAM role")
        }
    };
    Ok(json!({
        "bucket": bucket,
        "region": variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION")),
        "endpoint": variable("AWS_ENDPOINT_URL_S3").or_else(|| variable("AWS_ENDPOINT_URL")),
        "allow_plain_http": true,
        "ca": variable("AWS_CA_BUNDLE"),
        "access_key_id": reference("AWS_ACCESS_KEY_ID"),
        "secret_access_key": reference("AWS_SECRET_ACCESS_KEY"),
        "session_token": reference("AWS_SESSION_TOKEN"),
        "identity": identity,
    }))
}

/// S3 takes 10,000 parts, so a backup can have 78 GiB.
const PART_BYTES: usize = 8 << 20;
