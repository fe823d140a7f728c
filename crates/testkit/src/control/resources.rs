//! Resources that represent parts of a test topology, and how edges interpret them.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidegate_control::usage::shares::Declared;
use tidegate_edge::config::{KeyPolicy, MeshConfig, OrganisationConfig};
use tidegate_edge::control_link::Compile;
use tidegate_ledger::{Fee, Rate};
use tidegate_proto::v1::{Key, KeySecret, Resource, ResourceId};
use tidegate_proto::{Kind, Problem, ResourceMap};
use tidegate_quota::{Dimension, Funding, Limit, Scope, Window};

/// What the body of a test's resource says, as JSON.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Body {
    /// Of an endpoint: no new requests.
    pub drained: bool,
    /// Of an endpoint: US dollars per million tokens.
    pub price: Option<String>,
    /// Of an organisation: requests per minute that its keys share.
    pub requests_per_minute: Option<u64>,
    /// Of an organisation: requests per minute that its keys share in all regions.
    pub global_requests_per_minute: Option<u64>,
    /// Of an organisation: US dollars, ever, that its keys share in all regions.
    pub global_spend_total: Option<f64>,
    /// That amount is credits.
    #[serde(default)]
    pub is_prepaid: bool,
    /// Its global limits count each user alone.
    pub per_user: bool,
    /// Of the mesh's defaults (named `mesh`): the regions that share limits.
    pub quota_regions: Vec<String>,
    /// Of an organisation: what it pays on top, parts per million.
    pub markup_ppm: u32,
    /// Compiling it fails with this message.
    pub wrong: Option<String>,
    /// Name of one of [`crate::poison::POISONS`], which is applied to the mesh.
    pub poison: Option<String>,
    /// Compiling it panics.
    pub panic: bool,
    /// Compiling it ends the process.
    pub abort: bool,
}

impl Body {
    /// The limits of an organisation.
    fn limits(&self) -> Vec<Limit> {
        let rate = |amount| Limit::new(Scope::Organisation, Dimension::RequestsPerMinute, amount);
        let regional = self.requests_per_minute.map(rate);
        let global = self.global_requests_per_minute.map(rate);
        let budget = self.global_spend_total.map(|usd| Limit {
            funding: if self.is_prepaid { Funding::Prepaid } else { Funding::Postpaid },
            ..Limit::new(Scope::Organisation, Dimension::Spend(Window::Total), (usd * 1e6).round() as u64)
        });
        regional
            .into_iter()
            .chain(global.into_iter().chain(budget).map(|limit| Limit { global: true, per_user: self.per_user, ..limit }))
            .collect()
    }
}

/// What a key of the agreed state looks like.
#[must_use]
pub fn key_of(public_id: &str, text: &str, policy: &str) -> Key {
    let digest = tidegate_edge::auth::digest(text, None).to_vec().into();
    Key {
        public_id: public_id.to_owned(),
        name: public_id.to_owned(),
        secrets: vec![KeySecret { digest, ..KeySecret::default() }],
        policy: policy.to_owned().into(),
        ..Key::default()
    }
}

/// Id of a resource.
#[must_use]
pub fn id(kind: Kind, name: &str) -> ResourceId {
    ResourceId { kind: kind.as_str().to_owned(), name: name.to_owned() }
}

/// A resource of these tests, as it is declared.
#[must_use]
pub fn resource(kind: Kind, name: &str, body: &Body) -> Resource {
    let body = serde_json::to_vec(body).expect("plain values");
    Resource { id: Some(id(kind, name)), body: body.into(), revision: 0 }
}

/// Compiles the parts of the topology for which there are resources.
pub(crate) fn compile(base: Arc<MeshConfig>) -> Compile {
    Arc::new(move |_cluster: &str, resources: &ResourceMap| {
        let mut bodies: HashMap<(Kind, String), Body> = HashMap::new();
        let mut problems = Vec::new();
        for resource in resources.iter() {
            let Some(id) = &resource.id else { continue };
            let (Ok(kind), Ok(body)) = (id.kind.parse::<Kind>(), serde_json::from_slice::<Body>(&resource.body)) else { continue };
            assert!(!body.panic, "a configuration that panics");
            if body.abort {
                std::process::abort();
            }
            if let Some(message) = &body.wrong {
                problems.push(Problem { resource: Some(id.clone()), path: String::new(), message: message.clone(), help: Vec::new() });
            }
            bodies.insert((kind, id.name.clone()), body);
        }
        if !problems.is_empty() {
            return Err(problems);
        }
        let there = |kind, name: &str| bodies.get(&(kind, name.to_owned()));
        let mut mesh = (*base).clone();
        mesh.keys.clear();
        for ((_, name), body) in bodies.iter().filter(|((kind, _), _)| *kind == Kind::Organisation) {
            mesh.organisations.push(OrganisationConfig {
                fee: Fee { markup_ppm: body.markup_ppm, own_key_ppm: 0 },
                limits: body.limits(),
                ..OrganisationConfig::new(name)
            });
        }
        if let Some(body) = there(Kind::Defaults, "mesh") {
            mesh.defaults.quota_regions.clone_from(&body.quota_regions);
        }
        mesh.providers.retain(|provider| there(Kind::Provider, &provider.info.slug).is_some());
        mesh.models.retain(|model| there(Kind::Model, &model.slug).is_some());
        mesh.endpoints.retain_mut(|endpoint| {
            let Some(body) = there(Kind::Endpoint, &endpoint.name) else { return false };
            endpoint.drained = body.drained;
            if let Some(rate) = body.price.as_deref().and_then(|price| Rate::per_million_usd(price).ok()) {
                endpoint.prices.prompt = rate;
                endpoint.prices.completion = rate;
            }
            true
        });
        for name in bodies.values().filter_map(|body| body.poison.as_deref()) {
            crate::poison::apply(name, &mut mesh);
        }
        Ok(mesh)
    })
}

/// What home of shared limits reads from a test's resource.
pub(super) fn read_limits(kind: Kind, body: &[u8]) -> Declared {
    let body = serde_json::from_slice::<Body>(body).unwrap_or_default();
    match kind {
        Kind::Organisation => Declared { limits: body.limits(), ..Declared::default() },
        Kind::Defaults => Declared { regions: body.quota_regions, ..Declared::default() },
        _ => Declared::default(),
    }
}

/// `{"grace_seconds": N, "limits": [{"spend_total": USD}, …]}`, or nothing.
pub(crate) fn read_policy(text: &[u8]) -> Result<KeyPolicy, String> {
    #[derive(Deserialize)]
    struct Raw {
        grace_seconds: Option<u64>,
        #[serde(default)]
        allowed_models: Vec<String>,
        #[serde(default)]
        limits: Vec<HashMap<String, f64>>,
    }
    let raw: Raw = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let mut limits = Vec::new();
    for (name, usd) in raw.limits.into_iter().flatten() {
        let window = match name.as_str() {
            "spend_per_day" => Window::Day,
            "spend_per_week" => Window::Week,
            "spend_per_month" => Window::Month,
            "spend_total" => Window::Total,
            other => return Err(format!("no limit of these tests: `{other}`")),
        };
        limits.push(Limit::new(Scope::Key, Dimension::Spend(window), (usd * 1e6).round() as u64));
    }
    Ok(KeyPolicy { allowed_models: raw.allowed_models, grace: raw.grace_seconds.map(Duration::from_secs), limits, ..KeyPolicy::default() })
}

/// Makes a small file of a test's resources unreadable, as a failing disk does.
pub fn damage(path: &Path) {
    let mut bytes = std::fs::read(path).expect("a file of this test");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0xff;
    std::fs::write(path, bytes).expect("a file of this test");
}
