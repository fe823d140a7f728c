"""Sends a real model requests of each kind, and prints every response that the edge counts as invalid, for a reader to judge.

LLAMA_SERVER=... TIDEGATE_MODELS=... python false_alarms.py
"""

import re
import time
from collections import Counter
from collections.abc import Iterator
from typing import Any

import edge as harness
import llama

TOPICS = ["the tide", "a lighthouse", "Lisbon", "prime numbers", "bread", "a bicycle", "Saturn", "TCP", "a violin", "rain"]
# Several of them invite output that repeats or looks like markup.
TASKS = [
    "What is {}?",
    "Write a poem with a refrain about {}.",
    "List ten facts about {}.",
    "Make a Markdown table about {}.",
    "Write a Python class for {}.",
    "Write an HTML page about {}.",
    "Translate into French: I like {}.",
    "Write '{}' five times.",
]
SCHEMA = {
    "type": "object",
    "properties": {"name": {"type": "string", "maxLength": 30}},
    "required": ["name"],
    "additionalProperties": False,
}
FORMAT = {"type": "json_schema", "json_schema": {"name": "thing", "schema": SCHEMA}}
TOOLS = [{"type": "function", "function": {"name": "look_up", "parameters": SCHEMA}}]
NOTES = " ".join(f"Note {number} says that the water stood at {number * 7 % 90} cm." for number in range(170))


def requests() -> Iterator[tuple[str, str, dict[str, Any]]]:
    """The kind of each request, its prompt, and its other fields."""
    for topic in TOPICS:
        for task in TASKS:
            yield "text", task.format(topic), {}
        for task in ["Name {}.", "Look up {}.", "Find {}."]:
            yield "schema", task.format(topic), {"response_format": FORMAT}
            yield "tools", task.format(topic), {"tools": TOOLS, "tool_choice": "required"}


def results(edge: harness.ConfiguredEdge) -> Counter[str]:
    counts = edge.metrics("tidegate_edge_inspected_responses_total")
    return Counter({re.findall(r'result="(\w+)"', labels)[0]: int(count) for labels, count in counts.items()})


def ask(edge: harness.ConfiguredEdge, messages: list[dict[str, str]], fields: dict[str, Any]) -> Any:
    request = {"model": "house/chat", "messages": messages, "max_tokens": 120, "temperature": 0.7, "seed": 1, **fields}
    return edge.post("/v1/chat/completions", request).json()


def inspect_each(edge: harness.ConfiguredEdge) -> None:
    totals: Counter[tuple[str, str]] = Counter()
    for kind, prompt, fields in requests():
        before, response = results(edge), ask(edge, [{"role": "user", "content": prompt}], fields)
        deadline = time.monotonic() + 2
        while not (new := results(edge) - before) and time.monotonic() < deadline:
            time.sleep(0.01)
        result = next(iter(new), "not inspected")
        totals[kind, result] += 1
        if result != "valid":
            print(f"{result}: {prompt!r} -> {response.get('choices', response)}", flush=True)
    print(*(f"{kind}, {result}: {count}" for (kind, result), count in sorted(totals.items())), sep="\n", flush=True)


def continue_long_conversations(edge: harness.ConfiguredEdge) -> None:
    """Their second turns are checked for a cache hit, and their token counts are compared."""
    # The server caches the notes piece by piece: all at once could take longer than a request may.
    for length in range(500, len(NOTES), 500):
        ask(edge, [{"role": "user", "content": NOTES[:length]}], {"max_tokens": 1})
    for number in range(20):
        messages = [{"role": "user", "content": f"{NOTES} What does note {number} say?"}]
        reply = ask(edge, messages, {"max_tokens": 8, "session_id": f"long-{number}"})["choices"][0]["message"]["content"]
        messages += [{"role": "assistant", "content": reply}, {"role": "user", "content": "And the next?"}]
        usage = ask(edge, messages, {"max_tokens": 8, "session_id": f"long-{number}"})["usage"]
        print(f"second turn: {usage['prompt_tokens_details']['cached_tokens']} of {usage['prompt_tokens']} tokens cached", flush=True)


def main() -> None:
    with llama.serving("chat", "--ctx-size", "4096") as server:
        prices = {"prompt": 1, "completion": 2, "cache_read": 0.1}
        config = {
            "providers": {"own": {"inherits": "llama.cpp", "base_url": f"{server.url}/v1", "credentials": ["none"]}},
            "models": {"house/chat": {}},
            "endpoints": [{"provider": "own", "model": "house/chat", "context_length": 4096, "prices": prices}],
        }
        with harness.configured(config) as edge:
            inspect_each(edge)
            continue_long_conversations(edge)
            print("findings:", harness.exchange(f"{edge.ops}/admin/v1/health").json()["quality"]["findings"])


if __name__ == "__main__":
    main()
