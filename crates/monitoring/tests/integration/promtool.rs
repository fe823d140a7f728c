//! Every alert fires when it should and is silent when it should, as `promtool test rules` finds with the cases in `alerts/`.

#![expect(clippy::disallowed_methods, reason = "a test reads files")]

use std::path::{Path, PathBuf};
use std::process::Command;

use tidegate_monitoring::rules;

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/alerts")
}

/// Runs `promtool`, which comes with Prometheus.
fn promtool(arguments: &[&str], files: &[PathBuf]) {
    let output = Command::new("promtool")
        .args(arguments)
        .args(files)
        .output()
        .expect("this test needs Prometheus, which `bash .ci/test rust` installs");
    let said = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&said));
}

#[test]
fn alerts_fire_when_they_should_and_only_then() {
    let mut cases: Vec<PathBuf> = std::fs::read_dir(folder()).unwrap().map(|entry| entry.unwrap().path()).collect();
    cases.sort();
    promtool(&["test", "rules"], &cases);
}

#[test]
fn prometheus_takes_the_rules() {
    promtool(&["check", "rules"], &[folder().join("../../../../helm/tidegate/monitoring/rules.yaml")]);
}

#[test]
fn every_alert_has_a_case_in_which_it_fires_and_one_in_which_it_does_not() {
    let cases: String = std::fs::read_dir(folder()).unwrap().map(|entry| std::fs::read_to_string(entry.unwrap().path()).unwrap()).collect();
    for alert in rules::alerts() {
        let silent = cases.lines().any(|line| line.contains(&format!("alertname: {},", alert.name)) && line.contains("exp_alerts: []"));
        let fires = cases.lines().any(|line| line.trim() == format!("- alertname: {}", alert.name));
        assert!(silent && fires, "{}: silent {silent}, fires {fires}", alert.name);
    }
}
