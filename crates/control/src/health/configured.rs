//! Reads from the replicated state which endpoints a region has, and which of them are drained there.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use prost::Message;
use serde::Deserialize;
use tidegate_health::region::{ConfiguredEndpoint, ConfiguredFleet};
use tidegate_proto::Kind;
use tidegate_proto::v1::{Override, OverrideAction, Resource, ResourceId};
use tidegate_routing::domain_id;
use tidegate_spec::replicated::routing_settings;

use crate::log::state::State;
use crate::sync::discovered::Discovered;

/// The configured and the `discovered` endpoints, with the overrides of a region.
fn configured_fleet(state: &State, discovered: &[Resource], region: &str) -> ConfiguredFleet {
    let forced = overrides(state);
    let mut fleet: ConfiguredFleet = endpoints(state, &forced, discovered, region).into_iter().map(|(endpoint, _)| endpoint).collect();
    fleet.drained_regions = forced.iter().filter_map(Override::drained_region).map(str::to_owned).collect();
    let settings = state.newest().of_kind(Kind::Routing).find_map(|(_, resource)| routing_settings(&resource.body));
    fleet.settings = Arc::new(settings.unwrap_or_default());
    fleet
}

/// The models that a drain of a provider or an endpoint leaves with only drained endpoints in a region.
pub(crate) fn without_provider(state: &State, discovered: &[Resource], region: &str, target: &ResourceId) -> BTreeSet<String> {
    let all = endpoints(state, &overrides(state), discovered, region);
    let (own, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|(endpoint, _)| is_meant(target, &endpoint.name, &endpoint.provider));
    let served: BTreeSet<_> = others.into_iter().filter(|(endpoint, _)| !endpoint.drained).map(|(_, model)| model).collect();
    own.into_iter().map(|(_, model)| model).filter(|model| !served.contains(model)).collect()
}

fn overrides(state: &State) -> Vec<Override> {
    state.newest().of_kind(Kind::Override).filter_map(|(_, resource)| Override::decode(resource.body.clone()).ok()).collect()
}

fn is_meant(target: &ResourceId, endpoint: &str, provider: &str) -> bool {
    (target.kind == Kind::Provider.as_str() && target.name == provider)
        || (target.kind == Kind::Endpoint.as_str() && target.name == endpoint)
}

/// The endpoints of a region, each with its model.
fn endpoints(state: &State, forced: &[Override], discovered: &[Resource], region: &str) -> Vec<(ConfiguredEndpoint, String)> {
    let here = || forced.iter().filter(|forced| forced.region.is_empty() || forced.region == region);
    let is_unreachable = |body: &[u8]| {
        let Reach { reachable_from } = serde_json::from_slice(body).unwrap_or_default();
        !reachable_from.is_empty() && !reachable_from.iter().any(|one| one == region)
    };
    let providers = state.newest().of_kind(Kind::Provider);
    let unreachable: Vec<&str> = providers.filter(|(_, resource)| is_unreachable(&resource.body)).map(|(id, _)| id.name()).collect();
    let configured = state.newest().of_kind(Kind::Endpoint).map(|(id, resource)| (id.name(), &resource.body));
    let discovered = discovered.iter().filter_map(|resource| Some((resource.id.as_ref()?, &resource.body)));
    let discovered = discovered.filter(|(id, _)| id.kind == Kind::Endpoint.as_str()).map(|(id, body)| (id.name.as_str(), body));
    let endpoints = configured.chain(discovered).filter_map(|(name, body)| {
        // An endpoint whose body cannot be read is shown by its name only: edges reject it.
        let body: Body = serde_json::from_slice(body).unwrap_or_default();
        let is_forced = |action| {
            let mut targets = here().filter(|forced| forced.action() == action).filter_map(|forced| forced.target.as_ref());
            targets.any(|target| is_meant(target, name, &body.provider))
        };
        let drained = body.drained || is_forced(OverrideAction::Drain);
        let domain = domain_id(&body.provider, body.region.as_deref());
        let is_there = !is_forced(OverrideAction::Disable) && !unreachable.contains(&body.provider.as_str());
        is_there.then(|| (ConfiguredEndpoint { name: name.to_owned(), provider: body.provider, domain, drained }, body.model))
    });
    endpoints.collect()
}

/// What matters here of an endpoint's section of the file.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Body {
    provider: String,
    model: String,
    region: Option<String>,
    drained: bool,
}

/// The same of a provider's.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Reach {
    reachable_from: Vec<String>,
}

/// The configured endpoints, read anew when it has changed.
pub(super) struct Known {
    discovered: Discovered,
    last: Mutex<Option<(Version, Arc<ConfiguredFleet>)>>,
}

/// The revision of the state, and the version of what was discovered.
type Version = (u64, u64);

impl Known {
    pub(super) fn new(discovered: Discovered) -> Self {
        Self { discovered, last: Mutex::default() }
    }

    pub(super) fn get(&self, state: &State, region: &str) -> Arc<ConfiguredFleet> {
        let mut last = self.last.lock();
        let version = (state.revision(), self.discovered.version());
        match &*last {
            Some((known, configured)) if *known == version => Arc::clone(configured),
            Some(_) | None => {
                let configured = Arc::new(configured_fleet(state, &self.discovered.resources(state), region));
                *last = Some((version, Arc::clone(&configured)));
                configured
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tidegate_proto::v1::{Change, Command, PutOverride, Resource, ResourceId, command};
    use tidegate_routing::EndpointId;

    use super::*;

    fn id(kind: Kind, name: &str) -> ResourceId {
        ResourceId { kind: kind.to_string(), name: name.to_owned() }
    }

    #[test]
    fn what_operators_took_out_is_drained_where_they_did() {
        let mut state = State::default();
        let endpoint =
            |name: &str, body: &str| Resource { id: Some(id(Kind::Endpoint, name)), body: body.as_bytes().to_vec().into(), revision: 0 };
        let provider = Resource { id: Some(id(Kind::Provider, "acme")), body: "{}".into(), revision: 0 };
        let upserts = vec![
            provider,
            endpoint("a", r#"{"provider":"acme","model":"m","drained":true}"#),
            endpoint("b", r#"{"provider":"acme","model":"m"}"#),
            endpoint("c", r#"{"provider":"other","model":"m"}"#),
        ];
        let mut index = 0;
        let mut apply = |body| {
            index += 1;
            let reply = state.apply(index, 1, &Command { actor: "ann".into(), body: Some(body), ..Command::default() });
            assert!(matches!(reply.outcome, Some(tidegate_proto::v1::reply::Outcome::Applied(_))), "{reply:?}");
            ["eu", "us"].map(|region| {
                let configured = configured_fleet(&state, &[], region);
                ["a", "b", "c"].map(|name| configured.get(EndpointId::of(name)).map(|endpoint| endpoint.drained))
            })
        };
        let [eu, us] = apply(command::Body::Change(Change { upserts, immediate: true, ..Change::default() }));
        assert_eq!((eu, us), ([Some(true), Some(false), Some(false)], [Some(true), Some(false), Some(false)]));
        let force = |action: OverrideAction, target, region: &str| {
            let value = Override { target: Some(target), action: action.into(), region: region.to_owned(), ..Override::default() };
            command::Body::PutOverride(PutOverride { value: Some(value) })
        };
        let [eu, us] = apply(force(OverrideAction::Drain, id(Kind::Provider, "acme"), "eu"));
        assert_eq!((eu, us), ([Some(true), Some(true), Some(false)], [Some(true), Some(false), Some(false)]));
        let [eu, us] = apply(force(OverrideAction::Disable, id(Kind::Endpoint, "c"), ""));
        assert_eq!((eu[2], us[2]), (None, None));
        let provider = Resource { id: Some(id(Kind::Provider, "acme")), body: r#"{"reachable_from":["eu"]}"#.into(), revision: 0 };
        let [eu, us] = apply(command::Body::Change(Change { upserts: vec![provider], immediate: true, ..Change::default() }));
        assert_eq!((eu[1], us[1]), (Some(true), None));
    }
}
