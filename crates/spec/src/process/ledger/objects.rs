//! Export of records to an S3-compatible bucket.

use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use tidegate_cloud::{ObjectsConfig, ObjectsCredentials};

use crate::document::{self, Environment, Place, Reading, Report};
use crate::resource::provider::cloud::identity::{Audience, Identity};
use crate::validator::{Sealed, Secrets, Validator};
use crate::value::{SecretRef, Size};

/// Export to object storage: one JSON object per line, compressed with zstd. The credentials need only the permission to put objects.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Objects {
    /// The bucket.
    pub bucket: String,
    /// Prefix of object names, such as `tidegate/production`. The day, journal and part follow it.
    pub prefix: Option<String>,
    /// The store's region, which is part of every signature. Default: `us-east-1`.
    pub region: Option<String>,
    /// A store other than Amazon's: `https://minio.internal:9000`, or `https://storage.googleapis.com` with its HMAC keys.
    pub endpoint: Option<String>,
    /// Allow an `http://` endpoint, which sends records unencrypted.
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
    /// Uncompressed size at which an object is finished. Default: `64MiB`.
    pub rotate_bytes: Option<Size>,
    /// Age at which an object is finished. Default: `5m`.
    pub rotate_every: Option<Duration>,
    /// Disk space for objects that could not be uploaded. Beyond it, records wait in the journal. Default: `1GiB`.
    pub waiting_bytes: Option<Size>,
}

/// Reads the settings of a bucket by themselves, for a command.
pub fn parse_bucket(name: &str, text: String, environment: &Environment) -> Result<ObjectsConfig, Report> {
    let Reading { report, file, tree, .. } = document::read::<Objects>(name, text, &Environment::default())?;
    let mut validator = Validator::new(environment, Secrets::Required, Sealed::Nowhere, report, Place::of(&tree));
    let config = validator.objects(&file, Place::of(&tree));
    config.filter(|_| !validator.report.has_errors()).ok_or(validator.report)
}

impl Validator<'_> {
    /// `None` is a reported problem.
    pub(crate) fn objects(&mut self, raw: &Objects, place: Place<'_>) -> Option<ObjectsConfig> {
        let plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_'));
        if raw.bucket.is_empty() || !plain(&raw.bucket) {
            self.error(place.get("bucket"), format!("`{}` is not a bucket's name", raw.bucket), "letters, digits, `-` and `.`");
        }
        let prefix = raw.prefix.as_deref().unwrap_or_default().trim_matches('/');
        if !prefix.is_empty() && !prefix.split('/').all(|part| !part.is_empty() && !matches!(part, "." | "..") && plain(part)) {
            self.error(place.get("prefix"), format!("`{prefix}` is not a prefix of objects' names"), "write it like `tidegate/production`");
        }
        if let Some(endpoint) = &raw.endpoint {
            let address = endpoint.parse::<http::Uri>().ok().filter(|uri| uri.host().is_some() && matches!(uri.path(), "" | "/"));
            let place = place.get("endpoint");
            match address.as_ref().and_then(http::Uri::scheme_str) {
                Some("https") => {}
                Some("http") if raw.allow_plain_http == Some(true) => {}
                Some("http") => {
                    self.error(place, "requests would be sent in plain text", "use `https://`, or say `allow_plain_http: true`")
                }
                _ => {
                    self.error(place, format!("`{endpoint}` is not the address of a store"), "write it like `https://minio.internal:9000`")
                }
            }
        }
        if let Some(ca) = &raw.ca {
            self.file_exists(ca, place.get("ca"));
        }
        if raw.rotate_bytes.is_some_and(|size| size.0 == 0) || raw.rotate_every.is_some_and(|interval| interval.is_zero()) {
            self.error(place, "an object for each record would be made", "leave `rotate_bytes` and `rotate_every` out for the defaults");
        }
        let region = raw.region.clone().unwrap_or_else(|| DEFAULT_OBJECTS_REGION.to_owned());
        let credentials = self.objects_credentials(raw, &region, place)?;
        Some(ObjectsConfig {
            bucket: raw.bucket.clone(),
            prefix: prefix.to_owned(),
            region,
            endpoint: raw.endpoint.as_deref().map(|endpoint| endpoint.trim_end_matches('/').to_owned()),
            extra_roots: raw.ca.clone(),
            credentials,
            rotate_bytes: raw.rotate_bytes.map_or(EXPORT_BYTES, |size| size.0),
            rotate_every: raw.rotate_every.unwrap_or(OBJECTS_EVERY),
            waiting_bytes: raw.waiting_bytes.map_or(OBJECTS_WAITING, |size| size.0),
        })
    }

    fn objects_credentials(&mut self, raw: &Objects, region: &str, place: Place<'_>) -> Option<ObjectsCredentials> {
        let keys =
            [("access_key_id", &raw.access_key_id), ("secret_access_key", &raw.secret_access_key), ("session_token", &raw.session_token)];
        match (&raw.identity, keys.map(|(name, secret)| self.secret(secret.as_ref()?, place.get(name)))) {
            (None, [Some(access_key_id), Some(secret_access_key), session_token]) => {
                Some(ObjectsCredentials::Keys { access_key_id, secret_access_key, session_token })
            }
            (Some(identity), [None, None, None]) => self
                .identity(identity, Audience::Aws { service: "s3", region }, None, place.get("identity"))
                .map(ObjectsCredentials::Identity),
            _ => {
                let help = "write both as `env:NAME` or `file:/path`, or only `identity: {type: aws-web-identity}`";
                self.error(place, "an object store needs `access_key_id` and `secret_access_key`, or an `identity`", help);
                None
            }
        }
    }
}

/// A file of records before compression: about 80 000 of them, 6 MiB on disk.
pub(super) const EXPORT_BYTES: u64 = 64 << 20;
/// Objects are finished more often than files, as nobody has to move them on: some 300 a day.
const OBJECTS_EVERY: Duration = Duration::from_secs(300);
/// Compressed records of several days of a small edge, or of one hour of an edge with a thousand requests per second.
const OBJECTS_WAITING: u64 = 1 << 30;
/// The region that stores without regions expect.
const DEFAULT_OBJECTS_REGION: &str = "us-east-1";
