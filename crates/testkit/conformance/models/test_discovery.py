"""One address is enough for a real server, and conversations stay with the replica that has their prompt."""

import itertools
import json
import urllib.request

import pytest

import edge as harness
import llama
import replicas


def discovering(server, **settings):
    return harness.configured({"providers": {"own": {"inherits": "llama.cpp", "base_url": server.url, "server": settings}}})


def test_model_and_context_length_come_from_the_server(servers):
    with discovering(servers["chat"]) as edge:
        assert (
            edge.post(
                "/v1/chat/completions", {"model": "own/chat", "messages": [{"role": "user", "content": "Hi"}], "max_tokens": 2}
            ).status
            == 200
        )
        listed = harness.exchange(urllib.request.Request(f"{edge.url}/v1/models", headers=edge.headers)).json()["data"]
        assert [(model["id"], model["context_length"]) for model in listed] == [("own/chat", llama.CHAT_CONTEXT)]
    with discovering(servers["embeddings"], output="embeddings") as edge:
        assert edge.post("/v1/embeddings", {"model": "own/embeddings", "input": "Hi"}).json()["data"][0]["embedding"]


@pytest.mark.parametrize("stream", [False, True])
def test_completions_pass_through_without_a_chat_template(servers, stream):
    request = {"model": "own/chat", "prompt": "One, two, three,", "max_tokens": 4, "temperature": 0}
    _, direct = servers["chat"].post("/v1/completions", request)
    with discovering(servers["chat"], completions=True) as edge:
        response = edge.post(
            "/v1/completions", {**request, "stream": stream, **({"stream_options": {"include_usage": True}} if stream else {})}
        )
    parts = [json.loads(line[6:]) for line in response.body.splitlines() if line.startswith("data: {")] if stream else [response.json()]
    assert "".join(choice["text"] for part in parts for choice in part["choices"]) == direct["choices"][0]["text"]
    assert parts[-1]["usage"]["prompt_tokens"] == direct["usage"]["prompt_tokens"]


def test_tokens_are_counted_by_the_server(servers):
    question = "Wie spät ist es in Zürich? 1234567890"
    with discovering(servers["chat"], count_tokens=True) as edge:
        counted = edge.post("/v1/messages/count_tokens", {"model": "own/chat", "messages": [{"role": "user", "content": question}]})
    assert counted.json() == {"input_tokens": servers["chat"].prompt_tokens(question)}


def test_a_conversation_stays_with_the_replica_that_has_its_prompt(servers):
    with llama.serving("chat") as second, replicas.balancing([servers["chat"], second]) as edge:
        turns = replicas.converse(lambda: (edge.url, edge.headers), conversations=1, turns=4, sentences=3)
    assert all(later.cached >= earlier.prompt - 1 for earlier, later in itertools.pairwise(turns)), turns
