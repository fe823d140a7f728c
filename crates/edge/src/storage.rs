//! Values with an expiry: cached responses, and those that the Responses API stores. They are in Redis if there is one, else in memory.
//!
//! Redis gets keyed hashes as names, and values that are compressed, encrypted and bound to their name. Format 1 of a value is the byte 1, a
//! 24-byte nonce, and XChaCha20-Poly1305 of a zstd frame.

use std::collections::HashMap;
use std::io;
use std::time::{Duration, Instant};

use bytes::Bytes;
use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{XChaCha20Poly1305, XNonce};
use moka::Expiry;
use moka::sync::Cache;
use parking_lot::Mutex;
use secrecy::ExposeSecret;
use tidegate_quota::RedisLink;
use tokio::sync::watch;

use crate::config::StorageConfig;

/// The name of a value.
pub(crate) type Name = [u8; 32];

pub(crate) struct Storage {
    secret: [u8; 32],
    place: Place,
    /// The values that a request is fetching from a provider. The channel closes when it is done.
    pub(crate) filling: Mutex<HashMap<Name, watch::Receiver<()>>>,
}

enum Place {
    Memory(Cache<Name, (Bytes, Duration)>),
    Redis(Box<(RedisLink, XChaCha20Poly1305)>),
}

impl Storage {
    /// Connects lazily.
    pub(crate) fn open(config: &StorageConfig) -> io::Result<Self> {
        let secret = match &config.secret {
            Some(secret) => blake3::derive_key("tidegate 2026 storage secret", secret.expose_secret().as_bytes()),
            None => random().map_err(io::Error::other)?,
        };
        let place = match &config.redis {
            Some(options) => {
                let cipher = XChaCha20Poly1305::new(&blake3::derive_key("tidegate 2026 storage encryption", &secret).into());
                Place::Redis(Box::new((RedisLink::new((**options).clone(), TIMEOUT).map_err(io::Error::other)?, cipher)))
            }
            None => {
                let weight = |_: &Name, (value, _): &(Bytes, Duration)| u32::try_from(value.len() + ENTRY_BYTES).unwrap_or(u32::MAX);
                let policy = moka::policy::EvictionPolicy::lru();
                Place::Memory(
                    Cache::builder().weigher(weight).max_capacity(config.memory_bytes).eviction_policy(policy).expire_after(Ttl).build(),
                )
            }
        };
        Ok(Self { secret, place, filling: Mutex::default() })
    }

    /// A keyed hash of these parts: a name, or a key for another purpose. The first part says which.
    pub(crate) fn derive(&self, parts: &[&[u8]]) -> Name {
        let mut hasher = blake3::Hasher::new_keyed(&self.secret);
        for part in parts {
            hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
        }
        hasher.finalize().into()
    }

    pub(crate) async fn get(&self, name: &Name) -> Result<Option<Bytes>, String> {
        let (link, cipher) = match &self.place {
            Place::Memory(values) => return Ok(values.get(name).map(|(value, _)| value)),
            Place::Redis(redis) => &**redis,
        };
        let redis::Value::BulkString(stored) = run(link, redis::cmd("GET").arg(key(name))).await? else { return Ok(None) };
        let parts = stored.strip_prefix(&[FORMAT]).and_then(|rest| rest.split_first_chunk::<24>());
        let compressed = parts.and_then(|(nonce, msg)| cipher.decrypt(&XNonce::from(*nonce), Payload { msg, aad: name }).ok());
        let value = compressed.and_then(|compressed| zstd::decode_all(&*compressed).ok());
        value.map(|value| Some(value.into())).ok_or_else(|| "a value in Redis is damaged, or of a newer format".to_owned())
    }

    pub(crate) async fn put(&self, name: &Name, value: Bytes, ttl: Duration) -> Result<(), String> {
        let (link, cipher) = match &self.place {
            Place::Memory(values) => {
                values.insert(*name, (value, ttl));
                return Ok(());
            }
            Place::Redis(redis) => &**redis,
        };
        let (nonce, compressed) = (random::<24>()?, zstd::encode_all(&*value, 1).map_err(|error| error.to_string())?);
        let sealed = cipher.encrypt(&XNonce::from(nonce), Payload { msg: &compressed, aad: name }).map_err(|error| error.to_string())?;
        run(link, redis::cmd("SET").arg(key(name)).arg([&[FORMAT][..], &nonce, &sealed].concat()).arg("EX").arg(ttl.as_secs()))
            .await
            .map(drop)
    }

    pub(crate) async fn delete(&self, name: &Name) -> Result<(), String> {
        match &self.place {
            Place::Memory(values) => values.invalidate(name),
            Place::Redis(redis) => drop(run(&redis.0, redis::cmd("DEL").arg(key(name))).await?),
        }
        Ok(())
    }
}

async fn run(link: &RedisLink, command: &redis::Cmd) -> Result<redis::Value, String> {
    link.run("storage", command).await.map_err(|error| error.to_string())
}

fn key(name: &Name) -> String {
    format!("tidegate:stored:{}", blake3::Hash::from(*name).to_hex())
}

fn random<const N: usize>() -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map(|()| bytes).map_err(|error| error.to_string())
}

struct Ttl;

impl Expiry<Name, (Bytes, Duration)> for Ttl {
    fn expire_after_create(&self, _: &Name, (_, ttl): &(Bytes, Duration), _: Instant) -> Option<Duration> {
        Some(*ttl)
    }

    fn expire_after_update(&self, _: &Name, (_, ttl): &(Bytes, Duration), _: Instant, _: Option<Duration>) -> Option<Duration> {
        Some(*ttl)
    }
}

const FORMAT: u8 = 1;
const TIMEOUT: Duration = Duration::from_secs(1);
/// What the table needs for a value besides its bytes.
const ENTRY_BYTES: usize = 256;
