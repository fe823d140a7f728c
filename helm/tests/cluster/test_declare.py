"""How `mesh`, provider keys and certificates reach a small release. The scenarios run in order."""

import contextlib
import json
from http.client import HTTPConnection

import pytest

from cases import merged
from kube import TIMEOUT, wait_for
from pasted import example, paste
from release import WAIT, Release

# The only key that the simulated providers accept.
PROVIDER_KEY = "simulated-provider-key"
PROVIDER = {
    "base_url": "http://tidegate-demo:7410/v1",
    "allow_plain_http": True,
    "allow_private_addresses": True,
    "credentials": ["env:OWN_KEY"],
}
PRICES = {"prompt": 1, "completion": 1}
VALUES = {
    "demo": {"enabled": True},
    "edge": {"replicas": 1},
    "control": {"replicas": 1},
    "declare": {"extraEnvFrom": [{"secretRef": {"name": "provider-keys"}}]},
    "mesh": {
        "providers": {"own": PROVIDER},
        "endpoints": [{"provider": "own", "model": "tidal/harbor", "upstream_model": "harbor", "prices": PRICES, "context_length": 9000}],
        "organisations": {"acme": {}},
    },
}
CHANGE = "Change the configuration or a provider credential"


@pytest.fixture(scope="module")
def release(new_namespace):
    namespace = new_namespace("declare")
    namespace.create()
    namespace.put_secret("provider-keys", {"OTHER_KEY": "unused"})
    return Release(namespace, VALUES)


def failed_test(release):
    done = release.namespace.attempt("helm", "test", "tidegate", "--logs", f"--timeout={TIMEOUT}s")
    assert done.returncode != 0, done.stdout
    return done.stdout


def test_an_invalid_mesh_fails_the_documented_commands_with_the_reason(release):
    invalid = "--set=mesh.workspaces.search.organisation=acmee"
    release.install(invalid)
    assert "did you mean `acme`?" in failed_test(release)
    assert "did you mean `acme`?" in release.namespace.kubectl("logs", "deployment/tidegate-declare")
    # With everything else ready, only the mesh can make Helm wait.
    for workload in ("statefulset/tidegate-control", "deployment/tidegate-edge", "deployment/tidegate-demo", "deployment/tidegate-redis"):
        release.namespace.kubectl("rollout", "status", workload, f"--timeout={TIMEOUT}s")
    assert release.helm("upgrade", invalid, "--wait", "--timeout=5s").returncode != 0


def test_a_missing_provider_key_is_applied_once_its_secret_has_it(release):
    release.install()
    assert "env:OWN_KEY" in failed_test(release)
    release.namespace.put_secret("provider-keys", {"OWN_KEY": "expired"})
    paste(release.namespace, example("operate/kubernetes.md", CHANGE))
    release.install(*WAIT)


def test_a_provider_key_that_changes_in_its_secret_is_applied(release):
    client = release.client()
    wait_for("the provider rejects the old key", lambda: (client.chat() or "").startswith("5"))
    release.namespace.put_secret("provider-keys", {"OWN_KEY": PROVIDER_KEY})
    client.wait_until_served()


def test_the_console_opens_as_the_manual_says(release):
    link = paste(release.namespace, example("guides/console.md", "Turn it on in Kubernetes").split("&\n")[1]).strip()
    console = HTTPConnection(*release.namespace.expose("tidegate-console", "console"), timeout=TIMEOUT)

    def get(path, **headers):
        console.request("GET", path, headers={"host": "localhost:7204", **headers})
        response = console.getresponse()
        return response, response.read().decode()

    def is_reachable():
        with contextlib.suppress(OSError):
            return get("/livez")
        console.close()
        return None

    wait_for("the Service has the pod", is_reachable)
    cookie = get(link.removeprefix("http://localhost:7204"))[0].headers["set-cookie"].split(";")[0]
    assert "/health/own" in get("/health", cookie=cookie)[1]
    wait_for("the edge lists its requests", lambda: "tidal/harbor" in get("/requests?format=csv", cookie=cookie)[1])


def apply_without_helm(release, title):
    """As a GitOps tool without pruning does it. The title of the model tells the versions apart."""
    release.write_values(merged(VALUES, {"mesh": {"models": {"tidal/harbor": {"name": title}}}}))
    manifests = release.helm("template", "--skip-tests").stdout
    release.namespace.kubectl("apply", "--server-side", "--force-conflicts", "--field-manager=helm", "--filename=-", stdin=manifests)
    paste(release.namespace, example("operate/kubernetes.md", CHANGE))


def newest_model(release):
    return json.loads(release.admin("history", "model", "tidal/harbor", "--json"))["revisions"][0]


def test_values_a_b_a_are_applied_without_helm(release):
    for title in "ABA":
        apply_without_helm(release, title)
        assert newest_model(release)["spec"]["name"] == title


def test_a_restart_does_not_undo_a_rollback_until_the_operator_asks(release):
    apply_without_helm(release, "good")
    good = newest_model(release)["revision"]
    apply_without_helm(release, "bad")
    release.admin("rollback", f"--to={good}", "--yes")
    release.namespace.kubectl("rollout", "restart", "deployment/tidegate-declare")
    paste(release.namespace, example("operate/kubernetes.md", CHANGE))
    assert newest_model(release)["spec"]["name"] == "good"
    paste(release.namespace, example("operate/kubernetes.md", CHANGE, 1), example("operate/kubernetes.md", CHANGE))
    assert newest_model(release)["spec"]["name"] == "bad"


def test_a_renewed_certificate_keeps_the_labels_and_annotations_of_its_secret(release):
    namespace, secret = release.namespace, "tidegate-edge-identity"
    namespace.kubectl("label", "secret", secret, "example.org/team=llm")
    namespace.kubectl("annotate", "secret", secret, "example.org/copy-to=elsewhere")
    before = namespace.secret(secret)
    release.install("--set=edge.tls.hosts={llm.example.org}")
    wait_for("the certificate is renewed", lambda: namespace.secret(secret)["tls.crt"] != before["tls.crt"])
    metadata = namespace.get("secret", secret)["metadata"]
    assert metadata["labels"] == {"app.kubernetes.io/managed-by": "tidegate", "example.org/team": "llm"}
    assert metadata["annotations"] == {"example.org/copy-to": "elsewhere"}


@pytest.mark.whole
def test_a_running_edge_serves_the_renewed_certificate(release):
    edges = release.containers("edge")
    client = release.client(tls=True)
    client.server_name = "llm.example.org"
    client.wait_until_served()
    assert release.containers("edge") == edges


@pytest.mark.whole
def test_a_service_account_signs_in_and_its_response_outlives_the_edge(release):
    namespace = release.namespace
    namespace.put_secret("storage", {"secret": "the same on every edge"})
    issuer = json.loads(namespace.kubectl("get", "--raw=/.well-known/openid-configuration"))["issuer"]
    mapping = {"claims": {"sub": "system:serviceaccount:*:default"}, "workspace": "lab", "policy": {"rules": {"store_responses": True}}}
    mesh = {
        "workspaces": {"lab": {"organisation": "acme"}},
        "issuers": {"cluster": {"issuer": issuer, "audiences": ["tidegate"], "jwks": "kubernetes", "mappings": [mapping]}},
    }
    more = {"mesh": mesh, "edge": {"automountServiceAccountToken": True}, "storage": {"secretName": "storage", "bundled": True}}
    release.write_values(merged(VALUES, more))
    release.install(*WAIT)
    release.settle()
    token, other = (namespace.kubectl("create", "token", "default", f"--audience={name}").strip() for name in ("tidegate", "other"))
    release.client(token).wait_until_served()
    assert release.client(other).chat().startswith("401")

    def respond(**fields):
        with contextlib.closing(HTTPConnection(*namespace.expose("tidegate-edge", "http"), timeout=TIMEOUT)) as edge:
            body = json.dumps({"model": "tidal/harbor", "input": "Hi", **fields})
            edge.request("POST", "/v1/responses", body, {"authorization": f"Bearer {token}"})
            return json.load(edge.getresponse())

    first = respond()
    namespace.kubectl("rollout", "restart", "deployment/tidegate-edge")
    release.settle()
    release.client(token).wait_until_served()
    second = respond(previous_response_id=first["id"])
    assert second["usage"]["input_tokens"] > first["usage"]["total_tokens"], second


@pytest.mark.whole
def test_an_edge_does_not_follow_a_new_cluster_of_the_same_name(release):
    namespace, client = release.namespace, release.client()
    client.wait_until_served()
    # While the edge reaches no control node, nothing stops the empty node from bootstrapping.
    namespace.kubectl("patch", "service", "tidegate-control-sync", '--patch={"spec": {"selector": {"cut": "off"}}}')
    namespace.kubectl("delete", "pvc", "data-tidegate-control-0", "--wait=false")
    namespace.kubectl("delete", "pod", "tidegate-control-0")
    wait_for(
        "an empty cluster exists", lambda: "bootstrapped the cluster" in namespace.attempt("kubectl", "logs", "tidegate-control-0").stdout
    )
    namespace.kubectl("patch", "service", "tidegate-control-sync", '--patch={"spec": {"selector": {"cut": null}}}')
    wait_for("the edge is refused", lambda: "follows another cluster named" in namespace.kubectl("logs", "deployment/tidegate-edge"))
    assert client.chat() is None
