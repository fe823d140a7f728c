//! A summary of the running configuration: enough to list what the next one changes, and to reject one that removes too much.
//!
//! The edge holds the configuration itself. A second copy of a large one would double its memory.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};

use blake3::{Hash, Hasher};
use secrecy::ExposeSecret;
use tidegate_config::Config;
use tidegate_edge::Edge;
use tidegate_edge::config::{EdgeConfig, KeyConfig, MeshConfig, ProviderConfig, Rules};
use tidegate_ledger::Rate;
use tidegate_proto::Kind;
use tidegate_proto::v1::ResourceId;
use tidegate_routing::Preferences;
use tidegate_spec::ProcessConfig;
use tidegate_spec::fault::{EdgeFacts, Fault, FaultEffect, introduced};
use tidegate_spec::resource::section_of;

/// The parts of a configuration that are compared with the next one.
pub(super) struct Outline {
    pub(super) process: ProcessConfig,
    pub(super) edge: EdgeConfig,
    pub(super) mesh: MeshOutline,
}

/// The part that a reload replaces.
pub(super) struct MeshOutline {
    /// Sections of named entries.
    pub(super) sections: [(&'static str, EntryDigests); 14],
    /// Sections that are one value each.
    pub(super) whole: [(&'static str, Hash); 5],
    /// The keys that are served, by the digest of each.
    pub(super) keys: BTreeMap<[u8; 32], Box<str>>,
    /// The restrictions of each key, by its name.
    pub(super) restrictions: BTreeMap<Box<str>, Restrictions>,
    /// The name of the key that comes last in the file.
    pub(super) last_key: Option<Box<str>>,
    pub(super) faults: Vec<Fault>,
}

/// Which of the settings that restrict a key are set, in the order of [`Self::NAMES`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Restrictions([bool; 7]);

impl Restrictions {
    const NAMES: [&str; 7] =
        ["`allowed_models`", "`limits`", "`expires_at`", "`disabled`", "its owner", "its provider preferences", "`rules`"];

    fn of(key: &KeyConfig) -> Self {
        Self([
            !key.allowed_models.is_empty(),
            !key.limits.is_empty(),
            key.expires_at.is_some(),
            key.disabled,
            key.organisation.is_some() || key.workspace.is_some(),
            key.preferences != Preferences::default(),
            key.rules != Rules::default(),
        ])
    }

    /// The first restriction that `new` lacks.
    pub(super) fn lifted_in(self, new: Self) -> Option<&'static str> {
        Self::NAMES.into_iter().zip(self.0).zip(new.0).find_map(|((name, before), after)| (before && !after).then_some(name))
    }
}

/// The entries of a section by name.
pub(super) type EntryDigests = BTreeMap<Box<str>, EntryDigest>;

/// What is compared of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EntryDigest {
    digest: Hash,
    /// Prices of an endpoint for prompt and completion. Zero for everything else.
    pub(super) prices: [Rate; 2],
}

impl Outline {
    pub(super) fn of(config: &Config) -> Outline {
        Outline { process: config.process.clone(), edge: config.edge.clone(), mesh: MeshOutline::of(&config.mesh) }
    }
}

impl MeshOutline {
    pub(super) fn of(mesh: &MeshConfig) -> MeshOutline {
        let endpoints = mesh.endpoints.iter().map(|endpoint| {
            let prices = [endpoint.prices.prompt, endpoint.prices.completion];
            (endpoint.name.as_str().into(), EntryDigest { digest: hash(format_args!("{endpoint:?}")), prices })
        });
        let services = mesh.policies.services.iter().map(|service| &service.provider);
        let pepper = mesh.keys_pepper.as_ref().map_or("", |pepper| pepper.expose_secret());
        MeshOutline {
            sections: [
                ("providers", mesh.providers.iter().map(|provider| (provider.info.slug.as_str().into(), meaning_of(provider))).collect()),
                ("models", named(&mesh.models, |model| &model.slug)),
                (ENDPOINTS, endpoints.collect()),
                ("organisations", named(&mesh.organisations, |one| &one.name)),
                ("workspaces", named(&mesh.workspaces, |one| &one.name)),
                (KEYS, named(&mesh.keys, |key| &key.name)),
                ("services", services.map(|provider| (provider.info.slug.as_str().into(), meaning_of(provider))).collect()),
                ("guardrails", named(&mesh.policies.guardrails, |guardrail| &guardrail.name)),
                ("classes", named(&mesh.policies.classes, |(name, _)| name)),
                ("names", named(&mesh.policies.names, |name| &name.name)),
                ("pools", named(&mesh.policies.pools, |(name, _)| name)),
                ("experiments", named(&mesh.policies.experiments, |experiment| &experiment.name)),
                ("issuers", named(&mesh.issuers, |issuer| &issuer.name)),
                ("presets", named(&mesh.presets, |preset| &preset.slug)),
            ],
            whole: [
                ("defaults", hash(format_args!("{:?}", mesh.defaults))),
                ("exchange_rates", hash(format_args!("{:?}", mesh.policies.exchange_rates))),
                ("fallbacks", hash(format_args!("{:?}", mesh.policies.fallbacks))),
                ("routing", hash(format_args!("{:?}", mesh.settings))),
                (PEPPER, blake3::hash(pepper.as_bytes())),
            ],
            keys: mesh.keys.iter().filter(|key| !key.disabled).map(|key| (key.digest, key.name.as_str().into())).collect(),
            restrictions: mesh.keys.iter().map(|key| (key.name.as_str().into(), Restrictions::of(key))).collect(),
            last_key: mesh.keys.last().map(|key| key.name.as_str().into()),
            faults: tidegate_edge::auth::find_faults(mesh, &EdgeFacts::default()).faults,
        }
    }

    /// The faults that `new` introduces. A name that no longer matches because a model was removed is none: vendors retire models.
    /// `config` is that of `new`, and `edge` runs with `self`.
    pub(super) fn new_faults_in(&self, new: &MeshOutline, config: &MeshConfig, edge: &Edge) -> Vec<Fault> {
        let is_written =
            |id: &ResourceId| id.kind.parse().is_ok_and(|kind| self.digest_of(kind, &id.name) != new.digest_of(kind, &id.name));
        let mut facts = edge.facts();
        // A server that changes may have other models.
        facts.discovered.retain(|server, _| self.digest_of(Kind::Provider, server) == new.digest_of(Kind::Provider, server));
        let mut faults = if facts.discovered.is_empty() {
            introduced(&self.faults, new.faults.clone())
        } else {
            introduced(&[&self.faults[..], &edge.faults()].concat(), tidegate_edge::auth::find_faults(config, &facts).faults)
        };
        faults.retain(|fault| match fault.effect {
            FaultEffect::RejectsKeys | FaultEffect::Conflicts | FaultEffect::LacksOwner => true,
            FaultEffect::RestrictsNothing | FaultEffect::LacksProvider => fault.problem.resource.as_ref().is_none_or(is_written),
            FaultEffect::NeedsLevel8 | FaultEffect::MayBeDiscovered => false,
        });
        faults
    }

    fn digest_of(&self, kind: Kind, name: &str) -> Option<Hash> {
        let section = section_of(kind);
        match self.sections.iter().find(|(known, _)| *known == section) {
            Some((_, entries)) => entries.get(name).map(|entry| entry.digest),
            None => self.whole.iter().find(|(known, _)| *known == section).map(|(_, digest)| *digest),
        }
    }

    pub(super) fn endpoints(&self) -> &EntryDigests {
        self.section(ENDPOINTS)
    }

    /// All keys, also those that are disabled.
    pub(super) fn declared_keys(&self) -> &EntryDigests {
        self.section(KEYS)
    }

    fn section(&self, name: &str) -> &EntryDigests {
        let section = self.sections.iter().find(|(section, _)| *section == name);
        section.map(|(_, meanings)| meanings).expect("`of` makes every section that is asked for above")
    }

    /// Whether both have the same pepper, and so the same digest of each key.
    pub(super) fn has_pepper_of(&self, other: &MeshOutline) -> bool {
        let pepper = |mesh: &MeshOutline| mesh.whole.iter().find(|(name, _)| *name == PEPPER).map(|(_, digest)| *digest);
        pepper(self) == pepper(other)
    }
}

const ENDPOINTS: &str = "endpoints";
const KEYS: &str = "keys";
const PEPPER: &str = "keys_pepper";

fn named<T: Debug>(entries: &[T], name: impl Fn(&T) -> &str) -> EntryDigests {
    let meaning = |entry: &T| EntryDigest { digest: hash(format_args!("{entry:?}")), prices: [Rate::ZERO; 2] };
    entries.iter().map(|entry| (name(entry).into(), meaning(entry))).collect()
}

/// Debug output hides secrets, so their digest is added to it: a rotated credential is a change.
fn meaning_of(provider: &ProviderConfig) -> EntryDigest {
    let mut secrets = Hasher::new();
    let of_credentials = provider.credentials.iter().map(|credential| credential.secret.as_ref());
    let of_headers = provider.resolved_headers.secret.iter().map(|(_, secret)| Some(secret));
    for secret in of_credentials.chain(of_headers).chain(provider.identity.as_ref().map(|identity| identity.secret())) {
        let secret = secret.map(ExposeSecret::expose_secret).unwrap_or_default();
        secrets.update(&(secret.len() as u64).to_le_bytes()).update(secret.as_bytes());
    }
    // The order of a header map differs from run to run.
    let headers: BTreeMap<_, _> = provider.info.extra_headers.iter().collect();
    let mut plain = provider.clone();
    plain.info.extra_headers.clear();
    EntryDigest { digest: hash(format_args!("{plain:?} {headers:?} {}", secrets.finalize())), prices: [Rate::ZERO; 2] }
}

/// Hashes a text while it is written: the whole texts of a large mesh would take hundreds of megabytes.
fn hash(written: fmt::Arguments<'_>) -> Hash {
    struct Hashing(Hasher);

    impl fmt::Write for Hashing {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0.update(text.as_bytes());
            Ok(())
        }
    }

    let mut hashing = Hashing(Hasher::new());
    // Hashing cannot fail.
    let _ = fmt::Write::write_fmt(&mut hashing, written);
    hashing.0.finalize()
}
