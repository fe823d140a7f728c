//! Tests planned restarts and disk failures. It runs 3 control nodes and edges as processes, in 2 regions with an 80 ms round trip.
//!
//! Needs root, for network namespaces and mounts. The measured times are printed:
//!
//! ```sh
//! cargo test -p tidegate --test integration restarts:: -- --nocapture --test-threads 1
//! ```

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]
#![expect(clippy::print_stdout, reason = "the measured times are what it is for")]

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::mesh::{Mesh, PAUSE, SteadyLoad, StopOnDrop, create_key, leader, mesh, mesh_on, seconds, voters, write_again};
use parking_lot::Mutex;
use tidegate_provider_sim::{FixedResponse, ResponseMode};
use tidegate_testkit::SmallDisk;
use tidegate_testkit::processes::{REGIONS, completion, listener, post};
use tidegate_testkit::wait::blocking::until;

const EDGES: [&str; 4] = ["edge-eu-1", "edge-eu-2", "edge-us-1", "edge-us-2"];
/// A planned change of the leader is to take less than a second; the rest is for a busy machine, on which a command takes as long.
const PLANNED: Duration = Duration::from_secs(4);
/// Words of a streamed response, and the time between two: three seconds.
const WORDS: usize = 60;
const PACE: Duration = Duration::from_millis(50);

/// What a load balancer does: an edge that is about to stop gets nothing new.
#[derive(Default)]
struct Balancer {
    away: Mutex<Option<String>>,
    stop: AtomicBool,
    served: AtomicUsize,
    streams: AtomicUsize,
    failed: Mutex<Vec<String>>,
}

impl Balancer {
    /// Two clients and two readers of streams in each region while `work` runs; none of them may have met a failure.
    #[track_caller]
    fn during<T>(mesh: &Mesh, work: impl FnOnce(&Balancer) -> T) -> (T, usize, usize) {
        let balancer = Balancer::default();
        let result = std::thread::scope(|scope| {
            for region in REGIONS {
                for turn in 0..2 {
                    let balancer = &balancer;
                    scope.spawn(move || mesh.wan().inside(region, || balancer.call(mesh, region, turn)).unwrap());
                    scope.spawn(move || mesh.wan().inside(region, || balancer.stream(mesh, region, turn)).unwrap());
                }
            }
            // A failing test must not leave the clients running.
            let stop = StopOnDrop(&balancer.stop);
            let result = work(&balancer);
            drop(stop);
            result
        });
        let served = balancer.served.into_inner();
        let streams = balancer.streams.into_inner();
        let failed = balancer.failed.into_inner();
        assert!(failed.is_empty(), "{} failed of {}, such as {}", failed.len(), served + streams + failed.len(), failed[0]);
        (result, served, streams)
    }

    fn pick(&self, region: &str, turn: usize) -> String {
        let first = format!("edge-{region}-{}", turn % 2 + 1);
        if *self.away.lock() == Some(first.clone()) { format!("edge-{region}-{}", (turn + 1) % 2 + 1) } else { first }
    }

    fn call(&self, mesh: &Mesh, region: &str, mut turn: usize) {
        while !self.stop.load(Ordering::Relaxed) {
            let edge = self.pick(region, turn);
            let response = completion(listener(&edge), &mesh.key);
            match response.status {
                200 => drop(self.served.fetch_add(1, Ordering::Relaxed)),
                _ => self.failed.lock().push(format!("{edge}: {response:?}")),
            }
            turn += 1;
            std::thread::sleep(PAUSE);
        }
    }

    fn stream(&self, mesh: &Mesh, region: &str, mut turn: usize) {
        while !self.stop.load(Ordering::Relaxed) {
            let edge = self.pick(region, turn);
            match read_words(&edge, &mesh.key) {
                Ok(()) => drop(self.streams.fetch_add(1, Ordering::Relaxed)),
                Err(why) => self.failed.lock().push(format!("a stream of {edge}: {why}")),
            }
            turn += 1;
        }
    }
}

/// Reads one stream to its end: every word in its place, and the mark that it is whole.
fn read_words(edge: &str, key: &str) -> Result<(), String> {
    let mut next = 0;
    let mut read = || -> std::io::Result<bool> {
        let mut stream = TcpStream::connect(listener(edge))?;
        stream.set_read_timeout(Some(Duration::from_secs(20)))?;
        stream.write_all(post(key, true).as_bytes())?;
        for line in BufReader::new(stream).lines() {
            let line = line?;
            let word = line.split("\"content\":\"").nth(1).and_then(|rest| rest.split('"').next()).unwrap_or_default();
            if word == format!("w{next} ") {
                next += 1;
            }
            if line.contains("[DONE]") {
                return Ok(true);
            }
        }
        Ok(false)
    };
    match read() {
        Ok(true) if next == WORDS => Ok(()),
        Ok(whole) => Err(format!("{next} of {WORDS} words, whole: {whole}")),
        Err(error) => Err(format!("{error} after {next} words")),
    }
}

/// A response of numbered words, slow enough that many are under way at any time.
fn numbered_words() -> ResponseMode {
    let chunk = |delta: &str, end: &str| {
        format!(
            "data: {{\"id\":\"c\",\"object\":\"chat.completion.chunk\",\"created\":1,\"model\":\"acme/one\",\"choices\":[{{\"index\":0,\
             \"delta\":{delta},\"finish_reason\":{end}}}]}}\n\n"
        )
    };
    let mut events: Vec<bytes::Bytes> = (0..WORDS).map(|word| chunk(&format!("{{\"content\":\"w{word} \"}}"), "null").into()).collect();
    events.push(chunk("{}", "\"stop\"").into());
    events.push("data: [DONE]\n\n".into());
    let json = r#"{"id":"c","object":"chat.completion","created":1,"model":"acme/one","choices":[{"index":0,"message":{"role":"assistant","content":"hi"},"finish_reason":"stop"}],"usage":{"prompt_tokens":1,"completion_tokens":1,"total_tokens":2}}"#;
    ResponseMode::Fixed(Arc::new(FixedResponse { json: json.into(), events, pace: PACE }))
}

/// Restarts each control node and then each edge, in order, the next once its predecessor is back.
#[test]
fn a_rolling_restart_of_every_control_node_and_every_edge_fails_no_request_and_breaks_no_stream() {
    let unready = |processes: &tidegate_testkit::processes::Processes| {
        for edge in EDGES {
            let path = processes.file(&format!("{edge}.yaml"));
            let text = std::fs::read_to_string(&path).unwrap();
            std::fs::write(&path, format!("{text}limits: {{ unready_before_drain: 500ms }}\n")).unwrap();
        }
    };
    let mesh = mesh_on(&EDGES, unready);
    for region in REGIONS {
        for provider in ["near", "spare"] {
            mesh.sim(region, provider).set_response_mode(numbered_words());
        }
    }
    let ((longest, handed_over), served, streams) = Balancer::during(&mesh, |balancer| {
        let outcome = restart_control_nodes(&mesh);
        for edge in EDGES {
            *balancer.away.lock() = Some(edge.to_owned());
            let (code, took) = mesh.stop(edge);
            assert_eq!(code, Some(0), "{edge} stops in order");
            mesh.start(edge);
            let back = until(format_args!("{edge} back"), || mesh.operations(edge, "/readyz").status == 200);
            println!("rolling restart: {edge} stopped in {}, back after {}", seconds(took), seconds(back));
            *balancer.away.lock() = None;
        }
        outcome
    });
    println!(
        "rolling restart: writes paused {} at most, leaders stopped within {}; {served} requests and {streams} streams meanwhile, none \
         failed",
        seconds(longest),
        seconds(handed_over)
    );
    assert!(served > 0 && streams >= EDGES.len());
    assert!(handed_over < PLANNED, "a leader took {handed_over:?} to hand over and stop");
}

/// The longest time between two writes, and the longest that a leader took to stop.
fn restart_control_nodes(mesh: &Mesh) -> (Duration, Duration) {
    let done = AtomicBool::new(false);
    let written = Mutex::new((Instant::now(), Duration::ZERO));
    let mut handed_over = Duration::ZERO;
    std::thread::scope(|scope| {
        // Through each node, from its region: a writer whose node is away waits for nobody else.
        for (node, region) in [(1, "eu"), (2, "us"), (3, "eu")] {
            let done = &done;
            let written = &written;
            scope.spawn(move || {
                for number in 0.. {
                    if done.load(Ordering::Relaxed) {
                        break;
                    }
                    if create_key(mesh, region, node, &format!("rolling-{node}-{number}")).is_ok() {
                        let mut written = written.lock();
                        *written = (Instant::now(), written.1.max(written.0.elapsed()));
                    } else {
                        std::thread::sleep(PAUSE);
                    }
                }
            });
        }
        let stop = StopOnDrop(&done);
        for node in 1..=3 {
            let name = format!("control-{node}");
            let before = mesh.status(node).unwrap_or_default();
            let led = leader(mesh) == node;
            let (code, took) = mesh.stop(&name);
            assert_eq!(code, Some(0), "{name} stops in order");
            mesh.start(&name);
            let back = until(format_args!("{name} back"), || {
                mesh.status(node).is_some_and(|now| now["node"]["applied"].as_u64() >= Some(before["node"]["applied"].as_u64().unwrap()))
            });
            println!("rolling restart: {name} (leader: {led}) stopped in {}, back after {}", seconds(took), seconds(back));
            if led {
                handed_over = handed_over.max(took);
            }
        }
        drop(stop);
    });
    assert!(handed_over > Duration::ZERO, "no leader was restarted");
    (written.into_inner().1, handed_over)
}

const MEGABYTE: u64 = 1 << 20;

/// Declares so much that a log has to grow for it.
fn declare_much(mesh: &Mesh, number: usize) {
    let mut text = String::from("models:\n");
    for model in 0..200 {
        let _ = writeln!(text, "  acme/much-{model}: {{ description: \"{number:04} {}\" }}", "x".repeat(3_000));
    }
    let path = mesh.file("much.yaml");
    std::fs::write(&path, text).unwrap();
    mesh.command("eu", &mesh.admin(1), &["apply", "-f", &path, "--yes", "--immediate", "--reason", "fill the log"]);
}

fn says(mesh: &Mesh, node: usize, what: &str) -> Option<serde_json::Value> {
    mesh.status(node).map(|status| status["node"][what].clone())
}

#[test]
fn a_full_disk_stops_one_node_only_and_space_brings_it_back() {
    let edges = ["edge-eu-1", "edge-us-1"];
    let mut disk = None;
    let mesh = mesh_on(&edges, |processes| disk = Some(SmallDisk::mount(&processes.file("control-2"), 320)));
    let disk = disk.unwrap().expect("this test needs root, to mount a small disk");
    until("the ballast", || disk.has("ballast"));
    let ((), served) = SteadyLoad::during(&mesh, &edges, PAUSE, || {
        // Nearly full: the ballast is given back, nothing is proposed there, and all else goes on.
        disk.fill("filler", 40 * MEGABYTE);
        let noticed = until("the node says that it refuses", || says(&mesh, 2, "refusing").is_some_and(|why| why.is_string()));
        until("the ballast given back", || !disk.has("ballast"));
        println!("full disk: noticed after {}, {} MB are free again", seconds(noticed), disk.free() / MEGABYTE);
        let (_, gap) = write_again(&mesh, "eu", &[1, 3], "while-nearly-full");
        println!("full disk: a write through others took {}", seconds(gap));
        let written = says(&mesh, 1, "applied").unwrap().as_u64();
        until("the node follows", || says(&mesh, 2, "applied").is_some_and(|applied| applied.as_u64() >= written));
        // As the leader it would reject what the others have room for.
        let id = says(&mesh, 2, "node_id").unwrap();
        let _ = mesh.run("eu", &mesh.admin(1), &["control", "transfer-leader", "--to", &id.to_string(), "--reason", "test"]);
        let moved = until("somebody else leads", || says(&mesh, 1, "leader").is_some_and(|leader| leader.is_u64() && leader != id));
        let (_, gap) = write_again(&mesh, "eu", &[1, 3], "after-it-led");
        println!("full disk: it gave leadership back within {}, a write took {} then", seconds(moved), seconds(gap));
        // Full to the last byte: the node follows on its log's reserve.
        disk.fill("filler-too", 0);
        let leaked = create_key(&mesh, "eu", 1, "leaked").unwrap();
        mesh.command("us", &mesh.admin(2), &["keys", "revoke", "leaked"]);
        assert!(!mesh.command("us", &mesh.admin(2), &["keys", "list"]).contains("leaked"), "{leaked} is revoked");
        assert!(mesh.ended("control-2").is_none());
        // The reserve is used up, and the process ends rather than go on from something that may not be there.
        let mut numbers = 0..200;
        let mut write_until_it_ends = || {
            let end = numbers.find_map(|number| {
                declare_much(&mesh, number);
                mesh.ended("control-2")
            });
            end.expect("the node has found room for every change")
        };
        let (code, said) = write_until_it_ends();
        assert_ne!(code, Some(0), "{said}");
        let names_disk = |said: &str| said.contains(&mesh.file("control-2")) && said.contains("make room on its disk");
        assert!(said.contains("had a fatal error") && names_disk(&said), "{said}");
        // It may start on what the failed write has left of the reserve. It says why it ends again, at its start or later.
        mesh.start("control-2");
        let (code, said) = write_until_it_ends();
        assert!(code != Some(0) && names_disk(&said), "{said}");
        println!("full disk: ended again: {}", said.lines().last().unwrap_or_default());
        // Room again.
        disk.remove("filler");
        disk.remove("filler-too");
        let written = says(&mesh, 1, "applied").unwrap().as_u64();
        mesh.start("control-2");
        let back = until("the node back", || says(&mesh, 2, "applied").is_some_and(|applied| applied.as_u64() >= written));
        until("it refuses nothing", || says(&mesh, 2, "refusing").is_some_and(|why| why.is_null()));
        until("the ballast is set aside again", || disk.has("ballast"));
        assert_eq!(voters(&mesh), 3);
        println!("full disk: with room again it has caught up {} after its start", seconds(back));
        // Filled up while it was away, it starts on what it had set aside.
        mesh.kill("control-2");
        disk.fill("filler", 0);
        mesh.start("control-2");
        until("the node follows on its ballast", || says(&mesh, 2, "applied").is_some_and(|applied| applied.as_u64() >= written));
        assert!(!disk.has("ballast") && says(&mesh, 2, "refusing").is_some_and(|why| why.is_string()));
    });
    println!("full disk: {served} requests on both sides meanwhile, none failed");
}

/// The kernel rejects every write beyond the first pages of a file from some moment on. The process is told so instead of being killed.
#[test]
fn a_leader_whose_disk_fails_ends_and_loses_nothing_that_it_has_confirmed() {
    let edges = ["edge-eu-1", "edge-us-1"];
    let mesh = mesh(&edges);
    let broken = leader(&mesh);
    let name = format!("control-{broken}");
    let region = if broken == 2 { "us" } else { "eu" };
    // Under a shell that has asked for the error; meanwhile another leads, so it is made the leader again.
    mesh.stop(&name);
    mesh.start_under(&name, &["sh", "-c", "trap '' XFSZ; exec \"$0\" \"$@\""]);
    until("the node back", || says(&mesh, broken, "applied").is_some_and(|applied| applied.as_u64() > Some(0)));
    let id = says(&mesh, broken, "node_id").unwrap();
    until("it leads again", || {
        let _ = mesh.run(region, &mesh.admin(broken), &["control", "transfer-leader", "--to", &id.to_string(), "--reason", "test"]);
        says(&mesh, broken, "role").is_some_and(|role| role == "leader")
    });
    let others: Vec<usize> = (1..=3).filter(|node| *node != broken).collect();
    let (confirmed, served) = SteadyLoad::during(&mesh, &edges, PAUSE, || {
        let mut confirmed: Vec<String> =
            (0..5).filter_map(|number| create_key(&mesh, region, broken, &format!("before-{number}")).ok()).collect();
        assert_eq!(confirmed.len(), 5);
        let limited = Command::new("prlimit").args(["--pid", &mesh.id(&name).to_string(), "--fsize=4096:4096"]).status();
        assert!(limited.is_ok_and(|status| status.success()), "this test needs `prlimit` of util-linux");
        let mut end = None;
        until("the node ends", || {
            // What it still confirms has to be there afterwards, too.
            confirmed.extend(create_key(&mesh, region, broken, &format!("at-the-end-{}", confirmed.len())));
            end = mesh.ended(&name);
            end.is_some()
        });
        let (code, said) = end.unwrap();
        assert!(code.is_some_and(|code| code != 0), "{code:?}: {said}");
        assert!(said.contains("had a fatal error"), "{said}");
        let (_, gap) = write_again(&mesh, "eu", &others, "after");
        println!("failing disk: the leader ended with code {code:?}, writes again after {}", seconds(gap));
        confirmed
    });
    let other = others[0];
    let listed = mesh.command("eu", &mesh.admin(other), &["keys", "list", "--json"]);
    for key in &confirmed {
        let public: String = key.trim_start_matches("tg_live_").chars().take(10).collect();
        assert!(listed.contains(&public), "{public} was confirmed and is not in {listed}");
    }
    mesh.start(&name);
    let written = says(&mesh, other, "applied").unwrap().as_u64();
    let back = until("the node back on a good disk", || says(&mesh, broken, "applied").is_some_and(|applied| applied.as_u64() >= written));
    println!(
        "failing disk: {} keys confirmed, all there; back {} after its start; {served} requests meanwhile, none failed",
        confirmed.len(),
        seconds(back)
    );
}
