"""Providers that record what they are sent, and an edge that runs an imported configuration over them."""

from __future__ import annotations

import hashlib
import json
import re
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import edge as harness
import loopback
from processes import started

CONFIG = Path(__file__).with_name("config.yaml")
MASTER_KEY = "sk-master-key-of-the-tests-0123456789"


@dataclass
class Seen:
    """A request at a provider."""

    path: str
    credential: str
    body: dict[str, Any]


def response_to(path: str, body: dict[str, Any]) -> dict[str, Any]:
    if path.endswith("/embeddings"):
        data = [{"object": "embedding", "index": 0, "embedding": [0.5, 0.25]}]
        return {"object": "list", "model": body["model"], "data": data, "usage": {"prompt_tokens": 1000, "total_tokens": 1000}}
    if path.endswith("/messages"):
        content, counts = [{"type": "text", "text": "Hi"}], {"input_tokens": 1000, "output_tokens": 100}
        return {
            "id": "m",
            "type": "message",
            "role": "assistant",
            "model": body["model"],
            "content": content,
            "stop_reason": "end_turn",
            "usage": counts,
        }
    if ":generateContent" in path:
        counts = {"promptTokenCount": 1000, "candidatesTokenCount": 100, "totalTokenCount": 1100}
        return {"candidates": [{"content": {"role": "model", "parts": [{"text": "Hi"}]}, "finishReason": "STOP"}], "usageMetadata": counts}
    choices = [{"index": 0, "message": {"role": "assistant", "content": "Hi"}, "finish_reason": "stop"}]
    counts = {"prompt_tokens": 1000, "completion_tokens": 100, "total_tokens": 1100}
    common = {"id": "c", "object": "chat.completion", "created": 1, "service_tier": "default"}
    return {**common, "model": body["model"], "choices": choices, "usage": counts}


@contextmanager
def providers() -> Iterator[tuple[dict[str, str], list[Seen]]]:
    """The variables that `config.yaml` refers to, and the requests so far."""
    seen: list[Seen] = []

    class Handler(loopback.Http10Handler):
        def do_GET(self) -> None:
            if self.path.endswith("/v1/models"):
                self.respond({"object": "list", "data": [{"id": "not-in-the-file", "object": "model"}]})
            else:
                self.respond({}, 404)

        def do_POST(self) -> None:
            body = self.read_json()
            credential = next((self.headers[name] for name in ["x-api-key", "x-goog-api-key", "authorization"] if name in self.headers), "")
            seen.append(Seen(self.path, credential.removeprefix("Bearer "), body))
            if self.path.endswith("guardrail_api"):
                self.respond({"action": "BLOCKED" if "forbidden" in str(body["texts"]) else "NONE"})
            elif body.get("model") == "always-down":
                self.respond({"error": {"message": "down"}}, 500)
            else:
                self.respond(response_to(self.path, body))

    with loopback.Server(Handler) as server:
        bases = {"FIRST_BASE": "first/v1", "OWN_BASE": "own/v1", "ANTHROPIC_STAND_IN": "anthropic", "GEMINI_STAND_IN": "gemini/v1beta"}
        secrets = {"FIRST_KEY": "first-secret", "SECOND_KEY": "second-secret", "MASTER_KEY": MASTER_KEY}
        yield {name: f"{server.url}/{path}" for name, path in bases.items()} | secrets, seen


def tidegate(*arguments: str | Path, environment: dict[str, str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run([harness.find_binary(), *arguments], env=environment, capture_output=True, text=True, timeout=60)


@contextmanager
def serving(config: Path, environment: dict[str, str]) -> Iterator[str]:
    """Runs an edge with the file as it was written, and gives its URL."""
    anywhere = {"TIDEGATE__LISTENERS": "[{address: '127.0.0.1:0'}]", "TIDEGATE__OPERATIONS__ADDRESS": "127.0.0.1:0"}
    environment = {**environment, **anywhere, "IMPORTED_SECRET_1": "literal-provider-secret"}
    with started([harness.find_binary(), "edge", "--log-format", "json", "--config", str(config)], environment) as process:
        yield "http://" + process.wait_for(re.compile(r'(?m)^(?=.*"listening").*?(127\.0\.0\.1:\d+)"').search)[1]


def post(url: str, key: str, body: dict[str, Any]) -> harness.Response:
    headers = {"authorization": f"Bearer {key}", "content-type": "application/json"}
    return harness.exchange(urllib.request.Request(url, json.dumps(body).encode(), headers))


def chat(url: str, key: str, model: str, text: str = "Hello") -> harness.Response:
    return post(f"{url}/v1/chat/completions", key, {"model": model, "max_tokens": 100, "messages": [{"role": "user", "content": text}]})


def sha256(key: str) -> str:
    return hashlib.sha256(key.encode()).hexdigest()
