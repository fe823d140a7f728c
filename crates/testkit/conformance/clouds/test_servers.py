"""Discovery by DNS, the queue, and `check --probe`. The servers are scripted; the models suite has real ones."""

import json
import subprocess
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from urllib.parse import urlsplit
from urllib.request import Request

import pytest
from network import Authority, Response

import edge as harness
import loopback
from conftest import CLAUDE, KEY
from edge import until

PORT, MODEL = 8000, "gpu/qwen3-32b"
GPU = {"inherits": "vllm", "base_url": f"http://vllm.ml.svc:{PORT}"}
CLOSE = {"connection": "close"}


class Replica(loopback.Server):
    """It responds as vLLM does."""

    def __init__(self, address):
        super().__init__(Handler, address, PORT)
        self.models, self.waiting, self.served, self.readings, self.may_respond = ["Qwen/Qwen3-32B"], 0, [], 0, threading.Event()
        self.may_respond.set()
        self.start()

    def stop(self):
        self.may_respond.set()
        super().stop()


class Handler(loopback.Http10Handler):
    def do_GET(self):
        if self.path == "/metrics":
            self.respond(f'vllm:num_requests_waiting{{engine="0"}} {self.server.waiting}.0\n', headers=CLOSE)
            self.server.readings += 1
        else:
            self.respond({"data": [{"id": name, "max_model_len": 40960} for name in self.server.models]}, headers=CLOSE)

    def do_POST(self):
        request = self.read_json()
        self.server.served.append(request)
        if request.get("stream"):
            self.stream()
            return
        self.server.may_respond.wait(30)
        choice = {"index": 0, "message": {"role": "assistant", "content": "ok"}, "finish_reason": "stop"}
        self.respond({"choices": [choice], "usage": {"prompt_tokens": 1000, "completion_tokens": 1000}}, headers=CLOSE)

    def stream(self):
        """The body stays open after its last event until the replica may respond."""
        chunk = {"choices": [{"index": 0, "delta": {"content": "ok"}, "finish_reason": "stop"}]}
        self.respond_until_close(loopback.sse(chunk, "[DONE]"), headers=loopback.SSE)
        self.server.may_respond.wait(30)


@pytest.fixture
def service(world, tmp_path):
    """Two replicas, and a function that publishes some of them under the Service's name. The mount is in this suite's own namespace."""
    hosts, replicas = tmp_path / "hosts", [Replica("127.0.0.2"), Replica("127.0.0.3")]

    def publish(*pods):
        hosts.write_text("127.0.0.1 localhost\n" + "".join(f"{pod.server_address[0]} vllm.ml.svc\n" for pod in pods))

    publish(*replicas)
    world.environment["RESOLV_MULTI"] = "on"
    subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)
    yield *replicas, publish
    subprocess.run(["umount", "--lazy", "/etc/hosts"], check=True)
    for replica in replicas:
        replica.stop()


def models(edge):
    listed = harness.exchange(urllib.request.Request(f"{edge.url}/v1/models", headers=edge.headers)).json()["data"]
    return {model["id"]: model["context_length"] for model in listed if model["id"].startswith("gpu/")}


def replicas(edge, state):
    return sum(count for labels, count in edge.metrics("tidegate_edge_server_replicas").items() if f'"{state}"' in labels)


def test_models_and_replicas_follow_the_server_and_outlast_it(world, service):
    first, second, publish = service
    publish(first)
    edge = world.start({"gpu": {**GPU, "server": {"refresh": "1s", "prices": {"prompt": 1, "completion": 2}}}}, defaults={"model": MODEL})
    assert models(edge) == {MODEL: 40960}
    assert world.chat("qwen3-32b").json()["usage"]["cost"] == 0.003
    assert first.served[0]["model"] == "Qwen/Qwen3-32B" and not world.network.tunnels

    second.models.append("sql-adapter")
    publish(first, second)
    until(lambda: "gpu/sql-adapter" in models(edge))
    assert [world.chat("gpu/sql-adapter", session_id=str(number)).status for number in range(8)] == [200] * 8
    assert (len(first.served), len(second.served)) == (1, 8)

    second.stop()
    assert [world.chat(MODEL, session_id=str(number)).status for number in range(8)] == [200] * 8
    publish()
    first.stop()
    until(lambda: replicas(edge, "down") == 2)
    assert set(models(edge)) == {MODEL, "gpu/sql-adapter"} and world.chat(MODEL).status == 503


def test_a_conversation_stays_on_its_replica_until_that_has_a_queue(world, service):
    world.start({"gpu": {**GPU, "server": {}}})
    for _ in range(5):
        assert world.chat(MODEL, session_id="one").status == 200
    other, home = sorted(service[:2], key=lambda replica: len(replica.served))
    assert (len(home.served), len(other.served)) == (5, 0)
    home.waiting, readings = 2, home.readings
    until(lambda: home.readings > readings + 2)
    assert world.chat(MODEL, session_id="one").status == 200 and len(other.served) == 1


def test_a_slot_is_free_when_the_client_has_the_end_of_its_stream(world, service):
    edge = world.start({"gpu": {**GPU, "server": {"slots": 1}}})
    for replica in service[:2]:
        replica.may_respond.clear()
    body = json.dumps({"model": MODEL, "messages": [{"role": "user", "content": "Hi"}], "session_id": "one", "stream": True})
    with ExitStack() as connections:
        for _ in range(6):
            connection = connections.enter_context(closing(HTTPConnection(urlsplit(edge.url).netloc)))
            connection.request("POST", "/v1/chat/completions", body, edge.headers)
            assert b"data: [DONE]\n" in connection.getresponse()
    assert sorted(len(replica.served) for replica in service[:2]) == [0, 6]


@pytest.mark.parametrize(("model", "overflow"), [(MODEL, 429), (CLAUDE, 200)])
def test_a_full_server_has_a_short_queue_and_spills_over_only_if_mapped(world, service, model, overflow):
    first, _, publish = service
    publish(first)
    server = {"slots": 1, "queue_length": 2, "queue_timeout": "30s", "models": {} if model == MODEL else {"Qwen/Qwen3-32B": model}}
    edge = world.start({"gpu": {**GPU, "server": server}, "anthropic": KEY})
    first.may_respond.clear()
    with ThreadPoolExecutor(3) as pool:
        admitted = [pool.submit(world.chat, model) for _ in range(3)]
        until(lambda: sum(edge.metrics("tidegate_edge_server_queued_requests").values()) == 2 and len(first.served) == 1)
        assert world.chat(model).status == overflow
        first.may_respond.set()
        assert [response.result().status for response in admitted] == [200] * 3
    assert (len(first.served), len(world.network.to("anthropic"))) == (3, int(overflow == 200))


def test_a_higher_class_passes_the_queue_and_displaces_a_lower_one(world, service):
    first, _, publish = service
    publish(first)
    edge = world.start({"gpu": {**GPU, "server": {"slots": 1, "queue_length": 2, "queue_timeout": "30s"}}})

    def send(priority):
        body = json.dumps({"model": MODEL, "messages": [{"role": "user", "content": priority}]}).encode()
        return harness.exchange(Request(f"{edge.url}/v1/chat/completions", body, {**edge.headers, "x-tidegate-priority": priority})).status

    first.may_respond.clear()
    with ThreadPoolExecutor(4) as pool:
        bulk = [pool.submit(send, "batch") for _ in range(3)]
        until(lambda: sum(edge.metrics("tidegate_edge_server_queued_requests").values()) == 2 and len(first.served) == 1)
        higher = pool.submit(send, "standard")
        until(lambda: any(request.done() for request in bulk))
        first.may_respond.set()
        assert (higher.result(), sorted(request.result() for request in bulk)) == (200, [200, 200, 429])
    assert [request["messages"][0]["content"] for request in first.served] == ["batch", "standard", "batch"]


def test_the_queue_has_a_timeout(world, service):
    first, _, publish = service
    publish(first)
    world.start({"gpu": {**GPU, "server": {"slots": 1, "queue_timeout": "100ms"}}})
    first.may_respond.clear()
    with ThreadPoolExecutor(1) as pool:
        pool.submit(world.chat, MODEL)
        until(lambda: first.served)
        response = world.chat(MODEL)
        first.may_respond.set()
    assert (response.status, response.headers["retry-after"]) == (429, "1")


def test_the_probe_says_what_is_wrong_with_each_provider(world, tmp_path):
    def at(name, **more):
        return {"base_url": f"https://{name}.test/v1", **KEY, **more}

    world.clouds.scripted.update({".test": Response({"data": [{"id": "large"}]}), "bedrock": Response({}, 404)})
    world.clouds.scripted = {"rejects.test": Response({"error": {"message": "Incorrect API key provided"}}, 401), **world.clouds.scripted}
    other_ca = tmp_path / "other"
    other_ca.mkdir()
    cases = {
        "good": (at("good"), True, "lists 1 models"),
        "misnamed": (at("misnamed"), False, "not 1 of the configured: small"),
        "rejects": (at("rejects"), False, "credential is rejected with 401"),
        "unknown": (at("unknown", proxy="none"), False, "(DNS)"),
        "proxied": (at("proxied", proxy=f"http://{world.network.address}"), False, "407"),
        "untrusted": (at("untrusted", tls={"extra_roots": [str(Authority(other_ca).path)], "only_extra_roots": True}), False, "(TLS)"),
        "amazon-bedrock": ({"region": "us-east-1", "identity": {"type": "aws-web-identity"}}, True, "reached"),
        "azure": ({"resource": "r", "identity": {"type": "azure-workload", "client_id": "wrong"}}, False, "identity:"),
    }
    prices = {"context_length": 9, "prices": {"prompt": 1, "completion": 1}}
    config = {
        "providers": {name: provider for name, (provider, _, _) in cases.items()},
        "models": {"a/large": {}, "a/small": {}},
        "endpoints": [{"provider": "good", "model": "a/large", **prices}, {"provider": "misnamed", "model": "a/small", **prices}],
    }
    (tmp_path / "edge.yaml").write_text(json.dumps(config))
    checked = subprocess.run(
        [harness.find_binary(), "check", tmp_path / "edge.yaml", "--probe", "--json"], env=world.environment, capture_output=True
    )
    assert checked.returncode == 1
    probes = {probe["provider"]: probe for probe in json.loads(checked.stdout)["probes"]}
    for name, (_, is_good, message) in cases.items():
        assert probes[name]["good"] == is_good and message in probes[name]["message"], probes[name]
    assert all(request.method == "GET" or "token" in request.path or "sts" in request.host for request in world.network.requests)
