"""A mesh that grows, loses regions and is restored, by the manual's commands and under load. The scenarios run in order.

Each region is a namespace with a kubectl context of its name. Its per-pod Services stand in for load balancers.
"""

import json
import re
from functools import partial

import pytest
import yaml

from cases import CHART, merged, read
from kube import TIMEOUT, wait_for
from load import Client, without_failures
from pasted import example, paste
from release import Release

pytestmark = pytest.mark.whole

SMALL = {"resources": {"requests": {"cpu": "10m"}}}
LOCAL = {
    "pods": SMALL,
    "edge": {"replicas": 1, **SMALL},
    "control": {
        "replicas": 2,
        "cluster": {"advertise": "$(POD_NAME).mesh-$(REGION).svc.cluster.local"},
        "podServices": {"type": "ClusterIP"},
        **SMALL,
    },
}
REGIONS = merged(read(CHART / "examples/regions.yaml"), LOCAL) | {"redis": {}}
FIRST = {"region": "eu", "demo": {"enabled": True}, "control": {"backup": {"enabled": True, "claimName": "backups"}}}
FIRST |= {"mesh": {"defaults": {"deadline": "9m"}}}
# As OpenShift assigns them.
ASSIGNED = {"runAsUser": 1000770000, "runAsGroup": 0, "fsGroup": 1000770000}
RELEASES = {"eu": "tidegate", "us": "tidegate-west", "ap": "tidegate"}


class Mesh:
    def __init__(self, new_namespace):
        self.namespaces = {region: new_namespace(f"mesh-{region}") for region in RELEASES}
        self.home = self.namespaces["eu"]
        context = json.loads(self.home.kubectl("config", "view", "--output=json"))["contexts"][0]["context"]
        for region, namespace in self.namespaces.items():
            namespace.create()
            options = (f"--{key}={value}" for key, value in (context | {"namespace": namespace.name}).items())
            self.home.kubectl("config", "set-context", region, *options)
        # The first region begins alone, without a thought of others.
        self.first = Release(self.home, merged(merged(REGIONS, FIRST), {"control": {"replicas": 1, "cluster": {"advertise": ""}}}))
        self.write("regions.yaml", REGIONS)
        self.write("mesh.yaml", FIRST)

    def write(self, name, values):
        (self.home.folder / name).write_text(yaml.safe_dump(values))

    def paste(self, script):
        return paste(self.home, f"export TIDEGATE_IDENTITY=admin TIDEGATE_CONTROL={self.first.admin_options[0].split('=')[1]}", script)

    def add(self, region, more=""):
        script = re.sub(r"\bus\b", region, example("operate/regions.md", "Add a region"))
        self.paste(script.replace("install tidegate", f"install {RELEASES[region]} {more}"))

    def client(self, region, key=None):
        address = self.namespaces[region].expose(f"{RELEASES[region]}-edge", "http")
        return Client(address, key or self.home.secret("tidegate-key-demo")["key"], None)

    def under_load(self, *regions):
        return without_failures({region: partial(self.client(region).chat, stream=True) for region in regions})

    def status(self):
        return self.home.attempt("tidegate", "control", "status", *self.first.admin_options)

    def scale(self, region, replicas):
        self.namespaces[region].kubectl("scale", f"statefulset/{RELEASES[region]}-control", f"--replicas={replicas}")

    def is_one_mesh(self):
        wait_for("a region may fail", lambda: "2 control nodes, or 1 region" in self.status().stdout)
        created = json.loads(self.first.admin("keys", "create", "--name=everywhere", "--json"))
        clients = [self.client(region, created["key"]) for region in RELEASES]
        for client in clients:
            client.wait_until_served()
        self.first.admin("keys", "revoke", created["id"], "--wait")
        return all(client.chat().startswith("401") for client in clients)


@pytest.fixture(scope="module")
def mesh(new_namespace):
    mesh = Mesh(new_namespace)
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    mesh.home.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"}, "spec": claim})
    mesh.first.install("--wait")
    return mesh


def test_one_region_grows_to_three(mesh):
    with mesh.under_load("eu"):
        mesh.paste(example("operate/regions.md", "On Kubernetes"))
        mesh.write("openshift.yaml", {"openshift": True, "pods": {"podPatch": {"securityContext": ASSIGNED}}})
        mesh.add("us", "-f openshift.yaml")
        mesh.add("ap")
        assert mesh.is_one_mesh()
    assert "PRIVATE" not in (mesh.home.folder / "us.yaml").read_text()
    assert "2 control nodes, or 1 region" in mesh.first.test()


def test_a_region_is_replaced(mesh):
    with mesh.under_load("eu", "us"):
        mesh.paste(example("operate/regions.md", "Remove or replace a region"))
        assert {member["region"] for member in mesh.first.members()} == {"eu", "us"}
        mesh.add("ap")
        assert mesh.is_one_mesh()


def test_two_regions_are_lost_and_return_after_the_recovery(mesh):
    def is_fenced(region):
        logs = [mesh.namespaces[region].attempt("kubectl", "logs", f"{RELEASES[region]}-control-{number}").stdout for number in (0, 1)]
        return all("was replaced by" in log for log in logs)

    def passes():
        return mesh.home.kubectl("logs", "deployment/tidegate-declare").count("the configuration is applied")

    mesh.write("edit.yaml", {"defaults": {"deadline": "7m"}})
    mesh.first.admin("apply", "--file=edit.yaml", "--yes")
    before = passes()
    with mesh.under_load(*RELEASES):
        for region in ("us", "ap"):
            mesh.scale(region, 0)
        wait_for("they are gone", lambda: not mesh.namespaces["us"].pods("control") + mesh.namespaces["ap"].pods("control"))
        wait_for("the quorum is lost", lambda: "no quorum" in mesh.status().stderr)
        mesh.paste(example("operate/backup.md", "Recover without a quorum"))
        wait_for("the survivors are healthy", lambda: mesh.status().returncode == 0)
        mesh.client("eu", mesh.first.admin("keys", "create", "--name=after-recovery").strip()).wait_until_served()
        for region in ("us", "ap"):
            mesh.scale(region, 2)
        wait_for("the old majority knows of its successor", lambda: is_fenced("us") and is_fenced("ap"))
        mesh.first.admin("control", "rejoin", "--yes")
        assert mesh.is_one_mesh()
    wait_for("the reconciler has seen the new cluster", lambda: passes() > before)
    assert '"7m"' in mesh.first.admin("export")


def test_a_backup_of_the_cron_job_is_restored_in_one_region(mesh):
    mesh.home.kubectl("create", "job", "--from=cronjob/tidegate-backup", "now")
    mesh.home.kubectl("wait", "job/now", "--for=condition=complete", f"--timeout={TIMEOUT}s")
    mesh.paste(example("operate/backup.md", "On Kubernetes"))
    mesh.first.write_values(merged(REGIONS, FIRST) | {"keys": {"later": {}}})
    mesh.first.install("--wait")
    later = mesh.home.secret("tidegate-key-later")["key"]
    with mesh.under_load(*RELEASES):
        mesh.paste(example("operate/backup.md", "On Kubernetes", 1))
        mesh.first.settle()
        assert mesh.is_one_mesh()
    assert "cluster tidegate-2," in mesh.status().stdout
    mesh.client("us", later).wait_until_served()
