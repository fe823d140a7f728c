//! What the mesh says when it is ready: to a person, and to scripts.

use std::time::Duration;

use serde_json::{Value, json};

use super::files::{Plan, PlannedEdge};
use super::ports::Listener;
use crate::commands::dev::DEFAULT_MODEL;
use crate::commands::program;
use crate::data_dir::DataDir;

pub(super) struct Welcome<'a> {
    pub(super) plan: &'a Plan,
    pub(super) key: &'a str,
    /// It signs in to the console.
    pub(super) link: &'a str,
    pub(super) took: Duration,
}

impl Welcome<'_> {
    pub(super) fn json(&self) -> Value {
        let edge =
            |edge: PlannedEdge| json!({ "name": edge.name, "region": edge.region, "http": url(edge.port), "ops": url(edge.port + 1) });
        json!({
            "console": self.link,
            "key": self.key,
            "control": self.plan.admin(1),
            "identity": self.plan.path("certs/admin"),
            "edges": self.plan.edges().into_iter().map(edge).collect::<Value>(),
            "sims": url(self.plan.ports.first) + "/sims",
            "demo": url(self.plan.ports.first) + tidegate_console::demo::controls::PATH,
            "store": if self.plan.redis.is_some() { "redis" } else { "memory" },
        })
    }

    /// The link is last, where a person looks.
    pub(super) fn text(&self) -> String {
        let Self { plan, key, link, took } = self;
        let row = |region: &str, name: &str, address: String, operations: u16| {
            format!("  {region:<6}  {name:<12}  {address:<26}  {}\n", url(operations))
        };
        let node = |(node, region)| row(region, &Plan::node_name(node), plan.admin(node), plan.ports.of_node(node, Listener::Operations));
        let edge = |edge: PlannedEdge| row(edge.region, &edge.name, url(edge.port) + "/v1", edge.port + 1);
        let processes: String = plan.nodes().map(node).chain(plan.edges().into_iter().map(edge)).collect();
        // Not the variable: a later `tidegate serve` in that shell would put its data into the demo's directory.
        let is_found = DataDir::find_dev(None).is_some_and(|found| found.addresses.admin == plan.admin(1));
        let data_dir = if is_found { String::new() } else { format!(" --data-dir '{}'", plan.folder.display()) };
        format!(
            "
  region  process       listens at                  operations port
{processes}
  Send a request:

    curl {api}/v1/chat/completions -H 'Authorization: Bearer {key}' \\
      -d '{{\"model\": \"{DEFAULT_MODEL}\", \"messages\": [{{\"role\": \"user\", \"content\": \"Hello\"}}]}}'

  Use the command line:

    {program} control status{data_dir}
    {program} console link{data_dir}    # another link to the console

  Start a Prometheus, if you have one. Grafana's dashboards are in {folder}/dashboards:

    prometheus --config.file='{folder}/prometheus.yaml' --storage.tsdb.path='{folder}/prometheus' \\
      --web.listen-address=127.0.0.1:{prometheus}

  A mesh of {regions} regions is up after {seconds:.1} s, with real Raft and mTLS. Distances, providers and clients are simulated.
  {store}

  Open the map, and break something there. The link works once:

    {link}

  Ctrl-C stops all of it. What happens:
",
            api = url(plan.ports.of_edge(plan.regions()[0], 1)),
            folder = plan.folder.display(),
            program = program(),
            prometheus = plan.ports.prometheus(),
            regions = plan.regions().len(),
            seconds = took.as_secs_f64(),
            store = plan.store_sentence(),
        )
    }
}

fn url(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}
