"""`k8s/` with the real kustomize, and the chart's other values with the real API server."""

import pytest
import yaml

from cases import cases
from kube import ROOT
from manifests import OVERLAYS, render
from pasted import example, paste
from release import Release


@pytest.fixture(scope="module")
def namespace(new_namespace):
    return new_namespace("tidegate")


@pytest.mark.parametrize(("folder", "case"), [("base", "defaults"), *((f"overlays/{name}", case) for name, case in OVERLAYS.items())])
def test_kustomize_renders_what_the_chart_renders(namespace, folder, case):
    built = yaml.safe_load_all(namespace.kubectl("kustomize", f"k8s/{folder}"))
    values = next(known.values for known in cases() if known.name == case)
    assert {f"{manifest['kind']}-{manifest['metadata']['name']}".lower(): manifest for manifest in built} == render(values)


def test_the_kind_overlay_serves_a_request(namespace):
    create, *others = example("operate/kubernetes.md", "Install without Helm").splitlines()
    paste(namespace, create)
    namespace.enforce_restricted()
    paste(namespace, *others)
    Release(namespace, {}).client().wait_until_served()


@pytest.mark.whole
@pytest.mark.parametrize("values", ["standalone", "control-only", "redis-sentinel", "one-node", "dedicated-nodes", "from-backup"])
def test_the_api_server_accepts_other_values(namespace, values):
    options = ("--namespace=default", f"--values={ROOT}/helm/tidegate/ci/{values}.yaml")
    manifests = namespace.run("helm", "template", values, "helm/tidegate", *options)
    namespace.kubectl("apply", "--namespace=default", "--dry-run=server", "--filename=-", stdin=manifests)
