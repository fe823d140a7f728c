//! Tests the `tidegate edge` process: it serves, reloads a valid change, rejects an invalid one, and stops on request.

mod bounds;
mod matrix;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use tidegate_provider_sim::{Sim, SimSpec};
use tidegate_testkit::Process;
use tidegate_testkit::wait::blocking::until;

/// Holds the key of every provider.
const KEY_VARIABLE: &str = "EDGE_TEST_KEY";

/// A running edge, killed when the test ends early.
pub(crate) struct Edge {
    pub(crate) process: Process,
    pub(crate) operations: SocketAddr,
    pub(crate) listener: SocketAddr,
}

impl Edge {
    pub(crate) fn start(config: &Path) -> Edge {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidegate"));
        // Nothing but what the test configures: a key of the environment would bring its provider.
        command.args(["edge", "--log-format", "json", "--config"]).arg(config).env_clear().env(KEY_VARIABLE, "k");
        command.env("XDG_DATA_HOME", config.with_extension("data"));
        let (process, [operations, listener]) = Process::listening(&mut command, ["operations port", "\"listening\""]);
        Edge { process, operations, listener }
    }

    /// Waits until a reload with this result has been counted this often.
    fn wait_for_reloads(&self, result: &str, count: u64) {
        let series = format!("tidegate_config_reloads_total{{result=\"{result}\"");
        until(format!("{series} {count}"), || self.shows(&series, count));
    }

    /// Whether a series has this value now; its name with the first labels.
    fn shows(&self, series: &str, value: u64) -> bool {
        let value = format!(" {value}");
        get(self.operations, "/metrics").lines().any(|line| line.starts_with(series) && line.ends_with(&value))
    }

    fn stop(mut self) -> i32 {
        self.process.stop()
    }
}

fn get(address: SocketAddr, path: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    write!(stream, "GET {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

fn config(models: &[&str]) -> String {
    let mut text = String::from(
        "listeners: [{address: \"127.0.0.1:0\"}]\noperations: {address: \"127.0.0.1:0\"}\nruntime: {workers: 1}\n\
         defaults: {anonymous: true}\nproviders: {openai: {credentials: [env:EDGE_TEST_KEY]}}\nmodels:\n",
    );
    for model in models {
        text.push_str(&format!("  openai/{model}: {{}}\n"));
    }
    text.push_str("endpoints:\n");
    for model in models {
        text.push_str(&format!(
            "  - {{provider: openai, model: openai/{model}, context_length: 1000, prices: {{prompt: 1, completion: 2}}}}\n"
        ));
    }
    text
}

#[test]
fn a_good_change_is_taken_over_and_a_bad_one_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tidegate.yaml");
    std::fs::write(&path, config(&["one"])).unwrap();
    let edge = Edge::start(&path);
    assert!(get(edge.listener, "/v1/models").contains("openai/one"));

    std::fs::write(&path, config(&["one", "two"])).unwrap();
    edge.wait_for_reloads("applied", 1);
    assert!(get(edge.listener, "/v1/models").contains("openai/two"));

    std::fs::write(&path, config(&["three"]).replace("context_length", "context")).unwrap();
    edge.wait_for_reloads("refused", 1);
    let models = get(edge.listener, "/v1/models");
    assert!(models.contains("openai/two") && !models.contains("openai/three"), "{models}");

    std::fs::write(&path, config(&["three"])).unwrap();
    edge.wait_for_reloads("applied", 2);
    assert!(!get(edge.listener, "/v1/models").contains("openai/two"));
    assert_eq!(edge.stop(), 0);
}

#[test]
fn a_restriction_that_matches_nothing_fails_a_check_and_a_reload_but_no_start() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tidegate.yaml");
    let write = |models: &[&str], allowed: &str| {
        std::fs::write(&path, format!("{}organisations: {{acme: {{allowed_models: [{allowed}]}}}}\n", config(models))).unwrap();
    };
    let run = |arguments: &[&str]| {
        let output = Command::new(env!("CARGO_BIN_EXE_tidegate")).args(arguments).output().unwrap();
        (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    write(&["one", "two"], "onne");
    let (is_good, said) = run(&["check", path.to_str().unwrap()]);
    assert!(!is_good && said.contains("organisations.acme.allowed_models[0]") && said.contains("did you mean `openai/one`"), "{said}");
    let edge = Edge::start(&path);
    let status = || run(&["status", "--url", &format!("http://{}", edge.operations)]).1;
    assert!(status().contains("no model `onne`"), "{}", status());

    write(&["one", "two"], "one, two");
    edge.wait_for_reloads("applied", 1);
    assert!(run(&["check", path.to_str().unwrap()]).0 && !status().contains("no model"));
    for (count, allowed) in [(1, "one, tow"), (2, "")] {
        write(&["one", "two"], allowed);
        edge.wait_for_reloads("refused", count);
    }
    write(&["one"], "one, two");
    edge.wait_for_reloads("applied", 2);
    assert!(status().contains("no model `two`"), "a retired model is only reported: {}", status());
}

#[test]
fn a_reload_looks_a_model_up_in_the_list_of_its_server() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let gpu = runtime.block_on(async { Sim::start(SimSpec { models: vec!["phi-4".to_owned()], ..SimSpec::default() }) }).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tidegate.yaml");
    let write = |allowed: &str| {
        let providers = format!("providers: {{gpu: {{inherits: vllm, base_url: '{}/v1', server: {{}}}}, ", gpu.url());
        let text = config(&["one"]).replace("providers: {", &providers);
        std::fs::write(&path, format!("{text}organisations: {{acme: {{allowed_models: [{allowed}]}}}}\n")).unwrap();
    };
    // `check` has no list, so it rejects nothing that the server may have.
    for (allowed, is_warned) in [("phi-4", false), ("gpu/phi-5", false), ("onne", true)] {
        write(allowed);
        let output = Command::new(env!("CARGO_BIN_EXE_tidegate")).arg("check").arg(&path).output().unwrap();
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{said}");
        assert_eq!(said.contains("unless a server lists it"), is_warned, "{said}");
    }

    write("gpu/retired");
    let edge = Edge::start(&path);
    until("the list of the server", || get(edge.listener, "/v1/models").contains("gpu/phi-4"));
    write("gpu/retired, gpu/phi-5");
    edge.wait_for_reloads("refused", 1);
    write("gpu/retired, phi-4");
    edge.wait_for_reloads("applied", 1);
}

#[test]
fn commands_send_the_token_of_the_environment_to_an_operations_port() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tidegate.yaml");
    let token = "the token of the dashboard";
    let digest = blake3::hash(token.as_bytes()).to_hex();
    let admin = format!("admin: {{tokens: [{{name: dashboard, digest: 'blake3:{digest}', roles: [viewer]}}]}}");
    std::fs::write(&path, format!("{}{admin}\norganisations: {{acme: {{allowed_models: [onne]}}}}\n", config(&["one"]))).unwrap();
    let edge = Edge::start(&path);
    let url = format!("http://{}", edge.operations);
    let run = |arguments: &[&str], token: Option<&str>| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidegate"));
        command.args(arguments).args(["--url", &url]).env_clear().env("HOME", directory.path());
        let output = command.envs(token.map(|token| ("TIDEGATE_TOKEN", token))).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    for (arguments, expected) in
        [(&["usage", "--json"][..], "[]"), (&["explain", "gen-1"], "does not know generation"), (&["quota", "explain", "nobody"], "nobody")]
    {
        for wrong in [None, Some("another token")] {
            let said = run(arguments, wrong);
            assert!(said.contains("set TIDEGATE_TOKEN"), "{arguments:?}: {said}");
        }
        let said = run(arguments, Some(token));
        assert!(said.contains(expected), "{arguments:?}: {said}");
    }
    assert!(!run(&["status"], None).contains("`onne`"));
    assert!(run(&["status"], Some(token)).contains("no model `onne`"));
}

#[test]
fn a_file_that_is_being_written_takes_nothing_away() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tidegate.yaml");
    std::fs::write(&path, config(&["one"])).unwrap();
    let edge = Edge::start(&path);
    let url = format!("http://{}", edge.operations);
    let status = || {
        let output = Command::new(env!("CARGO_BIN_EXE_tidegate")).args(["status", "--url", &url]).output().unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    };
    let differs = |reason: &str| edge.shows(&format!("tidegate_config_file_differs{{reason=\"{reason}\""), 1);
    assert_eq!(status().0, Some(0));

    let half = config(&["one"]).split("endpoints:").next().unwrap().to_owned();
    for (count, (text, reason)) in
        [(String::new(), "the file is empty"), (half, "it has no endpoint at all, while 1 serve")].into_iter().enumerate()
    {
        std::fs::write(&path, text).unwrap();
        edge.wait_for_reloads("refused", count as u64 + 1);
        assert!(get(edge.listener, "/v1/models").contains("openai/one"), "{reason}");
        let (code, said) = status();
        assert!(code == Some(1) && said.contains(reason), "{code:?} {said}");
        assert!(differs("refused") && !differs("restart"));
    }

    std::fs::write(&path, config(&["one"]).replace("workers: 1", "workers: 2")).unwrap();
    until("another number of workers to be noticed", || differs("restart"));
    assert!(status().1.contains("changes of runtime in its"), "{}", status().1);
    std::fs::write(&path, config(&["one"])).unwrap();
    until("the file to say what runs", || !differs("restart"));
    assert_eq!(status().0, Some(0));
    std::fs::remove_file(&path).unwrap();
    until("the deleted file to be noticed", || status().0 == Some(1));
    std::fs::write(&path, format!("{}may_remove: [endpoints]\n", config(&[]))).unwrap();
    until("what was asked for by name", || !get(edge.listener, "/v1/models").contains("openai/one"));
}

#[test]
fn a_bad_configuration_does_not_start() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tidegate.yaml");
    std::fs::write(&path, "regoin: eu\n").unwrap();
    for command in [vec!["edge", "--config"], vec!["check"]] {
        let output = Command::new(env!("CARGO_BIN_EXE_tidegate")).args(command).arg(&path).output().unwrap();
        assert_eq!(output.status.code(), Some(2));
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(errors.contains("did you mean `region`?"), "{errors}");
        assert!(!errors.contains('\u{1b}'), "colours into a pipe: {errors:?}");
    }
}

#[test]
fn results_go_to_standard_output_for_scripts() {
    let run = |arguments: &[&str]| {
        let output = Command::new(env!("CARGO_BIN_EXE_tidegate")).args(arguments).output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/tidegate.yaml");
    assert!(run(&["check", "--json", example]).contains("\"good\": true"));
    assert!(run(&["schema"]).starts_with('{'));
    assert!(run(&["catalog", "show"]).contains("endpoints:"));
    assert!(run(&["completions", "bash"]).contains("tidegate"));
    assert!(run(&["version"]).starts_with("tidegate "));
    let key = run(&["key", "new", "--env", "test", "--name", "ci"]);
    assert!(key.starts_with("tg_test_") && key.lines().count() == 1, "only the key, so that it can be piped");
}
