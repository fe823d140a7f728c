//! Usage and spend on control nodes, after the loss of Redis, of all edges, of both, and of control nodes.

use std::fs;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use serde_json::{Value, json};
use tidegate_testkit::wait::blocking::until;

use super::mesh::{EDGES, Mesh, current};

#[test]
fn credits_stay_spent_after_the_loss_of_redis_of_all_edges_and_of_both() {
    let mesh = Mesh::prepare(1);
    mesh.write("mesh.yaml", &fs::read_to_string(mesh.path("mesh.yaml")).unwrap().replace("acme: {}", "acme: {credits: 0.001}"));
    let key = mesh.install(current(), 1);
    until("the credits to open", || mesh.chat("edge-1", &key) == 200);
    let mut served = 1;
    until("the credits to run out", || {
        let status = mesh.chat("edge-1", &key);
        served += u64::from(status == 200);
        status == 402
    });
    until("the usage on the control node", || requests(&mesh, 1, "") == served);
    let credits = |edge| mesh.get(edge, 0, "/v1/credits", &key).1["data"].clone();
    let spent = credits("edge-1");
    assert!(spent["total_usage"].as_f64().unwrap() > 0.0 && spent["tidegate"]["usage_scope"] == "mesh", "{spent}");

    for (loses_redis, loses_edges) in [(true, false), (false, true), (true, true)] {
        let case = format!("Redis lost: {loses_redis}, edges lost: {loses_edges}");
        for edge in EDGES.into_iter().filter(|_| loses_edges) {
            mesh.stop(edge, "KILL");
            fs::remove_dir_all(mesh.path(&format!("data/{edge}"))).unwrap();
        }
        if loses_redis {
            mesh.stop("redis-1", "KILL");
            mesh.start_redis();
        }
        EDGES.into_iter().filter(|_| loses_edges).for_each(|edge| mesh.start(edge, current()));
        // The second edge counts in memory and has served nothing.
        for edge in EDGES {
            until(format_args!("the credits at {edge}; {case}"), || credits(edge) == spent);
        }
        until(format_args!("the counter to be restored; {case}"), || {
            let status = mesh.chat("edge-1", &key);
            assert_ne!(status, 200, "{case}");
            status == 402
        });
        assert_eq!(mesh.admin(1, "/usage?period=all")["total"]["charged_usd"], spent["total_usage"].to_string(), "{case}");
    }
    assert!(EDGES.iter().all(|edge| !mesh.log(edge).contains("this key is rejected")));
}

#[test]
fn without_redis_a_spent_budget_holds_from_the_first_request_after_a_kill() {
    let mesh = Mesh::prepare(1);
    mesh.write("policy.json", r#"{"limits": [{"spend_per_month": 0.001}], "on_store_down": "closed"}"#);
    let key = mesh.install(current(), 1);
    let edge = "edge-2";
    let mut served = 0;
    until("the budget to run out", || {
        let status = mesh.chat(edge, &key);
        served += u64::from(status == 200);
        status == 402
    });
    until("the usage on the control node", || requests(&mesh, 1, "") == served);
    // The edge saves its keys when it stops.
    mesh.stop(edge, "TERM");
    mesh.start(edge, current());

    for (has_control, has_ledger, expected) in [(true, true, 402), (false, true, 402), (true, false, 402), (false, false, 503)] {
        mesh.stop(edge, "KILL");
        if !has_ledger {
            fs::remove_dir_all(mesh.path("data/edge-2/ledger")).unwrap();
        }
        if !has_control {
            mesh.stop("control-1", "TERM");
        }
        mesh.start(edge, current());
        assert_eq!(mesh.chat(edge, &key), expected, "control node: {has_control}, ledger: {has_ledger}");
        if !has_control {
            mesh.start("control-1", current());
            until("the edge to get its budgets", || mesh.chat(edge, &key) == 402);
        }
    }
}

#[test]
fn a_restart_of_redis_without_its_data_fails_no_request_of_a_prepaid_key() {
    let mesh = Mesh::prepare(1);
    mesh.write("mesh.yaml", &fs::read_to_string(mesh.path("mesh.yaml")).unwrap().replace("acme: {}", "acme: {credits: 50}"));
    let key = mesh.install(current(), 1);
    until("the credits to open", || mesh.chat("edge-1", &key) == 200);
    let served = AtomicU64::new(1);
    let is_back = AtomicBool::new(false);
    let client = || {
        until("requests after the restart", || {
            let is_last = is_back.load(Ordering::Relaxed);
            assert_eq!(mesh.chat("edge-1", &key), 200);
            served.fetch_add(1, Ordering::Relaxed);
            is_last
        })
    };

    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(client);
        }
        until("some requests", || served.load(Ordering::Relaxed) > 20);
        mesh.stop("redis-1", "KILL");
        // A new key has no reserve on the edge, so its request needs Redis.
        let idle = mesh.command(1, &["keys", "create", "--name", "idle", "--organization", "acme"]);
        until("the outage", || mesh.get("edge-1", 1, "/status", "").1["counters"]["answers"] == false);
        let mesh = &mesh;
        let waiting = scope.spawn(move || mesh.chat("edge-1", idle.trim()));
        mesh.start_redis();
        assert_eq!(waiting.join().unwrap(), 200);
        served.fetch_add(1, Ordering::Relaxed);
        is_back.store(true, Ordering::Relaxed);
    });

    until("the usage on the control node", || requests(&mesh, 1, "") == served.load(Ordering::Relaxed));
    let charged: f64 = mesh.admin(1, "/usage?period=all")["total"]["charged_usd"].as_str().unwrap().parse().unwrap();
    until(format_args!("the credits in Redis to count ${charged}, each request once"), || {
        let limits = mesh.get("edge-1", 0, "/v1/key", &key).1["data"]["tidegate"]["limits"].take();
        let credits = limits.as_array().into_iter().flatten().find(|limit| limit["prepaid"] == true);
        credits.and_then(|limit| limit["used"].as_f64()).is_some_and(|used| (used - charged).abs() < 1e-9)
    });
}

#[test]
fn usage_outlives_control_nodes_and_is_in_backups() {
    let mesh = Mesh::prepare(3);
    for file in EDGES.map(|edge| format!("{edge}.yaml")) {
        mesh.write(&file, &fs::read_to_string(mesh.path(&file)).unwrap().replace("ledger: {", "ledger: {end_users: true, "));
    }
    let key = mesh.install(current(), 3);
    let chat = || EDGES.into_iter().for_each(|edge| assert_eq!(mesh.chat(edge, &key), 200));
    chat();
    for node in 1..=3 {
        until(format_args!("the usage at control-{node}"), || requests(&mesh, node, "&key=load") == 2);
    }
    assert_eq!(requests(&mesh, 2, "&user=ada"), 2);
    assert_eq!(mesh.delete(3, "/usage/users?user=ada").0, 200);
    until("the erasure at another node", || requests(&mesh, 2, "&user=ada") == 0);

    // A node loses its store, and is away while more is reported.
    mesh.stop("control-3", "KILL");
    fs::remove_dir_all(mesh.path("data/control-3/usage")).unwrap();
    chat();
    until("the usage on the two others", || requests(&mesh, 1, "") == 4 && requests(&mesh, 2, "") == 4);
    mesh.start("control-3", current());
    until("the node to catch up", || requests(&mesh, 3, "") == 4);

    // All are lost. What came after the backup is still on the edges.
    mesh.command(3, &["control", "backup", "--output", "backup"]);
    chat();
    until("the usage after the backup", || requests(&mesh, 1, "") == 6);
    for node in 1..=3 {
        mesh.stop(&format!("control-{node}"), "KILL");
    }
    mesh.stop("edge-1", "KILL");
    fs::remove_dir_all(mesh.path("data/control-1")).unwrap();
    mesh.start("control-1", current());
    mesh.command(1, &["control", "restore", "backup", "--cluster-id", "restored"]);
    until("the usage of the backup and of the running edge", || requests(&mesh, 1, "") == 5);
    fs::remove_dir_all(mesh.path("data/edge-1/state")).unwrap();
    mesh.start("edge-1", current());
    until("the other edge to send the rest again", || requests(&mesh, 1, "") == 6);

    mesh.command(1, &["keys", "revoke", &key[8..18], "--wait"]);
    until("the name of the revoked key", || requests(&mesh, 1, "&key=load") == 6);
    let table = mesh.command(1, &["usage", "--by", "key", "--period", "all"]);
    assert!(table.contains("load") && table.contains(&key[8..18]), "{table}");
}

#[test]
fn without_control_nodes_an_edge_reports_for_its_region_and_does_not_hide_unsaved_usage() {
    let mesh = Mesh::prepare(1);
    let key = mesh.install(current(), 1);
    let scope = |edge| mesh.get(edge, 0, "/v1/key", &key).1["data"]["tidegate"]["usage_scope"].clone();
    until("the totals of the mesh", || EDGES.map(scope) == [json!("mesh"), json!("mesh")]);
    mesh.stop("control-1", "KILL");
    until("narrower totals", || EDGES.map(scope) == [json!("region"), json!("edge")]);

    // Redis is enough.
    assert_eq!(mesh.chat("edge-1", &key), 200);
    assert_eq!(mesh.stop("edge-1", "TERM"), Some(0));
    mesh.start("edge-1", current());
    assert_eq!(mesh.chat("edge-1", &key), 200);
    mesh.stop("redis-1", "KILL");
    assert_eq!(mesh.stop("edge-1", "TERM"), Some(1));
    assert!(mesh.log("edge-1").contains("stopped with unsaved usage records"));
    mesh.start("control-1", current());
    mesh.start("edge-1", current());
    until("the records to be saved", || requests(&mesh, 1, "") == 2);

    // So are control nodes.
    until("the edge to serve without Redis", || mesh.chat("edge-1", &key) == 200);
    assert_eq!(mesh.stop("edge-1", "TERM"), Some(0));
    assert_eq!(requests(&mesh, 1, ""), 3);
}

fn requests(mesh: &Mesh, node: u16, filter: &str) -> Value {
    mesh.admin(node, &format!("/usage?period=all{filter}"))["total"]["requests"].clone()
}

#[test]
fn a_new_mesh_has_no_advice_about_an_import() {
    let mesh = Mesh::prepare(1);
    let key = mesh.install(current(), 1);
    until("the edge to serve", || mesh.chat("edge-1", &key) == 200);
    until("the usage on the control node", || requests(&mesh, 1, "") == 1);
    until("a status without advice", || {
        let output = mesh.run(1, &["status", "--url", &format!("http://{}", mesh.address("edge-1", 1))]);
        let status = String::from_utf8(output.stdout).unwrap();
        status.contains("limits counted in Redis") && !status.contains("import")
    });
}
