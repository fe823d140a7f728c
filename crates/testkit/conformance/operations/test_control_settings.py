"""Settings in the file of a control node have their documented effect."""

from contextlib import ExitStack
from datetime import date

import httpx
import pytest
from movable_clock import DAY, MovableClock

import edge as harness
from conftest import API, until
from processes import started


def address(node, listener):
    return f"127.0.0.1:{26_000 + 10 * node + ('raft', 'sync', 'admin', 'operations').index(listener)}"


def admin(server, node, path):
    token = (server.folder / str(node) / "secrets/admin-token").read_text().strip()
    return server.client.get(f"http://{address(node, 'admin')}/admin/v1{path}", headers={"authorization": f"Bearer {token}"}).json()


@pytest.fixture
def start(server):
    """Starts a control node in a region of its own. Node 0 bootstraps the cluster."""

    def start(node, environment=None, raft=None, **more):
        config = {listener: {"listen": address(node, listener)} for listener in ("raft", "sync", "admin")}
        config["raft"] |= raft or {}
        config |= {"name": f"node-{node}", "region": f"region-{node}", "data_dir": str(server.folder / str(node)), **more}
        config |= {"cluster": {"id": "test", "founder": "node-0"}, "operations": {"address": address(node, "operations")}}
        file = server.folder / server.write(f"{node}.yaml", config)
        # Commands find the node's admin token in the same home directory.
        environment = {"HOME": str(server.folder), **(environment or {})}
        process = stack.enter_context(started([harness.find_binary(), "control", "--config", str(file)], environment))
        process.wait_until(lambda: admin(server, node, "/status"), httpx.TransportError)
        return process.child

    with ExitStack() as stack:
        yield start


@pytest.mark.parametrize("successor", [1, 2])
def test_a_leader_that_stops_hands_over_to_the_preferred_region(server, start, successor):
    raft = {"peers": [address(node, "raft") for node in range(3)], "voter": True, "preferred_regions": ["region-0", f"region-{successor}"]}
    first, *_ = (start(node, raft=raft) for node in range(3))

    def regions(role):
        return {member["region"] for member in admin(server, 1, "/cluster").get("members", []) if member[role]}

    until(lambda: len(regions("voter")) == 3)
    assert regions("leader") == {"region-0"}
    first.terminate()
    assert until(lambda: regions("leader") - {"region-0"}) == {f"region-{successor}"}


def test_hourly_and_daily_totals_of_the_mesh_expire(server, start):
    clock = MovableClock(server.folder)
    start(0, clock.environment, {"peers": [address(0, "raft")]}, usage={"keep_hours": "2d", "keep_days": "40d"})
    server.environment["TIDEGATE_CONTROL"] = f"http://{address(0, 'admin')}"
    del server.environment["TIDEGATE_DATA_DIR"]
    config = {
        "region": "region-0",
        "listeners": [{"address": API.removeprefix("http://")}],
        "control": {"name": "edge", "state_dir": str(server.folder / "state"), "endpoints": [f"http://{address(0, 'sync')}"]},
        "ledger": {"directory": str(server.folder / "ledger")},
    }
    resources = server.resources("alpha")
    resources["providers"]["alpha"] |= {"auth": "none", "credentials": []}
    until(lambda: admin(server, 0, "/status").get("leader"))
    server.run("apply", "-f", server.write("mesh.yaml", resources), "--yes", "--immediate", "--reason", "a test")

    def counted():
        reports = (admin(server, 0, f"/usage?period={period}&since={date.today()}") for period in ("hour", "day"))
        return [report.get("total", {}).get("requests") for report in reports]

    file = server.folder / server.write("edge.yaml", config)
    with started([harness.find_binary(), "edge", "--config", str(file)], clock.environment):
        assert server.chat(server.new_key(), "acme/alpha").status_code == 200
        until(lambda: counted() == [1, 1])
    for days, kept in [(3, [0, 1]), (38, [0, 0])]:
        clock.advance(days * DAY)
        until(lambda kept=kept: counted() == kept)
