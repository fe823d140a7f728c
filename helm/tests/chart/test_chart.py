"""What the chart renders: Kubernetes takes it, it is as safe as it says, and the binary takes its files.

TIDEGATE=target/debug/tidegate pytest helm/tests/chart            a case of each kind
TIDEGATE=target/debug/tidegate pytest helm/tests/chart --whole    every file of values, for every region that it names
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from fnmatch import fnmatch
from pathlib import Path

import helm_python
import kubernetes_validate
import pytest
import stored_values
import yaml

import manual
from cases import CHART, KUBERNETES, Case, Manifest, helm4, merged, objects, read, rendered
from helm3 import helm3, helm_command

HERE = Path(__file__).parent
# Secrets that whoever installs the chart brings, by the files of values that name them.
BROUGHT = {"tidegate-redis", "tidegate-storage", "redis-authority", "provider-keys", "llm", "public", "sealing"}


def pods(manifests: list[Manifest]) -> Iterator[tuple[str, Manifest]]:
    """Every pod that comes of them: its name and its spec."""
    for manifest in manifests:
        spec = manifest.get("spec", {})
        name = f"{manifest['kind']} {manifest['metadata']['name']}"
        match manifest["kind"]:
            case "Deployment" | "StatefulSet" | "Job":
                yield name, spec["template"]["spec"]
            case "CronJob":
                yield name, spec["jobTemplate"]["spec"]["template"]["spec"]
            case "Pod":
                yield name, spec


def one(manifests: list[Manifest], kind: str, name: str) -> Manifest:
    return next(manifest for manifest in manifests if manifest["kind"] == kind and manifest["metadata"]["name"] == name)


def is_custom(manifest: Manifest) -> bool:
    """Whether it is of an API that Kubernetes does not have by itself."""
    group = manifest["apiVersion"].rpartition("/")[0]
    return "." in group and not (group.endswith(".k8s.io") and group != "gateway.networking.k8s.io")


@pytest.fixture(scope="module")
def manifests(case: Case) -> list[Manifest]:
    return rendered(case.values)


@pytest.mark.parametrize("version", KUBERNETES)
def test_kubernetes_takes_every_object(manifests: list[Manifest], version: str) -> None:
    for manifest in manifests:
        if not is_custom(manifest):
            kubernetes_validate.validate(manifest, version, strict=True)


def problems(custom: list[Manifest]) -> list[list[str]]:
    """What the models of operators have against each custom resource."""
    if not (HERE / "node_modules").exists():
        pytest.skip("the models are missing: npm ci --prefix helm/tests/chart")
    models = subprocess.run(["node", HERE / "models.mjs"], input=json.dumps(custom), capture_output=True, text=True, check=True)
    found: list[list[str]] = json.loads(models.stdout)
    return found


def test_operators_take_every_custom_resource(manifests: list[Manifest]) -> None:
    custom = [manifest for manifest in manifests if is_custom(manifest)]
    assert problems(custom) == [[] for _ in custom]


def test_models_find_what_an_operator_would_drop() -> None:
    monitor = {"apiVersion": "monitoring.coreos.com/v1", "kind": "PodMonitor", "metadata": {"name": "a"}}
    good = {"selector": {}, "podMetricsEndpoints": [{"port": "operations"}]}
    mistyped = {"selector": {}, "podMetricsEndpoints": [{"prot": "operations"}]}
    found = problems([monitor | {"spec": good}, monitor | {"spec": mistyped}, monitor | {"kind": "PodMonitors", "spec": good}])
    assert found == [[], ["spec.podMetricsEndpoints.0.prot is no field of PodMonitor"], ["monitoring.coreos.com/v1 has no PodMonitors"]]


def test_helm_3_renders_the_same(case: Case, manifests: list[Manifest]) -> None:
    if not helm_command():
        pytest.skip("there is no command of Helm 3: npm ci --prefix helm/tests/chart")
    answer = helm3("template", "tidegate", str(CHART), "--kube-version", KUBERNETES[0], values=case.values)
    assert answer.returncode == 0, answer.stderr
    by_name = {(manifest["kind"], manifest["metadata"]["name"]): manifest for manifest in objects([answer.stdout])}
    assert by_name == {(manifest["kind"], manifest["metadata"]["name"]): manifest for manifest in manifests}


def test_lint_finds_nothing(case: Case) -> None:
    report = helm_python.lint(CHART, case.values, strict=True, kube_version=KUBERNETES[1])
    assert report["total_charts_linted"] == 1 and not report["errors"], report
    if helm_command():
        answer = helm3("lint", str(CHART), "--strict", values=case.values)
        assert answer.returncode == 0, answer.stdout


def test_every_pod_has_the_restricted_profile(manifests: list[Manifest]) -> None:
    for name, pod in pods(manifests):
        security = pod["securityContext"]
        assert security["runAsNonRoot"] and security["seccompProfile"] == {"type": "RuntimeDefault"}, name
        assert not pod.get("hostNetwork") and pod["enableServiceLinks"] is False, name
        for container in pod["containers"] + pod.get("initContainers", []):
            own = container["securityContext"]
            assert own["readOnlyRootFilesystem"] and not own["allowPrivilegeEscalation"], name
            assert own["capabilities"] == {"drop": ["ALL"]}, name
            assert {"cpu", "memory"} <= container["resources"]["requests"].keys() and "memory" in container["resources"]["limits"], name


def test_every_pod_goes_where_values_say() -> None:
    values = read(CHART / "ci" / "dedicated-nodes.yaml")
    for name, pod in pods(rendered(values)):
        assert pod["nodeSelector"] == {"pool": "inner"} and pod["tolerations"], name
        assert pod["imagePullSecrets"] == [{"name": "registry"}], name


def test_what_services_and_probes_name_is_there(manifests: list[Manifest]) -> None:
    ports = {port["name"] for _, pod in pods(manifests) for container in pod["containers"] for port in container.get("ports", [])}
    for manifest in manifests:
        if manifest["kind"] == "Service":
            assert {port["targetPort"] for port in manifest["spec"]["ports"]} <= ports, manifest["metadata"]["name"]


def test_every_secret_is_made_here_or_brought(manifests: list[Manifest]) -> None:
    made = {manifest["spec"]["secretName"] for manifest in manifests if manifest["kind"] == "Certificate"}
    rules = [rule for manifest in manifests if manifest["kind"] == "Role" for rule in manifest["rules"]]
    made |= {name for rule in rules if rule["resources"] == ["secrets"] for name in rule.get("resourceNames", [])}
    for name, pod in pods(manifests):
        for volume in pod.get("volumes", []):
            secret = volume.get("secret", {}).get("secretName")
            # Without `generated`, users make the sealing key themselves, and with `secrets` the identities, too.
            own = secret is None or secret in made | BROUGHT or secret.endswith(("-sealing", "-identity"))
            assert own, f"{name} mounts {secret}, which nobody makes"


def test_no_secret_is_written_down(manifests: list[Manifest]) -> None:
    """References only: nothing that looks like a key of a provider or of a caller."""
    assert not any(manifest["kind"] == "Secret" for manifest in manifests)
    for manifest in manifests:
        if manifest["kind"] == "ConfigMap":
            assert not re.search(r"\b(sk-|tg_live_|-----BEGIN)", json.dumps(manifest)), manifest["metadata"]["name"]


def test_every_service_account_is_made(manifests: list[Manifest]) -> None:
    made = {manifest["metadata"]["name"] for manifest in manifests if manifest["kind"] == "ServiceAccount"} | {"default"}
    for name, pod in pods(manifests):
        assert pod.get("serviceAccountName", "default") in made, f"{name} runs as {pod['serviceAccountName']}, which nobody makes"


def test_selectors_have_no_version(manifests: list[Manifest]) -> None:
    for manifest in manifests:
        if manifest["kind"] in ("Deployment", "StatefulSet"):
            assert manifest["spec"]["selector"]["matchLabels"].keys() == {
                "app.kubernetes.io/name",
                "app.kubernetes.io/instance",
                "app.kubernetes.io/component",
            }


def test_every_object_is_in_the_namespace_that_values_name(case: Case) -> None:
    for manifest in rendered(merged(case.values, {"namespaceOverride": "elsewhere", "extraObjects": []})):
        expected: list[str | None] = ["elsewhere"]
        if manifest["kind"] in ("CustomResourceDefinition", "ClusterRole", "ClusterRoleBinding"):
            expected = [None]
        elif manifest["metadata"]["name"] == "tidegate-team-keys-elsewhere":
            expected = list(case.values["teamKeys"]["namespaces"])
        assert manifest["metadata"].get("namespace") in expected, manifest["metadata"]["name"]
        assert "llm" not in json.dumps(manifest).replace("llm.example", ""), (
            f"{manifest['metadata']['name']} names the release's own namespace"
        )


def test_the_binary_takes_the_files(manifests: list[Manifest], tmp_path: Path) -> None:
    binary = os.environ.get("TIDEGATE")
    if not binary:
        pytest.skip("TIDEGATE names no binary")
    for manifest in (manifest for manifest in manifests if manifest["kind"] == "ConfigMap"):
        for name in ("tidegate.yaml", "control.yaml"):
            if name in manifest.get("data", {}):
                path = tmp_path / name
                path.write_text(manifest["data"][name])
                # Each pod adds these for itself.
                own = {
                    f"TIDEGATE__{listener}__ADVERTISE": f"pod:{port}"
                    for listener, port in (("RAFT", 7201), ("SYNC", 7202), ("ADMIN", 7203))
                }
                extra = own if name == "control.yaml" else {}
                checked = subprocess.run([binary, "check", path], env=os.environ | extra, capture_output=True, text=True, check=False)
                assert checked.returncode == 0, checked.stderr


@pytest.mark.parametrize(("cloud", "vendor"), [("eks", "bedrock"), ("gke", "vertex"), ("aks", "azure")])
def test_a_cloud_example_gives_the_edges_its_identity_and_has_endpoints(cloud: str, vendor: str, tmp_path: Path) -> None:
    values = read(*(CHART / "examples" / f"{name}.yaml" for name in ("one-region", cloud, f"mesh-{vendor}")))
    manifests = rendered(values)
    template = one(manifests, "StatefulSet", "tidegate-edge")["spec"]["template"]
    account = one(manifests, "ServiceAccount", template["spec"]["serviceAccountName"])
    assert values["edge"]["serviceAccountAnnotations"].items() <= account["metadata"]["annotations"].items()
    assert values["edge"].get("podLabels", {}).items() <= template["metadata"]["labels"].items()
    egress = one(manifests, "NetworkPolicy", "tidegate-edge")["spec"]["egress"]
    assert all(rule in egress for rule in values["networkPolicy"].get("edgeEgress", []))
    if binary := os.environ.get("TIDEGATE"):
        (tmp_path / "mesh.yaml").write_text(json.dumps(values["mesh"]))
        checked = subprocess.run([binary, "check", tmp_path / "mesh.yaml", "--json"], env={}, capture_output=True, check=True)
        assert json.loads(checked.stdout)["counts"]["endpoints"] >= 3


def test_notes_name_what_is_there(case: Case, manifests: list[Manifest]) -> None:
    """The commands that Helm prints at the end are for objects of this release."""
    notes = next(text for path, text in helm4(case.values).items() if path.endswith("NOTES.txt"))
    assert "<no value>" not in notes and "\n\n\n" not in notes, notes
    there = {f"{manifest['kind'].lower()}/{manifest['metadata']['name']}" for manifest in manifests}
    for workload in re.findall(r"port-forward (\S+)", notes):
        assert re.sub(r"^pod/(.+)-0$", r"statefulset/\1", workload) in there, notes
    assert 1 <= len(re.findall(r"(?m)^  (?:kubectl|helm|curl|export)", notes)) <= 6, notes


REFUSED = [
    ({"control": {"replicas": 2}}, "set 1, 3 or 5"),
    ({"control": {"ephemeral": True}}, "a voter that forgets its votes"),
    ({"region": ""}, "name the region"),
    ({"region": "eu", "control": {"cluster": {"voters": {"eu": 3, "us": 1, "ap": 1}}}}, "give no region more than 2"),
    ({"control": {"cluster": {"voters": {"eu": 2, "us": 1}}}}, "--set region=eu"),
    ({"region": "eu", "control": {"cluster": {"voters": {"eu": 2, "us": 1}}}}, "control.cluster.advertise to a host name"),
    (
        {"region": "us", "control": {"cluster": {"founder": "eu"}}, "mesh": {"models": {"a/b": {}}}},
        "belong in the release of region eu",
    ),
    ({"teamKeys": {"namespaces": {"shop": "shop"}}}, "set teamKeys.enabled"),
    ({"teamKeys": {"enabled": True, "namespaces": {"llm": "shop"}}}, "declare its API keys in `keys`"),
    ({"edge": {"tls": {"source": "secret"}}}, "edge.tls.secretName"),
    ({"identity": {"source": "cert-manager"}}, "identity.issuerRef"),
    ({"edge": {"tls": {"source": "none"}, "service": {"httpPort": 0}}}, "clients could not connect"),
    ({"edge": {"autoscaling": {"kind": "keda", "min": 30}}}, "no number of edges is allowed"),
    ({"control": {"cluster": {"join": True}}}, "tidegate kubernetes invite"),
    ({"control": {"backup": {"enabled": True, "url": "gs://backups"}}}, "s3://BUCKET/PREFIX"),
    ({"jobs": {"podLables": {}}}, "value must be 'podLabels'"),
    ({"storage": {"bundled": True}}, "set storage.secretName"),
    ({"redis": {"secretName": "password"}}, "say where it is in redis.external"),
    ({"console": {"enabled": True, "ingress": {"enabled": True}}}, "set the https address that browsers open"),
    ({"console": {"enabled": True, "url": "http://localhost.example.org"}}, "console.url is http://localhost.example.org"),
    ({"console": {"config": {"status_page": True}}}, "set console.enabled"),
    ({"console": {"enabled": True, "config": {"status": True}}}, "'status_page'"),
    ({"console": {"enabled": True}, "identity": {"source": "secrets"}}, "console.sessionSecretName"),
    ({"edge": {"replcas": 3}}, "value must be 'replicas'"),
    ({"control": {"cluster": {"voter": {"eu": 1}}}}, "value must be 'voters'"),
    ({"regoin": "eu"}, "value must be 'region'"),
    ({"edge": {"config": {"limits": {"drian": "5m"}}}}, "'drain'"),
    ({"mesh": {"provider": {}}}, "'providers'"),
    ({"keys": {"Search": {}}}, "'Search' does not match pattern"),
    ({"keys": {"search": {"worksapce": "search"}}}, "'worksapce' not allowed"),
    ({"edge": {"config": {"limits": {"drain": "5 minutes"}}}}, "does not match pattern"),
]


@pytest.mark.parametrize(("values", "advice"), REFUSED, ids=[advice for _, advice in REFUSED])
def test_what_cannot_work_is_refused_with_advice(values: Manifest, advice: str) -> None:
    with pytest.raises(helm_python.HelmError) as refused:
        helm4(values)
    assert advice in str(refused.value)


WARNED = [
    ({}, "Redis for trials"),
    ({"redis": {"trial": False}}, "each edge counts separately"),
    ({"control": {"replicas": 1}}, "Set control.replicas to 3"),
    ({"control": {"replicas": 1, "ephemeral": True}}, "including API keys, is lost"),
    ({"edge": {"service": {"type": "LoadBalancer", "httpPort": 80}}}, "travel unencrypted"),
    (
        {"region": "eu", "control": {"cluster": {"voters": {"eu": 2, "us": 1}, "advertise": "$(POD_NAME).$(REGION).example.org"}}},
        "Add a witness",
    ),
    (
        {"region": "eu", "control": {"cluster": {"voters": {"eu": 2, "us": 1}, "advertise": "$(POD_NAME).$(REGION).example.org"}}},
        "tidegate-sealing",
    ),
]


@pytest.mark.parametrize(("values", "warning"), WARNED, ids=[warning for _, warning in WARNED])
def test_what_is_risky_is_said(values: Manifest, warning: str) -> None:
    notes = next(text for path, text in helm4(values).items() if path.endswith("NOTES.txt"))
    assert warning in notes
    assert "WARNING" not in next(text for path, text in helm4(SAFE).items() if path.endswith("NOTES.txt"))


# Values of one region for production, for which the chart prints no warning.
SAFE: Manifest = yaml.safe_load((CHART / "examples" / "one-region.yaml").read_text())


def changed(before: Manifest, after: Manifest) -> set[str]:
    """The objects that differ between two sets of values."""
    old, new = (
        {f"{manifest['kind']}/{manifest['metadata']['name']}": manifest for manifest in rendered(values)} for values in (before, after)
    )
    return {name for name in old.keys() | new.keys() if old.get(name) != new.get(name)}


def test_a_change_of_the_mesh_replaces_only_the_pod_that_applies_it() -> None:
    names = changed({"mesh": {"models": {"a/b": {}}}}, {"mesh": {"models": {"a/c": {}}}})
    assert names == {f"{kind}/tidegate-declare" for kind in ("ConfigMap", "Deployment", "Service")}


def test_the_number_of_control_nodes_is_not_in_their_pod_template() -> None:
    def template(**control: object) -> Manifest:
        return one(rendered({"control": control}), "StatefulSet", "tidegate-control")["spec"]["template"]

    assert template(replicas=3) == template(replicas=1) != template(replicas=1, config={"raft": {"timing": "global"}})


def test_the_pod_that_applies_the_mesh_reads_only_its_own_secrets() -> None:
    declare = {
        "extraEnvFrom": [{"secretRef": {"name": "all"}}, {"configMapRef": {"name": "settings"}}],
        "extraEnv": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "one", "key": "a"}}}, {"name": "B", "value": "literal"}],
    }
    manifests = rendered({"keys": {"search": {}}, "declare": declare})
    rules = [rule for rule in one(manifests, "Role", "tidegate-declare")["rules"] if "get" in rule["verbs"]]
    assert {name for rule in rules for name in rule["resourceNames"]} == {
        "tidegate-applied",
        "tidegate-applied-keys",
        "tidegate-key-search",
        "all",
        "one",
    }
    assert "literal" not in json.dumps(one(manifests, "ConfigMap", "tidegate-declare"))


def test_the_audit_log_gets_a_reason_for_each_commit_which_restarts_nothing() -> None:
    def reason(values: Manifest) -> str:
        return str(one(rendered(values), "ConfigMap", "tidegate-declare")["data"]["reason"])

    values = {"keys": {"search": {}}}
    assert reason(values) != reason({"keys": {"shop": {}}})
    commit = merged(values, {"declare": {"reason": "a1b2 Add a key"}})
    assert reason(commit) == "a1b2 Add a key"
    assert changed(values, commit) == {"ConfigMap/tidegate-declare"}


def test_the_controller_of_team_keys_is_off_by_default_and_reaches_only_the_secrets_of_bound_namespaces() -> None:
    assert not [manifest for manifest in rendered({}) if "team-keys" in json.dumps(manifest) or manifest["kind"].startswith("Cluster")]
    manifests = rendered(read(CHART / "ci" / "team-keys.yaml"))
    own = [manifest for manifest in manifests if manifest["metadata"]["labels"]["app.kubernetes.io/component"] == "team-keys"]
    with_secrets = [manifest for manifest in own if any("secrets" in rule["resources"] for rule in manifest.get("rules", []))]
    assert {(role["kind"], role["metadata"]["namespace"]) for role in with_secrets} == {("Role", "search-prod"), ("Role", "shop")}
    assert "team-keys" in json.dumps(one(manifests, "NetworkPolicy", "tidegate-control")["spec"]["ingress"])


def test_the_binary_takes_the_values(case: Case, tmp_path: Path) -> None:
    binary = os.environ.get("TIDEGATE")
    if not binary:
        pytest.skip("TIDEGATE names no binary")
    # Defaults first, as Helm lays them.
    (tmp_path / "values.yaml").write_text(yaml.safe_dump(case.values))
    checked = subprocess.run(
        [binary, "check", CHART / "values.yaml", tmp_path / "values.yaml"], capture_output=True, text=True, check=False
    )
    assert checked.returncode == 0, checked.stderr


def test_the_routes_and_the_network_policy_of_the_console_follow_its_addresses() -> None:
    manifests = rendered(read(CHART / "ci" / "console.yaml"))
    (rule,) = one(manifests, "Ingress", "tidegate-console")["spec"]["rules"]
    assert (rule["host"], rule["http"]["paths"][0]["path"]) == ("llm.example.org", "/console")
    assert one(manifests, "HTTPRoute", "tidegate-console")["spec"]["rules"][0]["matches"][0]["path"]["value"] == "/console"
    assert {"ports": [{"port": 443}, {"port": 8123}]} in one(manifests, "NetworkPolicy", "tidegate-control")["spec"]["egress"]


def test_only_a_mesh_of_regions_has_the_global_timing() -> None:
    for values, spans_regions in (({}, False), (read(CHART / "examples" / "regions.yaml"), True)):
        manifests = rendered(values)
        (file,) = one(manifests, "ConfigMap", "tidegate-control")["data"].values()
        assert f"timing: {'global' if spans_regions else 'local'}" in file


def test_the_demo_lowers_only_default_cpu_requests() -> None:
    def cpu(values: Manifest) -> str:
        return dict(pods(rendered(values)))["Deployment tidegate-edge"]["containers"][0]["resources"]["requests"]["cpu"]

    demo = {"demo": {"enabled": True}}
    assert [cpu({}), cpu(demo), cpu(demo | {"edge": {"resources": {"requests": {"cpu": 2}}}})] == ["500m", "100m", 2]


def test_an_edge_is_replaced_only_for_what_it_cannot_take_over() -> None:
    def annotation(config: Manifest) -> str:
        manifests = rendered({"control": {"enabled": False}, "edge": {"config": {"catalog": "shipped", **config}}})
        return str(one(manifests, "Deployment", "tidegate-edge")["spec"]["template"]["metadata"]["annotations"]["checksum/config"])

    assert annotation({}) == annotation({"models": {"a/b": {}}})
    assert annotation({}) != annotation({"limits": {"connections": 10}})


def test_each_value_is_classified_by_the_state_that_it_reaches() -> None:
    paths = {value.path for section in manual.read((CHART / "values.yaml").read_text()) for value in section.values}
    for path, part in {"mesh": "declaration", "control.config": "control"}.items():
        paths = paths - {path} | {f"{path}.{name}" for name in manual.definitions()[part]["properties"]}
    patterns = " ".join([stored_values.STATELESS, stored_values.OF_NODES, *stored_values.EXEMPT.values()]).split()
    patterns += [*stored_values.changeable(1), *stored_values.FIXED, *(f"*{path[4:]}" for path in paths if path.startswith("pods."))]
    assert not [path for path in paths if not any(fnmatch(path, pattern) for pattern in patterns)], "add it to helm/stored_values.py"
    assert not [pattern for pattern in patterns if not any(fnmatch(path, pattern) for path in paths)]


EVERY_POD = {"demo": {"enabled": True}, "control": {"backup": {"enabled": True, "claimName": "backups"}}}


def test_every_pod_takes_the_common_values_and_the_ids_of_openshift() -> None:
    volume, mount = {"name": "roots", "emptyDir": {}}, {"name": "roots", "mountPath": "/roots"}
    common = {
        "extraVolumes": [volume],
        "extraVolumeMounts": [mount],
        "resources": {"limits": {"cpu": 2}},
        "podPatch": {"dnsPolicy": "Default"},
        "containerPatch": {"securityContext": {"readOnlyRootFilesystem": False}},
    }
    values = EVERY_POD | {"openshift": True, "pods": common, "declare": {"pod": {"resources": {"limits": {"cpu": 3}}}}}
    for name, pod in pods(rendered(values)):
        (container,) = pod["containers"]
        assert (pod["volumes"][-1], container["volumeMounts"][-1], pod["dnsPolicy"]) == (volume, mount, "Default"), name
        assert container["resources"]["limits"]["cpu"] == (3 if name.endswith("-declare") else 2), name
        assert not container["securityContext"]["readOnlyRootFilesystem"] and "65532" not in json.dumps(pod), name


def test_no_common_label_breaks_a_selector() -> None:
    labels = {f"app.kubernetes.io/{name}": "other" for name in ("name", "instance", "component", "part-of", "version", "managed-by")}
    for manifest in rendered(EVERY_POD | {"commonLabels": labels | {"cost-center": "0042"}, "pods": {"podLabels": labels}}):
        assert manifest["metadata"]["labels"]["cost-center"] == "0042"
        if manifest["kind"] in ("Deployment", "StatefulSet"):
            assert manifest["spec"]["selector"]["matchLabels"].items() <= manifest["spec"]["template"]["metadata"]["labels"].items()


def test_it_works_as_a_subchart_with_a_condition_and_an_alias(tmp_path: Path) -> None:
    if not helm_command():
        pytest.skip("there is no command of Helm 3: npm ci --prefix helm/tests/chart")
    shutil.copytree(CHART, tmp_path / "charts/tidegate")
    dependency = {"name": "tidegate", "version": "*", "alias": "llmGateway", "condition": "llmGateway.enabled"}
    (tmp_path / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "all", "version": "1.0.0", "dependencies": [dependency]}))
    for enabled in (True, False):
        values = {"global": {"domain": "example.org"}, "llmGateway": EVERY_POD | {"enabled": enabled}}
        answer = helm3("template", "platform", str(tmp_path), "--kube-version", KUBERNETES[0], values=values)
        assert (answer.returncode, "name: platform-llmgateway-edge" in answer.stdout) == (0, enabled), answer.stderr


@pytest.mark.parametrize(("schedule", "hours"), [("17 3 * * *", 24), ("0 */6 * * *", 6), ("@hourly", 1), ("0 0 * * 1-5", 168)])
def test_control_nodes_know_the_interval_of_backups(schedule: str, hours: int) -> None:
    pod = dict(pods(rendered(merged(EVERY_POD, {"control": {"backup": {"schedule": schedule}}}))))["StatefulSet tidegate-control"]
    assert {"name": "TIDEGATE__BACKUP_INTERVAL", "value": f"{hours}h"} in pod["containers"][0]["env"]
