"""Control nodes of three regions as processes: changed settings, recovery and backups in a bucket."""

import json
import os
import re
import shutil

import httpx
import pytest

import edge as harness
from conftest import API, until
from processes import Process, started

REGIONS = ("eu", "us", "ap")


def address(region, listener):
    return f"127.0.0.1:{7300 + 10 * REGIONS.index(region) + ('raft', 'sync', 'admin', 'operations', 'moved').index(listener)}"


class Mesh:
    def __init__(self, server):
        self.server = server
        self.processes = {}

    def spawn(self, name, role, settings):
        command = [harness.find_binary(), role, "--config", self.server.write(f"{name}.yaml", settings)]
        self.kill(name)
        self.processes[name] = Process(command, self.server.environment, self.server.folder / f"{name}.log", self.server.folder)

    def start(self, region, cluster="first", founder="nobody", **raft):
        peers = [address(other, "raft") for other in REGIONS]
        settings = {listener: {"listen": address(region, listener)} for listener in ("sync", "admin")}
        settings |= {"name": region, "region": region, "data_dir": region, "operations": {"address": address(region, "operations")}}
        settings |= {"raft": {"listen": address(region, "raft"), "peers": peers, "timing": "continental", **raft}}
        self.spawn(region, "control", settings | {"cluster": {"id": cluster, "founder": founder}, "backup_interval": "1h"})

    def start_edge(self):
        control = {"name": "edge", "state_dir": "edge", "endpoints": [f"http://{address(region, 'sync')}" for region in REGIONS]}
        self.spawn("edge", "edge", {"region": "eu", "control": control})

    def kill(self, *names):
        for process in filter(None, [self.processes.pop(name, None) for name in names]):
            process.kill()

    def attempt(self, region, words, timeout=60):
        return self.server.attempt(*words.split(), f"--control=http://{address(region, 'admin')}", f"--timeout={timeout}")

    def run(self, region, words):
        done = self.attempt(region, words)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def wait_for(self, region, pattern):
        """Returns the exit code of the status that has it."""
        return until(lambda: re.search(pattern, (done := self.attempt(region, "control status")).stdout + done.stderr) and done).returncode

    def readiness(self, region):
        return httpx.get(f"http://{address(region, 'operations')}/readyz").text

    def recover(self, region, cluster):
        self.wait_for(region, "no quorum")
        self.run(region, f"control recover --cluster-id={cluster} --yes")


def status_of(key):
    return httpx.get(f"{API}/v1/key", headers={"authorization": f"Bearer {key}"}).status_code


@pytest.fixture
def mesh(server):
    mesh = Mesh(server)
    try:
        for region in REGIONS:
            mesh.start(region)
        mesh.run("eu", "control init --cluster-id=first")
        assert mesh.wait_for("ap", "1 control node, or 1 region") == 0
        yield mesh
    finally:
        mesh.kill(*mesh.processes)
        for log in server.folder.glob("*.log"):
            print(log.name, log.read_text()[-2500:])


def test_a_restart_applies_a_changed_and_a_removed_setting(mesh):
    mesh.start("ap", listen=address("ap", "moved"), voter=False)
    mesh.wait_for("eu", f"learner .* {address('ap', 'moved')}")
    mesh.start("ap")
    mesh.wait_for("eu", f"(voter|leader) .* {address('ap', 'raft')}")
    mesh.wait_for("eu", "1 control node, or 1 region")
    for wrong, reason in [({"advertise": "127.0.0.1:1"}, "cannot reach this node"), ({"cluster": "other"}, "set that back to `first`")]:
        mesh.start("ap", **wrong)
        assert mesh.wait_for("ap", reason) == 1
        until(lambda reason=reason: reason in mesh.readiness("ap"))
        assert address("ap", "raft") in mesh.run("eu", "control status")


def test_the_old_majority_returns_and_gets_no_edge_back(mesh):
    mesh.run("eu", f"apply --yes -f {mesh.server.write('mesh.yaml', {'organisations': {'acme': {}}})}")
    mesh.start_edge()
    kept, revoked = (json.loads(mesh.run("eu", "keys create --name=app --json")) for _ in range(2))
    until(lambda: status_of(revoked["key"]) == 200)
    assert "has a quorum" in mesh.attempt("eu", "control recover --cluster-id=second --yes").stderr
    mesh.kill("us", "ap")
    assert mesh.wait_for("eu", "no quorum") == 1
    assert re.search("(?s)Later changes are lost.*--yes", mesh.attempt("eu", "control recover --cluster-id=second").stderr)
    mesh.recover("eu", "second")
    done = mesh.attempt("eu", f"keys revoke {revoked['id']} --wait")
    assert (done.returncode, "region us" in done.stderr) == (1, True)
    until(lambda: status_of(revoked["key"]) == 401)

    mesh.kill("eu")
    for region in ("us", "ap"):
        mesh.start(region)
    mesh.run("us", "keys create --name=in-the-old-cluster")
    mesh.processes["edge"].stop()
    (mesh.server.folder / "edge.log").unlink()
    mesh.start_edge()
    until(lambda: status_of(kept["key"]) == 200 and "`first`" in (mesh.server.folder / "edge.log").read_text())
    assert status_of(revoked["key"]) != 200

    mesh.start("eu")
    until(lambda: all("was replaced by `second`" in mesh.readiness(region) for region in ("us", "ap")))
    mesh.kill("eu")
    mesh.start("us")
    until(lambda: "was replaced by `second`" in mesh.readiness("us"))
    assert "was replaced" in mesh.attempt("us", "keys create --name=fenced", timeout=0).stderr
    mesh.start("eu")
    assert "2 of 2" in mesh.run("eu", "control rejoin --yes")
    assert mesh.wait_for("us", "(?s)cluster second.*or 1 region") == 0
    assert any((mesh.server.folder / "us/previous").iterdir())
    mesh.run("us", f"keys revoke {kept['id']} --wait")


@pytest.mark.parametrize("other", ["second", "third"])
def test_of_two_recoveries_the_operator_chooses_one(mesh, other):
    mesh.kill("us", "ap")
    mesh.recover("eu", "second")
    mesh.run("eu", "keys create --name=chosen")
    mesh.kill("eu")
    mesh.start("us")
    mesh.recover("us", other)
    mesh.start_edge()
    discarded = mesh.run("us", "keys create --name=discarded")
    until(lambda: status_of(discarded) == 200)
    for region in ("eu", "ap"):
        mesh.start(region)
    assert mesh.wait_for("eu", "another recovery") == 1
    assert "recovered already" in mesh.attempt("ap", "control recover --cluster-id=fourth --yes").stderr
    assert mesh.attempt("eu", "control rejoin --yes").returncode == 1
    mesh.run("eu", "control rejoin --yes --discard-other-recovery")
    assert mesh.wait_for("us", "or 1 region") == 0
    assert "chosen" in mesh.run("us", "keys list")
    until(lambda: status_of(discarded) == 401)


def test_a_founder_that_is_installed_again_joins_the_recovered_cluster(mesh, server):
    mesh.kill("eu", "ap")
    mesh.recover("us", "second")
    shutil.rmtree(server.folder / "eu")
    mesh.start("eu", founder="eu", peers=[address("eu", "raft")])
    mesh.wait_for("eu", "cluster second")


def test_a_second_restore_finds_nodes_and_edges_that_its_backup_does_not_know(mesh, server):
    def restore(cluster):
        mesh.kill("eu")
        shutil.rmtree(server.folder / "eu")
        mesh.start("eu", cluster, peers=[address("eu", "raft")])
        mesh.run("eu", f"control restore early.backup --cluster-id={cluster}")

    mesh.run("eu", f"apply --yes -f {server.write('mesh.yaml', {'organisations': {'acme': {}}})}")
    leaked = json.loads(mesh.run("eu", "keys create --name=leaked --json"))["id"]
    mesh.run("eu", "control backup --output=early.backup")
    mesh.kill("us", "ap")
    restore("second")
    mesh.start_edge()
    mesh.run("eu", f"keys revoke {leaked}")
    key = mesh.run("eu", "keys create --name=lost")
    until(lambda: status_of(key) == 200)
    restore("third")
    until(lambda: leaked not in mesh.run("eu", "keys list"))
    assert mesh.wait_for("eu", "edges that follow cluster `second`") == 1
    mesh.run("eu", "control rejoin --yes --discard-other-recovery")
    until(lambda: status_of(key) == 401)
    mesh.start("us", listen=address("us", "moved"))
    mesh.wait_for("eu", "wait for `tidegate control rejoin`: us")
    assert "1 of 1" in mesh.run("eu", "control rejoin --yes")


def test_backups_go_to_a_bucket_and_the_newest_is_restored(mesh, server):
    with started([os.environ["MOTO_SERVER"], "--host", "127.0.0.1", "--port", "7400"], {}) as moto:
        moto.wait_until(lambda: httpx.put("http://127.0.0.1:7400/backups").is_success, httpx.TransportError)
        assert "needs credentials" in mesh.attempt("eu", "control backup --output=s3://backups/mesh/a.backup").stderr
        server.environment |= {
            "AWS_ENDPOINT_URL": "http://127.0.0.1:7400",
            "AWS_ACCESS_KEY_ID": "made-up",
            "AWS_SECRET_ACCESS_KEY": "made-up",
        }
        for name in ("other", "mesh/a", "mesh/b", "mesh/c"):
            mesh.run("eu", f"keys create --name=before-{name}")
            mesh.run("eu", f"control backup --output=s3://backups/{name}.backup --keep=2")
        assert re.findall(r"<Key>(.*?)\.", httpx.get("http://127.0.0.1:7400/backups").text) == ["mesh/b", "mesh/c", "other"]
        server.run("control", "fetch-backup", "s3://backups/mesh", "--output=newest.backup")
    mesh.kill("eu")
    (server.folder / "eu").rename(server.folder / "lost")
    mesh.start("eu", cluster="second")
    mesh.run("eu", "control restore newest.backup --cluster-id=second")
    mesh.run("eu", "control rejoin --yes")
    assert mesh.wait_for("ap", "(?s)cluster second.*or 1 region") == 0
    assert "before-mesh/c" in mesh.run("ap", "keys list")
