//! Tests that clients are protected while parts of the control plane fail. It runs 3 control nodes and edges as processes, in 2 regions
//! with an 80 ms round trip.
//!
//! Needs root, for network namespaces. The measured times are printed:
//!
//! ```sh
//! cargo test -p tidegate --test integration mesh_processes:: -- --nocapture --test-threads 1
//! ```

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "a test fails by panicking; the measured times are what it is for")]

mod outage;
mod pool;
mod requests;

use std::time::{Duration, Instant};

use crate::mesh::{Mesh, PAUSE, SteadyLoad, caught_up, leader, mesh, seconds, write_again};
use tidegate_provider_sim::Fault;
use tidegate_testkit::processes::{MODEL, Raw};
use tidegate_testkit::wait::blocking::until;

/// What the `continental` profile promises after a lost leader is about 4 s; the rest is for a busy machine.
const WRITE_GAP: Duration = Duration::from_secs(15);
/// After this long without word an edge cannot know that a key is unknown.
const DECIDABLE: Duration = Duration::from_secs(15);
/// A region ignores another's outage of an endpoint that served it this recently: 10 s, counted in whole seconds.
const RECENT_SUCCESS: Duration = Duration::from_secs(11);

/// Waits until word from the control plane is so old that an edge can call no key unknown.
#[track_caller]
fn undecidable(mesh: &Mesh, edge: &str) -> Duration {
    until(format_args!("old keys at {edge}"), || {
        mesh.metric(edge, "tidegate_state_age_seconds", "keys").is_some_and(|age| age > DECIDABLE.as_secs_f64())
    })
}

#[track_caller]
fn assert_503(response: &Raw) {
    assert!(response.status == 503 && response.text.to_ascii_lowercase().contains("\r\nretry-after: "), "{response:?}");
}

#[test]
fn a_mesh_comes_up_by_the_documented_commands_and_responds_in_both_regions() {
    let edges = ["edge-eu-1", "edge-us-1"];
    let mesh = mesh(&edges);
    for edge in edges {
        assert_eq!(mesh.ask(edge, "tg_live_0123456789_nobody").status, 401, "a stranger is refused at {edge}");
    }
    assert!(mesh.get("edge-us-1", "/v1/models", &mesh.key).text.contains(MODEL));
}

#[test]
fn a_killed_leader_costs_clients_nothing_and_writes_a_few_seconds() {
    let edges = ["edge-eu-1", "edge-us-1"];
    let mesh = mesh(&edges);
    let killed = leader(&mesh);
    let others: Vec<usize> = (1..=3).filter(|node| *node != killed).collect();
    let ((key, gap), served) = SteadyLoad::during(&mesh, &edges, PAUSE, || {
        mesh.kill(&format!("control-{killed}"));
        let again = write_again(&mesh, "eu", &others, "after");
        caught_up(&mesh, &edges, others[0]);
        for edge in edges {
            assert_eq!(mesh.ask(edge, &again.0).status, 200, "the new key at {edge}");
        }
        again
    });
    println!("leader killed: writes again after {}; {served} requests meanwhile, none failed", seconds(gap));
    assert!(gap < WRITE_GAP, "{gap:?}");

    // Whoever leads now says once that it is gone, and once that it is back.
    let name = format!("control-{killed}");
    let successor = format!("control-{}", leader(&mesh));
    let logged = |what: &str| mesh.said(&successor).lines().filter(|line| line.contains(what) && line.contains(&name)).count();
    until("the loss to be told", || logged("a control node does not respond") > 0);
    assert_eq!((logged("a control node does not respond"), logged("the control node responds again")), (1, 0), "{}", mesh.said(&successor));
    mesh.start(&name);
    until("the return to be told", || logged("the control node responds again") > 0);
    let back = until("the killed node back as a follower", || {
        mesh.status(killed).is_some_and(|status| status["node"]["role"] == "follower" && status["node"]["revision"].as_u64() > Some(0))
    });
    println!("leader killed: restarted, and a follower again after {}", seconds(back));
    assert_eq!(mesh.ask("edge-eu-1", &key).status, 200);
}

#[test]
fn a_region_that_is_cut_off_serves_on_and_catches_up() {
    let edges = ["edge-eu-1", "edge-us-1"];
    let mesh = mesh(&edges);
    let ((key, gap, healed), served) = SteadyLoad::during(&mesh, &edges, PAUSE, || {
        mesh.wan().isolate("us", true);
        let (key, gap) = write_again(&mesh, "eu", &[1, 3], "while-cut");
        caught_up(&mesh, &["edge-eu-1"], 1);
        assert_eq!(mesh.ask("edge-eu-1", &key).status, 200, "the new key on this side");
        // Its own control node is there, but has no quorum: word from it counts as old, and nobody is called unknown any more.
        let undecided = undecidable(&mesh, "edge-us-1");
        println!("region cut off: its edge calls no key unknown any more after {}", seconds(undecided));
        assert_503(&mesh.ask("edge-us-1", &key));
        mesh.wan().isolate("us", false);
        let healed = caught_up(&mesh, &["edge-us-1"], 1);
        (key, gap, healed)
    });
    println!("region cut off: the other side wrote after {}, caught up {} after healing", seconds(gap), seconds(healed));
    println!("region cut off: {served} requests on both sides meanwhile, none failed");
    assert_eq!(mesh.ask("edge-us-1", &key).status, 200);
    // Once more in both directions: a write through the node that was cut off.
    let (_, gap) = write_again(&mesh, "us", &[2], "healed");
    println!("region cut off: writes through its node {} later", seconds(gap));
}

#[test]
fn without_a_control_plane_a_restarted_edge_serves_known_keys_and_judges_no_unknown_one() {
    let edges = ["edge-eu-1", "edge-us-1"];
    let mesh = mesh(&edges);
    let kept = std::path::PathBuf::from(mesh.file("edge-eu-1"));
    until("the last good state on disk", || std::fs::read_dir(&kept).is_ok_and(|files| files.count() > 0));
    let unknown = "tg_live_0123456789_nobody";
    let ((), served) = SteadyLoad::during(&mesh, &["edge-us-1"], PAUSE, || {
        let gone = Instant::now();
        for node in 1..=3 {
            mesh.kill(&format!("control-{node}"));
        }
        assert_eq!(mesh.ask("edge-eu-1", &mesh.key).status, 200);
        let (code, took) = mesh.stop("edge-eu-1");
        assert_eq!(code, Some(1), "no control node has the usage of its last request");
        println!("no control plane: edge stopped in {}", seconds(took));
        mesh.start("edge-eu-1");
        let ready = until("the edge ready from what it kept", || mesh.operations("edge-eu-1", "/readyz").status == 200);
        println!("no control plane: edge restarted and ready from its last good state after {}", seconds(ready));
        for edge in edges {
            assert_eq!(mesh.ask(edge, &mesh.key).status, 200, "{edge}: {}", mesh.said(edge));
            undecidable(&mesh, edge);
            println!("no control plane: {edge} answers an unknown key with 503 from {} on", seconds(gone.elapsed()));
            assert_503(&mesh.ask(edge, unknown));
            assert_eq!(mesh.ask(edge, &mesh.key).status, 200, "{edge}: {}", mesh.said(edge));
        }
    });
    println!("no control plane: {served} requests of known keys meanwhile, none failed");
    for node in 1..=3 {
        mesh.start(&format!("control-{node}"));
    }
    let (key, gap) = write_again(&mesh, "eu", &[1, 2, 3], "back");
    let known = caught_up(&mesh, &edges, 1);
    for edge in edges {
        assert_eq!(mesh.ask(edge, &key).status, 200, "the new key at {edge}");
    }
    println!("no control plane: all nodes back, writes after {}, known at the edges {} later", seconds(gap), seconds(known));
    assert_eq!(mesh.ask("edge-eu-1", unknown).status, 401, "decided again");
}

#[test]
fn an_owner_of_all_keys_goes_when_it_is_named_and_stays_when_it_is_forgotten() {
    let edge = "edge-eu-1";
    let mesh = mesh(&[edge]);
    let declared = std::fs::read_to_string(mesh.file("mesh.yaml")).unwrap();
    let (without, _) = declared.split_once("organisations:").unwrap();
    std::fs::write(mesh.file("without.yaml"), without).unwrap();
    let apply = |file: &str, more: &[&str]| {
        let file = mesh.file(file);
        let said = mesh.command("eu", &mesh.admin(1), &[&["apply", "-f", &file, "--yes", "--reason", "test"], more].concat());
        let revision = mesh.status(1).and_then(|status| status["node"]["revision"].as_f64());
        until(format_args!("the edge to route by revision {revision:?} after {said}"), || {
            // A change of managers alone is nothing to route by.
            said.contains("nothing to change") || mesh.metric(edge, "tidegate_state_revision", "snapshot") >= revision
        });
        said
    };
    let kept = apply("without.yaml", &["--prune", "--immediate", "--source", &mesh.file("mesh.yaml")]);
    assert!(kept.contains("= organisation acme stays, as keys") && kept.contains("= workspace dev stays, as keys"), "{kept}");
    assert_eq!(mesh.ask(edge, &mesh.key).status, 200);

    let gone = apply("without.yaml", &["--delete", "workspace/dev", "--delete", "organisation/acme"]);
    let logged = "\n    its keys, which will be revoked for good: 1\n";
    assert!(["organisation acme", "workspace dev"].iter().all(|owner| gone.contains(&format!("- {owner}{logged}"))), "{gone}");
    until("its keys refused", || mesh.ask(edge, &mesh.key).status == 401);

    // Edges take what comes next, too.
    apply("mesh.yaml", &[]);
    assert_eq!(mesh.ask(edge, &mesh.key).status, 401, "the same names are another owner");
}

/// What `tidegate health` says of `near`, asked at a node.
fn health(mesh: &Mesh, node: usize) -> Option<serde_json::Value> {
    let asked = mesh.run("eu", &mesh.admin(node), &["health", "--provider", "near", "--json"]);
    serde_json::from_slice(&asked.stdout).ok()
}

/// What it says of a region.
fn health_row(mesh: &Mesh, node: usize, region: &str) -> Option<serde_json::Value> {
    health(mesh, node)?["rows"].as_array()?.iter().find(|row| row["provider"] == "near" && row["region"] == region).cloned()
}

/// A provider fails hard in one region: how long until every edge of the region knows, and until the other region, which does not use it, avoids
/// it. And back.
fn known_everywhere(near: &[&str], far: &[&str]) {
    let mesh = mesh(&[near, far].concat());
    let far_last_served = Instant::now();
    let up = |edge: &str| mesh.metric(edge, "tidegate_provider_up", "near");
    let sim = mesh.sim("eu", "near");
    let ((), served) = SteadyLoad::during(&mesh, near, PAUSE, || {
        // One of its nodes: the other has perhaps just started, and goes by what this one says.
        until("the region to know its edges and a working provider", || {
            health_row(&mesh, 1, "eu").is_some_and(|row| {
                row["verdict"] == "healthy" && row["samples"].as_u64() >= Some(50) && row["reporters"].as_u64() == Some(near.len() as u64)
            })
        });
        until("the other region to have begun to conclude, and its first requests to be old", || {
            far_last_served.elapsed() > RECENT_SUCCESS && health(&mesh, 2).is_some_and(|table| table["concludes"] == true)
        });
        let is_avoided = |edge: &str| mesh.considered(edge, &mesh.key, "near", "spare").map(|seen| seen["gate"] != "open");
        assert_eq!(is_avoided(far[0]), Some(false));
        sim.set_fault(Some(Fault::Status { status: 500, retry_after: None }));
        let began = Instant::now();
        for edge in near {
            until(format_args!("the region's word at {edge}"), || up(edge) == Some(0.0));
            println!("provider down: known at {edge} after {}", seconds(began.elapsed()));
        }
        for edge in far {
            until(format_args!("{edge} to avoid it"), || is_avoided(edge) == Some(true));
            println!("provider down: avoided at {edge} after {}", seconds(began.elapsed()));
        }
        for node in 1..=3 {
            until(format_args!("`down` at control-{node}"), || health_row(&mesh, node, "eu").is_some_and(|row| row["state"] == "down"));
        }
        println!("{}", mesh.command("us", &mesh.admin(2), &["health"]));
        for edge in far {
            // Unknown if the few requests of that region have all gone to the other provider.
            let seen = up(edge);
            assert!(matches!(seen, None | Some(1.0)), "one region's word is no verdict elsewhere: {seen:?} at {edge}");
        }

        sim.set_fault(None);
        let mended = Instant::now();
        let before = sim.stats().requests;
        for edge in near {
            until(format_args!("{edge} to hear that it is back"), || up(edge) == Some(1.0));
        }
        let probes = sim.stats().requests - before;
        println!("provider down: back after {} and {probes} requests to it", seconds(mended.elapsed()));
        for node in [1, 3] {
            until(format_args!("`healthy` at control-{node}"), || {
                health_row(&mesh, node, "eu").is_some_and(|row| row["verdict"] == "healthy")
            });
        }
        until("it to be used again", || sim.stats().requests > before + probes + 20);
    });
    println!("provider down: {served} requests meanwhile, none failed");
}

#[test]
fn a_provider_that_fails_in_one_region_is_down_there_and_avoided_in_the_other() {
    known_everywhere(&["edge-eu-1", "edge-eu-2"], &["edge-us-1", "edge-us-2"]);
}

#[test]
fn edges_that_follow_show_what_operators_force_and_since_when_they_are_alone() {
    let edges = ["edge-eu-1", "edge-us-1"];
    let mesh = mesh(&edges);
    let order = |arguments: &[&str]| mesh.command("eu", &mesh.admin(1), arguments);
    let about = |provider: &str, region: &str| format!(r#"{{endpoint="",provider="{provider}",region="{region}""#);
    let unix_now = || std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs_f64();
    let lately = |moment: Option<f64>, began: f64| moment.is_some_and(|moment| (began.floor()..=unix_now()).contains(&moment));
    // Before that, only the audit log says when something was forced.
    until("all control nodes to say of which build they are", || {
        let members = mesh.status(1).map(|status| status["cluster"]["members"].clone());
        members.is_some_and(|members| members.as_array().is_some_and(|all| all.iter().all(|member| member["build"].is_string())))
    });
    let began = unix_now();
    order(&["drain", "provider", "near", "--region", "eu", "--minutes", "30", "--reason", "test"]);
    order(&["pin", "provider", "spare", "--reason", "test"]);
    for member in ["edge-eu-1", "control-1", "control-2"] {
        let metric = |name: &str, labels: &str| mesh.metric(member, name, labels);
        until(format_args!("the drain and the pin at {member}"), || {
            lately(metric("tidegate_drain_started_timestamp_seconds", &about("near", "eu")), began)
                && lately(metric("tidegate_pin_started_timestamp_seconds", &about("spare", "")), began)
        });
        let ends = metric("tidegate_drain_ends_timestamp_seconds", &about("near", "eu")).unwrap();
        assert!((began + 1_799.0..unix_now() + 1_801.0).contains(&ends), "{ends} at {member}");
        assert_eq!(metric("tidegate_pin_ends_timestamp_seconds", ""), None, "{member}");
    }
    until("the pin in the other region", || lately(mesh.metric("edge-us-1", "tidegate_pin_started_timestamp_seconds", "spare"), began));
    assert_eq!(mesh.metric("edge-us-1", "tidegate_drain_started_timestamp_seconds", ""), None, "drained elsewhere only");

    order(&["drain", "provider", "near", "--region", "eu", "--lift"]);
    order(&["pin", "provider", "spare", "--lift"]);
    for member in ["edge-eu-1", "edge-us-1", "control-2"] {
        until(format_args!("nothing forced any more at {member}"), || {
            ["drain_started", "drain_ends", "pin_started"]
                .iter()
                .all(|name| mesh.metric(member, &format!("tidegate_{name}_timestamp_seconds"), "").is_none())
        });
    }

    let lost = "tidegate_edge_control_lost_timestamp_seconds";
    assert_eq!(mesh.metric("edge-eu-1", lost, ""), None);
    let gone = unix_now();
    (1..=3).for_each(|node| mesh.kill(&format!("control-{node}")));
    until("the edge to say since when it follows nobody", || lately(mesh.metric("edge-eu-1", lost, ""), gone));
    (1..=3).for_each(|node| mesh.start(&format!("control-{node}")));
    until("the edge to follow again", || mesh.metric("edge-eu-1", lost, "").is_none());
}

/// Every certificate of the mesh and then its authority are replaced while clients call: first everybody believes both authorities, then the
/// leaves change, then the old authority goes. Nobody restarts.
#[test]
fn certificates_and_their_ca_are_replaced_while_everything_runs() {
    let edges = ["edge-eu-1", "edge-us-1"];
    let members = ["control-1", "control-2", "control-3", "edge-eu-1", "edge-us-1"];
    let mesh = mesh(&edges);
    let new = mesh.file("certs-new");
    mesh.command("eu", "", &["certs", "dev", "--out", &new, "--regions", "eu,us", "--control", "3", "--edges", "4"]);
    // As a mounted secret changes: each file at once.
    let put = |member: &str, file: &str, bytes: &[u8]| {
        let next = mesh.file(&format!("certs/{member}/{file}.next"));
        let at = mesh.file(&format!("certs/{member}/{file}"));
        std::fs::write(&next, bytes).unwrap();
        std::fs::rename(&next, &at).unwrap();
    };
    let read = |path: String| std::fs::read(path).unwrap();
    // Everybody looks, and says what it took over.
    let looked = |what: &str, since: &[usize]| {
        for member in members {
            let id = mesh.id(member).to_string();
            assert!(std::process::Command::new("kill").args(["-HUP", &id]).status().expect("this test needs `kill` of procps").success());
        }
        for (member, since) in members.iter().zip(since) {
            until(format_args!("`{what}` from {member}"), || mesh.said(member).matches(what).count() > *since);
        }
    };
    let counted = |what: &str| members.map(|member| mesh.said(member).matches(what).count());
    let processes = members.map(|member| mesh.id(member));
    let was = counted("authorities of the mesh changed");
    let old = read(mesh.file("certs/control-1/ca.crt"));
    let fresh = read(format!("{new}/control-1/ca.crt"));
    assert_ne!(old, fresh);
    let (during, served) = SteadyLoad::during(&mesh, &edges, PAUSE, || {
        let began = Instant::now();
        for member in members.iter().chain(&["admin"]) {
            put(member, "ca.crt", &[&old[..], &fresh[..]].concat());
        }
        looked("authorities of the mesh changed", &was);
        let renewed = counted("a renewed identity is in use");
        for member in members.iter().chain(&["admin"]) {
            for file in ["tls.key", "tls.crt"] {
                put(member, file, &read(format!("{new}/{member}/{file}")));
            }
        }
        looked("a renewed identity is in use", &renewed);
        let (key, _) = write_again(&mesh, "eu", &[1, 2, 3], "by-new-leaves");
        caught_up(&mesh, &edges, 1);
        let changed = counted("authorities of the mesh changed");
        for member in members.iter().chain(&["admin"]) {
            put(member, "ca.crt", &fresh);
        }
        looked("authorities of the mesh changed", &changed);
        (key, began.elapsed())
    });
    let (key, during) = during;
    println!("leaves and authority replaced in {}; {served} requests meanwhile, none failed", seconds(during));
    assert_eq!(members.map(|member| mesh.id(member)), processes, "nobody restarted");
    // New connections of every kind, by the new certificates alone: of a node that comes back, and of an edge.
    for member in ["control-3", "edge-us-1"] {
        mesh.kill(member);
        mesh.start(member);
    }
    until("edge-us-1 ready", || mesh.operations("edge-us-1", "/readyz").status == 200);
    let (late, _) = write_again(&mesh, "eu", &[3, 2, 1], "by-the-new-authority");
    caught_up(&mesh, &edges, 1);
    for edge in edges {
        for key in [&key, &late] {
            assert_eq!(mesh.ask(edge, key).status, 200, "{edge}");
        }
    }
}
