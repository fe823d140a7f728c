"""Compares Tidegate's choice between two `llama-server` replicas with round robin: cached prompt tokens and time to first token.

bash .ci/test models --whole
"""

from __future__ import annotations

import itertools
import json
import statistics
import time
import urllib.request
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass

import edge
import llama


@dataclass
class Turn:
    prompt: int
    cached: int
    first_token_seconds: float


def balancing(servers: list[llama.Server]) -> AbstractContextManager[edge.ConfiguredEdge]:
    server = {"replicas": [one.url.removeprefix("http://") for one in servers]}
    return edge.configured({"providers": {"own": {"inherits": "llama.cpp", "base_url": servers[0].url, "server": server}}})


def converse(next_target: Callable[[], tuple[str, dict[str, str]]], conversations: int, turns: int, sentences: int) -> list[Turn]:
    """Conversations take turns, and each turn adds a tool result's worth of text."""
    histories: list[list[dict[str, str]]] = [[] for _ in range(conversations)]
    results = []
    for turn, (number, messages) in itertools.product(range(turns), enumerate(histories)):
        text = " ".join(f"Ship {number} logs {turn * line} knots on day {line}." for line in range(sentences))
        messages.append({"role": "user", "content": text})
        body = {"model": "own/chat", "messages": messages, "max_tokens": 1, "stream": True, "stream_options": {"include_usage": True}}
        url, headers = next_target()
        began = time.monotonic()
        with urllib.request.urlopen(
            urllib.request.Request(f"{url}/v1/chat/completions", json.dumps(body).encode(), headers), timeout=60
        ) as response:
            events = [(time.monotonic(), json.loads(line[6:])) for line in response if line.startswith(b"data: {")]
        usage = events[-1][1]["usage"]
        results.append(Turn(usage["prompt_tokens"], usage["prompt_tokens_details"]["cached_tokens"], events[0][0] - began))
        messages.append({"role": "assistant", "content": "Noted."})
    return results


def measure(is_round_robin: bool) -> list[Turn]:
    with llama.serving("chat") as first, llama.serving("chat") as second, balancing([first, second]) as gateway:
        direct = [(server.url, {"content-type": "application/json"}) for server in (first, second)]
        targets = itertools.cycle(direct if is_round_robin else [(gateway.url, gateway.headers)])
        return converse(lambda: next(targets), conversations=5, turns=6, sentences=8)


if __name__ == "__main__":
    for name in ("round robin", "Tidegate"):
        measured = measure(is_round_robin=name == "round robin")
        share = sum(turn.cached for turn in measured) / sum(turn.prompt for turn in measured)
        print(
            f"{name}: {share:.0%} of prompt tokens cached, median first token {statistics.median(turn.first_token_seconds for turn in measured):.2f} s"
        )
