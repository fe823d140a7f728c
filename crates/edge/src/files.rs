//! The object store of a region's files and batches: a bucket, or a directory. Every object is encrypted, and bound to its name.
//!
//! | name | content |
//! |---|---|
//! | `files/KEY/ID` | a [`File`] |
//! | `data/WORKSPACE/ID/N` | a part of its content |
//! | `batches/KEY/ID` | a batch as it was created, and then as it has ended |
//! | `open/WORKSPACE/ID` | a batch that has not ended, with its progress |
//! | `work/ID/…` | the log of that batch, its jobs at vendors, and the request to cancel it |
//! | `expiry/HOUR/ID` | the names to delete after that hour |
//! | `probe/N` | nothing; edges write it to see that they can |
//! | `probe/once` | nothing; edges create it again to see that the store refuses that |
//!
//! `KEY` and `WORKSPACE` are keyed hashes. The names of a client's objects are made from its own key, so no ID leads to those of another.

mod content;
mod expiry;
mod file;
mod inventory;
mod space;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutMode, RetryConfig};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tidegate_runtime::Clock;
use tidegate_wire::{ErrorType, RequestError};
use tokio::sync::{Notify, OnceCell};

use crate::config::FilesConfig;
use crate::error::EdgeError;
use crate::net::offload::offload;
use crate::storage::cipher::Cipher;
pub(crate) use content::{Content, Line, PART_BYTES, Writer, lines};
pub(crate) use file::{FILE_PREFIX, File, Owner, new_id};
pub(crate) use space::{Promised, Space};

pub(crate) struct Files {
    store: Box<dyn ObjectStore>,
    /// Ends with a slash, unless it is empty.
    prefix: String,
    cipher: Arc<Cipher>,
    /// Set for a store on disk.
    directory: Option<PathBuf>,
    /// See [`Promised`].
    promised: AtomicU64,
    retention: Duration,
    /// See [`Files::creates_once`].
    creates_once: OnceCell<bool>,
    /// The batches that were created here, and that no edge has begun.
    pub(crate) created: parking_lot::Mutex<Vec<String>>,
    /// Those that were cancelled here before any edge began them.
    pub(crate) cancelled: parking_lot::Mutex<Vec<String>>,
    /// This edge may be able to begin a batch.
    pub(crate) changed: Notify,
}

/// The store did not do what was asked.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StoreError {
    #[error("{0}")]
    Failed(String),
    #[error("a part of a file is missing")]
    Missing,
    #[error("the disk of `files.directory` is nearly full")]
    Full,
    /// The object was encrypted with another `storage.secret`, or is damaged.
    #[error("{0}")]
    Undecryptable(String),
}

pub(crate) type Result<T, E = StoreError> = std::result::Result<T, E>;

/// An object in a list.
pub(crate) struct Listed {
    pub(crate) name: String,
    /// Changes when the object is written.
    pub(crate) version: (i64, Option<String>),
    pub(crate) bytes: u64,
}

impl Files {
    /// `None` if they are off. Connects lazily.
    pub(crate) fn open(config: &FilesConfig, region: &str, cipher: Cipher, clock: Clock) -> io::Result<Option<Arc<Self>>> {
        let (store, prefix): (Box<dyn ObjectStore>, _) = match (&config.objects, &config.directory) {
            (Some(objects), _) => {
                let retry = RetryConfig { max_retries: 3, retry_timeout: Duration::from_secs(10), ..RetryConfig::default() };
                let client = tidegate_journal::objects::client(objects, "files.objects", clock, retry, MOST_OBJECT_BYTES)?;
                let region = region.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_");
                (Box::new(client), format!("{}/{region}/", objects.prefix).trim_start_matches('/').to_owned())
            }
            (None, Some(directory)) => {
                let named = |error: String| io::Error::other(format!("`files.directory` {}: {error}", directory.display()));
                std::fs::create_dir_all(directory).map_err(|error| named(error.to_string()))?;
                let disk = LocalFileSystem::new_with_prefix(directory).map_err(|error| named(error.to_string()))?;
                (Box::new(disk.with_automatic_cleanup(true).with_fsync(true)), String::new())
            }
            (None, None) => return Ok(None),
        };
        Ok(Some(Arc::new(Self {
            store,
            prefix,
            cipher: Arc::new(cipher),
            directory: config.directory.clone(),
            promised: AtomicU64::new(0),
            retention: config.retention,
            creates_once: OnceCell::new(),
            created: parking_lot::Mutex::default(),
            cancelled: parking_lot::Mutex::default(),
            changed: Notify::new(),
        })))
    }

    pub(crate) async fn get(&self, name: &str) -> Result<Option<Bytes>> {
        let found = match in_time(0, self.store.get(&self.path(name))).await? {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            found => found?,
        };
        let stored = in_time(found.meta.size, found.bytes()).await??;
        self.with_cipher(name, stored, Cipher::open).await.map(Some).map_err(StoreError::Undecryptable)
    }

    pub(crate) async fn put(&self, name: &str, value: Bytes) -> Result<()> {
        let sealed = self.sealed(name, value).await?;
        in_time(sealed.len() as u64, self.store.put(&self.path(name), sealed.into())).await??;
        Ok(())
    }

    /// Writes an object unless there is one of this name. Of several edges that try at once, one gets true.
    pub(crate) async fn create(&self, name: &str, value: Bytes) -> Result<bool> {
        let sealed = self.sealed(name, value).await?;
        match in_time(sealed.len() as u64, self.store.put_opts(&self.path(name), sealed.into(), PutMode::Create.into())).await? {
            Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
            put => Ok(put.map(|_| true)?),
        }
    }

    /// Whether [`Files::create`] works as it says. Some stores ignore the condition, as Google Cloud Storage does, and some reject it.
    pub(crate) async fn creates_once(&self) -> Result<bool> {
        let test = async || {
            for _ in 0..2 {
                match self.create("probe/once", Bytes::new()).await {
                    Ok(true) => {}
                    Ok(false) => return Ok(true),
                    Err(StoreError::Failed(problem)) if problem.contains("501 Not Implemented") || problem.contains("NotImplemented") => {
                        break;
                    }
                    Err(error) => return Err(error),
                }
            }
            tracing::warn!("batches are refused, because the store of `files.objects` does not support `If-None-Match` on writes");
            Ok(false)
        };
        self.creates_once.get_or_try_init(test).await.copied()
    }

    pub(crate) async fn get_json<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        self.get(name).await?.map(|json| parse(&json)).transpose()
    }

    pub(crate) async fn put_json(&self, name: &str, value: &(impl Serialize + Sync)) -> Result<()> {
        self.put(name, serde_json::to_vec(value).map_err(failed)?.into()).await
    }

    /// All objects below `folder`, sorted by name.
    pub(crate) async fn list(&self, folder: &str) -> Result<Vec<Listed>> {
        let mut listed = self.store.list(Some(&self.path(folder))).map_ok(|object| Listed {
            name: object.location.as_ref().strip_prefix(&self.prefix).unwrap_or_default().to_owned(),
            version: (object.last_modified.timestamp_micros(), object.e_tag),
            bytes: object.size,
        });
        let mut all = Vec::new();
        while let Some(one) = in_time(0, listed.try_next()).await?? {
            all.push(one);
        }
        all.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(all)
    }

    /// Deletes an object. A name that ends with a slash stands for all below it.
    pub(crate) async fn delete(&self, name: &str) -> Result<()> {
        let names =
            if name.ends_with('/') { self.list(name).await?.into_iter().map(|one| one.name).collect() } else { vec![name.to_owned()] };
        let paths: Vec<_> = names.iter().map(|name| Ok(self.path(name))).collect();
        let mut deleted = self.store.delete_stream(futures_util::stream::iter(paths).boxed());
        while let Some(result) = in_time(0, deleted.next()).await? {
            if !matches!(result, Err(object_store::Error::NotFound { .. })) {
                result?;
            }
        }
        Ok(())
    }

    /// Fails if the store takes no uploads. Some stores take only one a second for each name.
    pub(crate) async fn probe(&self) -> Result<()> {
        if self.space() < Space::Plenty {
            return Err(StoreError::Full);
        }
        self.put(&format!("probe/{}", fastrand::u8(..)), Bytes::new()).await
    }

    async fn sealed(&self, name: &str, value: Bytes) -> Result<Bytes> {
        // Small records pass, so that batches can still be cancelled and files deleted.
        if value.len() >= LARGE_OBJECT && self.space_without(value.len() as u64) == Space::Reserved {
            return Err(StoreError::Full);
        }
        self.with_cipher(name, value, Cipher::seal).await.map_err(failed)
    }

    fn path(&self, name: &str) -> Path {
        Path::from(format!("{}{name}", self.prefix))
    }

    async fn with_cipher(&self, name: &str, bytes: Bytes, work: CipherWork) -> Result<Bytes, String> {
        let cipher = Arc::clone(&self.cipher);
        let name = blake3::hash(name.as_bytes()).into();
        let size = bytes.len();
        let work = move || work(&cipher, &name, &bytes);
        let done = if size < LARGE_OBJECT { work() } else { offload(size, move |_| work()).await };
        done.map(Bytes::from)
    }
}

/// A store that hangs must fail. One that moves `bytes` gets more time.
async fn in_time<T>(bytes: u64, operation: impl Future<Output = T>) -> Result<T> {
    let timeout = TIMEOUT + Duration::from_secs(bytes / SLOWEST_BYTES_PER_SECOND);
    tokio::time::timeout(timeout, operation).await.map_err(|_| failed(format!("no response within {} s", timeout.as_secs())))
}

/// An object that cannot be decrypted counts as absent, so that it hides no other.
pub(crate) fn if_readable<T>(read: Result<Option<T>>) -> Result<Option<T>> {
    if matches!(read, Err(StoreError::Undecryptable(_))) { Ok(None) } else { read }
}

pub(crate) fn parse<T: DeserializeOwned>(json: &[u8]) -> Result<T> {
    tidegate_json::from_slice(json).map_err(failed)
}

fn failed(error: impl ToString) -> StoreError {
    StoreError::Failed(error.to_string())
}

impl StoreError {
    /// Whether reading again would not help.
    pub(crate) fn is_loss(&self) -> bool {
        matches!(self, Self::Missing | Self::Undecryptable(_))
    }
}

impl From<object_store::Error> for StoreError {
    fn from(error: object_store::Error) -> Self {
        failed(error)
    }
}

impl From<StoreError> for EdgeError {
    fn from(error: StoreError) -> Self {
        if matches!(error, StoreError::Full) {
            let message = "The gateway has no space for more files. Delete some, or ask an operator.".to_owned();
            return Self::Policy { error_type: ErrorType::PermissionDenied, reason: "storage_full", message };
        }
        if matches!(error, StoreError::Missing) {
            return RequestError::of(ErrorType::NotFound, "the content is no longer stored: it has expired, or was deleted").into();
        }
        tracing::warn!(%error, "the file store failed during a request; check `files`");
        let message = "File and batch storage is unavailable. Try again shortly.".to_owned();
        Self::Policy { error_type: ErrorType::ProviderOverloaded, reason: "storage_unavailable", message }
    }
}

/// Encrypts or decrypts the bytes of the object whose name has this hash.
type CipherWork = fn(&Cipher, &[u8; 32], &[u8]) -> Result<Vec<u8>, String>;

/// With the pause between probes, a failure shows within 15 s.
const TIMEOUT: Duration = Duration::from_secs(8);
const SLOWEST_BYTES_PER_SECOND: u64 = 128 << 10;
/// An entry of a batch's log can have a whole response.
const MOST_OBJECT_BYTES: usize = 1 << 30;
/// From this size on, encryption would keep a worker's other requests waiting.
const LARGE_OBJECT: usize = 32 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn files(directory: &tempfile::TempDir) -> Arc<Files> {
        let config = FilesConfig { directory: Some(directory.path().into()), ..FilesConfig::default() };
        Files::open(&config, "eu", Cipher::new(&[1; 32]), Clock::start()).unwrap().unwrap()
    }

    #[tokio::test]
    async fn an_object_is_created_once_and_cannot_be_read_under_another_name() {
        let directory = tempfile::tempdir().unwrap();
        let files = files(&directory);
        assert!(files.create("a", "first".into()).await.unwrap() && !files.create("a", "second".into()).await.unwrap());
        assert_eq!(files.get("a").await.unwrap().unwrap(), "first");
        std::fs::copy(directory.path().join("a"), directory.path().join("b")).unwrap();
        assert!(files.get("b").await.is_err());
    }
}
