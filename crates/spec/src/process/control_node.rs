//! The settings of a control node's process.

mod file;

use std::net::SocketAddr;
use std::time::Duration;

pub use file::{
    AdminListener, BAKE, Cluster, ControlFile, LEAVE_AFTER, Raft, RolloutSettings, Sealing, SyncListener, TimingName, UsageSettings,
};
use secrecy::SecretString;
use tidegate_proto::FeatureLevel;
use tidegate_runtime::client_address::ClientAddresses;
use tidegate_runtime::mesh::IdentityFiles;
use tidegate_runtime::ops::OpsAddress;
use tidegate_runtime::rbac::Token;
use tidegate_runtime::sealing::PublicKeyring;
use tidegate_runtime::telemetry::TelemetryConfig;

use super::console::ConsoleConfig;
use super::ledger::retention;
use super::listener::same_port;
use crate::document::{self, Environment, Place, Reading, Report};
use crate::validator::{Sealed, Secrets, Validator};

/// A valid file of a control node.
#[derive(Debug)]
pub struct ControlNode {
    pub file: ControlFile,
    pub resolved: Resolved,
}

/// What the file refers to, or leaves to be derived.
#[derive(Debug)]
pub struct Resolved {
    /// `host:port` at which other control nodes reach this one.
    pub raft_address: String,
    /// The same for edges.
    pub sync_address: String,
    /// The same for operators.
    pub admin_address: String,
    /// `None` if the operations port is off.
    pub operations: Option<OpsAddress>,
    pub finalize_feature_level: Option<FeatureLevel>,
    pub identity: Option<IdentityFiles>,
    pub tokens: Vec<Token>,
    pub clients: ClientAddresses,
    pub keyring: Option<PublicKeyring>,
    pub pepper: Option<SecretString>,
    pub console: Option<ConsoleConfig>,
    pub telemetry: Option<TelemetryConfig>,
}

/// Reads and validates the file of a control node. The report has every problem.
pub fn parse(name: &str, text: impl Into<String>, environment: &Environment, secrets: Secrets) -> (Option<ControlNode>, Report) {
    let Reading { report, file, tree, whole } = match document::read::<ControlFile>(name, text.into(), environment) {
        Ok(reading) => reading,
        Err(report) => return (None, report),
    };
    let mut validator = Validator::new(environment, secrets, Sealed::Nowhere, report, Place::of(whole.as_ref().unwrap_or(&tree)));
    let resolved = validator.control_node(&file, Place::within(&tree, whole.as_ref()));
    let mut report = validator.report;
    crate::permissive::warn(&tree, whole.as_ref(), &mut report);
    report.tidy();
    ((!report.has_errors()).then_some(ControlNode { file, resolved }), report)
}

impl Validator<'_> {
    fn control_node(&mut self, file: &ControlFile, root: Place<'_>) -> Resolved {
        for (text, key, what) in [(&file.name, "name", "a node"), (&file.region, "region", "a region")] {
            if text.is_empty() || text.len() > 64 || text.chars().any(|c| c.is_control() || c.is_whitespace() || c == '/') {
                self.error(root.get(key), format!("not a name for {what}"), "use a short word such as `control-1` or `eu-west-1`");
            }
        }
        let listeners = [
            ("raft", file.raft.listen, &file.raft.advertise),
            ("sync", file.sync.listen, &file.sync.advertise),
            ("admin", file.admin.listen, &file.admin.advertise),
        ];
        self.ports(&listeners, file.operations.bound(), root);
        if file.identity.is_none() {
            for (section, address, _) in &listeners {
                if !address.ip().is_loopback() {
                    let place = root.get(section).get("listen");
                    let help = "give the node an `identity` (`tidegate certs dev` makes one), or listen on a loopback address";
                    self.error(place, "strangers could reach this plain listener and be taken for members of the mesh", help);
                }
            }
        }
        let [raft_address, sync_address, admin_address] =
            listeners.map(|(section, address, advertise)| self.advertised(address, advertise.as_deref(), root.get(section)));
        for (index, peer) in file.raft.peers.iter().enumerate() {
            self.host_and_port(peer, root.get("raft").get("peers").item(index), CONTROL_EXAMPLE);
        }
        if let Some(cluster) = &file.cluster {
            let place = root.get("cluster");
            if cluster.id.trim().is_empty() {
                self.error(place.get("id"), "a cluster needs a name", "write a short word such as `mesh-1`");
            }
            if cluster.leave_after < SHORTEST_SILENCE {
                let help = "use a time that no restart and no short fault takes, such as `5m`";
                self.error(place.get("leave_after"), "nodes would leave while they restart", help);
            }
            if cluster.founder != file.name && file.raft.peers.is_empty() {
                let help = "name other control nodes in `raft.peers`; a mesh of one node has its own `name` as `cluster.founder`";
                self.error(place, "this node can neither found its cluster nor ask anybody for a place", help);
            }
        }
        let finalize_feature_level = file.finalize_feature_level.and_then(FeatureLevel::new).filter(|level| *level <= FeatureLevel::NEWEST);
        if let (Some(level), None) = (file.finalize_feature_level, finalize_feature_level) {
            let help = format!("use a level from 1 to {}, or upgrade this control node first", FeatureLevel::NEWEST);
            self.error(root.get("finalize_feature_level"), format!("this version does not support feature level {level}"), help);
        }
        let identity = file.identity.as_deref().map(IdentityFiles::in_dir);
        if let Some(files) = &identity {
            for path in [&files.pair.cert, &files.pair.key].into_iter().chain(&files.authorities) {
                self.file_exists(path, root.get("identity"));
            }
        }
        for index in 0..file.admin.certificates.len() {
            self.has_roles(root.get("admin").get("certificates").item(index));
        }
        self.usage(&file.usage, root.get("usage"));
        let taken: Vec<SocketAddr> = listeners.iter().map(|(_, address, _)| *address).chain(file.operations.bound()).collect();
        let clients = self.client_addresses(&file.trusted_proxies, &file.log, root);
        let console = file.console.as_ref().map(|raw| self.console(raw, &taken, &clients, root.get("console")));
        Resolved {
            raft_address,
            sync_address,
            admin_address,
            operations: file.operations.resolve(root.get("operations")),
            finalize_feature_level,
            identity,
            telemetry: self.telemetry(&file.telemetry, &file.region, root.get("telemetry")),
            tokens: self.admin_tokens(&file.admin.tokens, root.get("admin")),
            keyring: self.keyring(file, root.get("sealing").get("key_file")),
            pepper: file.keys_pepper.as_ref().and_then(|reference| self.secret(reference, root.get("keys_pepper"))),
            console,
            clients,
        }
    }

    pub(crate) fn requests_bytes(&mut self, bytes: u64, place: Place<'_>) {
        if bytes < 1 << 20 {
            self.error(place, "the list of requests would be full at once", "use `1MiB` or more, or leave it out for the default");
        }
    }

    fn usage(&mut self, usage: &UsageSettings, place: Place<'_>) {
        self.requests_bytes(usage.requests_bytes, place.get("requests_bytes"));
        if usage.max_bytes < 1 << 20 {
            self.error(
                place.get("max_bytes"),
                "the usage store would be full at once",
                "use `1MiB` or more, or leave it out for the default",
            );
        }
        if usage.buffer_bytes < 1 << 20 {
            self.error(
                place.get("buffer_bytes"),
                "every report would rewrite totals",
                "use `1MiB` or more, or leave it out for the default",
            );
        }
        if retention(usage.keep_hours, usage.keep_days).days < 32 {
            self.error(place.get("keep_days"), "monthly budgets are restored from daily totals", "use `32d` or more");
        }
    }

    fn ports(&mut self, listeners: &[(&str, SocketAddr, &Option<String>)], operations: Option<SocketAddr>, root: Place<'_>) {
        let all: Vec<(&str, SocketAddr)> = listeners
            .iter()
            .map(|(section, address, _)| (*section, *address))
            .chain(operations.map(|address| ("operations", address)))
            .collect();
        for (position, (section, address)) in all.iter().enumerate() {
            if let Some((other, _)) = all[..position].iter().find(|(_, taken)| same_port(*taken, *address)) {
                self.error(root.get(section), format!("{address} is the address of `{other}` too"), "give one of them another port");
            }
        }
    }

    /// The address under which others reach this node.
    fn advertised(&mut self, listen: SocketAddr, advertise: Option<&str>, place: Place<'_>) -> String {
        match advertise {
            Some(address) => {
                self.host_and_port(address, place.get("advertise"), CONTROL_EXAMPLE);
                address.to_owned()
            }
            None if listen.ip().is_unspecified() => {
                let help = "add `advertise: HOST:PORT`, the address under which others reach this node";
                self.error(place.get("listen"), "no other machine can call this address", help);
                String::new()
            }
            None => listen.to_string(),
        }
    }

    fn keyring(&mut self, file: &ControlFile, place: Place<'_>) -> Option<PublicKeyring> {
        let path = file.sealing.key_file.as_ref()?;
        if !path.is_file() {
            self.file_exists(path, place);
            return None;
        }
        match PublicKeyring::read(path) {
            Ok(keyring) => Some(keyring),
            Err(error) => {
                self.error(place, error.to_string(), "write what `tidegate kek public` prints; the private half stays with the edges");
                None
            }
        }
    }
}

/// Least value of `leave_after`, as long as a few elections: below it, a leader could take a busy node for one that is gone.
const SHORTEST_SILENCE: Duration = Duration::from_secs(5);
const CONTROL_EXAMPLE: &str = "write `control-1.example.org:7201`";

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(text: &str) -> Vec<(String, String)> {
        let (_, report) = parse("control.yaml", text, &Environment::default(), Secrets::Required);
        report.problems.into_iter().map(|problem| (problem.path, problem.message)).collect()
    }

    const GOOD: &str = "name: c1\ndata_dir: data\nraft: { listen: 127.0.0.1:7201 }\n";

    #[test]
    fn every_problem_is_told_at_once() {
        let text = "name: a b\ndata_dir: data\nraft: { listen: 0.0.0.0:7202, peers: [nowhere] }\nadmin: { tokens: [{ name: x, digest: secret, \
                    roles: [king] }] }\nsealing: { key_file: /nowhere/kek }\n";
        let found = problems(text);
        let paths: Vec<&str> = found.iter().map(|(path, _)| path.as_str()).collect();
        for path in ["name", "raft.listen", "raft.peers[0]", "admin.tokens[0].roles[0]", "sealing.key_file"] {
            assert!(paths.contains(&path), "{path}: {found:?}");
        }
        assert!(found.iter().any(|(_, message)| message.contains("is the address of `raft` too")), "{found:?}");
    }

    #[test]
    fn a_misspelt_key_is_named() {
        assert_eq!(problems(&format!("{GOOD}regoin: eu\n")), [("regoin".to_owned(), "unknown key `regoin`".to_owned())]);
    }

    #[test]
    fn a_node_that_can_neither_bootstrap_nor_join_is_an_error() {
        let message = "this node can neither found its cluster nor ask anybody for a place";
        assert_eq!(problems(&format!("{GOOD}cluster: {{ id: mesh, founder: c2 }}\n")), [("cluster".to_owned(), message.to_owned())]);
    }
}
