//! Tests `tidegate check` and `tidegate diff` on the values of the Helm chart, against what `tidegate kubernetes reconcile` has applied.

use std::net::SocketAddr;

use serde_json::{Value, json};

use super::declared_keys::{reconcile, start_api_server};
use super::{Node, sealing, write};
use crate::serve::rig::curl;

/// As a person writes it. Helm makes `0.1` of `0.10`.
const VALUES: &str = "
edge: { replicas: 3 }
mesh:
  providers: { openai: { credentials: [env:TEST_PROVIDER_KEY] } }
  models: { acme/one: {} }
  endpoints: [{ provider: openai, model: acme/one, prices: { prompt: 0.10, completion: 2.0 }, context_length: 1000 }]
  organisations: { acme: {} }
  workspaces: { search: { organisation: acme }, spare: { organisation: acme } }
keys:
  app: { workspace: search, policy: { allowed_models: [acme/one], limits: [{ spend_per_day: 2.50 }] } }
  legacy:
teamKeys: { enabled: true, namespaces: { prod: search } }
";

/// What the chart renders of it.
const MESH: &str = "
providers: { openai: { credentials: [env:TEST_PROVIDER_KEY] } }
models: { acme/one: {} }
endpoints: [{ provider: openai, model: acme/one, prices: { prompt: 0.1, completion: 2 }, context_length: 1000 }]
organisations: { acme: {} }
workspaces: { search: { organisation: acme }, spare: { organisation: acme } }
";

/// Each with the path and a part of the message of its error.
const TYPOS: [(&str, &str, &str, &str); 9] = [
    ("workspace: search", "workspace: serch", "keys.app.workspace", "did you mean `search`?"),
    ("workspace: search", "worksapce: search", "keys.app.worksapce", "did you mean `workspace`?"),
    ("allowed_models: [acme/one]", "allowed_models: [acme/onne]", "keys.app.policy.allowed_models[0]", "did you mean `acme/one`?"),
    ("allowed_models: [acme/one]", "allowed_models: []", "keys.app.policy.allowed_models", "is empty"),
    ("spend_per_day", "spend_per_dya", "keys.app.policy.limits[0].spend_per_dya", "did you mean `spend_per_day`?"),
    ("prod: search", "prod: serch", "teamKeys.namespaces.prod", "did you mean `search`?"),
    ("context_length", "context_lenght", "mesh.endpoints[0].context_lenght", "did you mean `context_length`?"),
    ("\nkeys:", "\nkey:", "key", "did you mean `keys`?"),
    ("legacy:", "Legacy:", "keys.Legacy", "name of a Secret"),
];

struct Release {
    node: Node,
    api: SocketAddr,
    directory: tempfile::TempDir,
}

impl Release {
    fn install() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::start(directory.path(), "c1", &sealing(directory.path()));
        node.good(&["control", "init", "--cluster-id", "test"]);
        let release = Self { node, api: start_api_server(), directory };
        let policy = json!({ "allowed_models": ["acme/one"], "limits": [{ "spend_per_day": 2.5 }] });
        release.apply(&json!({ "app": { "workspace": "search", "policy": policy }, "legacy": null }));
        release
    }

    fn apply(&self, keys: &Value) {
        let mesh = write(self.directory.path(), "mesh.yaml", MESH);
        let reason = write(self.directory.path(), "reason", "a1b2 Add the keys\n");
        let arguments = ["--name=gateway", "--file", mesh.to_str().unwrap(), "--reason-file", reason.to_str().unwrap()];
        reconcile(&self.node, self.api, self.directory.path(), keys, &arguments);
    }

    /// The exit code, the output and the messages of `diff` without the provider's secret, as in CI.
    fn diff(&self, files: &[&str]) -> (i32, String, String) {
        let mut command = self.node.command(&["diff"]);
        for (number, text) in files.iter().enumerate() {
            command.arg("-f").arg(write(self.directory.path(), &format!("values-{number}.yaml"), text));
        }
        let output = command.env_remove("TEST_PROVIDER_KEY").output().unwrap();
        (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
    }

    /// The output of a `diff` that finds changes.
    #[track_caller]
    fn changes(&self, files: &[&str]) -> String {
        let (code, out, err) = self.diff(files);
        assert_eq!(code, 1, "{out}{err}");
        out
    }
}

#[test]
fn check_and_diff_find_each_typo_at_its_place() {
    let release = Release::install();
    let check = |text: &str| {
        let output = release.node.run(&["check", "--json", write(release.directory.path(), "values.yaml", text).to_str().unwrap()]);
        (output.status.code().unwrap(), serde_json::from_slice::<Value>(&output.stdout).unwrap())
    };
    let (code, good) = check(VALUES);
    assert_eq!((code, &good["problems"], &good["counts"]["keys"]), (0, &json!([]), &json!(2)));

    for (right, wrong, path, advice) in TYPOS {
        let values = VALUES.replace(right, wrong);
        let (code, result) = check(&values);
        let problem = result["problems"].as_array().unwrap().iter().find(|problem| problem["path"] == path);
        let problem = problem.unwrap_or_else(|| panic!("{wrong}: {result}"));
        assert!(code == 2 && problem.to_string().contains(advice), "{wrong}: {result}");
        assert!(values.lines().nth(problem["line"].as_u64().unwrap() as usize - 1).unwrap().contains(wrong.trim()), "{wrong}: {problem}");
        let (code, _, err) = release.diff(&[&values]);
        assert!(code == 2 && err.contains(advice), "{wrong}: {err}");
    }
}

#[test]
fn a_private_ca_that_only_edges_have_fails_no_check() {
    let release = Release::install();
    let provider =
        "{ base_url: 'https://apim.test', credentials: [none], tls: { extra_roots: [/run/secrets/ca/ca.crt], only_extra_roots: true } }";
    let values = format!("mesh: {{ providers: {{ internal: {provider} }} }}");
    let (code, out, err) = release.diff(&[VALUES, &values]);
    assert!(code == 1 && out.contains("+ provider internal"), "{out}{err}");

    let own_file = write(release.directory.path(), "edge.yaml", &format!("providers: {{ internal: {provider} }}"));
    let strict = release.node.run(&["check", "--strict", own_file.to_str().unwrap()]);
    assert!(!strict.status.success() && String::from_utf8_lossy(&strict.stderr).contains("ca.crt is not there"));
}

#[test]
fn neither_null_nor_the_loss_of_its_workspace_frees_a_key_from_its_owners() {
    let release = Release::install();
    let (code, _, err) = release.diff(&[VALUES, "keys: { app: null }"]);
    assert!(code == 2 && err.contains("the key `app`: it is null"), "{err}");

    release.apply(&json!({ "app": {} }));
    let keys = release.node.json(&["keys", "list"]);
    let app = keys["keys"].as_array().unwrap().iter().find(|key| key["name"] == "app").unwrap();
    assert_eq!((&app["organisation"], &app["workspace"]), (&json!("acme"), &Value::Null));
}

#[test]
fn diff_shows_what_a_binding_does_to_the_keys_of_teams() {
    let release = Release::install();
    let declaration = json!({ "source": "ApiKey resources of eu-gateway" });
    let key = json!({ "name": "search-prod/indexer", "workspace": "search", "declaration": declaration, "reason": "a test" }).to_string();
    let url = format!("http://{}/admin/v1/keys", release.node.admin);
    curl(&[&url, "--oauth2-bearer", &release.node.token(), "--json", &key]).expect(201);
    let bound = |namespaces: &str| format!("region: eu\nteamKeys: {{ enabled: true, namespaces: {{ {namespaces} }} }}");

    assert_eq!(release.diff(&[VALUES, &bound("search-prod: search")]).0, 0);
    let moved = release.changes(&[VALUES, &bound("search-prod: spare")]);
    assert_eq!(moved, "~ key search-prod/indexer\n    workspace: \"search\" -> \"spare\"\n");
    assert_eq!(release.changes(&[VALUES, &bound("")]), "- key search-prod/indexer, which is disabled\n");
}

#[test]
fn diff_shows_what_the_release_would_do() {
    let release = Release::install();
    release.node.good(&["keys", "create", "--name", "by-hand"]);
    let (code, out, err) = release.diff(&[VALUES]);
    assert_eq!((code, &*out), (0, "nothing to change\n"), "{err}");
    assert!(release.node.good(&["history"]).contains("a1b2 Add the keys"));

    let edited = VALUES.replace("2.50", "20");
    assert_eq!(release.changes(&[&edited]), "~ key app\n    policy.limits[0].spend_per_day: 2.5 -> 20\n");
    assert_eq!(release.changes(&[VALUES, "keys: { app: { rotation: 2 } }"]), "~ key app\n    rotation: \"\" -> \"2\"\n");
    let removed = VALUES.replace("  legacy:\n", "").replace(", spare: { organisation: acme }", "");
    assert_eq!(release.changes(&[&removed]), "- key legacy, which is disabled\n");
    let pruned = release.changes(&[&removed, "declare: { prune: true }"]);
    assert!(pruned.starts_with("- key legacy, which is revoked for good\n- workspace spare\n"), "{pruned}");

    // A team with its key, and a provider whose secret only the release has.
    let more = "
mesh: { workspaces: { shop: { organisation: acme } }, providers: { groq: { credentials: [env:ONLY_IN_THE_CLUSTER] } } }
keys: { shop: { workspace: shop } }";
    let added = release.changes(&[VALUES, more]);
    for line in ["+ key shop", "+ workspace shop", "+ provider groq", "* secret groq/ONLY_IN_THE_CLUSTER"] {
        assert!(added.lines().any(|shown| shown == line), "{added}");
    }
}

#[test]
fn diff_knows_what_was_done_outside_of_the_values() {
    let release = Release::install();
    let team = write(release.directory.path(), "team.yaml", "workspaces: { made-elsewhere: { organisation: acme } }");
    release.node.good(&["apply", "--yes", "-f", team.to_str().unwrap()]);
    let keys = release.node.json(&["keys", "list"]);
    let legacy = keys["keys"].as_array().unwrap().iter().find(|key| key["name"] == "legacy").unwrap();
    let url = format!("http://{}/admin/v1/keys/{}", release.node.admin, legacy["id"].as_str().unwrap());
    let edit = json!({ "workspace": "spare", "reason": "by hand" }).to_string();
    curl(&["-X", "PATCH", &url, "--oauth2-bearer", &release.node.token(), "--json", &edit]).expect(200);
    assert_eq!(release.diff(&[VALUES]).0, 0, "an operator's edit stays");
    assert!(release.changes(&[VALUES, "declare: { forceConflicts: true }"]).contains("workspace: \"spare\" -> nothing"));
    assert!(release.changes(&[VALUES, "keys: { new: { workspace: made-elsewhere } }"]).starts_with("+ key new\n"));

    release.apply(&json!({ "legacy": null }));
    assert_eq!(release.changes(&[VALUES]), "~ key app\n    disabled: true -> false\n");
}
