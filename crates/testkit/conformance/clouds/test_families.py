"""Each family of models gets a body that botocore's service model and the family's own limits allow, from every client API."""

import base64
import itertools
import json
import re

import pytest
from clouds import event_stream, frame
from network import Response

from conftest import CLAUDE, HELLO, KEY

US = {"amazon-bedrock": {**KEY, "region": "us-east-1"}}
LONG = "mcp__a_server_with_a_long_name__and_a_tool_whose_name_has_more_than_64_characters"
SCHEMA = {"type": "object", "properties": {"city": {"type": "string"}}}
CALL_ID = "call|with-a-bar"
UPSTREAM = {
    "house/nova": "us.amazon.nova-2-lite-v1:0",
    "house/llama": "us.meta.llama3-3-70b-instruct-v1:0",
    "house/mistral": "mistral.mistral-large-2402-v1:0",
    "house/qwen": "qwen.qwen3-32b-v1:0",
    "house/deepseek": "deepseek.v3.2",
}


def chat(model, stream, has_tools):
    call = {"id": CALL_ID, "type": "function", "function": {"name": LONG, "arguments": "{}"}}
    history = [{"role": "assistant", "content": "", "tool_calls": [call]}, {"role": "tool", "tool_call_id": CALL_ID, "content": ""}]
    tools = {"tools": [{"type": "function", "function": {"name": LONG, "parameters": SCHEMA}}], "tool_choice": "required"}
    body = {"messages": [{"role": "developer", "content": "Be brief."}, *HELLO, *history, *HELLO], "stop": ["END"]}
    return "/v1/chat/completions", {"model": model, "stream": stream, **body, **(tools if has_tools else {})}


def messages(model, stream, has_tools):
    use, cached = {"type": "tool_use", "id": CALL_ID, "name": LONG, "input": {}}, {"cache_control": {"type": "ephemeral"}}
    result = {"type": "tool_result", "tool_use_id": CALL_ID, "content": "Rain", **cached}
    history = [{"role": "assistant", "content": [use]}, {"role": "user", "content": [result, {"type": "text", "text": "Go on."}]}]
    tools = {"tools": [{"name": LONG, "input_schema": SCHEMA, **cached}], "tool_choice": {"type": "tool", "name": LONG}}
    body = {"max_tokens": 99, "system": [{"type": "text", "text": "Be brief.", **cached}], "messages": [*HELLO, *history]}
    return "/v1/messages", {"model": model, "stream": stream, **body, **(tools if has_tools else {})}


def responses(model, stream, has_tools):
    call = {"type": "function_call", "call_id": CALL_ID, "name": LONG, "arguments": "{}"}
    items = [*HELLO, call, {"type": "function_call_output", "call_id": CALL_ID, "output": "Rain"}]
    tools = {"tools": [{"type": "function", "name": LONG, "parameters": SCHEMA}]}
    return "/v1/responses", {
        "model": model,
        "stream": stream,
        "input": items,
        "reasoning": {"effort": "low"},
        **(tools if has_tools else {}),
    }


def gemini(model, stream, has_tools):
    turns = [("user", {"text": "Hi"}), ("model", {"functionCall": {"name": "sky.weather", "args": {}}})]
    turns.append(("user", {"functionResponse": {"name": "sky.weather", "response": {"sky": "rain"}}}))
    tools = {"tools": [{"functionDeclarations": [{"name": "sky.weather", "parameters": SCHEMA}]}]}
    body = {"contents": [{"role": role, "parts": [part]} for role, part in turns], **(tools if has_tools else {})}
    return f"/v1beta/models/{model}:{'streamGenerateContent?alt=sse' if stream else 'generateContent'}", body


def start_families(world):
    endpoint = {"provider": "amazon-bedrock", "context_length": 128_000, "prices": {"prompt": 1, "completion": 1}}
    endpoints = [{**endpoint, "model": model, "upstream_model": upstream} for model, upstream in UPSTREAM.items()]
    return world.start(US, models={model: {} for model in UPSTREAM}, endpoints=endpoints)


def test_an_agents_request_is_valid_for_every_family(world):
    edge = start_families(world)
    for model, api, stream, has_tools in itertools.product(UPSTREAM, [chat, messages, responses, gemini], [False, True], [False, True]):
        response = edge.post(*api(model, stream, has_tools))
        case = (model, api.__name__, stream, has_tools, response.body)
        assert response.status == 200 and "Let me" in response.body, case
        assert response.headers["content-type"].startswith("text/event-stream") == stream, case
        assert "/converse" in world.network.requests[-1].path, case


@pytest.mark.parametrize("name", [LONG, "files.read"])
def test_a_tool_name_that_converse_rejects_returns_as_it_was(world, name):
    start_families(world)
    response = world.chat("house/nova", tools=[{"type": "function", "function": {"name": name}}]).json()
    assert response["choices"][0]["message"]["tool_calls"][0]["function"]["name"] == name


def test_legacy_functions_are_rejected_by_name(world):
    start_families(world)
    response = world.chat("house/nova", functions=[{"name": "weather"}])
    assert response.status == 400 and "`functions`" in response.body


@pytest.mark.parametrize(("model", "returns"), [("house/deepseek", True), ("house/llama", False)])
def test_reasoning_returns_within_a_tool_loop_to_the_families_that_take_it(world, model, returns):
    thought, use = {"reasoningContent": {"reasoningText": {"text": "Hm."}}}, {"toolUse": {"toolUseId": "c", "name": "f", "input": {}}}
    output, usage = {"message": {"role": "assistant", "content": [thought, use]}}, {"inputTokens": 1, "outputTokens": 1}
    world.clouds.scripted["bedrock"] = Response({"output": output, "stopReason": "tool_use", "usage": usage})
    start_families(world)
    tools = [{"type": "function", "function": {"name": "f"}}]
    turn = world.chat(model, tools=tools).json()["choices"][0]["message"]
    result = {"role": "tool", "tool_call_id": "c", "content": "Rain"}
    assert world.chat(model, tools=tools, messages=[*HELLO, turn, result]).status == 200
    assert (thought in world.network.requests[-1].json()["messages"][1]["content"]) == returns


@pytest.mark.parametrize(("model", "field"), [("house/nova", "reasoningConfig"), ("house/deepseek", "reasoning_effort")])
def test_reasoning_reaches_the_families_that_have_it(world, model, field):
    start_families(world)
    assert world.chat(model, reasoning_effort="low").status == 200
    assert "low" in json.dumps(world.network.requests[-1].json()["additionalModelRequestFields"][field])


def test_bedrock_is_not_asked_to_reserve_the_longest_output(world):
    edge = world.start(US)
    assert edge.post("/v1/chat/completions", {"model": CLAUDE, "messages": HELLO}).status == 200
    assert world.network.requests[-1].json()["max_tokens"] < 64_000


def test_the_fields_of_a_dropped_beta_flag_are_dropped_and_reported(world):
    system = [{"type": "text", "text": "Be brief.", "cache_control": {"type": "ephemeral", "scope": "global"}}]
    edits = {"edits": [{"type": "clear_thinking_20251015", "keep": "all"}]}
    body = {"model": CLAUDE, "max_tokens": 99, "system": system, "messages": HELLO, "context_management": edits}
    response = world.start(US).post("/v1/messages", body)
    assert response.status == 200, response.body
    assert (
        "cache_control.scope" in response.headers["x-tidegate-changed"] and "context_management" in response.headers["x-tidegate-changed"]
    )
    assert world.network.requests[-1].json()["system"][0]["cache_control"] == {"type": "ephemeral"}


@pytest.mark.parametrize("stream", [False, True])
def test_a_guardrails_block_of_claude_is_a_content_filter(world, stream):
    action, usage = {"amazon-bedrock-guardrailAction": "INTERVENED"}, {"input_tokens": 1, "output_tokens": 1}
    text = {"type": "text", "text": "Blocked."}
    message = {
        "id": "m",
        "type": "message",
        "role": "assistant",
        "model": "m",
        "content": [text],
        "stop_reason": "end_turn",
        "usage": usage,
    }
    events = [
        {"type": "message_start", "message": {**message, "content": [], "stop_reason": None}},
        {"type": "content_block_start", "index": 0, "content_block": {**text, "text": ""}},
        {"type": "content_block_delta", "index": 0, "delta": {"type": "text_delta", "text": "Blocked."}},
        {"type": "content_block_stop", "index": 0},
        {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": usage},
        {"type": "message_stop", **action},
    ]
    chunks = [frame("chunk", {"bytes": base64.b64encode(json.dumps(event).encode()).decode()}) for event in events]
    world.clouds.scripted["bedrock"] = event_stream(*chunks) if stream else Response({**message, **action})
    world.start(US)
    assert re.findall(r'"finish_reason":"(\w+)"', world.chat(stream=stream).body)[-1] == "content_filter"


def test_gpt_gets_tools_with_reasoning_by_responses_at_bedrock(world):
    world.start(US)
    tools = [{"type": "function", "function": {"name": "weather", "parameters": SCHEMA}}]
    assert world.chat("openai/gpt-6.2-sol", tools=tools, reasoning_effort="low").status == 200
    assert world.network.requests[-1].path == "/openai/v1/responses"


def test_mistral_at_azure_gets_its_own_fields(world):
    model = "mistralai/mistral-large-2512"
    world.start({"azure": {**KEY, "deployments": {"Mistral-Large-3": {"model": model}}}})
    assert [world.chat(model, user="ada", stream=stream).status for stream in (False, True)] == [200, 200]
    assert world.network.requests[-1].json()["max_tokens"] == 50
