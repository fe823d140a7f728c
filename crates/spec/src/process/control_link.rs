//! How an edge follows the control plane.

use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use smart_default::SmartDefault;
use tidegate_runtime::mesh::IdentityFiles;
use tidegate_runtime::sealing::KekSource;
use tidegate_runtime::tls::CertificateFiles;

use crate::document::Place;
use crate::validator::Validator;
use crate::value::Named;

/// Connection to the control plane, which then supplies providers, models and keys. The edge's file still sets listeners, limits and paths.
#[derive(Debug, Clone, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Control")]
pub struct ControlLinkConfig {
    /// Control nodes near the edge, tried first in random order: `https://host:port`, or `http://host:port` without mTLS.
    #[serde(rename = "endpoints")]
    pub nearby: Vec<String>,
    /// First contacts by region, for when none of `endpoints` is reachable. An edge that has reached the cluster knows all its nodes. The edge
    /// disconnects from a node that is not in the region it is listed under.
    pub elsewhere: Named<Vec<String>>,
    /// Follow only this cluster, or one that was recovered or restored from it. Default: the first cluster that responds.
    pub cluster_id: Option<String>,
    /// Name of this edge, unique in the mesh. Default: the name in its certificate, else `$HOSTNAME`, else `edge`.
    pub name: Option<String>,
    /// Certificate of this edge in the mesh. Needed for `https://` endpoints.
    pub identity: Option<MeshIdentity>,
    /// Directory that keeps the last good state across restarts. If unset, a restarted edge needs a control node to start.
    pub state_dir: Option<PathBuf>,
    /// File of key-encryption keys that decrypt provider credentials, as written by `tidegate kek new`.
    pub kek: Option<PathBuf>,
    /// Alternative to `kek`: a program and arguments that print the key file, such as a KMS client. It runs without a shell at startup, and again
    /// when a credential is encrypted with an unknown key.
    pub kek_command: Option<Vec<String>>,
    /// Timeout of `kek_command`. Default: `10s`.
    pub kek_timeout: Option<Duration>,
    /// Files and directories of this edge that the control plane's configuration may name. If unset, it may name CA files, but no `file:` secret.
    pub allowed_files: Option<Vec<PathBuf>>,
    /// How long known API keys are accepted without contact to the control plane. After that, requests get 503, never 401. This bounds how long a
    /// revoked key works on a partitioned edge. A key can override it.
    // An outage of the control plane must be repairable without haste. A key that was revoked meanwhile works only at edges that are cut off.
    #[default(Duration::from_secs(24 * 3_600))]
    pub key_grace: Duration,
    /// Maximum age of saved state that the edge starts with, measured from when it was last known to be current.
    #[default(Duration::from_secs(7 * 24 * 3_600))]
    pub max_boot_staleness: Duration,
    /// Time that a new configuration must serve without problems before it is saved as the last good state.
    #[default(Duration::from_secs(30))]
    pub bake: Duration,

    /// `nearby` and `elsewhere` together.
    #[serde(skip)]
    pub endpoints: Vec<ControlEndpoint>,
    /// `name`, or the host's name. The name in the certificate wins.
    #[serde(skip)]
    pub edge: String,
    /// Whether the cluster can have no other edge, as in `tidegate serve`.
    #[serde(skip)]
    pub is_only_edge: bool,
}

impl ControlLinkConfig {
    /// A link with every other setting at its default.
    #[must_use]
    pub fn new(edge: impl Into<String>, endpoints: Vec<ControlEndpoint>) -> Self {
        Self { endpoints, edge: edge.into(), ..Self::default() }
    }
}

/// One control node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControlEndpoint {
    /// `host:port`.
    pub address: String,
    /// Its region; nodes of the edge's own region are tried first. A node that turns out to be of another region than this is not used.
    pub region: Option<String>,
}

/// A certificate of the mesh. The names that cert-manager gives the files of a secret are `tls.crt`, `tls.key` and `ca.crt`.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MeshIdentity {
    /// PEM file of the chain, leaf first.
    pub cert: PathBuf,
    /// PEM file of the leaf's private key.
    pub key: PathBuf,
    /// PEM file of the CAs of the mesh.
    pub ca: PathBuf,
}

/// Files that an edge needs to follow the control plane.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControlFiles {
    /// `None` connects without TLS.
    pub identity: Option<IdentityFiles>,
    /// Opens sealed credentials.
    pub kek: Option<KekSource>,
    /// `control.allowed_files`.
    pub allowed: Option<Vec<PathBuf>>,
    /// See [`EdgeOptions`](crate::replicated::EdgeOptions).
    pub skips_undecryptable: bool,
    /// The same.
    pub allows_any_certificate: bool,
}

impl Validator<'_> {
    pub(crate) fn control(&mut self, raw: &ControlLinkConfig, root: Place<'_>) -> (ControlLinkConfig, ControlFiles) {
        let place = root.get("control");
        for section in FROM_CONTROL {
            if root.has(section) {
                let help = "apply it with `tidegate apply`, or remove `control`";
                self.warning(root.get(section), "not used: this edge follows the control plane", help);
            }
        }
        if raw.nearby.is_empty() && raw.elsewhere.0.is_empty() {
            self.error(place.get("endpoints"), "no control node", "add `- https://control-1.example:7202`");
        }
        let mut secured = Vec::new();
        let mut endpoints = Vec::new();
        let near = raw.nearby.iter().enumerate().map(|(at, address)| (address, None, place.get("endpoints").item(at)));
        let far = raw.elsewhere.0.iter().flat_map(|(region, addresses)| {
            let place = place.get("elsewhere").get(region);
            addresses.iter().enumerate().map(move |(at, address)| (address, Some(region.clone()), place.item(at)))
        });
        for (address, region, place) in near.chain(far).collect::<Vec<_>>() {
            match split(address) {
                Some((tls, address)) => {
                    secured.push(tls);
                    endpoints.push(ControlEndpoint { address, region });
                }
                None => {
                    let help = "write `https://host:port`, or `http://host:port` on a network that encrypts by itself";
                    self.error(place, format!("`{address}` is not the address of a control node"), help);
                }
            }
        }
        let tls = secured.first().copied().unwrap_or_default();
        if secured.iter().any(|one| *one != tls) {
            self.error(place.get("endpoints"), "some with TLS and some without", "use `https://` for all of them");
        }
        if tls && raw.identity.is_none() {
            let help = "add `identity: {cert: tls.crt, key: tls.key, ca: ca.crt}`; `tidegate certs` makes them";
            self.error(place, "`https://` control nodes want a certificate of this edge", help);
        }
        let files = self.control_files(raw, tls, place);
        (ControlLinkConfig { edge: self.edge_name(raw), endpoints, ..raw.clone() }, files)
    }

    fn control_files(&mut self, raw: &ControlLinkConfig, tls: bool, place: Place<'_>) -> ControlFiles {
        if let Some(identity) = &raw.identity {
            let place = place.get("identity");
            for (name, path) in [("cert", &identity.cert), ("key", &identity.key), ("ca", &identity.ca)] {
                self.file_exists(path, place.get(name));
            }
        }
        if let Some(path) = &raw.kek {
            self.file_exists(path, place.get("kek"));
        }
        let identity = raw.identity.as_ref().filter(|_| tls).map(|identity| IdentityFiles {
            pair: CertificateFiles { cert: identity.cert.clone(), key: identity.key.clone() },
            authorities: vec![identity.ca.clone()],
        });
        for (index, _) in raw.allowed_files.iter().flatten().enumerate().filter(|(_, path)| path.file_name().is_none()) {
            self.error(
                place.get("allowed_files").item(index),
                "this names no file or directory",
                "write a path such as `/run/secrets/llm`",
            );
        }
        ControlFiles {
            identity,
            kek: self.kek(raw, place),
            allowed: raw.allowed_files.clone(),
            skips_undecryptable: false,
            allows_any_certificate: false,
        }
    }

    fn kek(&mut self, raw: &ControlLinkConfig, place: Place<'_>) -> Option<KekSource> {
        let Some(command) = &raw.kek_command else { return raw.kek.clone().map(KekSource::File) };
        let place = place.get("kek_command");
        if raw.kek.is_some() {
            self.error(place, "`kek` is given too", "the keys come from one place: leave one of them out");
        }
        if command.first().is_none_or(String::is_empty) {
            self.error(place, "no program", "write the program and its arguments: `[/opt/unwrap, --key, mesh]`");
        }
        let timeout = raw.kek_timeout.unwrap_or(KEK_TIMEOUT);
        if timeout.is_zero() {
            self.error(place, "`kek_timeout` is zero", "set a timeout such as `10s`");
        }
        Some(KekSource::Command { command: command.clone(), timeout })
    }

    fn edge_name(&self, raw: &ControlLinkConfig) -> String {
        let named = raw.name.clone().or_else(|| self.environment.get("HOSTNAME").map(str::to_owned));
        named.filter(|name| !name.is_empty()).unwrap_or_else(|| "edge".to_owned())
    }
}

/// Whether TLS is wanted, and `host:port`.
fn split(address: &str) -> Option<(bool, String)> {
    let uri: http::Uri = address.parse().ok()?;
    let tls = match uri.scheme_str()? {
        "https" => true,
        "http" => false,
        _ => return None,
    };
    let authority =
        uri.authority().filter(|authority| !authority.host().is_empty() && authority.port_u16().is_some_and(|port| port > 0))?;
    (uri.path() == "/" && !address.contains(['@', '?', '#'])).then(|| (tls, authority.to_string()))
}

/// Sections that come from the control plane instead of the file.
const FROM_CONTROL: [&str; 14] = [
    "catalog",
    "catalog_file",
    "providers",
    "models",
    "names",
    "endpoints",
    "keys",
    "presets",
    "defaults",
    "routing",
    "organisations",
    "workspaces",
    "role_bindings",
    "exchange_rates",
];

/// Default for `kek_timeout`: enough for a call to another network, with its retries.
const KEK_TIMEOUT: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::split;

    #[test]
    fn addresses_have_a_scheme_a_host_and_a_port() {
        assert_eq!(split("https://control-1:7202"), Some((true, "control-1:7202".to_owned())));
        assert_eq!(split("http://127.0.0.1:7202/"), Some((false, "127.0.0.1:7202".to_owned())));
        assert_eq!(split("https://[::1]:7202"), Some((true, "[::1]:7202".to_owned())));
        for wrong in
            ["control-1:7202", "https://control-1", "https://control-1:0", "https://a/b:1", "https://:1", "ftp://a:1", "https://u@a:1"]
        {
            assert_eq!(split(wrong), None, "{wrong}");
        }
    }
}
