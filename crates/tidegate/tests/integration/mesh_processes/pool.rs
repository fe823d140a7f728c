//! One vendor account for two regions. The providers `near` of both regions together are that account.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use tidegate_testkit::wait::blocking::until;

use crate::mesh::{Mesh, caught_up, mesh_on};

const EDGES: [&str; 2] = ["edge-eu-1", "edge-us-1"];
/// The account's limit, in requests per second, and how many seconds of it the vendor allows at once.
const RATE: f64 = 20.0;
const BURST: f64 = 5.0;

fn pooled() -> Mesh {
    mesh_on(&EDGES, |processes| {
        let pool = format!("providers: [near], requests_per_minute: {}", RATE * 60.0);
        let classes = "interactive: { spill: false }, standard: { spill: false, wait: 1s }";
        let declared = std::fs::read_to_string(processes.file("mesh.yaml")).unwrap();
        let declared = declared.replace("dev: {", "chat: { organisation: acme, rules: { priority: interactive } }, dev: {");
        let declared = declared.lines().filter(|line| !line.contains("provider: spare")).collect::<Vec<_>>().join("\n");
        std::fs::write(processes.file("mesh.yaml"), format!("{declared}\npools: {{ account: {{ {pool}, {classes} }} }}\n")).unwrap();
    })
}

fn share(mesh: &Mesh, edge: &str) -> f64 {
    mesh.metric(edge, "tidegate_pool_share_ratio", "account").unwrap_or(0.0)
}

#[test]
fn a_pool_is_leased_to_the_region_that_needs_it() {
    let mesh = pooled();
    for [busy, idle] in [EDGES, [EDGES[1], EDGES[0]]] {
        until(format_args!("most of the pool at {busy}"), || {
            std::thread::scope(|scope| (0..16).for_each(|_| drop(scope.spawn(|| mesh.ask(busy, &mesh.key)))));
            share(&mesh, busy) > 0.7 && share(&mesh, idle) < 0.3
        });
    }
    let report = mesh.command("eu", &mesh.admin(1), &["capacity"]);
    assert!(["account", "dev", "eu", "us"].iter().all(|word| report.contains(word)), "{report}");
}

#[test]
#[ignore = "a measurement of two minutes, for an idle machine"]
fn four_times_the_limit_while_the_control_plane_fails() {
    let mesh = pooled();
    let arguments = ["keys", "create", "--name", "person", "--organisation", "acme", "--workspace", "chat"];
    let interactive = mesh.command("eu", &mesh.admin(1), &arguments).trim().to_owned();
    caught_up(&mesh, &EDGES, 1);
    let phases: [(&str, &dyn Fn()); 4] = [
        ("warm-up", &|| {}),
        ("healthy", &|| {}),
        ("a region is cut off", &|| mesh.wan().isolate("us", true)),
        ("no control plane", &|| (1..=3).for_each(|node| mesh.kill(&format!("control-{node}")))),
    ];
    for (name, fault) in phases {
        fault();
        let is_over = AtomicBool::new(false);
        let rejected = AtomicU64::new(0);
        let waits = parking_lot::Mutex::new(Vec::new());
        let (used, over_limit) = std::thread::scope(|scope| {
            let mesh = &mesh;
            let is_over = &is_over;
            let rejected = &rejected;
            let waits = &waits;
            let interactive = &interactive;
            for (edge, key, load) in EDGES.into_iter().flat_map(|edge| [(edge, &mesh.key, 1.9), (edge, interactive, 0.1)]) {
                scope.spawn(move || {
                    while !is_over.load(Relaxed) {
                        scope.spawn(move || {
                            let began = Instant::now();
                            let status = mesh.ask(edge, key).status;
                            if key == interactive {
                                rejected.fetch_add(u64::from(status != 200), Relaxed);
                                waits.lock().push(began.elapsed());
                            }
                        });
                        std::thread::sleep(Duration::from_secs_f64(1.0 / (RATE * load)));
                    }
                });
            }
            let seen = watch_account(mesh, Duration::from_secs(30));
            is_over.store(true, Relaxed);
            seen
        });
        let mut waits = waits.into_inner();
        let rejected = rejected.into_inner();
        waits.sort_unstable();
        let count = waits.len();
        let slow = waits[waits.len() * 99 / 100];
        println!("{name}: used {used:.1} %, over the limit {over_limit:.1} %; interactive: {rejected} of {count} rejected, p99 {slow:.0?}");
        assert!(name == "warm-up" || (rejected == 0 && over_limit < 5.0 && used > 90.0));
    }
}

/// The use of the account, and the requests that its token bucket would have rejected, in percent.
fn watch_account(mesh: &Mesh, time: Duration) -> (f64, f64) {
    let count = || ["eu", "us"].map(|region| mesh.sim(region, "near").stats().requests as f64).iter().sum::<f64>();
    let began = Instant::now();
    let first = count();
    let mut at = began;
    let mut seen = first;
    let mut room = RATE * BURST;
    let mut over = 0.0;
    while began.elapsed() < time {
        std::thread::sleep(Duration::from_millis(50));
        let now = Instant::now();
        let sent = count();
        room = (room + (now - at).as_secs_f64() * RATE).min(RATE * BURST) - (sent - seen);
        at = now;
        seen = sent;
        over -= room.min(0.0);
        room = room.max(0.0);
    }
    (100.0 * (seen - first - over) / (RATE * (at - began).as_secs_f64()), 100.0 * over / (seen - first))
}
