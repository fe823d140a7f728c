"""What coding agents send, on the shipped catalog: it is served, its fields arrive, and its conversation survives a change of model."""

import http.client
import json
import re
import urllib.request

import pytest

import edge as harness
from scripted import candidate, chat, chunks, events, message, response, scripted, shipped, user

CHAT, MESSAGES, RESPONSES = "/v1/chat/completions", "/v1/messages", "/v1/responses"
CLAUDE, GEMINI = "anthropic/claude-sonnet-4.6", "google/gemini-3.5-flash"
READ = {"name": "Read", "input_schema": {"type": "object"}}
streamed = pytest.mark.parametrize("stream", [False, True])


@pytest.fixture(scope="module")
def gateway():
    with scripted(shipped) as script:
        yield script


def messages(gateway, model, respond, **fields):
    if fields.get("stream") and isinstance(respond, dict):
        respond = chunks(respond) if "choices" in respond else [respond]
    return gateway.post(MESSAGES, {"model": model, "max_tokens": 2000, "messages": [user("Hi")], **fields}, respond)


def content(answer):
    """The blocks of a Messages response, and its stop reason and sequence, joined as an SDK does."""
    if answer.body.startswith("{"):
        whole = answer.json()
        return whole["content"], whole["stop_reason"], whole["stop_sequence"]
    blocks = []
    for event in events(answer):
        blocks += [event["content_block"]] if "content_block" in event else []
        for name in {"text", "thinking", "signature"} & event.get("delta", {}).keys():
            blocks[-1][name] += event["delta"][name]
    return blocks, *(events(answer)[-2]["delta"][name] for name in ("stop_reason", "stop_sequence"))


def call(name="Read", id="call_1"):
    return {"tool_calls": [{"index": 0, "id": id, "type": "function", "function": {"name": name, "arguments": "{}"}}]}


def after(blocks):
    result = {"type": "tool_result", "tool_use_id": blocks[-1]["id"], "content": "tide"}
    return [user("Hi"), {"role": "assistant", "content": blocks}, user([result])]


def error(text, status=400):
    return status, {"error": {"message": text}}


def test_fields_reach_the_vendors_that_define_them(gateway):
    fields = {"prompt_cache_key": "k", "service_tier": "flex", "safety_identifier": "s", "metadata": {"a": "b"}}
    for path, prompt in [(RESPONSES, {"input": "Hi"}), (CHAT, {"messages": [user("Hi")], "web_search_options": {}})]:
        answer = gateway.post(path, {"model": "openai/gpt-5.6-sol", **prompt, **fields}, response())
        assert ({name: gateway.sent.get(name) for name in fields}, answer.headers["x-tidegate-changed"]) == (fields, None)
    assert (gateway.sent["tools"], gateway.sent["input"][0]["type"]) == ([{"type": "web_search"}], "message")
    messages(gateway, GEMINI, candidate(), tools=[{"type": "web_search_20250305", "name": "web_search"}])
    assert gateway.sent["tools"] == [{"googleSearch": {}}]


def test_only_a_conversation_gets_cache_breakpoints(gateway):
    turns = [{"role": "developer", "content": "Rules"}, user("a"), {"role": "assistant", "content": "b"}, user("c")]
    for items, breakpoints in [(turns[:2], 0), (turns, 3)]:
        gateway.post(RESPONSES, {"model": CLAUDE, "input": items}, message())
        assert json.dumps(gateway.sent).count("cache_control") == breakpoints

    def without(url):
        config = shipped(url)
        config["providers"]["anthropic"]["quirks"] = {"cache_breakpoints": False}
        return config

    with scripted(without) as off:
        off.post(RESPONSES, {"model": CLAUDE, "input": turns}, message())
        assert "cache_control" not in json.dumps(off.sent)


def test_a_late_system_message_stays_in_place(gateway):
    turns = [user("a"), {"role": "system", "content": "Note"}]
    answer = messages(gateway, CLAUDE, message(), messages=turns, context_management={"edits": []})
    assert (gateway.sent["messages"], gateway.sent["context_management"]) == ([user("a"), user("Note")], {"edits": []})
    assert answer.headers["x-tidegate-changed"] == "messages"


def test_qwen_gets_one_system_message(gateway):
    items = [{"role": role, "content": text} for role, text in [("developer", "a"), ("developer", "b"), ("user", "c"), ("system", "d")]]
    gateway.post(RESPONSES, {"model": "house/sglang", "instructions": "i", "input": items}, chat())
    assert gateway.sent["messages"] == [{"role": "system", "content": "i\n\na\n\nb"}, user("c"), user("d")]


@pytest.mark.parametrize(
    ("path", "body", "respond", "field", "limit"),
    [
        (MESSAGES, {"model": "openai/gpt-4o-mini", "messages": [user("Hi")]}, chat(), "max_tokens", 16_384),
        (MESSAGES, {"model": "anthropic/claude-haiku-4.5", "messages": [user("Hi")]}, message(), "max_tokens", 64_000),
        (RESPONSES, {"model": "openai/gpt-4o-mini", "input": "Hi"}, response(), "max_output_tokens", 16_384),
        (CHAT, {"model": GEMINI, "messages": [user("Hi")]}, candidate(), "max_tokens", 65_536),
    ],
)
def test_an_output_limit_above_the_models_is_lowered(gateway, path, body, respond, field, limit):
    answer = gateway.post(path, {**body, field: 500_000}, respond)
    assert (answer.status, answer.headers["x-tidegate-changed"]) == (200, field)
    assert f": {limit}" in json.dumps(gateway.sent)


def test_an_output_limit_is_lowered_to_the_room_that_the_provider_reports(gateway):
    def vllm(request):
        asked = request.body["max_tokens"]
        text = f"This model's maximum context length is 32768 tokens. However, you requested (9000 in the messages, {asked} in the completion)."
        return chat() if 9000 + asked <= 32_768 else error(text)

    answer = messages(gateway, "house/vllm", vllm, max_tokens=64_000)
    assert (answer.status, answer.headers["x-tidegate-changed"], gateway.sent["max_tokens"]) == (200, "max_tokens", 23_768)


@pytest.mark.parametrize(
    ("prompt", "respond"),
    [
        ("word " * 100_000, None),
        ("Hi", error("request (35012 tokens) exceeds the available context size (32768 tokens), try increasing it")),
        ("Hi", error("The input (35012 tokens) is longer than the model's context length (32768 tokens).")),
        ("Hi", error("input (522 tokens) is too large to process. increase the physical batch size", 500)),
    ],
    ids=["edge", "llama.cpp", "sglang", "500"],
)
def test_a_prompt_that_is_too_long_is_a_400_in_the_words_of_each_api(gateway, prompt, respond):
    for path, body, words in [
        (CHAT, {"messages": [user(prompt)]}, "maximum context length"),
        (MESSAGES, {"messages": [user(prompt)], "max_tokens": 9}, "prompt is too long"),
        (RESPONSES, {"input": prompt}, '"code":"context_length_exceeded"'),
        (
            "/v1beta/models/house/llama.cpp:generateContent",
            {"contents": [{"parts": [{"text": prompt}]}]},
            "exceeds the maximum number of tokens",
        ),
    ]:
        answer = gateway.post(path, {"model": "house/llama.cpp", **body}, respond)
        assert (answer.status, words in answer.body) == (400, True), answer.body


def test_an_image_for_a_text_model_is_a_400(gateway):
    image = {"type": "image", "source": {"type": "base64", "media_type": "image/png", "data": "QUJD"}}
    assert messages(gateway, "deepseek/deepseek-v4-pro", None, messages=[user([image])]).status == 400


def test_bad_input_that_a_server_calls_its_own_fault_opens_no_breaker(gateway):
    for _ in range(8):
        answer = messages(gateway, "house/llama.cpp", error("Failed to parse tool call arguments as JSON: secret", 500))
        assert (answer.status, "not valid JSON" in answer.body, "secret" in answer.body) == (400, True, False)
    assert not any(gateway.edge.metrics("tidegate_edge_breaker_state").values())


def test_a_breaker_that_opens_logs_one_line_without_the_providers_text():
    with scripted(shipped) as gateway:
        for _ in range(8):
            messages(gateway, "house/llama.cpp", error("secret", 500))
        log = gateway.edge.process.wait_for(lambda log: re.fullmatch(r"(?s).*a circuit breaker opened.*", log))[0]
        assert (log.count("a circuit breaker opened"), "secret" in log) == (1, False)


@pytest.mark.parametrize(("model", "most"), [("google/gemini-embedding-001", 100), ("cohere/embed-v4.0", 96)])
def test_embeddings_are_sent_in_batches(gateway, model, most):
    def embed(request):
        if "texts" in request.body:
            return {"embeddings": {"float": [[int(text)] for text in request.body["texts"]]}, "meta": {"billed_units": {"input_tokens": 7}}}
        values = [{"values": [int(one["content"]["parts"][0]["text"])]} for one in request.body["requests"]]
        return {"embeddings": values, "usageMetadata": {"promptTokenCount": 7}}

    answer = gateway.post("/v1/embeddings", {"model": model, "input": [str(number) for number in range(450)]}, embed).json()
    assert [(one["index"], *one["embedding"]) for one in answer["data"]] == [(number, number) for number in range(450)]
    assert max(len(one.body.get("texts") or one.body["requests"]) for one in gateway.requests) == most
    assert answer["usage"]["prompt_tokens"] == 35


def test_cohere_truncates_long_documents_and_its_sdk_finds_the_route(gateway):
    body = {"model": "cohere/rerank-v3.5", "query": "deepest", "documents": ["word " * 20_000]}
    assert gateway.post("/v2/rerank", body, {"results": [{"index": 0, "relevance_score": 0.5}]}).status == 200


@streamed
def test_a_long_tool_name_is_shortened_and_restored(gateway, stream):
    name = "mcp__" + "harbour_" * 9 + "list"

    def calls_it(request):
        completion = chat(call(request.body["tools"][0]["function"]["name"]), "tool_calls")
        return chunks(completion) if stream else completion

    blocks, *_ = content(messages(gateway, "openai/gpt-4.1", calls_it, tools=[{**READ, "name": name}], stream=stream))
    assert blocks[-1]["name"] == name
    tool = {"type": "function", "function": {"name": name}}
    turns = [user("Hi"), {"role": "assistant", **call(name)}, {"role": "tool", "tool_call_id": "call_1", "content": "r"}]
    answer = gateway.post(
        CHAT, {"model": "openai/gpt-4.1", "messages": turns, "tools": [tool], "tool_choice": tool, "stream": stream}, calls_it
    )
    assert (name in json.dumps(gateway.sent), name in answer.body) == (False, True)


def test_claude_gets_a_repaired_history_and_a_copy_of_its_api_the_original(gateway):
    blocks, *_ = content(
        messages(gateway, "moonshotai/kimi-k3", chat({"reasoning_content": "Hm", **call(id="functions.Read:0")}), tools=[READ])
    )
    turns = after(blocks) + after(blocks)[1:] + [{"role": "assistant", "content": blocks[:1]}, user("Go on")]
    messages(gateway, CLAUDE, message(), messages=turns, tools=[READ])
    sent = [block for turn in gateway.sent["messages"][1:-1] for block in turn["content"]]
    assert [block.get("id") or block["tool_use_id"] for block in sent] == ["functions_Read_0"] * 2 + ["functions_Read_0_2"] * 2
    messages(gateway, "house/copy", message(), messages=turns, tools=[READ])
    assert gateway.sent["messages"] == turns


@streamed
@pytest.mark.parametrize("display", ["summarized", "omitted"])
@pytest.mark.parametrize(
    ("model", "field"),
    [("house/vllm", "reasoning"), ("house/sglang", "reasoning_content"), ("deepseek/deepseek-v4-pro", "reasoning_content")],
)
def test_open_models_get_their_reasoning_back(gateway, model, field, display, stream):
    fields = {"tools": [READ], "thinking": {"type": "enabled", "budget_tokens": 1024, "display": display}}
    answer = messages(gateway, model, chat({field: 'First "this"', **call()}, "tool_calls"), stream=stream, **fields)
    assert ("First" in answer.body) == (display == "summarized")
    messages(gateway, model, chat(), messages=after(content(answer)[0]), **fields)
    assert gateway.sent["messages"][1][field] == 'First "this"'


@streamed
@pytest.mark.parametrize(
    ("model", "respond", "reason"),
    [
        ("house/vllm", chat(call()), ("tool_use", None)),
        ("house/vllm", chat(choice={"stop_reason": "END"}), ("stop_sequence", "END")),
        ("house/sglang", chat(choice={"matched_stop": "<|im_end|>"}), ("end_turn", None)),
        ("house/vllm", chat(call(), "length"), ("max_tokens", None)),
        (GEMINI, candidate("CONTINUATION"), ("max_tokens", None)),
    ],
)
def test_stop_reasons(gateway, model, respond, reason, stream):
    assert content(messages(gateway, model, respond, tools=[READ], stop_sequences=["END"], stream=stream))[1:] == reason


@streamed
def test_a_malformed_call_is_an_error(gateway, stream):
    answer = messages(gateway, GEMINI, candidate("MALFORMED_FUNCTION_CALL"), tools=[READ], stream=stream)
    assert "MALFORMED_FUNCTION_CALL" in (events(answer)[-1] if stream else answer.json())["error"]["message"]


def test_a_base_url_works_with_and_without_the_version(gateway):
    for requests in (2, 1):
        answer = messages(
            gateway, "house/bare", lambda request: chat() if request.path.startswith("/v1/") else (404, {"detail": "Not Found"})
        )
        assert (answer.status, len(gateway.requests)) == (200, requests)
    messages(gateway, "house/copy", message())
    assert gateway.requests[0].path == "/v1/messages"


def test_empty_tool_calls_are_removed_from_deltas(gateway):
    deltas = [
        {"tool_calls": [], "content": "a"},
        {"content": "b", "tool_calls": []},
        {"content": "c", "tool_calls": []},
        {"tool_calls": []},
    ]
    stream = [{"choices": [{"index": 0, "delta": delta}]} for delta in deltas] + chunks(chat())[-2:]
    answer = gateway.post(CHAT, {"model": "house/vllm", "messages": [user("Hi")], "stream": True}, stream)
    assert [event["choices"][0]["delta"] for event in events(answer)[:4]] == [{"content": "a"}, {"content": "b"}, {"content": "c"}, {}]


def test_headers_that_sdks_send_and_read(gateway):
    gateway.respond = message()
    body = json.dumps({"model": CLAUDE, "max_tokens": 9, "messages": [user("Hi")], "fallbacks": "default"}).encode()
    connection = http.client.HTTPConnection(gateway.edge.url.removeprefix("http://"))
    connection.putrequest("POST", MESSAGES)
    for header in [*gateway.edge.headers.items(), ("anthropic-beta", "a"), ("anthropic-beta", "b"), ("content-length", len(body))]:
        connection.putheader(*header)
    connection.endheaders(body)
    headers = connection.getresponse().headers
    connection.close()
    assert (gateway.requests[-1].headers["anthropic-beta"], headers["x-tidegate-changed"]) == ("a,b", "fallbacks")
    assert headers["request-id"].startswith("gen-")
    assert headers["request-id"] == headers["x-request-id"]


@pytest.mark.parametrize(
    ("fields", "name"),
    [({"tools": [{"type": "openrouter:web_search"}]}, "openrouter:web_search"), ({"extra_body": {"provider": {}}}, "extra_body")],
)
def test_what_would_have_no_effect_is_rejected(gateway, fields, name):
    answer = gateway.post(RESPONSES, {"model": "openai/gpt-5.5", "input": "Hi", **fields}, response())
    assert (answer.status, name in answer.body) == (400, True)


def test_a_translated_response_repeats_tools_and_instructions(gateway):
    tool = {"type": "function", "name": "f", "description": "Finds", "parameters": {}, "strict": False}
    fields = {"instructions": "Be brief. " * 500, "tools": [tool]}
    answer = gateway.post(RESPONSES, {"model": CLAUDE, "input": "Hi", **fields}, message()).json()
    assert {name: answer[name] for name in fields} == fields


def test_model_lists_give_the_input_limit(gateway):
    headers = {**gateway.edge.headers, "anthropic-version": "2023-06-01"}
    model = harness.exchange(urllib.request.Request(f"{gateway.edge.url}/v1/models/openai/gpt-5.4-mini", headers=headers)).json()
    assert model["max_input_tokens"] == 272_000


@pytest.mark.parametrize(("choice", "is_reported"), [({"type": "tool", "name": "web_search"}, True), ({"type": "auto"}, False)])
def test_a_forced_search_that_is_only_offered_is_reported(gateway, choice, is_reported):
    answer = messages(gateway, GEMINI, candidate(), tools=[{"type": "web_search_20250305", "name": "web_search"}], tool_choice=choice)
    assert (answer.status, "tool_choice" in (answer.headers["x-tidegate-changed"] or "")) == (200, is_reported)
