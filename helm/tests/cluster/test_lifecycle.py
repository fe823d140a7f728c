"""The life of one release of the demo, under load. The scenarios run in order, and each leaves the release healthy."""

import json
import re
import socket
from contextlib import contextmanager
from functools import partial

import pytest

from kube import TIMEOUT, wait_for
from load import create_keys, without_failures
from pasted import example, paste
from release import WAIT, Release

# Unoptimized binaries on a busy machine miss the deadlines of the default Raft timing.
VALUES = {"demo": {"enabled": True}, "control": {"cluster": {"timing": "continental"}}}
CONTROL = "--selector=app.kubernetes.io/component=control"


@pytest.fixture(scope="module")
def release(new_namespace):
    namespace = new_namespace("lifecycle")
    namespace.create()
    # What is left of a node with 2 cores after the pods of Kubernetes itself.
    namespace.kubectl("create", "quota", "small-node", "--hard=requests.cpu=1")
    release = Release(namespace, VALUES)
    release.install(*WAIT)
    return release


@contextmanager
def under_load(release, *, writes):
    actions = {
        "JSON": release.client().chat,
        "JSON over TLS": release.client(tls=True).chat,
        "streams": partial(release.client().chat, stream=True),
        "streams over TLS": partial(release.client(tls=True).chat, stream=True),
    }
    if writes:
        actions["keys create"] = create_keys(release.namespace, release.admin_options)
    with without_failures(actions):
        yield


@pytest.mark.brief
def test_the_commands_of_the_notes_and_the_manual_work(release):
    notes = release.namespace.run("helm", "get", "notes", "tidegate")
    assert '"choices"' in paste(release.namespace, *re.findall(r"(?m)^  (.+)$", notes))
    status = paste(release.namespace, *(example("operate/kubernetes.md", "Run admin commands", number) for number in (0, 1)))
    assert "local-tidegate-control-2" in status
    assert (release.namespace.folder / "admin/tls.key").stat().st_mode & 0o077 == 0


def fetch_a_new_backup(release):
    """Runs the CronJob, and fetches `mesh.backup` as the manual does."""
    namespace = release.namespace
    namespace.kubectl("create", "job", "--from=cronjob/tidegate-backup", "now")
    namespace.kubectl("wait", "job/now", "--for=condition=complete", f"--timeout={TIMEOUT}s")
    namespace.kubectl("delete", "job/now")
    paste(namespace, example("operate/backup.md", "On Kubernetes"))


@pytest.mark.brief
def test_the_claim_for_backups_is_bound_before_the_first_backup(release):
    assert release.namespace.get("pvc/tidegate-backup")["status"]["phase"] == "Bound"


@pytest.mark.brief
def test_redis_requires_the_password_that_the_edges_have(release):
    address = release.namespace.expose("tidegate-redis", "redis")
    password = release.namespace.secret("tidegate-redis-password")["password"]

    def ask(*commands):
        try:
            with socket.create_connection(address, timeout=5) as connection:
                connection.sendall("".join(f"{command}\r\n" for command in (*commands, "QUIT")).encode())
                return connection.makefile().read()
        except OSError:
            return ""

    assert wait_for("Redis responds", lambda: ask("PING")).startswith("-NOAUTH")
    wait_for("an edge has run a script", lambda: re.search("cmdstat_eval.*calls=[1-9]", ask(f"AUTH {password}", "INFO commandstats")))


@pytest.mark.brief
def test_a_rolling_update_fails_no_request_and_no_command(release):
    before = release.containers("edge") | release.containers("control")
    with under_load(release, writes=True):
        release.namespace.kubectl("rollout", "restart", "deployment/tidegate-edge", "statefulset/tidegate-control")
        release.settle()
    after = release.containers("edge") | release.containers("control")
    assert not set(before.values()) & set(after.values())
    assert {restarts for _, restarts in after.values()} == {0}


def scale(release, replicas):
    """Changes the number of control nodes. The pods that stay must not restart."""
    before = release.containers("control") | release.containers("edge")
    release.install(f"--set=control.replicas={replicas}", *WAIT)
    release.settle()
    release.wait_for_voters(replicas)
    release.admin("keys", "create", "--name=after-scaling")
    after = release.containers("control") | release.containers("edge")
    assert len(after) == replicas + 2
    assert all(before[name] == after[name] for name in before.keys() & after.keys())


@pytest.mark.usefixtures("repeat")
def test_scaling_from_3_control_nodes_to_1_keeps_the_quorum(release):
    with under_load(release, writes=True):
        scale(release, 1)
        scale(release, 3)


@pytest.mark.whole
def test_running_control_nodes_reload_their_peers_after_scaling_to_5(release):
    def reloaded():
        return any(
            "reloaded" in line and "control-4" in line for line in release.namespace.kubectl("logs", "tidegate-control-0").splitlines()
        )

    with under_load(release, writes=True):
        scale(release, 5)
        wait_for("the first node has reloaded its peers", reloaded)
        scale(release, 3)


@pytest.mark.whole
def test_the_first_node_rejoins_without_its_volume_and_redis_may_restart(release):
    lost = next(member["id"] for member in release.members() if member["name"].endswith("-0"))
    with under_load(release, writes=False):
        release.namespace.kubectl("delete", "pvc", "data-tidegate-control-0", "--wait=false")
        release.namespace.kubectl("delete", "pod", "tidegate-control-0", *release.containers("redis"), "--grace-period=1")
        wait_for("the lost member is replaced", lambda: lost not in [member["id"] for member in release.members()])
        release.wait_for_voters(3)
        release.settle()


@pytest.mark.whole
def test_upgrade_and_rollback(release):
    with under_load(release, writes=True):
        release.install("--set=edge.drainSeconds=20", '--set-json=keys={"second": {}}', *WAIT)
        release.client(release.namespace.secret("tidegate-key-second")["key"]).wait_until_served()
        release.settle()
        release.namespace.run("helm", "rollback", "tidegate", *WAIT)
        release.settle()
    release.test()


@pytest.mark.whole
def test_a_new_install_continues_with_the_kept_volumes_backups_and_keys(release):
    client = release.client()
    claim = release.namespace.get("pvc/tidegate-backup")["metadata"]["uid"]
    release.namespace.run("helm", "uninstall", "tidegate", "--cascade=foreground", *WAIT)
    release.install(*WAIT)
    client.wait_until_served()
    assert release.namespace.get("pvc/tidegate-backup")["metadata"]["uid"] == claim


def test_edges_serve_while_all_control_volumes_are_lost_and_restored(release):
    namespace = release.namespace
    leaked = json.loads(release.admin("keys", "create", "--name=leaked", "--json"))
    fetch_a_new_backup(release)
    release.admin("keys", "revoke", leaked["id"], "--wait")
    old_edges = release.containers("edge")

    def asks_for_a_backup():
        log = namespace.attempt("kubectl", "logs", "tidegate-control-0").stdout
        assert "bootstrapped the cluster" not in log
        return "restore a backup" in log

    with under_load(release, writes=False):
        namespace.kubectl("delete", "pvc", CONTROL, "--wait=false")
        namespace.kubectl("delete", "pod", CONTROL)
        wait_for("the first node asks for a backup", asks_for_a_backup)
        paste(namespace, example("operate/kubernetes.md", "Run admin commands"), example("operate/backup.md", "On Kubernetes", 1))
        release.settle()
        release.wait_for_voters(3)
    assert not old_edges.keys() & release.containers("edge").keys()
    release.client(release.admin("keys", "create", "--name=after-restore").strip()).wait_until_served()
    assert release.client(leaked["key"]).chat().startswith("401"), "the old edges knew that it was revoked"


@pytest.mark.brief
def test_the_clean_up_of_the_manual_leaves_nothing(release):
    namespace = release.namespace
    namespace.run("helm", "uninstall", "tidegate")
    paste(namespace, example("operate/kubernetes.md", "Roll back or uninstall"))
    kinds = "all,pvc,secrets,configmaps,roles,rolebindings,serviceaccounts"
    wait_for("nothing is left", lambda: not re.search(r"/(data-)?tidegate", namespace.kubectl("get", kinds, "--output=name")))
