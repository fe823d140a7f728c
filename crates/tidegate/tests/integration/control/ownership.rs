//! Tests a configuration file and the typed admin routes on one cluster, with the real validation and catalog, and exports the result.

use http::Method;
use serde_json::{Value, json};
use tidegate_testkit::TestClient;

use super::{Node, sealing, write};

fn cluster() -> (Node, tempfile::TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), "c1", &sealing(directory.path()));
    node.good(&["control", "init", "--cluster-id", "test"]);
    (node, directory)
}

async fn put(node: &Node, path: &str, body: Value) -> (u16, Value) {
    let client = TestClient::new(node.admin).with_header("x-reason", "a test");
    let response = client.send(Method::PUT, &format!("/admin/v1/resources/{path}"), body.to_string().into()).await;
    (response.status, response.json())
}

#[tokio::test]
async fn a_provider_from_the_api_is_the_same_as_from_a_file() {
    let (node, directory) = cluster();
    let (status, added) = put(&node, "provider/openai", json!({ "spec": {}, "secrets": { "TEST_PROVIDER_KEY": "sk-of-the-test" } })).await;
    assert!(status == 200 && added["changed"].as_u64() > Some(50), "{added}");
    let file = write(directory.path(), "mesh.yaml", "catalog: shipped\nproviders: { openai: { credentials: [env:TEST_PROVIDER_KEY] } }");
    node.good(&["diff", "--prune", "-f", file.to_str().unwrap()]);

    let exported = directory.path().join("exported.yaml");
    for more in [&[][..], &["--expand"], &["--json"]] {
        node.good(&[&["export", "-o", exported.to_str().unwrap()], more].concat());
        let text = std::fs::read_to_string(&exported).unwrap();
        assert!(!text.contains("sk-of-the-test") && (text.lines().count() < 20) != more.contains(&"--expand"), "{text}");
        node.good(&["diff", "--prune", "-f", exported.to_str().unwrap()]);
    }
}

#[tokio::test]
async fn apply_keeps_the_consoles_limit_until_it_is_forced() {
    let (node, directory) = cluster();
    let apply = |limits: &str, more: &[&str]| {
        let text = format!("organizations: {{ acme: {{}} }}\nworkspaces: {{ dev: {{ organization: acme, limits: [{limits}] }} }}");
        let file = write(directory.path(), "mesh.yaml", &text);
        let output = node.run(&[&["apply", "--yes", "--prune", "-f", file.to_str().unwrap()], more].concat());
        (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let limits = || node.json(&["export"])["workspaces"]["dev"]["limits"].take();
    assert!(apply("{ spend_per_day: 5 }", &[]).0);
    let spec = json!({ "organization": "acme", "limits": [{ "spend_per_day": 5 }, { "spend_per_month": 50 }] });
    assert_eq!(put(&node, "workspace/dev?manager=console", json!({ "spec": spec })).await.0, 200);
    assert!(apply("{ spend_per_day: 6 }", &[]).0);
    assert_eq!(limits(), json!([{ "spend_per_day": 6 }, { "spend_per_month": 50 }]));

    let (applied, error) = apply("{ spend_per_month: 70 }", &[]);
    assert!(!applied && error.contains("workspace dev: `limits[spend_per_month]` is managed by `console`"), "{error}");
    assert!(apply("{ spend_per_month: 70 }", &["--force-conflicts"]).0);
    assert_eq!(limits(), json!([{ "spend_per_month": 70 }]));
}
