//! Tests monitoring with a real Prometheus next to `tidegate dev mesh`.
//!
//! The list of metrics must match what the processes export, a failing provider must raise its alert and no other, and every panel of every
//! dashboard must have data.
//!
//! ```sh
//! cargo test -p tidegate --test integration monitoring:: -- --nocapture
//! ```

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::dev_mesh::{Dev, complete_with, exchange, fault, free_ports};
use serde_json::Value;
use tidegate_monitoring::dashboards::{Query, boards};
use tidegate_monitoring::metrics::{self, Role};
use tidegate_testkit::Process;
use tidegate_testkit::wait::blocking::until_within;

/// What an operator may wait for the word that a provider is down.
const KNOWN: Duration = Duration::from_secs(60);

/// A Prometheus that ends with the test.
struct Prometheus {
    _process: Process,
    port: u16,
}

impl Prometheus {
    /// Starts it by the command that the mesh prints.
    fn start(mesh: &mut Dev, port: u16) -> Prometheus {
        let begin = mesh.until("prometheus --config.file=");
        let command = format!("exec {}{}", begin.trim().trim_end_matches('\\'), mesh.until("--web.listen-address=").trim());
        let process = Process::start(Command::new("sh").args(["-c", &command]).stdout(Stdio::null()).stderr(Stdio::null()));
        Prometheus { _process: process, port: port + 99 }
    }

    /// `data` of a response of its API; nothing while it starts.
    fn get(&self, path: &str) -> Option<Value> {
        std::net::TcpStream::connect(("127.0.0.1", self.port)).ok()?;
        let response = exchange(self.port, &format!("GET /api/v1/{path} HTTP/1.0\r\nhost: prometheus\r\n\r\n"));
        let response: Value = serde_json::from_str(response.split_once("\r\n\r\n")?.1).ok()?;
        assert_eq!(response["status"], "success", "{path}: {response}");
        Some(response["data"].clone())
    }

    /// The series that an expression gives now, by their labels. What is no number is no response.
    fn query(&self, expression: &str) -> Vec<(BTreeMap<String, String>, f64)> {
        let encoded: String = expression.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let Some(data) = self.get(&format!("query?query={encoded}")) else { return Vec::new() };
        let series = data["result"].as_array().unwrap().iter().map(|series| {
            let labels =
                series["metric"].as_object().unwrap().iter().map(|(name, value)| (name.clone(), value.as_str().unwrap().to_owned()));
            (labels.collect(), series["value"][1].as_str().unwrap().parse().unwrap())
        });
        series.filter(|(_, value): &(_, f64)| !value.is_nan()).collect()
    }

    /// Alerts that fire, and those that will unless something changes. The disk of this machine may really be full.
    fn alerts(&self) -> BTreeSet<String> {
        let alerts = self.get("alerts").unwrap();
        let named = alerts["alerts"].as_array().unwrap().iter().map(|alert| {
            let label = |name: &str| alert["labels"][name].as_str().unwrap_or("-").to_owned();
            format!("{} {} {} {}", label("alertname"), label("provider"), label("region"), alert["state"].as_str().unwrap())
        });
        named.filter(|alert| !alert.starts_with("TidegateDiskFull")).collect()
    }
}

/// A `tidegate` command towards the mesh.
fn command(folder: &Path, port: u16, arguments: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidegate"));
    command
        .args(arguments)
        .env("TIDEGATE_CONTROL", format!("https://127.0.0.1:{}", port + 13))
        .env("TIDEGATE_IDENTITY", folder.join("certs/admin"));
    let output = command.output().unwrap();
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

#[test]
fn a_provider_that_fails_raises_its_alert_and_every_panel_has_data() {
    Command::new("prometheus").arg("--version").output().expect("this test needs Prometheus, which `bash .ci/test rust` installs");
    let folder = tempfile::tempdir().unwrap();
    let port = free_ports();
    let mut mesh = Dev::mesh(folder.path(), port);
    let far = mesh.far_edge();
    let near = (port + 40, far.1.clone());
    let prometheus = Prometheus::start(&mut mesh, port);
    until_within("every process to be read", KNOWN, || prometheus.query("up == 1").len() == 6);
    the_list_is_that_of_the_processes(port);

    until_within("the rules to know providers", KNOWN, || !prometheus.query("tidegate:provider_up").is_empty());
    assert_eq!(prometheus.alerts(), BTreeSet::new(), "all is well");
    fault(port, "kelpforge", "status=500");
    let expected = BTreeSet::from(["ap", "eu", "us"].map(|region| format!("TidegateProviderUnwell kelpforge {region} firing")));
    let known = until_within("the alert", KNOWN, || prometheus.alerts() == expected);
    println!("a provider fails: its alert fires after {:.0} s", known.as_secs_f64());

    everything_happens(folder.path(), port, &near, &far);
    let mut empty = Vec::new();
    until_within("every panel to have data", KNOWN, || {
        empty = boards()
            .iter()
            .flat_map(|board| board.panels().flat_map(|panel| panel.queries.iter().map(|query| (board.title, panel.title, query))))
            .filter(|(_, _, query)| prometheus.query(&filled_in(query)).is_empty())
            .map(|(board, question, query)| format!("{board}: {question} {}\n  {}", query.legend, filled_in(query)))
            .collect();
        if std::env::var_os("TIDEGATE_SHOW_EMPTY").is_some() {
            println!("{} queries without data:\n{}\n", empty.len(), empty.join("\n"));
        }
        empty.is_empty()
    });
    println!("all {} queries have data", boards().iter().flat_map(|board| board.panels()).map(|panel| panel.queries.len()).sum::<usize>());
    let others: Vec<String> =
        prometheus.alerts().into_iter().filter(|alert| alert.ends_with("firing") && !expected.contains(alert)).collect();
    assert!(others.is_empty(), "{others:?}");
    drop(prometheus);
    assert_eq!(mesh.stop(), Some(0));
}

/// Variables as Grafana fills them in, with everything chosen.
fn filled_in(query: &Query) -> String {
    let all = ["$region", "$provider", "$model"].iter().fold(query.expression.clone(), |text, variable| text.replace(variable, ".*"));
    all.replace("$__rate_interval", "1m").replace("$__range", "5m")
}

/// What is to be seen on the dashboards besides a provider that is down.
fn everything_happens(folder: &Path, port: u16, near: &(u16, String), far: &(u16, String)) {
    // A request that allows only the provider that is down, one of the other region, and a credential that is rejected.
    let failed = complete_with(near, r#""provider":{"only":["kelpforge"]}"#);
    assert!(failed.starts_with("HTTP/1.1 5"), "{failed}");
    assert!(complete_with(far, "").starts_with("HTTP/1.1 200"));
    fault(port, "gulfstream", "status=401");
    command(folder, port, &["drain", "provider", "saltmarsh", "--reason", "to be seen"]);
    command(folder, port, &["drain", "provider", "saltmarsh", "--region", "us", "--minutes", "30", "--reason", "to be seen ending"]);
    // A key above its limit, and one that is revoked.
    let policy = folder.join("policy.json");
    std::fs::write(&policy, r#"{"limits":[{"requests_per_minute":1}]}"#).unwrap();
    let key =
        command(folder, port, &["keys", "create", "--name", "narrow", "--organisation", "none", "--policy", &policy.display().to_string()]);
    let narrow = (near.0, key.clone());
    until_within("the key to be refused for its limit", KNOWN, || complete_with(&narrow, "").starts_with("HTTP/1.1 429"));
    command(folder, port, &["keys", "revoke", &key[8..18], "--wait"]);
}

/// Types and labels of everything that runs, and nothing that the list does not have.
fn the_list_is_that_of_the_processes(port: u16) {
    let mut wrong = BTreeSet::new();
    for (role, operations) in [(Role::Control, port + 14), (Role::Control, port + 24), (Role::Edge, port + 41), (Role::Edge, port + 43)] {
        let response = exchange(operations, "GET /metrics HTTP/1.1\r\nhost: operations\r\nconnection: close\r\n\r\n");
        let (_, text) = response.split_once("\r\n\r\n").unwrap();
        let listed = |name: &str| {
            let sections = metrics::SECTIONS.iter().filter(|section| section.role.includes(role));
            sections.flat_map(|section| section.metrics).find(|metric| metric.name == name)
        };
        for line in text.lines() {
            if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|family| family.split_once(' ')) {
                match listed(name) {
                    None => drop(wrong.insert(format!("{name} is not listed for {role:?}"))),
                    Some(metric) if metric.kind.as_str() != kind => drop(wrong.insert(format!("{name} is a {kind}"))),
                    Some(_) => {}
                }
            } else if let Some((name, labels)) = line.split_once('{').filter(|_| !line.starts_with('#')) {
                let Some(metric) = metrics::find(name) else { continue };
                let labels = labels.rsplit_once('}').unwrap().0;
                let named: BTreeSet<&str> = labels.split("\",").filter_map(|pair| pair.split_once("=\"")).map(|(label, _)| label).collect();
                let expected: BTreeSet<&str> = metric.labels.iter().copied().chain(["region", "tidegate_region"]).collect();
                let named: BTreeSet<&str> = named.into_iter().filter(|label| !["le", "seen_from"].contains(label)).collect();
                if named != expected {
                    wrong.insert(format!("{name} has the labels {named:?}"));
                }
            } else if !line.starts_with('#') {
                wrong.insert(format!("{line} has no region"));
            }
        }
    }
    assert!(wrong.is_empty(), "crates/monitoring/src/metrics: {wrong:#?}");
}
