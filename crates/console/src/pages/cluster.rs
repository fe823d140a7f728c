//! Control nodes, edges and rollouts.

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidegate_admin::cluster::ClusterCheck;
use tidegate_admin::{Result, Role};
use tidegate_compact::CompactSort;

use super::failures;
use super::fields::{items, text};
use crate::access::Right;
use crate::context::{Context, Page};
use crate::params::{Link, encode};
use crate::ui::{self, Paging, format};

/// Each part is the response of the admin API's route of that name.
#[derive(Serialize)]
struct Cluster {
    status: Value,
    cluster: Value,
    edges: Value,
    rollouts: Value,
    #[serde(skip)]
    check: ClusterCheck,
}

async fn load(cx: &Context<'_>) -> Result<Cluster> {
    let read = |path: &str| cx.read(Link::new(path.to_owned()));
    // Both wait for nodes that are down.
    let (cluster, edges): (Value, Value) =
        tokio::try_join!(cx.read(Link::new("/cluster".to_owned()).with("check", "true")), read("/edges"))?;
    let check = ClusterCheck::deserialize(&cluster["check"]).unwrap_or_default();
    Ok(Cluster { status: read("/status").await?, cluster, edges, rollouts: read("/rollouts").await?, check })
}

/// What is wrong with the gateway itself, in sentences.
pub(super) async fn problems(cx: &Context<'_>) -> Result<Vec<String>> {
    Ok(load(cx).await?.problems())
}

impl Cluster {
    fn problems(&self) -> Vec<String> {
        let names = |edges: &mut dyn Iterator<Item = &Value>| {
            edges.map(|edge| edge.as_str().unwrap_or(text(&edge["name"])).to_owned()).collect::<Vec<_>>()
        };
        let about = |names: Vec<String>, what: &str| (!names.is_empty()).then(|| format!("{what}: {}.", format::list(&names, 3)));
        let edges = items(&self.edges["edges"]);
        let sentence = |text: &String| format!("{}{}.", text[..1].to_uppercase(), &text[1..]);
        let problems = [
            (self.status["leader"].is_null() && self.check.problems.is_empty())
                .then(|| "This control node knows no leader. Edges keep serving, but nothing can be changed.".to_owned()),
            self.status["refusing"].as_str().map(|why| format!("This control node rejects writes: {why}.")),
            about(names(&mut items(&self.edges["unreachable_nodes"]).iter()), "Control nodes do not respond"),
            about(names(&mut items(&self.edges["lost"]).iter()), "Edges disconnected without notice"),
            about(names(&mut edges.iter().filter(|edge| !edge["refused"].is_null())), "Edges reject the newest configuration"),
            edges.is_empty().then(|| "No edge is connected.".to_owned()),
        ];
        self.check.problems.iter().chain(&self.check.warnings).map(sentence).chain(problems.into_iter().flatten()).collect()
    }
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    if cx.data.source.admin().is_none() {
        let advice = "It has no control plane. `tidegate status` checks it, and `tidegate dev mesh` shows this page with a cluster.";
        let body = html! { section.card { (ui::empty("This is a standalone edge", advice)) } };
        return cx.respond(&Value::Null, None, || Page { title: "Cluster".into(), body, ..Page::default() });
    }
    let data = load(cx).await?;
    let of_processes = failures::of_processes(cx, &*cx.recent().await);
    if cx.is_one_server() {
        return cx.respond(&data, None, || server(&data, &of_processes));
    }
    let mut edges: Vec<(&Value, bool)> = items(&data.edges["lost"]).iter().map(|edge| (edge, true)).collect();
    edges.extend(items(&data.edges["edges"]).iter().map(|edge| (edge, false)));
    edges.compact_sort_by_key(|(edge, is_lost)| (!is_lost && edge["refused"].is_null(), text(&edge["region"])));
    let paging = Paging::new(cx.query.number("page")?, 100, edges.len());
    let members = items(&data.cluster["members"]);
    let leader = members.iter().find(|member| member["leader"] == true).map_or("None", |member| text(&member["name"]));
    let voters = format::count(members.iter().filter(|member| member["voter"] == true).count(), "voter");
    cx.respond(&data, None, || Page {
        title: "Cluster".into(),
        note: text(&data.status["cluster_id"]).to_owned(),
        body: html! {
            div.stack #live data-live {
                @for problem in data.problems().iter().chain(&of_processes) { p.notice.warn { (ui::message(problem)) } }
                div.tiles {
                    (ui::tile("Leader", leader, &format!("term {}", data.status["term"]), &[]))
                    (ui::tile("Control nodes", members.len(), &voters, &[]))
                    @if let Some(left) = data.check.may_fail {
                        (ui::tile("May still fail", format::count(left.nodes, "node"), &format!("or {}", format::count(left.regions, "region")), &[]))
                    }
                    (ui::tile("Edges", items(&data.edges["edges"]).len(), &format!("in {}", format::count(cx.regions.len(), "region")), &[]))
                    (ui::tile("Revision", data.status["revision"].to_string(), &format!("{} resources", data.status["resources"]), &[]))
                }
                (ui::card("Control nodes", "Only the leader knows how far each node lags.", member_table(&data)))
                (ui::card("Edges", "", html! { (edge_table(cx, paging.of(&edges), &data)) (paging.links(&cx.here())) }))
                (ui::card("Rollouts", "", rollout_table(cx, items(&data.rollouts["rollouts"]))))
            }
            @if let Some(running) = data.rollouts["running"].as_u64().filter(|_| cx.may(Right::Operate)) {
                @let form = ui::change_form(&cx.link(&format!("/rollouts/{running}/revert")), html! {}, html! { button.danger { "Revert" } });
                (ui::card(&format!("Revert the rollout of revision {running}"), "", form))
            }
        },
        command: "tidegate control status; tidegate edges".into(),
        ..Page::default()
    })
}

/// The page of `tidegate serve`, which is its own cluster.
fn server(data: &Cluster, problems: &[String]) -> Page {
    let rejections = items(&data.edges["edges"]).iter().filter_map(|edge| edge["refused"]["reason"].as_str());
    let version = items(&data.cluster["members"]).first().map_or("", |member| text(&member["build"]));
    let body = html! {
        @for problem in problems { p.notice.warn { (ui::message(problem)) } }
        @for reason in rejections { p.notice.warn { "The newest configuration is rejected: " (ui::message(reason)) } }
        div.tiles {
            (ui::tile("Version", version, "", &[]))
            (ui::tile("Revision", data.status["revision"].to_string(), &format!("{} resources", data.status["resources"]), &[]))
        }
    };
    Page { title: "Server".into(), body, command: "tidegate status".into(), ..Page::default() }
}

pub(crate) async fn revert(cx: &Context<'_>) -> Result<Response> {
    cx.change(Role::Operator, Method::POST, &format!("/rollouts/{}/revert", encode(&cx.name)), json!({})).await?;
    Ok(cx.redirect(&cx.link("/cluster")))
}

fn member_table(data: &Cluster) -> Markup {
    let rows = html! {
        (ui::head(&["Name", "Region", "State", "Address", "Version", "#Lag, entries"]))
        tbody {
            @for member in items(&data.cluster["members"]) {
                @let role = if member["leader"] == true { "Leader" } else if member["voter"] == true { "Follower" } else { "Learner" };
                tr {
                    th { (text(&member["name"])) @if member["id"] == data.status["node_id"] { " " span.tag { "this node" } } }
                    td { (text(&member["region"])) }
                    td { @if items(&data.edges["unreachable_nodes"]).contains(&member["name"]) { (ui::state("bad", "No response")) } @else { (ui::state("ok", role)) } }
                    td.muted { (text(&member["address"])) }
                    td { (text(&member["build"])) }
                    td.num { (format::or_dash(member["lag"].as_u64(), format::grouped)) }
                }
            }
        }
    };
    ui::table("Members of the cluster", rows)
}

fn edge_table(cx: &Context<'_>, edges: &[(&Value, bool)], data: &Cluster) -> Markup {
    let rows = html! {
        (ui::head(&["Name", "Region", "State", "Address", "Version", "#Connected for"]))
        tbody {
            @for (edge, is_lost) in edges {
                tr {
                    th { (text(&edge["name"])) }
                    td { (text(&edge["region"])) }
                    td.wrap {
                        @if *is_lost { (ui::state("bad", "Disconnected")) }
                        @else if !edge["refused"].is_null() { (ui::state("bad", "Rejects the configuration")) small { (text(&edge["refused"]["reason"])) } }
                        @else if edge["applied"].as_u64() < data.edges["revision"].as_u64() { (ui::state("warn", "Behind")) }
                        @else { (ui::state("ok", "Up to date")) }
                    }
                    td.muted { (text(&edge["address"])) }
                    td { (text(&edge["build"])) }
                    td.num { (format::or_dash(edge["connected_since_ms"].as_u64().filter(|_| !is_lost), |since| format::duration(cx.now_ms.saturating_sub(since) / 1_000))) }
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

fn rollout_table(cx: &Context<'_>, rollouts: &[Value]) -> Markup {
    let rows = html! {
        (ui::head(&["Revision", "Started", "Stage", "#Changes", "Note"]))
        tbody {
            @for rollout in rollouts.iter().take(20) {
                @let class = match text(&rollout["stage"]) { "done" => "ok", "reverted" => "bad", "superseded" => "off", _ => "warn" };
                tr {
                    td { a.action href=(cx.link_to("/changes", &rollout["revision"].to_string())) { (rollout["revision"]) } }
                    td { (format::or_dash(rollout["started_ms"].as_u64(), format::time)) }
                    td { (ui::state(class, text(&rollout["stage"]))) }
                    td.num { (items(&rollout["changes"]).len()) }
                    td.wrap.muted { (text(&rollout["note"])) }
                }
            }
        }
    };
    let advice = "`tidegate apply` sends a change to one canary edge first, then to a tenth of them, then to all.";
    if rollouts.is_empty() { ui::empty("No staged rollouts", advice) } else { ui::table("Staged rollouts", rows) }
}
