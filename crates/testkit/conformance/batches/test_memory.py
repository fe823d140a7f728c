"""One workspace sends or asks for more than an edge's memory, in each way that there is. The kernel ends an edge at the Helm chart's limit.

`TIDEGATE_WHOLE` runs each way with each size.
"""

import http.client
import itertools
import json
import os
import re
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from batch import PATH, create, line
from websockets import ConnectionClosed
from websockets.sync.client import connect

import edge as harness
from conftest import CHAT, openai_at
from edge import until

MIB = 1 << 20
LIMIT, TOTAL = 512 * MIB, 600 * MIB


@pytest.fixture
def cgroup():
    """A control group with the limit, within that of this process."""
    groups = dict(entry.split(":", 2)[1:] for entry in Path("/proc/self/cgroup").read_text().splitlines())
    parent, limit = (f"memory{groups['memory']}", "memory.limit_in_bytes") if "memory" in groups else (groups[""][1:], "memory.max")
    folder = Path("/sys/fs/cgroup", parent, uuid.uuid4().hex)
    with ExitStack() as stack:
        try:
            folder.mkdir()
            stack.callback(folder.rmdir)
            (folder / limit).write_text(str(LIMIT))
        except OSError as error:
            pytest.skip(f"no memory limit can be set here: {error}")
        yield folder


class Heavy:
    """A client that keeps every connection open. Each method returns whether it was served."""

    def __init__(self, edge, stack):
        self.edge, self.stack = edge, stack

    def post(self, text, reads=True):
        connection = self.stack.enter_context(closing(http.client.HTTPConnection(self.edge.url.removeprefix("http://"))))
        try:
            connection.request("POST", PATH, json.dumps(json.loads(line(0, text=text))["body"]), self.edge.headers)
        except ConnectionError:
            return False
        response = connection.getresponse()
        assert response.status in (200, 503), response.read()
        if not reads:
            time.sleep(SLOW_READER_SECONDS)
        return bool(response.read()) and response.status == 200

    def socket(self):
        address = self.edge.url.replace("http", "ws") + "/v1/responses"
        return self.stack.enter_context(connect(address, additional_headers=self.edge.headers, open_timeout=60, ping_interval=None))

    def turn(self, text):
        socket = self.socket()
        try:
            socket.send(json.dumps({**TURN, "input": text}))
            return has_completed(socket)
        except ConnectionClosed:
            return False

    def branches(self, text):
        """Small messages that each continue one large conversation."""
        socket = self.socket()
        socket.send(json.dumps({**TURN, "input": text, "generate": False}))
        first = next(event for event in map(json.loads, socket) if event["type"] == "response.completed")["response"]["id"]
        for lane in range(BRANCHES):
            socket.send(json.dumps({**TURN, "input": "Go on.", "previous_response_id": first, "stream_id": f"lane{lane}"}))
        return any([has_completed(socket) for _ in range(BRANCHES)])

    def batches(self, text, count):
        """Four run at once."""
        client = openai_at(self.edge).batches
        created = [create(self.edge, (line(number, text=text) for number in range(count // 4))) for _ in range(4)]
        until(lambda: all(client.retrieve(batch.id).status == "completed" for batch in created))
        return [client.retrieve(batch.id).request_counts.failed == 0 for batch in created]


def has_completed(socket):
    return next(kind for event in socket if (kind := json.loads(event)["type"]) in ("response.completed", "error")) != "error"


def many(call, count):
    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(lambda _: call(), range(count)))


SLOW_READER_SECONDS = 1
BRANCHES = 16
TURN = {"type": "response.create", "model": CHAT, "store": False}
WAYS = {
    "requests": lambda heavy, size, count: many(lambda: heavy.post("tide " * (size // 5)), count),
    "responses": lambda heavy, size, count: many(lambda: heavy.post(f"padding={size}"), count),
    "responses-read-late": lambda heavy, size, count: many(lambda: heavy.post(f"padding={size}", reads=False), count),
    "sockets": lambda heavy, size, count: many(lambda: heavy.turn("tide " * (size // 5)), count),
    "batch-requests": lambda heavy, size, count: heavy.batches("tide " * (size // 5), count),
    "batch-responses": lambda heavy, size, count: heavy.batches(f"padding={size}", count),
}
ALL = [*itertools.product(WAYS, (3, 25)), ("branches", 3)]
WAYS["branches"] = lambda heavy, size, count: many(lambda: heavy.branches("tide " * (size // 5)), count // BRANCHES)
QUICK = [("responses", 3), ("sockets", 25)]


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("way", "mib"), ALL if os.environ.get("TIDEGATE_WHOLE") else QUICK)
def test_an_edge_stays_within_its_limit_and_serves_the_others(cgroup, start, vendor, tmp_path, way, mib):
    keys = {name: harness.new_key.__wrapped__() for name in ("heavy", "light")}
    endpoint = {"model": CHAT, "provider": "chat", "prices": {"prompt": 1, "completion": 2}, "context_length": 100_000_000}
    started = start(
        launcher=["/bin/sh", "-c", 'echo $$ >"$0" && exec "$@"', str(cgroup / "cgroup.procs")],
        organisations={"acme": {}},
        workspaces={name: {"organisation": "acme"} for name in keys},
        keys={name: {"digest": digest, "workspace": name} for name, (_, digest) in keys.items()},
        models={CHAT: {}},
        endpoints=[endpoint],
        files={"directory": str(tmp_path)},
    )
    heavy, light = (harness.ConfiguredEdge(started.url, started.ops, key, started.process) for key, _ in keys.values())

    def memory(field):
        return int(re.search(rf"{field}:\s+(\d+)", Path(f"/proc/{started.process.child.pid}/status").read_text())[1]) << 10

    # The vendor takes a while, so that the requests overlap.
    vendor.responds.clear()
    threading.Timer(2, vendor.responds.set).start()
    statuses, peak = set(), 0
    with ExitStack() as connections, ThreadPoolExecutor(1) as pool:
        served = pool.submit(WAYS[way], Heavy(heavy, connections), mib * MIB, TOTAL // (mib * MIB))
        vendor.responds.wait()
        while not served.done():
            statuses.add(light.post(PATH, json.loads(line(0))["body"]).status)
            peak = max(peak, memory("RssAnon"))
        assert sum(served.result()) > 1
        until(lambda: memory("RssAnon") < LIMIT / 2)
        print(f"{way} of {mib} MiB: {sum(served.result())} of {len(served.result())} served, peak {peak >> 20} MiB")
    assert statuses == {200}


def test_messages_in_fragments_do_not_wait_for_each_other(start):
    with ExitStack() as connections:
        heavy = Heavy(start(limits={"upload_memory": "2MiB"}), connections)
        sockets = [heavy.socket() for _ in range(5)]
        message = json.dumps({**TURN, "input": "x" * 300_000, "generate": False})
        halfway = threading.Barrier(len(sockets))

        def fragments():
            yield message[:70_000]
            halfway.wait()
            yield from (message[at : at + 70_000] for at in range(70_000, len(message), 70_000))

        with ThreadPoolExecutor(len(sockets)) as pool:
            assert all(pool.map(lambda socket: socket.send(fragments()) or has_completed(socket), sockets))
