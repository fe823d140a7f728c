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
    let client = TestClient::new(node.admin).with_key(&node.token()).with_header("x-reason", "a test");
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

#[test]
fn files_do_not_prune_each_others_resources() {
    let (node, directory) = cluster();
    let apply_in = |folder: &str, file: &str, organisations: &str, more: &[&str]| {
        let folder = directory.path().join(folder);
        std::fs::create_dir_all(&folder).unwrap();
        write(&folder, file, &format!("organisations: {{ {organisations} }}"));
        let output = node.command(&[&["apply", "--yes", "--prune", "-f", file], more].concat()).current_dir(folder).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let names = || node.json(&["export"])["organisations"].as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    apply_in("a", "mesh.yaml", "a1: {}, a2: {}, a3: {}", &[]);
    apply_in("b", "mesh.yaml", "b1: {}", &[]);
    assert_eq!(names(), ["a1", "a2", "a3", "b1"], "the same name in another folder is another file");
    apply_in("b", "../a/./mesh.yaml", "a1: {}, a2: {}", &[]);
    assert_eq!(names(), ["a1", "a2", "b1"], "another way to the same file");

    let old_path = directory.path().join("a/mesh.yaml").canonicalize().unwrap().display().to_string();
    let plan = apply_in("a", "renamed.yaml", "a1: {}", &[]);
    assert!(plan.contains(&format!("= organisation a2 stays, as `file` ({old_path}) manages it")), "{plan}");
    apply_in("a", "renamed.yaml", "a1: {}", &["--source", &old_path]);
    assert_eq!(names(), ["a1", "b1"]);

    let from_stdin = |more: &[&str]| {
        let file = std::fs::File::open(directory.path().join("a/renamed.yaml")).unwrap();
        node.command(&[&["apply", "--yes", "--prune", "-f", "/dev/stdin"], more].concat()).stdin(file).output().unwrap()
    };
    assert!(String::from_utf8_lossy(&from_stdin(&[]).stderr).contains("add `--source NAME`"));
    assert!(from_stdin(&["--source", "generated"]).status.success());
    assert_eq!(names(), ["a1", "b1"]);
}

#[test]
fn a_plan_says_how_many_keys_a_deletion_revokes() {
    let (node, directory) = cluster();
    let teams = "organisations: { acme: {} }\nworkspaces: { used: { organisation: acme }, unused: { organisation: acme } }";
    node.good(&["apply", "--yes", "-f", write(directory.path(), "mesh.yaml", teams).to_str().unwrap()]);
    for name in ["one", "two"] {
        node.good(&["keys", "create", "--name", name, "--workspace", "used"]);
    }
    let file = write(directory.path(), "mesh.yaml", "organisations: { acme: {} }");
    let plan = |removed: &str| node.good(&["apply", "--dry-run", "-f", file.to_str().unwrap(), "--delete", removed]);
    assert!(plan("workspace/used").contains("- workspace used\n    its keys, which will be revoked for good: 2\n"));
    assert!(!plan("workspace/unused").contains("revoked"));
}
