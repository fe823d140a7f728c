//! Where cached and stored responses are kept.

use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use secrecy::SecretString;
use serde::Deserialize;
use smart_default::SmartDefault;
use tidegate_quota::RedisOptions;

use super::quota::{QuotaConfig, Redis};
use crate::document::Place;
use crate::validator::{SAME_SECRET_HELP, Validator};
use crate::value::{As, SecretRef, Size};

/// Where the response cache and the Responses API keep responses.
#[derive(Debug, Clone, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Storage")]
pub struct StorageConfig {
    /// A Redis for the edges of one region, other than `quota.redis`. Its `connections` and `call_timeout` are not used. If unset, each edge
    /// uses `directory`, or else its memory.
    #[serde(rename = "redis")]
    pub redis_spec: Option<Redis>,
    /// A directory of this edge alone, instead of `redis`. Responses there survive a restart.
    pub directory: Option<PathBuf>,
    /// Size of the store in `directory`. Its file can be twice as large.
    #[serde(with = "As::<Size>")]
    #[default(1 << 30)]
    pub disk_bytes: u64,
    /// Encrypts what is stored in Redis, on disk or under `files`, and keys the placeholders of guardrails. It must be the same on all edges.
    /// Default: `keys_pepper`. Without either, the edges of a mesh derive the key for placeholders from the sealing key.
    #[serde(rename = "secret")]
    pub secret_ref: Option<SecretRef>,
    /// Size of the store in memory, without `redis` and `directory`.
    #[serde(with = "As::<Size>")]
    #[default(64 << 20)]
    pub memory_bytes: u64,
    /// Largest cached response or stored conversation.
    #[serde(with = "As::<Size>")]
    #[default(8 << 20)]
    pub entry_bytes: usize,
    /// How long the Responses API keeps a response.
    // OpenAI keeps responses for 30 days.
    #[default(Duration::from_secs(30 * 86_400))]
    pub responses_ttl: Duration,
    /// The longest that a response with `background: true` may take.
    #[default(Duration::from_secs(3_600))]
    pub background_timeout: Duration,

    /// `redis_spec` with its secrets.
    #[serde(skip)]
    pub redis: Option<Box<RedisOptions>>,
    /// The secret itself. Without one, each process makes its own.
    #[serde(skip)]
    pub secret: Option<SecretString>,
}

impl Validator<'_> {
    /// `pepper` and `quota` are the same file's.
    pub(crate) fn storage(
        &mut self,
        raw: &StorageConfig,
        pepper: Option<&SecretRef>,
        quota: &QuotaConfig,
        root: Place<'_>,
    ) -> StorageConfig {
        let place = root.get("storage");
        let secret = match (&raw.secret_ref, pepper) {
            (Some(secret), _) => self.secret(secret, place.get("secret")),
            (None, Some(pepper)) => self.pepper(pepper, root.get("keys_pepper")),
            (None, None) => None,
        };
        let store = [("redis", raw.redis_spec.is_some()), ("directory", raw.directory.is_some())];
        match store {
            [(_, true), (key, true)] => {
                self.error(place.get(key), "responses cannot be both in Redis and on disk", "remove `directory` or `redis`");
            }
            [(key, true), _] | [_, (key, true)] if secret.is_none() => {
                self.error(place.get(key), "there is no secret to encrypt responses with", SAME_SECRET_HELP);
            }
            _ => {}
        }
        if raw.directory.is_none() && place.is_set("disk_bytes") {
            self.warning(place.get("disk_bytes"), "`disk_bytes` has no effect", "set `storage.directory`");
        }
        if let (Some(own), Some(quota)) = (&raw.redis_spec, &quota.redis)
            && (&own.address, &own.sentinels, &own.primary, &own.cluster)
                == (&quota.address, &quota.sentinels, &quota.primary, &quota.cluster)
        {
            self.error(
                place.get("redis"),
                "this Redis counts limits",
                "use another one: responses would fill its memory and delay its decisions",
            );
        }
        if raw.responses_ttl.as_secs() == 0 {
            self.error(place.get("responses_ttl"), "responses would expire at once", "use at least `1s`");
        }
        let redis = raw.redis_spec.as_ref().and_then(|redis| self.redis(redis, place.get("redis"))).map(Box::new);
        StorageConfig { redis, secret, ..raw.clone() }
    }
}
