//! The embedded control node: its admin listener, its bootstrap, and a restore.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use bytes::Bytes;
use prometheus::Registry;
use prost::Message;
use secrecy::{ExposeSecret, SecretString};
use tidegate_admin::api::Restored;
use tidegate_admin::{AdminError, PREFIX, Principal, Role, Token};
use tidegate_control::admin::OfferedProvider;
use tidegate_control::{EmbeddedConfig, EmbeddedNode, Node};
use tidegate_proto::Kind;
use tidegate_proto::v1::SealedCredential;
use tidegate_runtime::listen;
use tidegate_runtime::sealing::{Binding, Keyring, Sealed};

use super::migration;
use super::settings::{Setup, ensure_sealing_key, new_sealing_key};
use crate::commands::control::restore_report::{self, Installation};
use crate::commands::{control, providers};
use crate::data_dir::{DataDir, LockedDataDir, Secret};

/// A backup to restore.
pub(in crate::commands) struct Restore {
    path: PathBuf,
    backup: Bytes,
    /// The text of the sealing key file, unless the data directory has it.
    sealing_key: Option<SecretString>,
    without_credentials: bool,
    /// Where the control node of the old server may have its data, if that was moved since the backup.
    old_directories: Vec<PathBuf>,
}

impl Restore {
    pub(super) fn read(
        path: &Path,
        sealing_key: Option<&Path>,
        without_credentials: bool,
        directory: &LockedDataDir,
    ) -> anyhow::Result<Self> {
        if directory.join(DIRECTORY).exists() {
            bail!("{} has data already; restore into an empty directory, or start without --restore", directory.path().display());
        }
        let backup = std::fs::read(path).with_context(|| format!("read {}", path.display()))?.into();
        // A data directory has `backups/NAME` and `secrets/sealing-key`.
        let above = |file: &Path| Some(std::path::absolute(file).ok()?.parent()?.parent()?.to_owned());
        let candidates = [above(path), sealing_key.and_then(above), DataDir::of_user("serve").ok()];
        let old_directories = candidates.into_iter().flatten().map(|old| old.join(DIRECTORY)).filter(|old| old.exists()).collect();

        let own = directory.secret_path(Secret::SealingKey);
        let sealing_key = match sealing_key {
            Some(file) => {
                Keyring::read(file)?;
                let text = tidegate_runtime::text_file::read(file).with_context(|| format!("read {}", file.display()))?;
                if own.exists() && directory.secret(Secret::SealingKey)?.expose_secret() != text.trim() {
                    bail!("{} is another sealing key; restore into an empty directory, or start without --sealing-key", own.display());
                }
                Some(text.into())
            }
            None if own.exists() => None,
            None => Some(new_sealing_key()?),
        };
        Ok(Self { path: path.to_owned(), backup, sealing_key: sealing_key.filter(|_| !own.exists()), without_credentials, old_directories })
    }

    async fn run(&self, node: &Node, cluster_id: &str, keyring: &Keyring) -> anyhow::Result<()> {
        let request = http::Request::post(format!("{PREFIX}/cluster/restore?cluster_id={cluster_id}"));
        let request = request.header("x-reason", "tidegate serve --restore").body(self.backup.clone())?;
        let principal = Principal { name: ADMIN.to_owned(), roles: Role::ALL.into() };
        let restored = node.admin().in_process().call(principal, request).await;
        let failed = |error: AdminError| anyhow!("restore {}: {}", self.path.display(), error.message);
        let mut restored: Restored = serde_json::from_slice(&restored.map_err(failed)?)?;
        let locked = undecryptable(node, keyring);
        if !locked.is_empty() && !self.without_credentials {
            bail!(
                "nothing was restored, because these provider credentials cannot be decrypted: {}. A backup does not contain the sealing \
                 key: give your copy of `secrets/sealing-key` with --sealing-key. If it is lost, use --without-credentials",
                locked.join(", ")
            );
        }

        let more = node.admin().recover_records(self.old_directories.clone()).await.map_err(failed)?;
        restored.recovered.records += more.records;
        restored.recovered.directories.extend(more.directories);
        restored.recovered.directories.sort();
        restored.recovered.directories.dedup();
        tracing::warn!("restored {}. {}", self.path.display(), restore_report::lines(&restored, Installation::OneServer).join(" "));
        Ok(())
    }
}

/// Starts the node, and returns when it takes changes.
pub(super) async fn start(
    setup: &Setup,
    admin: Option<SocketAddr>,
    restore: Option<Restore>,
    registry: &Registry,
) -> anyhow::Result<EmbeddedNode> {
    let started = open(setup, admin, restore.as_ref(), registry).await;
    // A restore that failed leaves the directory as it was, so that it can be repeated.
    if let (Err(_), Some(restore)) = (&started, &restore) {
        let _ = std::fs::remove_dir_all(setup.directory.join(DIRECTORY));
        if restore.sealing_key.is_some() {
            let _ = std::fs::remove_file(setup.directory.secret_path(Secret::SealingKey));
        }
    }
    started
}

async fn open(setup: &Setup, admin: Option<SocketAddr>, restore: Option<&Restore>, registry: &Registry) -> anyhow::Result<EmbeddedNode> {
    let Setup { directory, config, environment, .. } = setup;
    if let Some(text) = restore.and_then(|restore| restore.sealing_key.as_ref()) {
        directory.write_secret(Secret::SealingKey, text)?;
    }
    migration::copy_if_due(directory)?;
    ensure_sealing_key(directory)?;
    let keyring = Keyring::read(&directory.secret_path(Secret::SealingKey))?;
    let embedded = EmbeddedConfig {
        admin: bind(admin)?,
        directory: directory.subdirectory(DIRECTORY)?,
        region: config.edge.region.clone(),
        tokens: tokens(setup)?,
        clients: config.edge.clients.clone(),
        keyring: keyring.public(),
        pepper: config.mesh.keys_pepper.clone(),
        retention: config.edge.ledger.retention(),
        requests_bytes: config.edge.ledger.requests_bytes,
        providers: providers::offered(environment),
    };
    let embedded = EmbeddedNode::start(embedded, control::services(registry.clone())).await.context("start the control node")?;
    let receiver_region = config.process.telemetry.as_ref().and_then(|telemetry| telemetry.receiver_region.clone());
    embedded.node.admin().declare_trace_receiver(receiver_region);
    let cluster_id = format!("serve-{:08x}", fastrand::u32(..));
    let prepared = async {
        if let Some(restore) = restore {
            restore.run(&embedded.node, &cluster_id, &keyring).await?;
        }
        embedded.lead(&cluster_id).await.context("start the control node")
    };
    if let Err(error) = prepared.await {
        embedded.node.shutdown(STOP_TIMEOUT).await;
        return Err(error);
    }
    migration::finish(directory);
    for credential in undecryptable(&embedded.node, &keyring) {
        let help = "restore `secrets/sealing-key`, or set the credential again with `tidegate providers set-credential`";
        tracing::error!(credential, help, "the sealing key does not decrypt a provider credential");
    }
    Ok(embedded)
}

/// The generated admin token, and those of the file's `admin.tokens`.
pub(super) fn tokens(setup: &Setup) -> anyhow::Result<Vec<Token>> {
    let digest = *blake3::hash(setup.directory.secret(Secret::AdminToken)?.expose_secret().as_bytes()).as_bytes();
    let own = Token { name: ADMIN.to_owned(), digest, roles: Role::ALL.into() };
    Ok([own].into_iter().chain(setup.config.edge.admin_tokens.iter().cloned()).collect())
}

/// Commands find the address in the data directory, so another port serves as well as the default.
fn bind(address: Option<SocketAddr>) -> anyhow::Result<tokio::net::TcpListener> {
    let bound = match listen::bind_tokio(address.unwrap_or(DEFAULT_ADMIN)) {
        Err(error) if address.is_none() && error.kind() == ErrorKind::AddrInUse => {
            tracing::warn!(address = %DEFAULT_ADMIN, "the default address of the admin API is in use; using a free port");
            listen::bind_tokio(SocketAddr::new(DEFAULT_ADMIN.ip(), 0))
        }
        bound => bound,
    };
    Ok(bound.map_err(|error| error.with_setting("--admin"))?)
}

/// The provider credentials that `keyring` does not open, as `PROVIDER/CREDENTIAL`.
fn undecryptable(node: &Node, keyring: &Keyring) -> Vec<String> {
    let state = node.published().load();
    let own_cluster = node.consensus().status().cluster_id;
    let opens = |name: &str, found: SealedCredential| {
        let cluster = if found.cluster.is_empty() { &own_cluster } else { &found.cluster };
        let sealed = Sealed {
            kek_id: found.kek_id.clone(),
            wrapped_dek: found.wrapped_dek.to_vec(),
            nonce: found.nonce.to_vec(),
            ciphertext: found.ciphertext.to_vec(),
        };
        keyring.open(Binding { cluster, credential: name, version: found.version }, &sealed).is_ok()
    };
    let credentials = state.newest().of_kind(Kind::Credential);
    let locked =
        credentials.filter(|(id, resource)| !SealedCredential::decode(resource.body.clone()).is_ok_and(|found| opens(id.name(), found)));
    locked.map(|(id, _)| id.name().to_owned()).collect()
}

/// What a new server still needs before it can serve a request.
pub(super) struct SetupProgress {
    pub(super) has_provider: bool,
    pub(super) has_key: bool,
    /// The providers that are not configured although their variable is set.
    pub(super) offered: Vec<OfferedProvider>,
}

impl SetupProgress {
    pub(super) fn of(node: &Node, environment: &tidegate_config::Environment) -> Self {
        let state = node.published().load();
        let mut offered = providers::offered(environment);
        offered.retain(|provider| provider.secret.is_some() && state.get(Kind::Provider, &provider.slug).is_none());

        Self { has_provider: has(node, Kind::Provider), has_key: has(node, Kind::Key), offered }
    }
}

pub(super) fn has(node: &Node, kind: Kind) -> bool {
    node.published().load().newest().of_kind(kind).next().is_some()
}

/// Time for responses of the admin API that are being written.
pub(super) const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// In the data directory.
pub(super) const DIRECTORY: &str = "control";
/// The name of the generated admin token in the audit log.
const ADMIN: &str = "admin-token";
const DEFAULT_ADMIN: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 7203);
