//! The mesh as this node knows it. Pure.

use std::collections::BTreeSet;

use serde::Serialize;
use tidegate_admin::api::{EdgeList, RegionLink};
use tidegate_admin::read::{FailureList, ProviderState, RedisUse, RegionRow, RegionState, fault_sentence};
use tidegate_routing::ObservedState;

use crate::catalog::{Catalog, Offer};
use crate::control_plane::ControlPlane;
use crate::pages::matrix::{self, Present};
use crate::reader::Survey;

#[derive(Debug, Serialize)]
pub(super) struct Mesh {
    /// By name.
    pub(super) regions: Vec<Region>,
    pub(super) links: Vec<RegionLink>,
    /// By slug.
    pub(super) providers: Vec<Provider>,
}

#[derive(Debug, Serialize)]
pub(super) struct Region {
    pub(super) name: String,
    pub(super) condition: Condition,
    /// Why it does not reach its providers.
    pub(super) egress_fault: Option<String>,
    /// Empty on one server and on a standalone edge, as are `nodes`.
    pub(super) edges: Vec<Edge>,
    /// Null while none of its edges says.
    pub(super) redis: Option<RedisUse>,
    pub(super) nodes: Vec<Node>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Condition {
    Serving,
    Withdrawn,
    Drained,
    /// It has had edges, and none responds.
    Silent,
    /// None of its processes responds. It may still serve its clients.
    NoContact,
    /// It has only control nodes.
    Witness,
}

#[derive(Debug, Serialize)]
pub(super) struct Edge {
    pub(super) name: String,
    pub(super) state: EdgeState,
}

/// The worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum EdgeState {
    Disconnected,
    RejectsConfiguration,
    Connected,
}

#[derive(Debug, Serialize)]
pub(super) struct Node {
    pub(super) name: String,
    pub(super) voter: bool,
    pub(super) leader: bool,
    pub(super) responds: bool,
}

#[derive(Debug, Serialize)]
pub(super) struct Provider {
    pub(super) slug: String,
    pub(super) name: String,
    /// From the regions that know anything of it.
    pub(super) routes: Vec<Route>,
}

/// The traffic from a region to a provider.
#[derive(Debug, Serialize)]
pub(super) struct Route {
    pub(super) region: String,
    /// The worst of the endpoints.
    pub(super) state: ProviderState,
    /// The endpoints in that state, and those that are neither unknown nor drained.
    pub(super) affected: usize,
    pub(super) in_use: usize,
    /// The endpoints that an override has taken out.
    pub(super) drained: usize,
    /// Attempts that have ended in the last ten seconds.
    pub(super) per_second: f64,
    /// The median of the endpoints' medians.
    pub(super) first_token_p50_ms: Option<f64>,
}

impl Mesh {
    /// `plane` is absent on one server and on a standalone edge.
    pub(super) fn of(catalog: &Catalog, survey: &Survey, with_edges: &[RegionRow], plane: Option<&ControlPlane>) -> Self {
        let mut names: BTreeSet<&String> = with_edges.iter().map(|row| &row.region).collect();
        if let Some(plane) = plane {
            names.extend(plane.cluster.members.iter().map(|member| &member.region));
            names.extend(plane.edges.edges.iter().map(|edge| &edge.region));
        }
        let region = |name: &String| Region::of(name, with_edges.iter().find(|row| row.region == *name), survey, plane);
        let regions: Vec<Region> = names.into_iter().map(region).collect();

        let present = Present::of(&survey.health).with(&survey.recent);
        let heard = || regions.iter().filter(|region| region.has_edges_that_respond());
        let provider = |(slug, offers): (&str, Vec<Offer<'_>>)| Provider {
            slug: slug.to_owned(),
            name: offers[0].provider_name.to_owned(),
            routes: heard().filter_map(|region| Route::of(&offers, &region.name, &present, &survey.recent)).collect(),
        };
        let providers = matrix::by_provider(catalog).into_iter().map(provider).collect();
        Self { links: plane.map(|plane| plane.cluster.links.clone()).unwrap_or_default(), regions, providers }
    }

    pub(super) fn region(&self, name: &str) -> Option<&Region> {
        self.regions.iter().find(|region| region.name == name)
    }

    /// With its region.
    pub(super) fn leader(&self) -> Option<(&Region, &Node)> {
        self.regions.iter().find_map(|region| Some((region, region.nodes.iter().find(|node| node.leader && node.responds)?)))
    }
}

impl Region {
    fn of(name: &str, row: Option<&RegionRow>, survey: &Survey, plane: Option<&ControlPlane>) -> Self {
        let members = plane.iter().flat_map(|plane| &plane.cluster.members).filter(|member| member.region == name);
        let mut nodes: Vec<Node> = members
            .map(|member| Node {
                name: member.name.clone(),
                voter: member.voter,
                leader: member.leader,
                responds: member.responds != Some(false),
            })
            .collect();
        nodes.sort_by(|a, b| a.name.cmp(&b.name));
        let edges = plane.map(|plane| edges_in(name, &plane.edges)).unwrap_or_default();
        let has_connected_edge = edges.iter().any(|edge| edge.state != EdgeState::Disconnected);
        let condition = match row.map(|row| row.state) {
            _ if plane.is_some_and(|plane| plane.cluster.regions_without_contact.iter().any(|region| region == name)) => {
                Condition::NoContact
            }
            Some(RegionState::Drained) => Condition::Drained,
            Some(RegionState::Withdrawn) => Condition::Withdrawn,
            _ if has_connected_edge => Condition::Serving,
            None if edges.is_empty() => Condition::Witness,
            Some(RegionState::Serving) if edges.is_empty() => Condition::Serving,
            None | Some(RegionState::Serving | RegionState::Silent) => Condition::Silent,
        };
        Self {
            name: name.to_owned(),
            condition,
            egress_fault: row.and_then(|row| row.fault.as_ref()).map(|fault| format!("{} {}", fault_sentence(fault, name), fault.evidence)),
            edges,
            redis: survey.recent.redis_by_region.get(name).copied(),
            nodes,
        }
    }

    fn has_edges_that_respond(&self) -> bool {
        matches!(self.condition, Condition::Serving | Condition::Withdrawn | Condition::Drained)
    }
}

fn edges_in(region: &str, list: &EdgeList) -> Vec<Edge> {
    let connected = |edge: &tidegate_admin::api::Edge| match edge.rejected {
        Some(_) => EdgeState::RejectsConfiguration,
        None => EdgeState::Connected,
    };
    let all = list.edges.iter().map(|edge| (edge, connected(edge))).chain(list.lost.iter().map(|edge| (edge, EdgeState::Disconnected)));
    let mut edges: Vec<Edge> =
        all.filter(|(edge, _)| edge.region == region).map(|(edge, state)| Edge { name: edge.name.clone(), state }).collect();
    edges.sort_by(|a, b| (a.state, &a.name).cmp(&(b.state, &b.name)));
    edges
}

impl Provider {
    pub(super) fn per_second(&self) -> f64 {
        self.routes.iter().map(|route| route.per_second).sum()
    }
}

impl Route {
    fn of(offers: &[Offer<'_>], region: &str, present: &Present<'_>, recent: &FailureList) -> Option<Self> {
        let attempts = recent.attempts.get(region).and_then(|of_region| of_region.get(offers[0].provider)).copied().unwrap_or(0);
        let (state, affected, in_use) = present.worst(offers, region);
        let rows =
            offers.iter().filter_map(|offer| present.row(&offer.endpoint.name, region)).filter(|row| row.state != ObservedState::Unknown);
        let route = Self {
            region: region.to_owned(),
            state,
            affected,
            in_use,
            drained: offers.iter().filter(|offer| present.is_taken_out(**offer, region)).count(),
            per_second: attempts as f64 / FailureList::ATTEMPT_SECONDS as f64,
            first_token_p50_ms: matrix::median(rows.filter_map(|row| row.first_token_p50_ms)),
        };
        (state.is_in_use() || route.drained > 0 || route.per_second > 0.0).then_some(route)
    }

    pub(super) fn is_faulty(&self) -> bool {
        self.state < ProviderState::Up
    }

    /// One that is unreachable is the fault of the region.
    pub(super) fn is_fault_of_provider(&self) -> bool {
        self.is_faulty() && self.state != ProviderState::Unreachable
    }

    /// The class and the label of its state.
    pub(super) fn words(&self) -> (&'static str, String) {
        let (class, label) = matrix::words(self.state);
        match self.state {
            ProviderState::Unknown => (class, "Unknown".to_owned()),
            _ if self.is_faulty() && self.affected < self.in_use => {
                (class, format!("{} of {} {}", self.affected, self.in_use, label.to_lowercase()))
            }
            _ => (class, label.to_owned()),
        }
    }
}
