//! Each fault of the picture as a sentence. Pure.

use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::read::{FailingRequests, ProviderState, WaitingRequests, in_region};

use super::mesh::{Condition, Mesh, Provider, Region, Route};
use crate::ui::{self, format};

#[derive(Debug, Serialize)]
pub(super) struct Fault {
    #[serde(skip)]
    class: &'static str,
    pub(super) message: String,
}

pub(super) fn fault(class: &'static str, message: String) -> Fault {
    Fault { class, message }
}

/// Those of the gateway first. Few requests can fail before any state says so.
pub(super) fn of(mesh: &Mesh, of_gateway: Vec<String>, failing: &[FailingRequests], waiting: &WaitingRequests) -> Vec<Fault> {
    let of_gateway = of_gateway.into_iter().map(|message| fault("warn", message));
    let of_regions = mesh.regions.iter().flat_map(of_region);
    let of_clients = failing.iter().take(MOST_FAILING).map(|one| fault("bad", format!("{} {}", one.sentence, one.extent())));
    let of_clients = of_clients.chain(waiting.sentence().map(|sentence| fault("warn", sentence)));
    let of_providers = mesh.providers.iter().flat_map(|provider| of_provider(provider).chain(drain_of(provider)));
    of_gateway.chain(of_regions).chain(of_providers).chain(of_clients).collect()
}

fn of_region(region: &Region) -> Vec<Fault> {
    let name = &region.name;
    let mut faults: Vec<Fault> = region.egress_fault.iter().map(|message| fault("bad", message.clone())).collect();
    match region.condition {
        Condition::Withdrawn => faults.push(fault("bad", format!("{name} asks the load balancer to send its clients to another region."))),
        Condition::Drained => faults.push(fault("off", format!("The region {name} is drained."))),
        // Nothing is known of it but that.
        Condition::NoContact => return Vec::new(),
        Condition::Serving | Condition::Silent | Condition::Witness => {}
    }
    if !region.nodes.is_empty() && !region.nodes.iter().any(|node| node.responds) {
        faults.push(fault("none", format!("Without a control node, the states of providers are unknown{}.", in_region(name))));
    }
    faults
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
