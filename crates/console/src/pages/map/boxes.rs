//! The boxes of regions and providers, as rows of text that each lead to a page.

use maud::{Markup, html};
use tidegate_admin::read::{ProviderState, RedisUse, UNNAMED_REGION};

use super::mesh::{Condition, Edge, EdgeState, Node, Provider, Region, Route};
use crate::params::{Link, encode};
use crate::ui::{self, format};

pub(super) struct Links<'a> {
    /// Makes the link to a path of the console.
    pub(super) to: &'a dyn Fn(&str) -> Link,
    pub(super) here: Link,
}

impl Links<'_> {
    /// A part of the page Cluster.
    pub(super) fn cluster(&self, part: &str) -> String {
        format!("{}#{part}", (self.to)("/cluster"))
    }

    pub(super) fn provider(&self, provider: &Provider) -> String {
        (self.to)(&format!("/health/{}", encode(&provider.slug))).to_string()
    }
}

pub(super) struct MapBox {
    /// Its name, for tests and styles.
    pub(super) name: String,
    /// That of its worst state.
    pub(super) class: &'static str,
    /// The first is its heading. All have the same height.
    pub(super) rows: Vec<Markup>,
}

fn row(href: &str, title: &str, left: Markup, right: Markup) -> Markup {
    html! { a href=(href) title=(title) { span { (left) } span { (right) } } }
}

fn fault_row(href: &str, name: &str, what: &str) -> Markup {
    row(href, &format!("{name}: {what}"), html! { (ui::state("bad", name)) }, html! { span.loss { (what) } })
}

pub(super) fn of_region(region: &Region, links: &Links<'_>) -> MapBox {
    let (class, label) = match region.condition {
        Condition::Serving if region.egress_fault.is_some() => ("bad", "No egress"),
        Condition::Serving => ("ok", "Serving"),
        Condition::Withdrawn => ("bad", "Withdrawn"),
        Condition::Drained => ("off", "Drained"),
        Condition::Silent => ("bad", "Silent"),
        Condition::NoContact => ("warn", "No contact"),
        Condition::Witness => ("off", "No edges"),
    };
    let name = if region.name == UNNAMED_REGION { "Gateway" } else { &region.name };
    let mut rows = vec![row(&links.cluster("regions"), &format!("{name}: {label}"), html! { strong { (name) } }, ui::state(class, label))];
    rows.extend(edge_rows(&region.edges, links));
    rows.extend(region.redis.filter(|_| region.condition != Condition::NoContact).map(|redis| redis_row(redis, links)));
    rows.extend(node_rows(&region.nodes, links));
    let is_impaired = region.edges.iter().any(|edge| edge.state != EdgeState::Connected)
        || region.nodes.iter().any(|node| !node.responds)
        || region.redis.is_some_and(|redis| redis.failing > 0);
    MapBox { name: region.name.clone(), class: if class == "ok" && is_impaired { "warn" } else { class }, rows }
}

fn marks<'a>(classes: impl Iterator<Item = &'a str>) -> Markup {
    html! { span.marks aria-hidden="true" { @for class in classes.take(MOST_MARKS) { (ui::state(class, "")) } } }
}

fn edge_rows(edges: &[Edge], links: &Links<'_>) -> Vec<Markup> {
    let href = links.cluster("edges");
    let faulty: Vec<&Edge> = edges.iter().filter(|edge| edge.state != EdgeState::Connected).collect();
    let all = format::count(edges.len(), "edge");
    let text = if faulty.is_empty() { all } else { format!("{} of {all}", edges.len() - faulty.len()) };
    let classes = edges.iter().map(|edge| if edge.state == EdgeState::Connected { "ok" } else { "bad" });
    let summary = (!edges.is_empty()).then(|| row(&href, &text, html! { (text) }, marks(classes)));
    let what = |edge: &Edge| if edge.state == EdgeState::Disconnected { "disconnected" } else { "rejects changes" };
    summary.into_iter().chain(faulty.iter().take(MOST_NAMED).map(|edge| fault_row(&href, &edge.name, what(edge)))).collect()
}

fn redis_row(redis: RedisUse, links: &Links<'_>) -> Markup {
    let href = (links.to)("/budgets").to_string();
    match redis {
        RedisUse { edges: 0, .. } => row(&href, "Each edge counts limits in its own memory", html! { span.muted { "No Redis" } }, html! {}),
        RedisUse { failing: 0, .. } => row(&href, "Redis counts the region's limits", html! { "Redis" }, marks(["ok"].into_iter())),
        RedisUse { .. } => fault_row(&href, "Redis", "fails"),
    }
}

fn node_rows(nodes: &[Node], links: &Links<'_>) -> Vec<Markup> {
    let href = links.cluster("nodes");
    let votes = format::count(nodes.iter().filter(|node| node.voter).count(), "vote");
    let leader = nodes.iter().find(|node| node.leader && node.responds);
    let mut title = format!("{}, {votes}", format::count(nodes.len(), "control node"));
    title.extend(leader.map(|leader| format!(". {} is the leader", leader.name)));
    let class = |node: &Node| match node {
        Node { responds: false, .. } => "bad",
        Node { voter: true, .. } => "ok",
        Node { .. } => "off",
    };
    let text = html! { (votes) @if leader.is_some() { " " span.tag.leader { "Leader" } } };
    let summary = (!nodes.is_empty()).then(|| row(&href, &title, text, marks(nodes.iter().map(class))));
    let silent = nodes.iter().filter(|node| !node.responds).take(MOST_NAMED);
    summary.into_iter().chain(silent.map(|node| fault_row(&href, &node.name, "no response"))).collect()
}

/// After its heading, it has one row for each of `routes`.
pub(super) fn of_provider(provider: &Provider, routes: &[&Route], links: &Links<'_>) -> MapBox {
    let href = links.provider(provider);
    let total = if provider.routes.is_empty() { "No traffic".to_owned() } else { rate(provider.per_second()) };
    let title = format!("{}: {total} from all regions", provider.name);
    let heading = row(&href, &title, html! { strong { (provider.name) } }, html! { span.muted { (total) } });
    let route_row = |route: &&Route| {
        let (class, label) = route.words();
        let region = if route.region == UNNAMED_REGION { "" } else { &route.region };
        let is_serving = matches!(class, "ok" | "none");
        row(
            &href,
            &describe(provider, route),
            ui::state(class, region),
            html! { @if is_serving { (figures(route)) } @else { strong class=(class) { (label) } } },
        )
    };
    let worst = provider.routes.iter().filter(|route| route.is_fault_of_provider()).min_by_key(|route| route.state);
    let rows = [heading].into_iter().chain(routes.iter().map(route_row)).collect();
    MapBox { name: provider.slug.clone(), class: worst.map_or("ok", |route| route.words().0), rows }
}

pub(super) fn of_folded(providers: &[&Provider], links: &Links<'_>) -> MapBox {
    let href = links.here.clone().with("providers", "all").to_string();
    let total = rate(providers.iter().map(|provider| provider.per_second()).sum());
    let rows = vec![row(&href, "Show all providers", html! { span.more { (providers.len()) " more" } }, html! { span.muted { (total) } })];
    MapBox { name: String::new(), class: "ok", rows }
}

pub(super) fn describe(provider: &Provider, route: &Route) -> String {
    format!("{} to {}: {}, {}", route.region, provider.name, route.words().1, figures(route))
}

fn figures(route: &Route) -> String {
    let unknown = (route.state == ProviderState::Unknown).then(|| " · unknown".to_owned());
    let latency = unknown.or_else(|| route.first_token_p50_ms.map(|millis| format!(" · {}", format::latency(millis))));
    format!("{}{}", rate(route.per_second), latency.unwrap_or_default())
}

fn rate(per_second: f64) -> String {
    if per_second < 100.0 { format!("{:.1}/s", per_second.abs()) } else { format!("{}/s", format::compact(per_second)) }
}

const MOST_MARKS: usize = 12;
/// Faulty processes of one kind that get a row of their own.
const MOST_NAMED: usize = 2;
