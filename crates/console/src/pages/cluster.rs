//! Regions, control nodes, edges and rollouts.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use serde::Serialize;
use serde_json::Value;
use tidegate_admin::api::requests::OnlyReason;
use tidegate_admin::api::{Edge, LinkStatus, RegionLink, RolloutList, RolloutView, Stage};
use tidegate_admin::{Result, Role};

use super::{failures, gateway_faults, regions};
use crate::access::Right;
use crate::context::{Context, Page};
use crate::control_plane::ControlPlane;
use crate::params::{Link, encode};
use crate::ui::{self, Paging, format};

#[derive(Serialize)]
struct Cluster {
    #[serde(flatten)]
    plane: ControlPlane,
    rollouts: RolloutList,
    problems: Vec<String>,
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let Some(plane) = cx.data.control_plane().await? else {
        let advice = "It has no control plane. `tidegate status` checks it, and `tidegate dev mesh` shows this page with a cluster.";
        let body = html! { section.card { (ui::empty("This is a standalone edge", advice)) } };
        return cx.respond(&Value::Null, None, || Page { title: "Cluster".into(), body, ..Page::default() });
    };
    let recent = cx.recent().await;
    let health = cx.data.health()?;
    let regions = regions::all(&health, &cx.regions, &recent);
    let mut problems = gateway_faults::all(Some(&plane), &regions, &recent);
    problems.extend(failures::of_processes(cx, &recent));
    let rollouts = cx.read(Link::new("/rollouts".to_owned())).await?;
    let whole = Cluster { plane: Arc::unwrap_or_clone(plane), rollouts, problems };
    let Cluster { plane: data, rollouts, problems } = &whole;
    if cx.is_one_server() {
        return cx.respond(&whole, None, || server(data, problems));
    }
    let mut edges: Vec<(&Edge, bool)> = data.edges.lost.iter().map(|edge| (edge, true)).collect();
    edges.extend(data.edges.edges.iter().map(|edge| (edge, false)));
    edges.sort_by_key(|(edge, is_lost)| (!is_lost && edge.rejected.is_none(), &edge.region));
    let paging = Paging::new(cx.query.number("page")?, 100, edges.len());
    let members = &data.cluster.members;
    // Without a quorum, Raft still names the last leader.
    let leader = members.iter().find(|member| member.leader && member.responds != Some(false)).map_or("None", |member| &member.name);
    let regions_of_edges: BTreeSet<&str> = data.edges.edges.iter().map(|edge| &*edge.region).collect();
    let voters = format::count(data.cluster.voters(), "voter");
    cx.respond(&whole, None, || Page {
        title: "Cluster".into(),
        note: data.status.raft.cluster_id.clone(),
        body: html! {
            div.stack #live data-live {
                @for problem in problems { p.notice.warn { (ui::message(problem)) } }
                (regions::drains(cx, &health))
                div.tiles {
                    (ui::tile("Leader", leader, &format!("of {voters}, in term {}", data.status.raft.term), &[]))
                    @if let Some(left) = data.cluster.may_fail() {
                        (ui::tile("May still fail", format::count(left.nodes, "node"), &format!("or {}", format::count(left.regions, "region")), &[]))
                    }
                    (ui::tile("Edges", data.edges.edges.len(), &format!("in {}", format::count(regions_of_edges.len(), "region")), &[]))
                    (ui::tile("Revision", data.status.revision.to_string(), &format!("{} resources", data.status.resources), &[]))
                }
                @if regions.len() > 1 { div #regions { (ui::card("Regions", "", regions::table(&regions, &recent))) } }
                div #nodes { (ui::card("Control nodes", "Only the leader knows how far each node lags.", member_table(data))) }
                @if !data.cluster.links.is_empty() { div #links { (ui::card("Links between regions", "", link_table(&data.cluster.links))) } }
                div #edges { (ui::card("Edges", "", html! { (edge_table(cx, paging.of(&edges), data)) (paging.links(&cx.here())) })) }
                (ui::card("Rollouts", "", rollout_table(cx, &rollouts.rollouts)))
            }
            @if regions.len() > 1 && cx.may(Right::Operate) { (regions::drain_form(cx, &regions)) }
            @if cx.may(Right::Operate) && let Some(running) = rollouts.running {
                @let form = ui::change_form(&cx.link(&format!("/rollouts/{running}/revert")), html! {}, html! { button.danger { "Revert" } });
                (ui::card(&format!("Revert the rollout of revision {running}"), "", form))
            }
        },
        command: "tidegate control status; tidegate edges".into(),
        ..Page::default()
    })
}

/// The page of `tidegate serve`, which is its own cluster.
fn server(data: &ControlPlane, problems: &[String]) -> Page {
    let rejections = data.edges.rejecting().map(|(_, rejection)| &rejection.reason);
    let version = data.cluster.members.first().map_or("", |member| member.build.as_deref().unwrap_or_default());
    let body = html! {
        @for problem in problems { p.notice.warn { (ui::message(problem)) } }
        @for reason in rejections { p.notice.warn { "The newest configuration is rejected: " (ui::message(reason)) } }
        div.tiles {
            (ui::tile("Version", version, "", &[]))
            (ui::tile("Revision", data.status.revision.to_string(), &format!("{} resources", data.status.resources), &[]))
        }
    };
    Page { title: "Server".into(), body, command: "tidegate status".into(), ..Page::default() }
}

pub(crate) async fn revert(cx: &Context<'_>) -> Result<Response> {
    cx.change(Role::Operator, Method::POST, &format!("/rollouts/{}/revert", encode(&cx.name)), OnlyReason::default()).await?;
    Ok(cx.redirect(&cx.link("/cluster")))
}

fn member_table(data: &ControlPlane) -> Markup {
    let rows = html! {
        (ui::head(&["Name", "Region", "State", "Address", "Version", "#Lag, entries"]))
        tbody {
            @for member in &data.cluster.members {
                @let role = if member.leader { "Leader" } else if member.voter { "Follower" } else { "Learner" };
                tr {
                    th { (member.name) @if member.id == data.status.raft.node_id { " " span.tag { "this node" } } }
                    td { (member.region) }
                    td { @if member.responds == Some(false) { (ui::state("bad", "No response")) } @else { (ui::state("ok", role)) } }
                    td.muted { (member.address) }
                    td { (member.build.as_deref().unwrap_or_default()) }
                    td.num { (format::or_dash(member.lag, format::grouped)) }
                }
            }
        }
    };
    ui::table("Members of the cluster", rows)
}

fn link_table(links: &[RegionLink]) -> Markup {
    let rows = html! {
        (ui::head(&["Regions", "State", "#Round trip"]))
        tbody {
            @for link in links {
                tr {
                    th { (link.name()) }
                    td { (ui::state(link_class(link), link.state.as_str())) @if let Some(via) = &link.via { small { "Control traffic goes through " (via) "." } } }
                    td.num { (format::or_dash(link.round_trip_ms, format::latency)) }
                }
            }
        }
    };
    ui::table("Links between regions", rows)
}

pub(super) fn link_class(link: &RegionLink) -> &'static str {
    match link.state {
        LinkStatus::Up => "ok",
        LinkStatus::Cut => "warn",
        LinkStatus::Down => "bad",
        LinkStatus::Unknown => "none",
    }
}

fn edge_table(cx: &Context<'_>, edges: &[(&Edge, bool)], data: &ControlPlane) -> Markup {
    let rows = html! {
        (ui::head(&["Name", "Region", "State", "Address", "Version", "#Connected for"]))
        tbody {
            @for (edge, is_lost) in edges {
                tr {
                    th { (edge.name) }
                    td { (edge.region) }
                    td.wrap {
                        @if *is_lost { (ui::state("bad", "Disconnected")) }
                        @else if let Some(rejection) = &edge.rejected { (ui::state("bad", "Rejects the configuration")) small { (rejection.reason) } }
                        @else if edge.applied < data.edges.revision { (ui::state("warn", "Behind")) }
                        @else { (ui::state("ok", "Up to date")) }
                    }
                    td.muted { (edge.address) }
                    td { (edge.build) }
                    td.num { (format::or_dash((!is_lost).then_some(edge.connected_since_ms), |since| format::duration(cx.now_ms.saturating_sub(since) / 1_000))) }
                }
            }
        }
    };
    if edges.is_empty() {
        ui::empty("No edge is connected", "Give an edge this cluster's sync addresses in `control.endpoints`.")
    } else {
        ui::table("Connected edges", rows)
    }
}

fn rollout_table(cx: &Context<'_>, rollouts: &[RolloutView]) -> Markup {
    let rows = html! {
        (ui::head(&["Revision", "Started", "Stage", "#Changes", "Note"]))
        tbody {
            @for rollout in rollouts.iter().take(20) {
                @let class = match rollout.stage { Stage::Done => "ok", Stage::Reverted => "bad", Stage::Superseded => "off", _ => "warn" };
                tr {
                    td { a.action href=(cx.link_to("/changes", &rollout.revision.to_string())) { (rollout.revision) } }
                    td { (format::time(rollout.started_ms)) }
                    td { (ui::state(class, rollout.stage.as_str())) }
                    td.num { (rollout.changes.len()) }
                    td.wrap.muted { (rollout.note) }
                }
            }
        }
    };
    let advice = "`tidegate apply` sends a change to one canary edge first, then to a tenth of them, then to all.";
    if rollouts.is_empty() { ui::empty("No staged rollouts", advice) } else { ui::table("Staged rollouts", rows) }
}
