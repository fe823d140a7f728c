//! Traffic with many features on, while edges, the leader and Redis are killed in turn: `bash .ci/test soak`.
//!
//! A vendor bills all of a response that a killed edge has cut, and the ledger only what was delivered. So there are two vendors. The clients of
//! `exact` and of the [`SERVICES`] leave an edge just before it is killed, and their invoices must equal the ledger. The streams and batches of `cut`
//! are always running.

mod services;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use serde_json::{Value, json};
use tidegate_provider_sim::{RateCard, Sim, SimHandle, SimSpec, Timing};
use tidegate_testkit::wait::blocking::until;

use self::services::{SERVICES, Services};
use super::mesh::{Mesh, current, exchange};
use crate::mesh::StopOnDrop;

/// The last one is never killed, so that its memory shows a leak.
const EDGES: [&str; 3] = ["edge-1", "edge-2", "edge-3"];
const NODES: [&str; 3] = ["control-1", "control-2", "control-3"];
/// The last of the nodes hands its leadership over instead of being killed.
const SURVIVORS: [&str; 2] = [EDGES[2], NODES[2]];
const VENDORS: [&str; 2] = ["exact", "cut"];
const KILL_EVERY: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(50);

#[test]
#[ignore = "takes 30 minutes, or as many as SOAK_MINUTES says"]
fn memory_levels_off_and_the_ledger_equals_the_invoice() {
    let minutes: u64 = std::env::var("SOAK_MINUTES").map_or(30, |minutes| minutes.parse().unwrap());
    let binary = std::env::var_os("TIDEGATE_BIN").map_or_else(|| current().to_owned(), PathBuf::from);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let vendors = [Timing::instant(), Timing { first_token: 4 * PAUSE, ..Timing::instant() }].map(|timing| {
        runtime.block_on(async { Sim::start(SimSpec { rates: RateCard::named("mistral"), timing, ..SimSpec::default() }).unwrap() })
    });
    let mesh = Mesh::prepare(3);
    let services = runtime.block_on(Services::start());
    let declared = configure(&mesh, &vendors);
    mesh.start_redis_named("redis-2");
    let key = mesh.install(&binary, 3);
    mesh.start(EDGES[2], &binary);
    let unguarded_key = add_services(&mesh, declared, &services);

    let is_over = AtomicBool::new(false);
    let served = AtomicU64::new(0);
    let failed = Mutex::new(Vec::new());
    let in_service = EDGES.map(|_| RwLock::new(()));
    let mut invoices = VENDORS.map(|_| BTreeMap::new());
    let mut memory = Vec::new();
    // A simulator keeps only its last invoices.
    let mut collect = || {
        for (all, vendor) in invoices.iter_mut().zip(&vendors) {
            all.extend(vendor.invoices_after(0).iter().map(|invoice| (invoice.request, invoice.total())));
        }
    };
    let repeat = |pause: Duration, work: &mut dyn FnMut()| {
        while !is_over.load(Relaxed) {
            work();
            std::thread::sleep(pause);
        }
    };
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&is_over);
        let repeat = &repeat;
        let served = &served;
        let failed = &failed;
        scope.spawn(|| repeat(10 * PAUSE, &mut collect));
        for (edge, in_service) in EDGES.into_iter().zip(&in_service) {
            let mesh = &mesh;
            let key = &key;
            let services = &services;
            let unguarded_key = &unguarded_key;
            let send = move |key: &str, (path, body): (&str, Value)| {
                exchange(&mesh.address(edge, 0), &format!("POST {path}"), key, &body.to_string())
            };
            let must_succeed = move |call: &dyn Fn() -> (u16, Value)| {
                let _in_service = in_service.read();
                match call() {
                    (200, _) => _ = served.fetch_add(1, Relaxed),
                    other => failed.lock().push(other),
                }
            };
            let key_or_token = move || if fastrand::bool() { key.clone() } else { services.token() };
            scope.spawn(move || repeat(PAUSE, &mut || must_succeed(&|| send(&key_or_token(), request("exact/large")))));
            scope.spawn(move || repeat(2 * PAUSE, &mut || must_succeed(&|| services.call(&mesh.address(edge, 0), unguarded_key))));
            scope.spawn(move || repeat(PAUSE, &mut || drop(send(key, request("cut/large")))));
            scope.spawn(move || repeat(KILL_EVERY / 3, &mut || assert!(matches!(send(key, batch()), (0 | 200, _)))));
        }
        let began = Instant::now();
        for turn in 1..=(minutes * 60 / KILL_EVERY.as_secs()) as u32 {
            std::thread::sleep((KILL_EVERY * turn).saturating_sub(began.elapsed()));
            memory.push(SURVIVORS.map(|name| mesh.memory(name)));
            let victim = kill_and_start(&mesh, &binary, turn as usize, &in_service);
            let served = served.load(Relaxed);
            let failed = failed.lock().len();
            let memory = memory[memory.len() - 1];
            println!("{:>5.0?}: killed {victim}; {served} served, {failed} failed; {SURVIVORS:?} have {memory:?} MiB", began.elapsed());
        }
    });

    // A stopping edge finishes its work, and reports all of it.
    EDGES.into_iter().for_each(|edge| assert_eq!(mesh.stop(edge, "TERM"), Some(0)));
    collect();
    until("the same totals on all nodes", || (2..=3).all(|node| ledger(&mesh, node, VENDORS) == ledger(&mesh, 1, VENDORS)));
    let charged = ledger(&mesh, 1, VENDORS);
    let billed = invoices.each_ref().map(|all| all.values().sum::<u64>());
    println!("picodollars of {VENDORS:?}: {charged:?} in the ledger, {billed:?} on {:?} invoices", invoices.each_ref().map(BTreeMap::len));
    println!("picodollars of {SERVICES:?}: {:?} in the ledger, {:?} on invoices", ledger(&mesh, 1, SERVICES), services.invoices());
    assert_eq!(failed.into_inner(), []);
    assert!(!services.invoices().contains(&0) && ledger(&mesh, 1, SERVICES) == services.invoices());
    assert!(billed[0] > 0 && charged[0] == billed[0]);
    assert!(charged[1].abs_diff(billed[1]) < billed[1] / 50);
    // Caches take some minutes to fill.
    for (at, name) in SURVIVORS.into_iter().enumerate().filter(|_| minutes >= 30) {
        let peaks: Vec<u64> = memory.chunks(memory.len().div_ceil(3)).filter_map(|third| third.iter().map(|all| all[at]).max()).collect();
        assert!(peaks[2] <= peaks[1] + peaks[1] / 5, "the memory of {name} keeps growing: {peaks:?} MiB");
    }
}

/// Returns whose turn it was.
fn kill_and_start(mesh: &Mesh, binary: &Path, turn: usize, in_service: &[RwLock<()>]) -> &'static str {
    let leader = || {
        let mut found = None;
        until("a leader that may be killed", || {
            found = (1..=3).find(|node| mesh.admin(*node, "/status")["role"] == "leader");
            found.take_if(|node| *node == 3).map(|node| mesh.run(node, &["control", "transfer-leader"]));
            found.is_some()
        });
        NODES[usize::from(found.unwrap()) - 1]
    };
    let (victim, _out_of_service) = match turn % 4 {
        2 => (leader(), None),
        3 => ("redis-1", None),
        edge => (EDGES[edge], Some(in_service[edge].write())),
    };
    // For the shadow copies of the last requests, and their records.
    std::thread::sleep(Duration::from_secs(2));
    mesh.stop(victim, "KILL");
    // Longer than an election.
    std::thread::sleep(Duration::from_secs(5));
    if victim == "redis-1" {
        mesh.start_redis()
    } else {
        mesh.start(victim, binary)
    }
    victim
}

/// Picodollars for each vendor.
fn ledger<const N: usize>(mesh: &Mesh, node: u16, vendors: [&str; N]) -> [u64; N] {
    let report = mesh.admin(node, "/usage?period=day&by=provider");
    vendors.map(|vendor| {
        let rows = report["rows"].as_array().unwrap().iter().filter(|row| row["provider"] == vendor);
        rows.map(|row| (row["cost_usd"].as_str().unwrap().parse::<f64>().unwrap() * 1e12).round() as u64).sum()
    })
}

/// One of 500 users asks, in any API. Some ask what another has asked, which the response cache serves.
fn request(model: &str) -> (&'static str, Value) {
    let number = if fastrand::u8(..10) == 0 { 0 } else { fastrand::u32(..) };
    let user = format!("user-{}", number % 500);
    let stream = fastrand::bool();
    let messages = json!([{"role": "user", "content": format!("Write to person{number}@example.org about the weather.")}]);
    let tools = json!([{"type": "function", "function": {"name": "weather", "parameters": {"type": "object"}}}]);
    match fastrand::u8(..4) {
        0 => ("/v1/chat/completions", json!({"model": model, "stream": stream, "messages": messages, "user": user})),
        1 => ("/v1/chat/completions", json!({"model": model, "stream": stream, "messages": messages, "user": user, "tools": tools})),
        2 => ("/v1/responses", json!({"model": model, "stream": stream, "input": messages, "user": user, "store": true})),
        _ => (
            "/v1/messages",
            json!({"model": model, "stream": stream, "messages": messages, "metadata": {"user_id": user}, "max_tokens": 200}),
        ),
    }
}

fn batch() -> (&'static str, Value) {
    let line = |number: u8| {
        let messages = json!([{"role": "user", "content": format!("Sum up ticket {}.", fastrand::u32(..))}]);
        let params = json!({"model": "cut/large", "messages": messages, "metadata": {"user_id": "job"}, "max_tokens": 200});
        json!({"custom_id": number.to_string(), "params": params})
    };
    ("/v1/messages/batches", json!({"requests": (0..10).map(line).collect::<Vec<_>>()}))
}

/// Writes the files of the edges and of the mesh, and returns the latter.
fn configure(mesh: &Mesh, vendors: &[SimHandle; 2]) -> Value {
    mesh.write("storage-secret", "made-up-0123456789-abcdefghij-0123456789");
    let first = fs::read_to_string(mesh.path("edge-1.yaml")).unwrap().replace("ledger: {", "ledger: {end_users: true, ");
    for edge in EDGES {
        let text =
            (0..2).fold(first.replace(EDGES[0], edge), |text, port| text.replace(&mesh.address(EDGES[0], port), &mesh.address(edge, port)));
        let storage = json!({"redis": {"address": mesh.address("redis-2", 0)}, "secret": "file:storage-secret"});
        mesh.write(&format!("{edge}.yaml"), &format!("{text}storage: {storage}\nfiles: {{directory: data/{edge}/files}}\n"));
    }
    let [exact, cut] =
        vendors.each_ref().map(|vendor| json!({"base_url": format!("{}/v1", vendor.url()), "credentials": ["env:PROVIDER_KEY"]}));
    let sizes = [("large", "mistral-large-2512", 0.5, 1.5), ("small", "mistral-small-2603", 0.15, 0.6)];
    let endpoints = VENDORS.map(|vendor| {
        sizes.map(|(size, upstream, prompt, completion)| {
            json!({
                "provider": vendor, "model": format!("{vendor}/{size}"), "upstream_model": upstream,
                "prices": {"prompt": prompt, "completion": completion}, "context_length": 200_000, "max_output": 1000,
            })
        })
    });
    let rules = json!({"guardrails": ["everything"], "cache": "always", "store_responses": true});
    let shadow = json!({"budget": 100, "until": "2100-01-01"});
    let declared = json!({
        "providers": {"exact": exact, "cut": cut},
        "models": {"exact/large": {}, "exact/small": {}, "cut/large": {}, "cut/small": {}},
        "endpoints": endpoints.as_flattened(),
        "guardrails": {"everything": {"action": "mask", "detect": ["api_key", "private_key", "card_number", "iban", "email", "phone"]}},
        "organisations": {
            "acme": {"limits": [{"spend_per_day": 100, "per_user": true}], "rules": rules},
            "unguarded": {"limits": [{"spend_per_day": 10_000}]},
        },
        "workspaces": {"people": {"organisation": "acme"}, "apps": {"organisation": "unguarded"}},
        "pools": {"account": {"providers": VENDORS, "requests_per_minute": 60_000}},
        "experiments": {
            "split": {"model": "cut/large", "candidate": "cut/small", "workspaces": ["*"], "share": 0.1},
            "shadow": {"model": "exact/large", "candidate": "exact/small", "workspaces": ["*"], "share": 0.1, "shadow": shadow},
        },
    });
    mesh.write("mesh.yaml", &declared.to_string());
    declared
}

/// Returns the API key for [`Services::call`]. It must exist before pass-through can be granted to it.
fn add_services(mesh: &Mesh, mut declared: Value, services: &Services) -> String {
    let created = mesh.command(1, &["keys", "create", "--name", "app", "--organisation", "unguarded", "--workspace", "apps", "--json"]);
    let created: Value = serde_json::from_str(&created).unwrap();
    services.declare(&mut declared, created["id"].as_str().unwrap());
    mesh.write("mesh.yaml", &declared.to_string());
    mesh.command(1, &["apply", "-f", "mesh.yaml", "--yes", "--immediate"]);
    until("all edges to accept JWTs", || EDGES.into_iter().all(|edge| mesh.get(edge, 0, "/v1/key", &services.token()).0 == 200));
    created["key"].as_str().unwrap().to_owned()
}
