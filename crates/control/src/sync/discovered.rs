//! The models that edges have discovered at inference servers, as one control node knows them. They are not replicated: each node asks one edge
//! of each region.
//!
//! They take the form of resources, so that health, the admin API and the console treat them like configured models.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value, json};
use tidegate_admin::read::{DiscoveredEndpoint, EdgeQuery};
use tidegate_proto::Kind;
use tidegate_proto::v1::{QueryEdgesRequest, Resource, ResourceId};
use tidegate_runtime::Shutdown;

use crate::log::published::Published;
use crate::log::state::State;
use crate::sync::edges::Edges;

/// Clones share everything.
#[derive(Debug, Clone, Default)]
pub struct Discovered(Arc<Mutex<Reports>>);

#[derive(Debug, Default)]
struct Reports {
    /// The last report of each region. It stays while the region's edges are away, as their own lists do while a server is.
    by_region: BTreeMap<String, Vec<DiscoveredEndpoint>>,
    version: u64,
}

impl Discovered {
    /// Changes when a region reports something else.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.0.lock().version
    }

    /// The endpoints and models that discovery adds to `state`. What `state` configures wins.
    #[must_use]
    pub fn resources(&self, state: &State) -> Vec<Resource> {
        let reported: Vec<DiscoveredEndpoint> = self.0.lock().by_region.values().flatten().cloned().collect();
        if reported.is_empty() {
            return Vec::new();
        }
        let servers = servers(state);
        let aliases = aliases(state);
        let mut resources = Vec::new();
        let mut added = HashSet::new();
        for found in &reported {
            let Some(server) = servers.get(found.provider.as_str()).filter(|_| !aliases.contains(&found.model)) else { continue };
            let mut add = |kind: Kind, name: &str, body: Value| {
                if state.get(kind, name).is_none() && added.insert((kind.as_str(), name.to_owned())) {
                    let id = Some(ResourceId { kind: kind.to_string(), name: name.to_owned() });
                    resources.push(Resource { id, body: body.to_string().into(), revision: 0 });
                }
            };
            add(Kind::Model, &found.model, json!({ "output_modalities": found.output_modalities }));
            add(Kind::Endpoint, &found.name, endpoint(found, server));
        }
        resources
    }

    /// Asks edges while a provider has a `server` section. Ends with `stop`.
    pub(crate) async fn follow(self, edges: Edges, published: Published, stop: Shutdown) {
        let request = QueryEdgesRequest {
            json: serde_json::to_vec(&EdgeQuery::Discovered).unwrap_or_default().into(),
            one_per_region: true,
            extra_seconds: 0,
        };
        let follow = async {
            let mut revision = 0;
            let mut has_servers = false;
            loop {
                tokio::time::sleep(ASK_EVERY).await;
                let state = published.load();
                if state.revision() != revision {
                    revision = state.revision();
                    has_servers = !servers(&state).is_empty();
                }
                drop(state);
                let results = if has_servers { edges.query(request.clone()).await.0 } else { Vec::new() };
                for result in results {
                    if let Ok(Ok(found)) = serde_json::from_slice::<Result<Vec<DiscoveredEndpoint>, String>>(&result.json) {
                        self.report(result.region, found);
                    }
                }
            }
        };
        // Dropping `follow` loses at most one round of queries.
        tokio::select! {
            () = stop.requested() => {}
            () = follow => {}
        }
    }

    fn report(&self, region: String, mut found: Vec<DiscoveredEndpoint>) {
        found.truncate(MOST_ENDPOINTS);
        let mut reports = self.0.lock();
        if reports.by_region.get(&region) != Some(&found) {
            reports.by_region.insert(region, found);
            reports.version += 1;
        }
    }
}

/// The `server` section of each provider that has one.
fn servers(state: &State) -> BTreeMap<&str, Value> {
    let sections = state.newest().of_kind(Kind::Provider).map(|(id, resource)| (id.name(), field(resource, "server")));
    sections.filter(|(_, server)| server.is_object()).collect()
}

fn aliases(state: &State) -> HashSet<String> {
    let lists = state.newest().of_kind(Kind::Model).map(|(_, resource)| field(resource, "aliases"));
    let names = state.newest().of_kind(Kind::Name).map(|(id, _)| id.name().to_owned());
    lists.flat_map(|list| serde_json::from_value::<Vec<String>>(list).unwrap_or_default()).chain(names).collect()
}

fn field(resource: &Resource, name: &str) -> Value {
    serde_json::from_slice::<Value>(&resource.body).ok().and_then(|mut body| body.get_mut(name).map(Value::take)).unwrap_or_default()
}

/// An entry of `endpoints`, with what edges assume of a discovered one.
fn endpoint(found: &DiscoveredEndpoint, server: &Value) -> Value {
    let mut body = json!({
        "name": found.name,
        "provider": found.provider,
        "model": found.model,
        "upstream_model": found.upstream_model,
        "context_length": found.context_length,
        "prices": { "prompt": 0, "completion": 0 },
        "provisioned": true,
        "data_policy": { "trains": false, "retains": false },
    });
    for name in ["prices", "region"].into_iter().filter(|name| !server[name].is_null()) {
        body[name] = server[name].clone();
    }
    body
}

const ASK_EVERY: Duration = Duration::from_secs(2);
/// Of one region.
const MOST_ENDPOINTS: usize = 2_000;
