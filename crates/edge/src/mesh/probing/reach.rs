//! Checks whether the providers' hosts can be reached from this edge. That costs nothing, and tells a fault of our network from theirs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tidegate_proto::v1::{FailedHop, HostCheck};
use tidegate_routing::Timestamp;
use tidegate_runtime::{Shutdown, Tasks};

use crate::active_config::state::{Provider, RoutingState};
use crate::net::upstream::{Checked, check};
use crate::shared::Shared;

/// Checks while an endpoint is in trouble, and in a mesh of regions also without that.
pub(crate) async fn run(shared: Arc<Shared>, stop: Shutdown) {
    let mut rounds = Rounds::default();
    loop {
        // A round that is dropped has changed nothing.
        tokio::select! {
            biased;
            () = stop.requested() => return,
            () = async {
                shared.clock.tick(LOOK_EVERY).await;
                rounds.look(&shared).await;
            } => {}
        }
    }
}

#[derive(Default)]
struct Rounds {
    tasks: Tasks,
    /// When the last one began, and the providers that were in trouble then.
    last: Option<(Timestamp, BTreeSet<String>)>,
    has_failed: bool,
}

impl Rounds {
    async fn look(&mut self, shared: &Shared) {
        let state = shared.state.load_full();
        let now = Timestamp(shared.clock.micros());
        let (region, edges) = shared.health.region.reach(now).unwrap_or_default();
        let troubled = shared.uptime().troubled_providers(state.routing());
        // An edge that reaches nothing goes on until that has changed.
        if !state.snapshot.settings().probe_hosts || (troubled.is_empty() && !region.has_peers && !region.urgent && !self.has_failed) {
            if self.last.take().is_some() {
                self.has_failed = false;
                shared.health.uptime.set_checks(Vec::new());
            }
            return;
        }
        // Unless it is urgent, the region as a whole keeps the pace.
        let interval = if region.urgent || self.has_failed { INTERVAL } else { INTERVAL * edges.max(1) };
        if self.last.as_ref().is_some_and(|(began, known)| now.since(*began) < interval && troubled.is_subset(known)) {
            return;
        }
        let at = shared.clock.unix_seconds();
        let providers = chosen(&state, &troubled);
        let results = join_all(providers.iter().map(|provider| check(&provider.origin, &self.tasks))).await;
        let checks = providers.iter().zip(results).filter_map(|(provider, checked)| {
            let failed = match checked {
                Checked::Reached => FailedHop::None,
                Checked::Unreached => FailedHop::Host,
                Checked::ProxyFailed => FailedHop::Proxy,
                Checked::ResolverFailed => FailedHop::Resolver,
                Checked::Untried => return None,
            };
            Some(HostCheck { provider: provider.info.slug.clone(), vendor: vendor_of(provider, &providers), at, failed: failed.into() })
        });
        let checks: Vec<HostCheck> = checks.collect();
        (self.last, self.has_failed) = (Some((now, troubled)), HostCheck::all_failed(&checks));
        shared.health.uptime.set_checks(checks);
    }
}

/// The first few, which all regions choose alike, and those in trouble. Own servers and services say nothing about the way to vendors.
fn chosen<'a>(state: &'a RoutingState, troubled: &BTreeSet<String>) -> Vec<&'a Provider> {
    let is_vendor = |provider: &&Provider| provider.server.is_none() && !state.services.contains_key(&*provider.info.slug);
    let in_use = state.targets().iter().zip(state.snapshot.endpoints());
    let in_use = in_use.filter(|(target, endpoint)| !endpoint.drained || troubled.contains(&target.provider.info.slug));
    let mut all: Vec<&Provider> = in_use.map(|(target, _)| &*target.provider).filter(is_vendor).collect();
    all.sort_by(|a, b| a.info.slug.cmp(&b.info.slug));
    all.dedup_by_key(|provider| &provider.info.slug);
    let wanted = all.into_iter().enumerate().filter(|(at, provider)| *at < USUAL || troubled.contains(&provider.info.slug));
    wanted.map(|(_, provider)| provider).take(MOST).collect()
}

/// Providers are related if they have the same address, or inherit from the same company's services, such as `azure` and `azure-foundry`.
fn vendor_of(provider: &Provider, all: &[&Provider]) -> String {
    let has_its_address = |other: &&&Provider| (&other.origin.host, other.origin.port) == (&provider.origin.host, provider.origin.port);
    let first = all.iter().find(has_its_address).map_or(&provider.info, |first| &first.info);
    first.inherits.as_deref().and_then(|built_in| built_in.split('-').next()).unwrap_or(&first.slug).to_owned()
}

const LOOK_EVERY: Duration = Duration::from_millis(500);
const INTERVAL: Duration = Duration::from_secs(3);
const USUAL: usize = 8;
const MOST: usize = 40;
