//! Three control nodes and an edge, as processes on loopback.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde_json::Value;
use tidegate_testkit::wait::{found, until};
use tidegate_testkit::{Ports, Process, TestClient};

use crate::machine::{CHAT, CONFIGURATION, Machine, chat, served};

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_that_loses_its_leader_keeps_serving_and_elects_another() {
    let mut mesh = Mesh::bootstrap().await;
    mesh.change(&format!("apply -f {CONFIGURATION} --yes --immediate")).await;
    let key = mesh.change("keys create --name before").await;
    let _edge = mesh.start_edge().await;
    let client = TestClient::new(mesh.address(EDGE, API)).with_key(&key);
    served(client.post(CHAT, &chat(false)).await);

    let leader = found(async || mesh.leader().await).await;
    mesh.nodes.remove(&leader).unwrap().kill();
    until("a new leader", async || {
        served(client.post(CHAT, &chat(true)).await);
        mesh.leader().await.is_some()
    })
    .await;

    // The edge applies changes in order, so it has the new key once it rejects the old one.
    let new_key = mesh.change("keys create --name after").await;
    mesh.change(&format!("keys revoke {}", key.split('_').nth(2).unwrap())).await;
    until("the revocation to reach the edge", async || client.get("/v1/key").await.status == 401).await;
    served(client.with_key(&new_key).post(CHAT, &chat(false)).await);
}

struct Mesh {
    nodes: BTreeMap<u16, Process>,
    machine: Machine,
    ports: Ports,
}

impl Mesh {
    async fn bootstrap() -> Self {
        let mut mesh = Self { nodes: BTreeMap::new(), machine: Machine::new(), ports: Ports::reserve() };
        mesh.machine.run("kek new --out kek");
        mesh.machine.write("kek.pub", &mesh.machine.run("kek public kek"));
        for node in NODES {
            mesh.nodes.insert(node, mesh.start_node(node).await);
            let command = if node == 1 { "init --cluster-id journey" } else { "join" };
            mesh.machine.run(&format!("control {command} --control http://{}", mesh.address(node, ADMIN)));
        }
        for node in NODES {
            until("three voters", async || {
                let cluster = mesh.admin(node, "/cluster").await;
                cluster["members"].as_array().into_iter().flatten().filter(|member| member["voter"] == true).count() == NODES.len()
            })
            .await;
        }
        mesh
    }

    async fn start_node(&self, node: u16) -> Process {
        let name = format!("control-{node}");
        let [raft, sync, admin] = [RAFT, SYNC, ADMIN].map(|port| self.address(node, port));
        let peers = if node == 1 { String::new() } else { format!("'{}'", self.address(1, RAFT)) };
        // An unoptimized binary on a busy machine misses the deadlines of the default timing.
        let file = format!(
            "name: {name}\nregion: eu\ndata_dir: {name}\nraft: {{listen: '{raft}', peers: [{peers}], timing: continental}}\n\
             sync: {{listen: '{sync}'}}\nadmin: {{listen: '{admin}'}}\noperations: {{enabled: false}}\nsealing: {{key_file: kek.pub}}\n"
        );
        self.machine.write(&format!("{name}.yaml"), &file);
        self.machine.start(&name, &format!("control --config {name}.yaml"), &admin.to_string()).await
    }

    async fn start_edge(&self) -> Process {
        let [api, operations] = [API, OPERATIONS].map(|port| self.address(EDGE, port));
        let nodes = NODES.map(|node| format!("'http://{}'", self.address(node, SYNC))).join(", ");
        let file = format!(
            "region: eu\nlisteners: [{{address: '{api}'}}]\noperations: {{address: '{operations}'}}\n\
             control: {{endpoints: [{nodes}], name: edge, state_dir: edge, kek: kek}}\n"
        );
        self.machine.write("edge.yaml", &file);
        let process = self.machine.start("edge", "edge --config edge.yaml", &operations.to_string()).await;
        until("the edge to be ready", async || TestClient::new(operations).get("/readyz").await.status == 200).await;
        process
    }

    async fn leader(&self) -> Option<u16> {
        for &node in self.nodes.keys() {
            if self.admin(node, "/status").await["role"] == "leader" {
                return Some(node);
            }
        }
        None
    }

    /// The output of a command that writes. It is repeated while the leader changes.
    async fn change(&self, arguments: &str) -> String {
        found(async || {
            let output = self.machine.output(&format!("{arguments} --control http://{}", self.address(self.leader().await?, ADMIN)));
            let error = String::from_utf8_lossy(&output.stderr);
            let has_no_leader = ["no control node leads", "linearizable", "leadership moved"].iter().any(|text| error.contains(text));
            assert!(output.status.success() || has_no_leader, "{arguments}: {error}");
            output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
        })
        .await
    }

    async fn admin(&self, node: u16, path: &str) -> Value {
        TestClient::new(self.address(node, ADMIN)).without_key().get(&format!("/admin/v1{path}")).await.json()
    }

    fn address(&self, process: u16, port: u16) -> SocketAddr {
        self.ports.address(process * 3 + port)
    }
}

const NODES: [u16; 3] = [1, 2, 3];
const RAFT: u16 = 0;
const SYNC: u16 = 1;
const ADMIN: u16 = 2;

const EDGE: u16 = 4;
const API: u16 = 0;
const OPERATIONS: u16 = 1;
