//! How an edge follows the control plane.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::scalar::{Named, Span};

/// Connection to the control plane, which then supplies providers, models and keys. The edge's file still sets listeners, limits and paths.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Control {
    /// Control nodes near the edge, tried first in random order: `https://host:port`, or `http://host:port` without mTLS.
    pub(crate) endpoints: Vec<String>,
    /// Fallback control nodes by region, used when none of `endpoints` is reachable. The edge disconnects from a node that is not in the region it is
    /// listed under.
    #[serde(default)]
    pub(crate) elsewhere: Named<Vec<String>>,
    /// Name of this edge, unique in the mesh. Default: the name in its certificate, else the host's name.
    pub(crate) name: Option<String>,
    /// Certificate of this edge in the mesh. Needed for `https://` endpoints.
    pub(crate) identity: Option<MeshIdentity>,
    /// Directory that keeps the last good state across restarts. If unset, a restarted edge needs a control node to start.
    pub(crate) state_dir: Option<PathBuf>,
    /// File of key-encryption keys that decrypt provider credentials, as written by `tidegate kek new`.
    pub(crate) kek: Option<PathBuf>,
    /// Alternative to `kek`: a program and arguments that print the key file, such as a KMS client. It runs without a shell at startup, and again
    /// when a credential is encrypted with an unknown key.
    pub(crate) kek_command: Option<Vec<String>>,
    /// Timeout of `kek_command`. Default: `10s`.
    pub(crate) kek_timeout: Option<Span>,
    /// Former name of `kek_timeout`, which takes precedence.
    // A field and not a serde alias, so that the JSON Schema accepts it too.
    pub(crate) kek_patience: Option<Span>,
    /// Files and directories of this edge that the control plane's configuration may name. If unset, it may name CA files, but no `file:` secret.
    pub(crate) allowed_files: Option<Vec<PathBuf>>,
    /// How long known API keys are accepted without contact to the control plane. After that, requests get 503, never 401. This bounds how long a
    /// revoked key works on a partitioned edge. A key can override it. Default: `24h`.
    pub(crate) key_grace: Option<Span>,
    /// Maximum age of saved state that the edge starts with, measured from when it was last known to be current. Default: `7d`.
    pub(crate) max_boot_staleness: Option<Span>,
    /// Time that a new configuration must serve without problems before it is saved as the last good state. Default: `30s`.
    pub(crate) bake: Option<Span>,
}

/// A certificate of the mesh. The names that cert-manager gives the files of a secret are `tls.crt`, `tls.key` and `ca.crt`.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MeshIdentity {
    /// PEM file of the chain, leaf first.
    pub(crate) cert: PathBuf,
    /// PEM file of the leaf's private key.
    pub(crate) key: PathBuf,
    /// PEM file of the CAs of the mesh.
    pub(crate) ca: PathBuf,
}
