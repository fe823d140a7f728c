//! Values with an expiry: cached responses, and those that the Responses API stores. They are in Redis, on disk or in memory.
//!
//! Names are keyed hashes. Values in Redis and on disk are encrypted, except for counters in Redis, which are plain integers.

pub(crate) mod cipher;
mod disk;
mod memory;
mod shares;

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use secrecy::ExposeSecret;
use tidegate_quota::RedisLink;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::config::StorageConfig;
use cipher::{Cipher, random};
use disk::{Disk, Operation, Write};
use memory::Memory;

/// The name of a value.
pub(crate) type Name = [u8; 32];

/// Whose share of the store a value takes.
#[derive(Clone, Copy)]
pub(crate) struct Owner {
    name: Name,
    kind: Kind,
}

/// What a value is. An owner loses its values in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Cache,
    Response,
    McpSession,
    McpTools,
}

impl Owner {
    pub(crate) const MCP_TOOLS: Self = Self { name: [0; 32], kind: Kind::McpTools };
}

impl Kind {
    /// Redis and the disk have the position of a kind in its enum, so new kinds go to the end.
    fn of_code(code: u8) -> Option<Self> {
        [Self::Cache, Self::Response, Self::McpSession, Self::McpTools].into_iter().find(|kind| *kind as u8 == code)
    }

    /// The label in metrics.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Cache => "cache",
            Self::Response => "stored_response",
            Self::McpSession => "mcp_session",
            Self::McpTools => "mcp_tools",
        }
    }
}

pub(crate) struct Storage {
    secret: [u8; 32],
    place: Place,
    /// The values that a request is fetching from a provider. The channel closes when it is done.
    pub(crate) filling: Mutex<HashMap<Name, watch::Receiver<()>>>,
}

enum Place {
    Memory(Box<Mutex<Memory>>),
    Disk(Disk),
    Redis(Box<(RedisLink, Cipher)>),
}

impl Storage {
    /// Connects to Redis lazily.
    pub(crate) fn open(config: &StorageConfig) -> io::Result<Self> {
        let secret = match &config.secret {
            Some(secret) => blake3::derive_key("tidegate 2026 storage secret", secret.expose_secret().as_bytes()),
            None => random().map_err(io::Error::other)?,
        };
        let place = match (&config.redis, &config.directory) {
            (Some(options), _) => {
                Place::Redis(Box::new((RedisLink::new((**options).clone(), TIMEOUT).map_err(io::Error::other)?, Cipher::new(&secret))))
            }
            (None, Some(directory)) => Place::Disk(Disk::open(directory, config.disk_bytes, Cipher::new(&secret))?),
            (None, None) => Place::Memory(Box::new(Mutex::new(Memory::new(config.memory_bytes)))),
        };
        Ok(Self { secret, place, filling: Mutex::default() })
    }

    /// For what is kept elsewhere.
    pub(crate) fn cipher(&self) -> Cipher {
        Cipher::new(&self.secret)
    }

    /// Whether the values end with this process.
    pub(crate) fn is_in_memory(&self) -> bool {
        matches!(self.place, Place::Memory(_))
    }

    /// Releases the file of a store on disk. Blocks.
    pub(crate) fn close(&self) {
        if let Place::Disk(disk) = &self.place {
            disk.close();
        }
    }

    /// A keyed hash of these parts: a name, or a key for another purpose. The first part says which.
    pub(crate) fn derive(&self, parts: &[&[u8]]) -> Name {
        let mut hasher = blake3::Hasher::new_keyed(&self.secret);
        for part in parts {
            hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
        }
        hasher.finalize().into()
    }

    /// The share of a workspace, or of a key that has none.
    pub(crate) fn owner(&self, kind: Kind, workspace: Option<&str>, key: &str) -> Owner {
        let (scope, name) = workspace.map_or(("key", key), |workspace| ("workspace", workspace));
        Owner { name: self.derive(&[b"owner", scope.as_bytes(), name.as_bytes()]), kind }
    }

    pub(crate) async fn get(&self, name: &Name) -> Result<Option<Bytes>, String> {
        let (link, cipher) = match &self.place {
            Place::Memory(values) => return Ok(values.lock().get(name, Instant::now(), None)),
            Place::Disk(disk) => return Ok(disk.run(name, Operation::Get).await?.value),
            Place::Redis(redis) => &**redis,
        };
        let redis::Value::BulkString(stored) = run(link, redis::cmd("GET").arg(key(name))).await? else { return Ok(None) };
        Ok(Some(cipher.open(name, &stored)?.into()))
    }

    /// Gives a value a new expiry. False if there is no such value.
    pub(crate) async fn renew(&self, name: &Name, ttl: Duration) -> Result<bool, String> {
        let now = Instant::now();
        match &self.place {
            Place::Memory(values) => Ok(values.lock().get(name, now, Some(now + ttl)).is_some()),
            Place::Disk(disk) => Ok(disk.run(name, Operation::Write(Write::Renew { ttl })).await?.is_done),
            Place::Redis(redis) => tokio::join!(expire(&redis.0, name, ttl), shares::renew(&redis.0, name, ttl)).0,
        }
    }

    pub(crate) async fn put(
        &self,
        name: &Name,
        owner: Owner,
        value: Bytes,
        ttl: Duration,
        on_eviction: impl Fn(Kind),
    ) -> Result<(), String> {
        let (link, cipher) = match &self.place {
            Place::Memory(values) => {
                let mut values = values.lock();
                let now = Instant::now();
                for kind in values.put(*name, owner, value, now, now + ttl).into_iter().flatten() {
                    on_eviction(kind);
                }
                return if values.contains(name) { Ok(()) } else { Err("its share of `storage.memory_bytes` is full".to_owned()) };
            }
            Place::Disk(disk) => {
                let outcome = disk.run(name, Operation::Write(Write::Put { owner, value, ttl })).await?;
                for kind in outcome.evicted {
                    on_eviction(kind);
                }
                return if outcome.is_done { Ok(()) } else { Err("its share of `storage.disk_bytes` is full".to_owned()) };
            }
            Place::Redis(redis) => &**redis,
        };
        let stored = cipher.seal(name, &value)?;
        make_room(link, shares::Entry { name, owner, bytes: stored.len(), ttl }, on_eviction).await?;
        run(link, redis::cmd("SET").arg(key(name)).arg(stored).arg("EX").arg(ttl.as_secs())).await.map(drop)
    }

    /// Adds to a counter, which starts at 0, and returns the sum.
    pub(crate) async fn add(
        &self,
        name: &Name,
        owner: Owner,
        amount: i64,
        ttl: Duration,
        on_eviction: impl Fn(Kind),
    ) -> Result<i64, String> {
        let link = match &self.place {
            Place::Memory(values) => {
                let mut values = values.lock();
                let now = Instant::now();
                let sum = amount + values.get(name, now, None).and_then(|value| value.first_chunk().copied()).map_or(0, i64::from_le_bytes);
                for kind in values.put(*name, owner, sum.to_le_bytes().to_vec().into(), now, now + ttl).into_iter().flatten() {
                    on_eviction(kind);
                }
                return Ok(sum);
            }
            Place::Disk(disk) => {
                let outcome = disk.run(name, Operation::Write(Write::Add { owner, amount, ttl })).await?;
                for kind in outcome.evicted {
                    on_eviction(kind);
                }
                return Ok(outcome.sum);
            }
            Place::Redis(redis) => &redis.0,
        };
        make_room(link, shares::Entry { name, owner, bytes: 0, ttl }, on_eviction).await?;
        let redis::Value::Int(sum) = run(link, redis::cmd("INCRBY").arg(key(name)).arg(amount)).await? else {
            return Err("a counter in Redis is damaged".to_owned());
        };
        expire(link, name, ttl).await.map(|_| sum)
    }

    /// False if there was no such value.
    pub(crate) async fn delete(&self, name: &Name) -> Result<bool, String> {
        match &self.place {
            Place::Memory(values) => Ok(values.lock().delete(name)),
            Place::Disk(disk) => Ok(disk.run(name, Operation::Write(Write::Delete)).await?.is_done),
            Place::Redis(redis) => tokio::join!(delete(&redis.0, name), shares::forget(&redis.0, name)).0,
        }
    }
}

/// Enters a value into its owner's share of Redis, and deletes the values that it displaces.
async fn make_room(link: &RedisLink, entry: shares::Entry<'_>, on_eviction: impl Fn(Kind)) -> Result<(), String> {
    let evicted = shares::add(link, &entry).await?;
    // One command each, because the keys are in different slots of a cluster.
    let deleted = try_join_all(evicted.iter().map(|(name, _)| delete(link, name))).await?;
    for ((_, kind), existed) in evicted.iter().zip(deleted) {
        if existed {
            on_eviction(*kind);
        }
    }
    if evicted.iter().any(|(name, _)| name == entry.name) { Err("its share of `storage.redis` is full".to_owned()) } else { Ok(()) }
}

async fn expire(link: &RedisLink, name: &Name, ttl: Duration) -> Result<bool, String> {
    Ok(run(link, redis::cmd("EXPIRE").arg(key(name)).arg(ttl.as_secs())).await? == redis::Value::Int(1))
}

async fn delete(link: &RedisLink, name: &Name) -> Result<bool, String> {
    Ok(run(link, redis::cmd("DEL").arg(key(name))).await? == redis::Value::Int(1))
}

async fn run(link: &RedisLink, command: &redis::Cmd) -> Result<redis::Value, String> {
    link.run("storage", command).await.map_err(|error| error.to_string())
}

fn key(name: &Name) -> String {
    format!("tidegate:stored:{}", blake3::Hash::from(*name).to_hex())
}

const TIMEOUT: Duration = Duration::from_secs(1);
