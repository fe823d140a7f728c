"""A real Phoenix that requires a token receives traces from an edge, without a collector.

`PHOENIX` names the program. It needs a network namespace of its own, because it has fixed ports and may call its vendor.
"""

import json
import os
import re
import threading
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

import edge as harness
from edge import until

URL = "http://127.0.0.1:6006"
TOKEN = "made-up-admin-secret-0123456789-abcdefghij"


class Provider(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        choice = {"index": 0, "message": {"role": "assistant", "content": "High tide is at noon."}, "finish_reason": "stop"}
        usage = {"prompt_tokens": 11, "completion_tokens": 7, "total_tokens": 18}
        body = json.dumps(
            {"id": "a", "object": "chat.completion", "created": 1, "model": "m", "choices": [choice], "usage": usage}
        ).encode()
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture
def provider():
    with ThreadingHTTPServer(("127.0.0.1", 0), Provider) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/v1"
        server.shutdown()


@pytest.fixture
def phoenix(tmp_path):
    assert os.environ.get("TIDEGATE_LOOPBACK_ONLY"), "run `bash .ci/test phoenix`"
    settings = {"HOST": "127.0.0.1", "WORKING_DIR": str(tmp_path), "TELEMETRY_ENABLED": "false", "ALLOW_EXTERNAL_RESOURCES": "false"}
    settings |= {"ENABLE_AUTH": "true", "SECRET": "made-up-signing-secret-0123456789-abcdefghij", "ADMIN_SECRET": TOKEN}
    environment = {f"PHOENIX_{name}": value for name, value in settings.items()}
    with harness.started([os.environ["PHOENIX"], "serve"], {**environment, "HOME": str(tmp_path), "PYTHONUNBUFFERED": "1"}) as process:
        until(lambda: process.child.poll() is not None or re.search("Uvicorn running", process.log.read_text()), 300)
        assert process.child.poll() is None, process.log.read_text()
        yield


def generations():
    request = urllib.request.Request(f"{URL}/v1/projects/default/spans", headers={"authorization": f"Bearer {TOKEN}"})
    spans = [span for span in harness.exchange(request).json()["data"] if not span.get("parent_id")]
    return sorted(spans, key=lambda span: span["start_time"]) if len(spans) == 2 else None


@pytest.mark.timeout(400)
@pytest.mark.usefixtures("phoenix")
def test_phoenix_shows_tokens_and_masked_messages(provider):
    policy = {"retains": False, "trains": False}
    config = {
        "providers": {"own": {"dialect": "openai-chat", "base_url": provider, "credentials": ["none"]}},
        "models": {"house/chat": {}},
        "endpoints": [
            {
                "provider": "own",
                "model": "house/chat",
                "context_length": 9000,
                "prices": {"prompt": 1, "completion": 2},
                "data_policy": policy,
            }
        ],
        "defaults": {"rules": {"trace_content": True}},
        "telemetry": {"otlp_endpoint": URL, "protocol": "http", "headers": {"authorization": "env:TRACES"}, "sample_ratio": 1},
    }
    with harness.configured(config, {"TRACES": f"Bearer {TOKEN}"}) as edge:
        request = {"model": "house/chat", "messages": [{"role": "user", "content": "Tell ann@example.com when the tide is high."}]}
        for more in [{}, {"provider": {"zdr": True}}]:
            assert edge.post("/v1/chat/completions", request | more).status == 200
        shown, private = until(generations)

    # These are Phoenix's own names, which its pages show.
    attributes = shown["attributes"]
    assert (shown["span_kind"], attributes["llm.token_count.prompt"], attributes["llm.token_count.completion"]) == ("LLM", 11, 7), shown
    sent, received = (
        json.dumps([value for name, value in attributes.items() if name.startswith(f"llm.{side}_messages")]) for side in ["input", "output"]
    )
    assert "when the tide is high" in sent and "High tide is at noon." in received, shown
    assert "ann@example.com" not in json.dumps(shown)
    assert "tide is" not in json.dumps(private)
