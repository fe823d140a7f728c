"""What must reach the model, or be rejected by its name."""

import base64
import json

import pytest
from gateway import declared_name

from written import HELLO, chat, chat_stream, exchange, message

CLAUDE = "claude-sonnet-5-5"
PNG = base64.b64encode(b"\x89PNG\r\n\x1a\n" + bytes(16)).decode()
IMAGE = {"type": "image_url", "image_url": {"url": f"data:image/jpeg;base64,{PNG}"}}
BLOCK = {"type": "image", "source": {"type": "base64", "media_type": "image/png", "data": PNG}}
SCHEMA = {"type": "object", "properties": {}}
TOOL = {"type": "function", "function": {"name": "look", "parameters": SCHEMA}}


def sent(edge, api, model, **request):
    reply = edge.send(api, model, request)
    assert reply.received, reply.message
    return reply.received[0].body


def test_a_safety_check_arrives_or_is_rejected(start):
    openai, anthropic = start("openai", "chat"), start("anthropic", "messages")
    assert sent(openai, "chat", "gpt-5.5", messages=HELLO, tools=[TOOL], moderation={"a": 1})["moderation"] == {"a": 1}
    assert sent(anthropic, "messages", CLAUDE, messages=HELLO, safeguards=[{"a": 1}])["safeguards"] == [{"a": 1}]
    for edge, api, model, field in [(anthropic, "chat", CLAUDE, "moderation"), (openai, "messages", "gpt-5.5", "safeguards")]:
        reply = edge.send(api, model, {"messages": HELLO, field: {"a": 1}})
        assert (reply.status, reply.received, field in reply.message) == (400, [], True)


def test_the_assistants_images_reach_the_model_under_their_true_type(start):
    edge = start("anthropic", "messages")
    for turn in ({"content": None, "images": [IMAGE]}, {"content": [IMAGE]}):
        assert BLOCK in sent(edge, "chat", CLAUDE, messages=[*HELLO, {"role": "assistant", **turn}, *HELLO])["messages"][2]["content"]
    item = {"type": "image_generation_call", "id": "ig_a_0", "result": PNG}
    assert BLOCK in sent(edge, "responses", CLAUDE, input=[*HELLO, item, *HELLO])["messages"][2]["content"]
    history = [*HELLO, {"role": "assistant", "content": [BLOCK]}, *HELLO]
    assert PNG in json.dumps(sent(start("openai", "chat"), "messages", "gpt-4.1", messages=history)["messages"][2])


def test_a_refusal_goes_to_the_fallback_only_if_that_is_asked_for(start):
    edge = start("anthropic", "messages")
    refusal = exchange("messages", json.loads(message([{"type": "text", "text": ""}], False).body) | {"stop_reason": "refusal"})
    assert len(edge.send("messages", CLAUDE, {"messages": HELLO, "models": ["claude-opus-5-5"]}, refusal).received) == 1
    reply = edge.send("messages", CLAUDE, {"messages": HELLO, "fallbacks": [{"model": "claude-opus-5-5"}]}, refusal)
    assert [one.body["model"] for one in reply.received] == [CLAUDE, "claude-opus-5-5"]
    assert (reply.response["stop_reason"], edge.record(reply)["model"]) == ("refusal", "anthropic/claude-opus-5.5")


def test_cursors_shapes_become_one_chat_request(start):
    edge = start("openai", "chat")
    expected = sent(edge, "chat", "gpt-4.1", messages=[{"role": "system", "content": "Hi"}, *HELLO], tools=[TOOL], tool_choice="required")
    flat = [{"type": "function", **TOOL["function"]}]
    assert sent(edge, "chat", "gpt-4.1", instructions="Hi", input=HELLO, tools=flat, tool_choice="required") == expected
    claudes = [{"name": "look", "input_schema": SCHEMA}]
    assert sent(edge, "chat", "gpt-4.1", system="Hi", messages=HELLO, tools=claudes, tool_choice={"type": "any"}) == expected


def test_only_a_pattern_with_a_unicode_class_moves_into_the_description(start):
    properties = {"a": {"pattern": r"^\p{L}$"}, "b": {"pattern": "^b$"}}
    tools = [{"name": "look", "input_schema": SCHEMA | {"properties": properties}}]
    got = sent(start("openai", "chat"), "messages", "gpt-4.1", messages=HELLO, tools=tools)["tools"][0]["function"]["parameters"][
        "properties"
    ]
    assert (list(got["a"]), got["b"]) == (["description"], properties["b"])


@pytest.mark.parametrize(("task", "arrives"), [("Count the buoys.", True), ("gAAAAABpVw", False)])
def test_a_subagents_task_is_text_unless_it_is_encrypted(start, task, arrives):
    item = {"type": "agent_message", "content": [{"type": "encrypted_content", "encrypted_content": task}]}
    assert (task in str(start("anthropic", "messages").send("responses", CLAUDE, {"input": [item]}).received)) == arrives


def test_mistral_gets_its_thinking_back(start):
    history = [*HELLO, {"role": "assistant", "content": "Hi", "reasoning": "A greeting."}, *HELLO]
    parts = sent(start("mistral", "chat"), "chat", "mistral-small-2603", messages=history)["messages"][1]["content"]
    assert parts == [{"type": "thinking", "thinking": [{"type": "text", "text": "A greeting."}]}, {"type": "text", "text": "Hi"}]


def test_perplexitys_bytes_become_numbers(start):
    edge = start("perplexity", "embeddings", declared=["pplx-embed"])
    playing = exchange("embeddings", {"data": [{"embedding": base64.b64encode(bytes([1, 255, 128])).decode()}]})
    assert edge.send("embeddings", declared_name("pplx-embed"), {"input": "a"}, playing).response["data"][0]["embedding"] == [1, -1, -128]


def test_a_legacy_ending_stays_and_audio_is_no_empty_response(start):
    edge = start("openai", "chat")
    choice = {"message": {"function_call": {"name": "look", "arguments": "{}"}}, "finish_reason": "function_call"}
    reply = edge.send("chat", "gpt-4.1", {"messages": HELLO, "functions": [TOOL["function"]]}, chat(choices=[choice]))
    assert reply.response["choices"][0]["finish_reason"] == "function_call"
    assert edge.send("messages", "gpt-4.1", {"messages": HELLO}, chat_stream({"audio": {"data": "AAAA"}})).status == 502
