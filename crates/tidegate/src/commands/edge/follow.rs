//! Loads what an edge needs to follow the control plane: its identity, the keys that decrypt credentials, and the rules in its file.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Context;
use prost::Message;
use secrecy::SecretString;
use tidegate_admin::read::EdgeSettings;
use tidegate_edge::Services;
use tidegate_edge::config::{EdgeConfig, KeyPolicy};
use tidegate_edge::control_link::compile_resources;
use tidegate_edge::control_link::{Compile, ControlServices, ReadPolicy};
use tidegate_proto::v1::SealedCredential;
use tidegate_proto::{Kind, Problem, ResourceMap};
use tidegate_runtime::mesh::{Dial, Identity, MeshMetrics, MtlsDialer, MtlsOptions, PlainDialer};
use tidegate_runtime::sealing::{Binding, KekStore, Sealed};
use tidegate_runtime::tls::TlsError;
use tidegate_runtime::{Clock, Tasks};
use tidegate_spec::process::ControlFiles;
use tidegate_spec::replicated::{CompileOptions, EdgeOptions, key_policy};

use crate::needs::Needs;

/// What an edge needs to follow the control plane.
pub(in crate::commands) struct ControlLinkSetup {
    pub(in crate::commands) services: ControlServices,
    /// Reloaded at once when SIGHUP asks for it.
    pub(super) identity: Option<Arc<Identity>>,
}

/// Reads the files. The identity is looked at again now and then by a task that ends with `tasks`.
///
/// An edge without a storage secret gets one from the sealing key, which all edges have.
pub(in crate::commands) fn services(
    files: &ControlFiles,
    edge: &mut EdgeConfig,
    pepper: Option<SecretString>,
    services: &Services,
    tasks: &Tasks,
) -> anyhow::Result<ControlLinkSetup> {
    let keyring = match &files.kek {
        Some(source) => Some(Arc::new(KekStore::open(source.clone()).context("read the keys that open sealed credentials")?)),
        None => None,
    };
    let (dial, identity) = dial(files, services, tasks)?;
    edge.storage.secret = edge.storage.secret.take().or_else(|| keyring.as_ref()?.derive_secret("tidegate 2026 storage secret of a mesh"));
    let settings = tidegate_edge::settings_of(edge);
    let own = OwnSettings {
        pepper,
        allowed_files: files.allowed.clone(),
        skips_undecryptable: files.skips_undecryptable,
        allows_any_certificate: files.allows_any_certificate,
        edge: settings.clone(),
    };
    let services = ControlServices { dial, compile: compile(keyring, own), read_policy: read_policy(settings) };
    Ok(ControlLinkSetup { services, identity })
}

type Dialing = (Arc<dyn Dial>, Option<Arc<Identity>>);

pub(in crate::commands) fn dial(files: &ControlFiles, services: &Services, tasks: &Tasks) -> anyhow::Result<Dialing> {
    let Some(identity) = &files.identity else { return Ok((Arc::new(PlainDialer::default()), None)) };
    let clock = Clock::start();
    let load = |now| Identity::load(identity.clone(), Identity::DEFAULT_OVERLAP, now);
    let identity = load(clock.unix_seconds()).or_else(|error| {
        let TlsError::Expired { not_after, .. } = error else { return Err(error) };
        tracing::error!(%error, "control nodes reject this edge until its certificate is renewed; it serves with its saved state");
        load(not_after.saturating_sub(1))
    });
    let identity = identity.context("read the certificate of this edge in the mesh")?;
    identity.start(LOOK_EVERY, clock, tasks);
    let metrics = MeshMetrics::register(&services.registry).context("register metrics")?;
    Ok((Arc::new(MtlsDialer::new(Arc::clone(&identity), metrics, MtlsOptions::default())), Some(identity)))
}

/// What the edge's own file says about replicated configuration.
#[derive(Default)]
struct OwnSettings {
    pepper: Option<SecretString>,
    allowed_files: Option<Vec<PathBuf>>,
    skips_undecryptable: bool,
    allows_any_certificate: bool,
    edge: EdgeSettings,
}

/// A warning is logged when it first applies, not at every revision.
fn compile(keyring: Option<Arc<KekStore>>, own: OwnSettings) -> Compile {
    let logged = Mutex::new(BTreeSet::new());
    Arc::new(move |cluster: &str, resources: &ResourceMap| {
        let open = |provider: &str, credential: &str| opened(keyring.as_deref(), cluster, resources, provider, credential);
        let warnings = RefCell::new(BTreeSet::new());
        let edge = EdgeOptions {
            allowed_files: own.allowed_files.as_deref(),
            skips_undecryptable: own.skips_undecryptable,
            allows_any_certificate: own.allows_any_certificate,
            warn: &|warning| warnings.borrow_mut().extend([warning]),
        };
        let options =
            CompileOptions { revision: 0, region: Some(&own.edge.region), open: Some(&open), pepper: own.pepper.clone(), edge: Some(edge) };
        let mesh = compile_resources(resources.iter(), options)?;
        let mut warnings = warnings.into_inner();
        let bodies = resources.iter().filter_map(|resource| Some((resource.id.as_ref()?.kind.parse().ok()?, &*resource.body)));
        warnings.extend(Needs::of_resources(bodies).unmet_on(&own.edge).map(str::to_owned));
        let mut logged = logged.lock().unwrap_or_else(PoisonError::into_inner);
        warnings.difference(&logged).for_each(|problem| tracing::warn!(%problem, "configuration problem"));
        *logged = warnings;
        Ok(mesh)
    })
}

/// Opens a provider's secret from the agreed state.
fn opened(
    keyring: Option<&KekStore>,
    cluster: &str,
    resources: &ResourceMap,
    provider: &str,
    credential: &str,
) -> Result<SecretString, String> {
    let Some(keyring) = keyring else {
        return Err("this edge has no key for sealed credentials: add `control.kek` or `control.kek_command` to its file".to_owned());
    };
    let name = format!("{provider}/{credential}");
    let resource = resources.get(Kind::Credential, &name).ok_or_else(|| format!("there is no sealed credential `{name}`"))?;
    let found = SealedCredential::decode(resource.body.clone()).map_err(|error| format!("credential `{name}` cannot be read: {error}"))?;
    let sealed = Sealed {
        kek_id: found.kek_id,
        wrapped_dek: found.wrapped_dek.to_vec(),
        nonce: found.nonce.to_vec(),
        ciphertext: found.ciphertext.to_vec(),
    };
    // A cluster founded from a backup has secrets that were sealed in the previous cluster. The seal authenticates the name that is given here.
    let cluster = if found.cluster.is_empty() { cluster } else { &found.cluster };
    let place = Binding { cluster, credential: &name, version: found.version };
    keyring.open_sealed(place, &sealed).map_err(|error| format!("credential `{name}`: {error}"))
}

fn read_policy(edge: EdgeSettings) -> ReadPolicy {
    let logged = Mutex::new(BTreeSet::new());
    Arc::new(move |text: &[u8]| -> Result<KeyPolicy, String> {
        let policy = key_policy(text).map_err(|problems| problems.first().map(Problem::to_string).unwrap_or_default())?;
        // An edge may have a million keys, and few of them are worth a second parse.
        if policy.store_content || policy.rules.store_responses == Some(true) {
            let needs = Needs::of_policy(&serde_json::from_slice(text).unwrap_or_default());
            let mut logged = logged.lock().unwrap_or_else(PoisonError::into_inner);
            needs
                .unmet_on(&edge)
                .filter(|problem| logged.insert(*problem))
                .for_each(|problem| tracing::warn!(%problem, "an API key's policy needs a setting that this edge lacks"));
        }
        Ok(policy)
    })
}

/// A leaf lives for a day; cert-manager renews it hours before.
const LOOK_EVERY: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests {
    use secrecy::ExposeSecret;
    use tidegate_proto::v1::{Resource, ResourceId};
    use tidegate_runtime::sealing::{Kek, KekSource};

    use super::*;

    fn resource(kind: Kind, name: &str, body: impl Into<bytes::Bytes>) -> Resource {
        Resource { id: Some(ResourceId { kind: kind.to_string(), name: name.to_owned() }), body: body.into(), revision: 1 }
    }

    fn sealed(kek: &Kek, cluster: &str, said: &str) -> Vec<u8> {
        let place = Binding { cluster, credential: "openai/main", version: 3 };
        let sealed = kek.public().seal(place, &"sk-secret".into()).unwrap();
        SealedCredential {
            provider: "openai".to_owned(),
            credential: "main".to_owned(),
            version: 3,
            kek_id: sealed.kek_id,
            wrapped_dek: sealed.wrapped_dek.into(),
            nonce: sealed.nonce.into(),
            ciphertext: sealed.ciphertext.into(),
            cluster: said.to_owned(),
            ..SealedCredential::default()
        }
        .encode_to_vec()
    }

    #[test]
    fn a_sealed_credential_is_opened_with_the_edges_key_and_for_its_cluster_only() {
        let kek = Kek::generate("k1").unwrap();
        let mut resources = ResourceMap::default();
        resources.upsert(resource(Kind::Provider, "openai", r#"{"credentials":[{"name":"main","secret":"sealed"}]}"#));
        resources.upsert(resource(Kind::Credential, "openai/main", sealed(&kek, "c1", "")));
        let mut restored = resources.clone();
        restored.upsert(resource(Kind::Credential, "openai/main", sealed(&kek, "c1", "c1")));
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("kek");
        std::fs::write(&path, kek.to_line().expose_secret()).unwrap();
        let keyring = Arc::new(KekStore::open(KekSource::File(path)).unwrap());
        let compile_with = |keyring| compile(keyring, OwnSettings::default());
        let mesh = compile_with(Some(Arc::clone(&keyring)))("c1", &resources).unwrap();
        let secret = mesh.providers[0].credentials[0].secret.as_ref().unwrap();
        assert_eq!(secret.expose_secret(), "sk-secret");
        assert!(compile_with(Some(Arc::clone(&keyring)))("c2", &restored).is_ok(), "after a restore the cluster has another name");
        let other = compile_with(Some(keyring))("c2", &resources).unwrap_err();
        assert_eq!(other[0].resource.as_ref().unwrap().name, "openai");
        assert!(compile_with(None)("c1", &resources).unwrap_err()[0].message.contains("control.kek"));
    }
}
