//! The data directory of `tidegate serve`: its secrets, and how commands on the same machine find the running server.
//!
//! | path | content |
//! |---|---|
//! | `secrets/` | generated at the first start, mode 0600 |
//! | `control/` | the Raft log, usage totals and the audit archive |
//! | `ledger/` | the edge's journal |
//! | `responses/` | cached and stored responses |
//! | `backups/` | scheduled backups, unless `backups.directory` is set |
//! | `before-migration/` | a copy of the data of an older release |
//! | `lock` | locked while a server has the directory |
//! | `server.json` | the addresses of the last start; locked while they are served |

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::ops::Deref;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};
use tidegate_durable::{Readers, Replacement};

/// A data directory, which need not exist.
#[derive(Debug, Clone)]
pub(crate) struct DataDir(PathBuf);

/// A data directory that no other server uses until this is dropped.
pub(crate) struct LockedDataDir {
    directory: DataDir,
    _lock: File,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Secret {
    /// Has all roles of the admin API.
    AdminToken,
    /// Encrypts the console's cookies and sign-in links.
    SessionKey,
    /// Decrypts provider credentials. It is a file as `tidegate kek new` writes it.
    SealingKey,
    /// Encrypts stored responses, and keys the placeholders of guardrails.
    Storage,
}

/// The URLs of a server.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Addresses {
    /// Without `/v1`.
    pub(crate) api: String,
    pub(crate) console: String,
    pub(crate) admin: String,
    pub(crate) operations: Option<String>,
    /// The admin certificate of `tidegate dev mesh`, which has no admin token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) identity: Option<PathBuf>,
}

/// What a command finds in a data directory.
pub(crate) enum ServerState {
    Stopped,
    /// It has the directory, but does not serve yet or any more.
    Starting,
    Running(LocalServer),
}

impl ServerState {
    pub(crate) fn running(self) -> Option<LocalServer> {
        match self {
            Self::Running(server) => Some(server),
            Self::Starting | Self::Stopped => None,
        }
    }
}

/// A server that runs on this machine.
pub(crate) struct LocalServer {
    pub(crate) directory: DataDir,
    pub(crate) addresses: Addresses,
}

impl LocalServer {
    /// The running `tidegate serve` of the `named` directory or of a usual one, or else a running demo. A gateway that listens at the URL `default`
    /// comes before a demo that was not named.
    pub(crate) fn find(named: Option<&Path>, default: &str) -> Option<Self> {
        let is_default_open = || named.is_none() && TcpStream::connect(default.trim_start_matches("http://")).is_ok();
        match DataDir::find_server(named) {
            Ok(ServerState::Running(server)) => Some(server),
            Ok(ServerState::Stopped) => DataDir::find_dev(named).filter(|_| !is_default_open()),
            Ok(ServerState::Starting) | Err(_) => None,
        }
    }

    /// `None` for `tidegate dev mesh`.
    pub(crate) fn admin_token(&self) -> anyhow::Result<Option<SecretString>> {
        self.addresses.identity.is_none().then(|| self.directory.secret(Secret::AdminToken)).transpose()
    }
}

impl DataDir {
    /// `$XDG_DATA_HOME/tidegate/NAME`, else `~/.local/share/tidegate/NAME`.
    pub(crate) fn of_user(name: &str) -> anyhow::Result<PathBuf> {
        let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let base = set("XDG_DATA_HOME").or_else(|| set("HOME").map(|home| home.join(".local/share")));
        let base =
            base.context("neither XDG_DATA_HOME nor HOME is set, so there is no default data directory; give one with --data-dir")?;
        Ok(base.join("tidegate").join(name))
    }

    /// The server of the `named` directory, or else of one of the usual directories that this user can read.
    pub(crate) fn find_server(named: Option<&Path>) -> anyhow::Result<ServerState> {
        if let Some(path) = named {
            let state = DataDir(path.to_owned()).state();
            return state.with_context(|| format!("read {}; run this as the user that runs `tidegate serve`", path.display()));
        }
        let mut states = Self::usual().filter_map(|path| DataDir(path).state().ok());
        Ok(states.find(|state| !matches!(state, ServerState::Stopped)).unwrap_or(ServerState::Stopped))
    }

    fn usual() -> impl Iterator<Item = PathBuf> {
        Self::of_user("serve").into_iter().chain([PathBuf::from(SYSTEM_DIRECTORY)])
    }

    /// Those of `tidegate dev` and `tidegate dev mesh`.
    fn of_demos() -> impl Iterator<Item = PathBuf> {
        let of_dev = std::env::var_os("TIDEGATE_DEV_DATA").map(PathBuf::from).or_else(|| Self::of_user("dev").ok());
        of_dev.into_iter().chain(Self::of_user("mesh"))
    }

    /// Says how to reach a running demo that [`Self::find_dev`] has passed over.
    pub(crate) fn dev_hint() -> Option<String> {
        let path = Self::of_demos().find(|path| Self::find_dev(Some(path)).is_some())?;
        Some(format!("`tidegate serve` is not running. For the running demo, add --data-dir {}", path.display()))
    }

    /// The running demo of the `named` directory, or else of a default one. Where a server has data, only a named one counts: a backup or a
    /// revocation that was meant for the server must fail while that is down.
    pub(crate) fn find_dev(named: Option<&Path>) -> Option<LocalServer> {
        let running = |path: &Path| DataDir(path.join(DEV_SERVER)).state().ok()?.running();
        match named {
            Some(path) => running(path),
            None if Self::usual().any(|path| path.exists()) => None,
            None => Self::of_demos().find_map(|path| running(&path)),
        }
    }

    /// Like [`Self::find_server`], but waits for a server that is starting. In a `named` directory, one may be about to start.
    pub(crate) fn wait_for_server(named: Option<&Path>, timeout: Duration) -> anyhow::Result<Option<LocalServer>> {
        let since = Instant::now();
        loop {
            match Self::find_server(named)? {
                ServerState::Running(server) => return Ok(Some(server)),
                ServerState::Stopped if let Some(dev) = Self::find_dev(named) => return Ok(Some(dev)),
                ServerState::Stopped
                    if named.is_none()
                        && let Some(hint) = Self::dev_hint() =>
                {
                    anyhow::bail!(hint)
                }
                ServerState::Stopped if named.is_none() => return Ok(None),
                ServerState::Stopped | ServerState::Starting if since.elapsed() >= timeout => return Ok(None),
                ServerState::Stopped | ServerState::Starting => std::thread::sleep(Duration::from_millis(50)),
            }
        }
    }

    fn state(self) -> io::Result<ServerState> {
        if let Some(mut file) = self.locked_file(ADDRESSES)? {
            let mut text = String::new();
            file.read_to_string(&mut text)?;
            return Ok(ServerState::Running(LocalServer { addresses: serde_json::from_str(&text)?, directory: self }));
        }
        Ok(if self.locked_file(LOCK)?.is_some() { ServerState::Starting } else { ServerState::Stopped })
    }

    /// The file, if it exists and a server holds its lock.
    fn locked_file(&self, name: &str) -> io::Result<Option<File>> {
        let file = match File::open(self.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        match file.try_lock_shared() {
            Ok(()) => Ok(None),
            Err(TryLockError::WouldBlock) => Ok(Some(file)),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn join(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    pub(crate) fn secret_path(&self, secret: Secret) -> PathBuf {
        self.join("secrets").join(match secret {
            Secret::AdminToken => "admin-token",
            Secret::SessionKey => "session-key",
            Secret::SealingKey => "sealing-key",
            Secret::Storage => "storage-secret",
        })
    }

    pub(crate) fn secret(&self, secret: Secret) -> anyhow::Result<SecretString> {
        let path = self.secret_path(secret);
        let text = tidegate_runtime::text_file::read(&path).with_context(|| format!("read {}", path.display()))?;
        if text.trim().is_empty() {
            bail!("{} is empty; restore it, or delete it so that `tidegate serve` generates a new one", path.display());
        }
        Ok(text.trim().into())
    }
}

impl LockedDataDir {
    /// Creates the directory if it is missing. `None` if another server has it after `timeout`.
    pub(crate) fn open(path: &Path, timeout: Duration) -> anyhow::Result<Option<Self>> {
        let open = || {
            create_private_directory(path)?;
            let directory = DataDir(fs::canonicalize(path)?);
            let lock = OpenOptions::new().append(true).create(true).mode(0o600).open(directory.join(LOCK))?;
            io::Result::Ok((directory, lock))
        };
        let (directory, lock) = open().with_context(|| format!("write to {}; choose another directory with --data-dir", path.display()))?;
        if directory.0.to_str().is_none() {
            bail!("the path {} is not UTF-8; choose another directory with --data-dir", directory.0.display());
        }
        let since = Instant::now();
        loop {
            match lock.try_lock() {
                Ok(()) => return Ok(Some(Self { directory, _lock: lock })),
                // A command holds it for a moment when it looks for the server, and so does a process that was just killed.
                Err(TryLockError::WouldBlock) if since.elapsed() < timeout => std::thread::sleep(Duration::from_millis(10)),
                Err(TryLockError::WouldBlock) => return Ok(None),
                Err(TryLockError::Error(error)) => return Err(error).with_context(|| format!("lock {}", path.display())),
            }
        }
    }

    /// A subdirectory that only this user can read, even if others can read the data directory.
    pub(crate) fn subdirectory(&self, name: &str) -> anyhow::Result<PathBuf> {
        let path = self.join(name);
        create_private_directory(&path).with_context(|| format!("create {}", path.display()))?;
        Ok(path)
    }

    /// Writes a secret, whole or not at all.
    pub(crate) fn write_secret(&self, secret: Secret, text: &SecretString) -> anyhow::Result<()> {
        self.subdirectory("secrets")?;
        let path = self.secret_path(secret);
        let write = || {
            let replacement = Replacement::begin(&path, Readers::Owner)?;
            writeln!(replacement.file(), "{}", text.expose_secret().trim_end())?;
            replacement.commit().map(drop)
        };
        write().with_context(|| format!("write {}", path.display()))
    }

    /// Deletes everything but the lock.
    pub(crate) fn clear(&self) -> anyhow::Result<()> {
        let clear = || {
            for entry in fs::read_dir(self.path())? {
                match entry? {
                    entry if entry.file_name() == LOCK => {}
                    entry if entry.file_type()?.is_dir() => fs::remove_dir_all(entry.path())?,
                    entry => fs::remove_file(entry.path())?,
                }
            }
            io::Result::Ok(())
        };
        clear().with_context(|| format!("empty {}", self.path().display()))
    }

    /// Whether a server has served from here before.
    pub(crate) fn has_served(&self) -> bool {
        self.join(ADDRESSES).exists()
    }

    /// Tells commands where the server is, until the returned file is dropped.
    pub(crate) fn publish(&self, addresses: &Addresses) -> anyhow::Result<File> {
        let write = || {
            let replacement = Replacement::begin(&self.join(ADDRESSES), Readers::Owner)?;
            writeln!(replacement.file(), "{:#}", serde_json::json!(addresses))?;
            replacement.file().lock()?;
            replacement.commit()
        };
        // The file of the last start has its block already. Commands read it only once it is locked.
        let overwrite = || {
            let text = format!("{:#}\n", serde_json::json!(addresses));
            let mut file = OpenOptions::new().write(true).open(self.join(ADDRESSES))?;
            file.write_all(text.as_bytes())?;
            file.set_len(text.len() as u64)?;
            file.lock()?;
            Ok(file)
        };
        let written = match write() {
            Err(error) if tidegate_runtime::file_errors::is_full(&error) && self.has_served() => overwrite(),
            written => written,
        };
        written.with_context(|| format!("write {}", self.join(ADDRESSES).display()))
    }
}

impl Deref for LockedDataDir {
    type Target = DataDir;

    fn deref(&self) -> &DataDir {
        &self.directory
    }
}

fn create_private_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// The data directory of the first `tidegate dev` or `dev mesh`, within its own directory.
pub(crate) const DEV_SERVER: &str = "server";
const LOCK: &str = "lock";
const ADDRESSES: &str = "server.json";
/// The data directory of the systemd unit.
const SYSTEM_DIRECTORY: &str = "/var/lib/tidegate";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_found_only_while_it_runs() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("data");
        let state = || DataDir::find_server(Some(&path)).unwrap();
        assert!(matches!(state(), ServerState::Stopped));
        let directory = LockedDataDir::open(&path, Duration::from_secs(10)).unwrap().unwrap();
        assert!(matches!(state(), ServerState::Starting));
        assert!(LockedDataDir::open(&path, Duration::ZERO).unwrap().is_none());
        let addresses =
            Addresses { api: String::new(), console: String::new(), admin: "http://127.0.0.1:1".into(), operations: None, identity: None };
        let published = directory.publish(&addresses).unwrap();
        assert!(matches!(state(), ServerState::Running(server) if server.addresses.admin == addresses.admin));
        // A process that another test forks at this moment would keep the locks of files that are only closed.
        published.unlock().unwrap();
        directory._lock.unlock().unwrap();
        assert!(matches!(state(), ServerState::Stopped) && directory.has_served());
    }
}
