//! Where files and batches are kept.

use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use smart_default::SmartDefault;
use tidegate_cloud::ObjectsConfig;

use super::ledger::objects::Objects;
use super::storage::StorageConfig;
use crate::document::Place;
use crate::resource::provider::cloud::identity::Identity;
use crate::validator::{SAME_SECRET_HELP, Validator};
use crate::value::{As, SecretRef, Size};

/// The Files and Batches APIs. They are off without `directory` or `objects`. Everything is encrypted with `storage.secret`.
#[derive(Debug, Clone, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Files")]
pub struct FilesConfig {
    /// A directory, for a region with one edge. `tidegate serve` has one in its data directory.
    pub directory: Option<PathBuf>,
    /// A bucket for all edges of one region, instead of `directory`.
    #[serde(rename = "objects")]
    pub objects_spec: Option<Bucket>,
    /// Where the store is, such as `eu`. A key with another `data_region` cannot use it. Default: `region`.
    pub data_region: Option<String>,
    /// How long files, batches and results are kept.
    #[default(Duration::from_secs(30 * 86_400))]
    pub retention: Duration,
    /// The largest file or inline batch.
    #[serde(with = "As::<Size>")]
    #[default(256 << 20)]
    pub file_bytes: u64,
    /// Uploads are rejected when a workspace has this much, results included. Each file is rounded up to a whole MiB.
    #[serde(with = "As::<Size>")]
    #[default(10 << 30)]
    pub workspace_bytes: u64,
    /// The lines of one batch that run at once. A vendor can bill so many twice when an edge dies.
    #[default(64)]
    pub concurrency: usize,
    /// Another edge continues a batch whose edge has been silent for this long.
    #[default(Duration::from_secs(15))]
    pub takeover_after: Duration,

    /// `objects_spec` with its credentials.
    #[serde(skip)]
    pub objects: Option<ObjectsConfig>,
}

/// A bucket of an S3-compatible store that supports `If-None-Match` on writes. The credentials need to get, put, list and delete objects.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Bucket {
    /// The bucket.
    pub bucket: String,
    /// Prefix of object names. The edge's `region` follows it.
    pub prefix: Option<String>,
    /// The store's region, which is part of every signature. Default: `us-east-1`.
    pub region: Option<String>,
    /// A store other than Amazon's, such as `https://minio.internal:9000`.
    pub endpoint: Option<String>,
    /// Allow an `http://` endpoint.
    pub allow_plain_http: Option<bool>,
    /// PEM file of CAs that are trusted beside the system's.
    pub ca: Option<PathBuf>,
    /// Access key ID: `env:NAME` or `file:/path`.
    pub access_key_id: Option<SecretRef>,
    /// Secret access key: `env:NAME` or `file:/path`.
    pub secret_access_key: Option<SecretRef>,
    /// Session token of temporary credentials.
    pub session_token: Option<SecretRef>,
    /// An AWS identity to use instead of keys: `aws-web-identity` or `aws-pod-identity`.
    pub identity: Option<Identity>,
}

impl Validator<'_> {
    pub(crate) fn file_store(&mut self, raw: &FilesConfig, storage: &StorageConfig, place: Place<'_>) -> FilesConfig {
        if raw.directory.is_some() && raw.objects_spec.is_some() {
            self.error(place.get("directory"), "files cannot be both in a bucket and on disk", "remove `directory` or `objects`");
        } else if (raw.directory.is_some() || raw.objects_spec.is_some()) && storage.secret.is_none() {
            self.error(place, "there is no secret to encrypt files with", SAME_SECRET_HELP);
        }
        if !(1..=4_096).contains(&raw.concurrency) {
            self.error(place.get("concurrency"), "not a number of lines that can run at once", "use 1 to 4096");
        }
        for (name, time, least) in [("retention", raw.retention, 3_600), ("takeover_after", raw.takeover_after, 1)] {
            if !(least..=10 * 365 * 86_400).contains(&time.as_secs()) {
                self.error(place.get(name), format!("`{name}` is out of range"), format!("use at least `{least}s`, and at most ten years"));
            }
        }
        let objects = raw.objects_spec.clone().and_then(|raw| {
            let Bucket {
                bucket,
                prefix,
                region,
                endpoint,
                allow_plain_http,
                ca,
                access_key_id,
                secret_access_key,
                session_token,
                identity,
            } = raw;
            let objects = Objects {
                bucket,
                prefix,
                region,
                endpoint,
                allow_plain_http,
                ca,
                access_key_id,
                secret_access_key,
                session_token,
                identity,
                rotate_bytes: None,
                rotate_every: None,
                waiting_bytes: None,
            };
            self.objects(&objects, place.get("objects"))
        });
        FilesConfig { objects, ..raw.clone() }
    }
}
