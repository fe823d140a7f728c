//! Each fault of the picture as a sentence. Pure.

use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::read::{FailingRequests, ProviderState, WaitingRequests, in_region};

use super::mesh::{Condition, EdgeState, Mesh, Provider, Region, Route};
use crate::ui::{self, format};

#[derive(Debug, Serialize)]
pub(super) struct Fault {
    #[serde(skip)]
    class: &'static str,
    pub(super) message: String,
}

fn fault(class: &'static str, message: String) -> Fault {
    Fault { class, message }
}

/// Those of the gateway first. Few requests can fail before any state says so.
pub(super) fn of(mesh: &Mesh, failing: &[FailingRequests], waiting: &WaitingRequests) -> Vec<Fault> {
    let no_leader = of_cluster(mesh).map(|why| fault("bad", format!("{why}. Edges keep serving, but nothing can be changed.")));
    let cuts = mesh.links.iter().filter_map(|link| {
        let ([one, other], via) = (&link.regions, link.via.as_ref()?);
        Some(fault("warn", format!("The link between {one} and {other} is cut. Control traffic goes through {via}.")))
    });
    let of_regions = mesh.regions.iter().flat_map(of_region);
    let of_clients = failing.iter().take(MOST_FAILING).map(|one| fault("bad", format!("{} {}", one.sentence, one.extent())));
    let of_clients = of_clients.chain(waiting.sentence().map(|sentence| fault("warn", sentence)));
    let of_providers = mesh.providers.iter().flat_map(|provider| of_provider(provider).chain(drain_of(provider)));
    no_leader.into_iter().chain(of_regions).chain(cuts).chain(of_providers).chain(of_clients).collect()
}

/// A leader that has lost its quorum still calls itself the leader.
fn of_cluster(mesh: &Mesh) -> Option<String> {
    let voters = || mesh.regions.iter().flat_map(|region| &region.nodes).filter(|node| node.voter);
    match (voters().filter(|node| node.responds).count(), voters().count()) {
        (_, 0) => None,
        (heard, all) if 2 * heard <= all => Some(format!("This control node reaches only {heard} of {all} votes, which is no quorum")),
        _ => mesh.leader().is_none().then(|| "This control node reaches no leader".to_owned()),
    }
}

fn of_region(region: &Region) -> Vec<Fault> {
    let name = &region.name;
    let place = in_region(name);
    let whole = match region.condition {
        Condition::NoContact => {
            return vec![fault("bad", format!("No control node or edge of {name} responds. Its edges may still serve their clients."))];
        }
        Condition::Withdrawn => Some(fault("bad", format!("{name} asks the load balancer to send its clients to another region."))),
        Condition::Drained => Some(fault("off", format!("The region {name} is drained."))),
        Condition::Silent => Some(fault("bad", format!("No edge responds{place}."))),
        Condition::Serving | Condition::Witness => None,
    };
    let named = |names: Vec<&String>, what: &str| (!names.is_empty()).then(|| format!("{what}{place}: {}.", format::list(&names, 3)));
    let edges = |state| region.edges.iter().filter(|edge| edge.state == state).map(|edge| &edge.name).collect();
    let redis = region.redis.filter(|redis| redis.failing > 0);
    let parts = [
        region.egress_fault.clone(),
        named(region.nodes.iter().filter(|node| !node.responds).map(|node| &node.name).collect(), "Control nodes that do not respond"),
        (!region.nodes.is_empty() && !region.nodes.iter().any(|node| node.responds))
            .then(|| format!("Without a control node, the states of providers are unknown{place}.")),
        named(edges(EdgeState::Disconnected), "Edges that have disconnected without notice"),
        named(edges(EdgeState::RejectsConfiguration), "Edges that reject the newest configuration"),
        redis.map(|redis| format!("Redis fails for {} of {}{place}.", redis.failing, format::count(redis.edges as usize, "edge"))),
    ];
    parts.into_iter().flatten().map(|message| fault("bad", message)).chain(whole).collect()
}

/// One for each state. An unreachable provider is the fault of its region.
fn of_provider(provider: &Provider) -> impl Iterator<Item = Fault> {
    let states = [ProviderState::Down, ProviderState::Blocked, ProviderState::Throttled, ProviderState::Degraded];
    states.into_iter().filter_map(|state| {
        let routes: Vec<_> = provider.routes.iter().filter(|route| route.state == state).collect();
        let class = routes.first()?.words().0;
        let place = place_of(&routes);
        let part = if routes.iter().all(|route| route.affected < route.in_use) { "partly " } else { "" };
        Some(fault(class, format!("{} is {part}{}{place}.", provider.name, state.label())))
    })
}

fn drain_of(provider: &Provider) -> Option<Fault> {
    let routes: Vec<_> = provider.routes.iter().filter(|route| route.drained > 0).collect();
    let endpoints = format::count(routes.iter().map(|route| route.drained).max()?, "drained endpoint");
    Some(fault("off", format!("{} has {endpoints}{}.", provider.name, place_of(&routes))))
}

fn place_of(routes: &[&Route]) -> String {
    let regions: Vec<&String> = routes.iter().map(|route| &route.region).collect();
    if let [only] = regions[..] { in_region(only) } else { format!(" in {}", format::list(&regions, 5)) }
}

pub(super) fn list(faults: &[Fault]) -> Markup {
    html! {
        div.faults role="status" {
            @if faults.is_empty() { p { (ui::state("ok", "")) "No fault is known." } }
            @for fault in faults { p { (ui::state(fault.class, "")) (ui::message(&fault.message)) } }
        }
    }
}

const MOST_FAILING: usize = 5;
