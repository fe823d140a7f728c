//! The admin token of a control node that has neither an `identity` nor `admin.tokens`, and how commands on the same machine find it.
//!
//! | path | content |
//! |---|---|
//! | `DATA_DIR/secrets/admin-token` | generated at the first start, mode 0600 |
//! | `DATA_DIR/admin-url` | the URL of the admin API; locked while the node has that address |
//! | `~/.local/share/tidegate/control/ADDRESS` | a link to the data directory of the node that had this address last |
//!
//! A command sends the token only to a URL that is locked, so whoever listens there after the node has stopped does not get it.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use secrecy::{ExposeSecret, SecretString};
use tidegate_admin::{Role, Token};
use tidegate_durable::Readers;

use crate::console::new_session_key;
use crate::data_dir::DataDir;

/// Commands find the token until this is dropped.
pub(crate) struct PublishedToken {
    _url: File,
}

pub(crate) fn path(directory: &Path) -> PathBuf {
    directory.join(SECRETS).join(TOKEN)
}

/// The token of a data directory, with all roles. It is generated if there is none.
pub(crate) fn ensure(directory: &Path) -> anyhow::Result<Token> {
    let path = path(directory);
    if !path.exists() {
        let text = format!("{}\n", new_session_key()?);
        let write = || {
            fs::create_dir_all(directory)?;
            DirBuilder::new().recursive(true).mode(0o700).create(directory.join(SECRETS))?;
            tidegate_durable::replace(&path, text.as_bytes(), Readers::Owner)
        };
        write().map_err(|error| tidegate_runtime::file_errors::named("write the admin token", &path, &error))?;
    }
    let digest = *blake3::hash(read(directory)?.expose_secret().as_bytes()).as_bytes();
    Ok(Token { name: TOKEN.to_owned(), digest, roles: Role::ALL.into() })
}

/// Tells commands that the node of `directory` has `address`.
pub(crate) fn publish(directory: &Path, address: SocketAddr) -> io::Result<PublishedToken> {
    // Written in place, which needs no room on a full disk.
    let mut file = OpenOptions::new().write(true).create(true).truncate(false).open(directory.join(URL))?;
    let since = Instant::now();
    while let Err(error) = file.try_lock() {
        // A command holds the lock for a moment when it looks for the node.
        if since.elapsed() >= LOCK_TIMEOUT {
            return Err(error.into());
        }
        std::thread::sleep(LOCK_TIMEOUT / 100);
    }
    let url = format!("http://{address}");
    file.write_all(url.as_bytes())?;
    file.set_len(url.len() as u64)?;
    if let Err(error) = link(directory, address) {
        tracing::info!(%error, "commands on this machine find the admin token only with `--data-dir`");
    }
    Ok(PublishedToken { _url: file })
}

/// The URL of the node that runs on a data directory.
pub(crate) fn url_of(directory: &Path) -> Option<String> {
    let file = File::open(directory.join(URL)).ok()?;
    match file.try_lock_shared() {
        Err(TryLockError::WouldBlock) => io::read_to_string(file).ok(),
        Ok(()) | Err(TryLockError::Error(_)) => None,
    }
}

/// The token of the node at `url`, if it runs on the `named` directory or was started by this user.
pub(crate) fn find(url: &str, named: Option<&Path>) -> Option<SecretString> {
    let url = url.trim_end_matches('/');
    let linked = DataDir::of_user(LINKS).ok().zip(url.strip_prefix("http://")).map(|(links, address)| links.join(address));
    let directory = named.into_iter().chain(linked.as_deref()).find(|directory| url_of(directory).is_some_and(|own| own == url))?;
    read(directory).ok()
}

fn read(directory: &Path) -> anyhow::Result<SecretString> {
    let path = path(directory);
    let text = tidegate_runtime::text_file::read(&path).with_context(|| format!("read {}", path.display()))?;
    ensure!(!text.trim().is_empty(), "{} is empty; delete it, so that the node generates a new token", path.display());
    Ok(text.trim().into())
}

fn link(directory: &Path, address: SocketAddr) -> anyhow::Result<()> {
    let links = DataDir::of_user(LINKS)?;
    DirBuilder::new().recursive(true).mode(0o700).create(&links)?;
    let own = links.join(address.to_string());
    for entry in fs::read_dir(&links)? {
        let link = entry?.path();
        if link == own || !link.exists() {
            // Another node may have removed it just now.
            let _ = fs::remove_file(link);
        }
    }
    Ok(symlink(fs::canonicalize(directory)?, own)?)
}

const SECRETS: &str = "secrets";
/// The name of the file, and of the token in the audit log.
const TOKEN: &str = "admin-token";
const URL: &str = "admin-url";
/// In the user's directory of Tidegate.
const LINKS: &str = "control";
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
