"""What the shipped catalog charges for tiers, tools and other units, and the policies about them. The amounts are worked out from vendors' prices."""

import pytest

from scripted import candidate, chat, events, message, response, scripted, shipped, user

CHAT, MESSAGES, RESPONSES = "/v1/chat/completions", "/v1/messages", "/v1/responses"
HELLO = {CHAT: {"messages": [user("Hi")]}, MESSAGES: {"messages": [user("Hi")], "max_tokens": 2000}, RESPONSES: {"input": "Hi"}}
ASTRA, OPUS, HAIKU = "openai/gpt-6-astra", "anthropic/claude-opus-5", "anthropic/claude-haiku-4.5"
SEARCH = {"type": "web_search_20250305", "name": "web_search", "max_uses": 8}
ADVISOR = {"type": "advisor_20260301", "name": "advisor", "model": "claude-opus-5"}
EXECUTION = {"type": "code_execution_20250825", "name": "code_execution"}
LONG_CACHE = {"prompt_cache_options": {"ttl": "12h"}}
WRITTEN = {"cache_write_tokens": 100_000}
IMAGE = {"type": "image_generation_call", "id": "i", "result": "QUJD"}
IMAGE_USAGE = {"image_gen": {"input_tokens": 100, "output_tokens": 4000}, "web_search": {"num_requests": 0}}
STEP = {"input_tokens": 50_000, "output_tokens": 2000}


def search(action):
    return {"type": "web_search_call", "id": "w", "action": {"type": action}}


@pytest.fixture(scope="module")
def gateway():
    with scripted(shipped) as script:
        yield script


def ask(gateway, path, model, fields, respond):
    return gateway.post(path, {"model": model, **HELLO[path], **fields}, respond)


COSTS = {
    "standard": (CHAT, ASTRA, {}, chat(service_tier="default"), 0.06),
    "priority": (CHAT, ASTRA, {"service_tier": "priority"}, chat(service_tier="priority"), 0.12),
    "ultrafast": (RESPONSES, ASTRA, {"service_tier": "ultrafast"}, response(service_tier="ultrafast"), 0.36),
    "flex": (RESPONSES, ASTRA, {"service_tier": "flex"}, response(service_tier="flex"), 0.03),
    "downgraded": (CHAT, ASTRA, {"service_tier": "priority"}, chat(service_tier="default"), 0.06),
    "project default": (MESSAGES, ASTRA, {}, chat(service_tier="priority"), 0.12),
    "gemini priority": (CHAT, "google/gemini-3.8-flash", {"service_tier": "priority"}, candidate(), 0.0162),
    "gemini downgraded": (
        CHAT,
        "google/gemini-3.8-flash",
        {"service_tier": "priority"},
        candidate(usage={"serviceTier": "standard"}),
        0.009,
    ),
    "fast": (MESSAGES, OPUS, {"speed": "fast"}, message(speed="fast"), 0.06),
    "not fast after all": (MESSAGES, OPUS, {"speed": "fast"}, message(speed="standard"), 0.03),
    "us": (MESSAGES, OPUS, {"inference_geo": "us"}, message(inference_geo="us"), 0.033),
    "12 hours": (
        RESPONSES,
        ASTRA,
        LONG_CACHE,
        response(
            usage={"input_tokens": 100_000, "input_tokens_details": {**WRITTEN, "cache_write_tokens_details": {"ttl_12h_tokens": 60_000}}}
        ),
        2.05,
    ),
    "12 hours in chat": (CHAT, ASTRA, LONG_CACHE, chat(usage={"prompt_tokens": 100_000, "prompt_tokens_details": WRITTEN}), 2.55),
    "claude searches": (
        MESSAGES,
        HAIKU,
        {"tools": [SEARCH]},
        message(server_tool_use={"web_search_requests": 5, "web_fetch_requests": 2}),
        0.056,
    ),
    "openai searches": (CHAT, ASTRA, {"web_search_options": {}}, response(search("search"), search("open_page"), search("search")), 0.08),
    "reported searches": (RESPONSES, ASTRA, {}, response(search("search"), tool_usage={"web_search": {"num_requests": 3}}), 0.09),
    "gemini 3 searches": (
        CHAT,
        "google/gemini-3.8-flash",
        {},
        candidate(groundingMetadata={"webSearchQueries": ["a", "b", "b", ""]}),
        0.037,
    ),
    "gemini 2.5 searches": (CHAT, "google/gemini-2.5-flash", {}, candidate(groundingMetadata={"webSearchQueries": ["a", "b"]}), 0.0378),
    "fee per request": (CHAT, "perplexity/sonar", {}, chat(usage={"prompt_tokens": 20, "completion_tokens": 300}), 0.00532),
    "larger search": (CHAT, "perplexity/sonar", {}, chat(usage={"search_context_size": "high"}), 0.014),
    "image": (RESPONSES, ASTRA, {"tools": [{"type": "image_generation"}]}, response(IMAGE, tool_usage=IMAGE_USAGE), 0.1805),
    "small image model": (
        RESPONSES,
        ASTRA,
        {"tools": [{"type": "image_generation", "model": "gpt-image-1-mini"}]},
        response(IMAGE, tool_usage=IMAGE_USAGE),
        0.0922,
    ),
    "compaction": (MESSAGES, OPUS, {}, message(iterations=[{"type": "compaction", **STEP}, {"type": "message", **STEP}]), 0.33),
    "advisor": (
        MESSAGES,
        HAIKU,
        {"tools": [ADVISOR]},
        message(iterations=[{"type": "advisor_message", "model": "claude-opus-5", **STEP}]),
        0.306,
    ),
    "claude warming": (
        MESSAGES,
        OPUS,
        {"max_tokens": 0},
        {**message(input_tokens=0, output_tokens=0, cache_creation_input_tokens=100_000), "content": [], "stop_reason": "max_tokens"},
        0.625,
    ),
    "openai warming": (
        RESPONSES,
        ASTRA,
        {"prompt_cache_options": {"prewarm": True}},
        response(output=[], usage={"input_tokens": 100_000, "output_tokens": 0, "input_tokens_details": WRITTEN}),
        1.25,
    ),
    "perplexity reports": (CHAT, "perplexity/sonar", {}, chat(usage={"cost": {"total_cost": 0.30000000000000004}}), 0.3),
    "xai reports": (CHAT, "x-ai/grok-4.6", {}, chat(usage={"cost_in_usd_ticks": 5_000_000_000}), 0.5),
    "not authoritative": (CHAT, ASTRA, {}, chat(usage={"cost": 9}), 0.06),
}


@pytest.mark.parametrize("case", COSTS)
def test_the_cost_is_what_the_vendor_bills(gateway, case):
    *request, cost = COSTS[case]
    answer = ask(gateway, *request)
    assert answer.json()["usage"]["cost"] == cost
    record = gateway.record(answer)["tidegate"]
    assert sum(item["amount"] for item in record["line_items"]) == pytest.approx(cost)
    assert (record["unpriced"], record["cost_mismatch"]) == ([], case.endswith("reports"))


def test_openrouter_is_charged_its_cost_unless_the_operator_set_a_price():
    def config(url):
        own = {"provider": "openrouter", "model": "house/own", "context_length": 8192, "prices": {"prompt": 1, "completion": 1}}
        providers = {"openrouter": {"base_url": f"{url}/v1", "credentials": ["none"]}}
        return {"catalog": "shipped", "providers": providers, "models": {"house/own": {}}, "endpoints": [own]}

    with scripted(config) as gateway:
        assert [ask(gateway, CHAT, model, {}, chat(usage={"cost": 0.5})).json()["usage"]["cost"] for model in (OPUS, "house/own")] == [
            0.5,
            0.002,
        ]
        assert sum(gateway.edge.metrics("tidegate_edge_cost_mismatches_total").values()) == 2


def test_a_stream_that_splits_off_its_cache_at_the_end_counts_it_once(gateway):
    stream = [
        {"type": "message_start", "message": {"id": "m", "usage": {"input_tokens": 100_000, "cache_read_input_tokens": 0}}},
        {"type": "content_block_start", "index": 0, "content_block": {"type": "text", "text": "ok"}},
        {
            "type": "message_delta",
            "delta": {"stop_reason": "end_turn"},
            "usage": {"input_tokens": 1000, "cache_read_input_tokens": 99_000, "output_tokens": 200},
        },
        {"type": "message_stop"},
    ]
    assert events(ask(gateway, MESSAGES, "house/copy", {"stream": True}, stream))[-2]["usage"]["cost"] == 0.0357


@pytest.mark.parametrize(
    ("path", "model", "respond", "unpriced"),
    [
        (CHAT, ASTRA, chat(service_tier="scale"), "service_tier=scale"),
        (CHAT, "house/vllm", chat(usage={"completion_tokens_details": {"audio_tokens": 10}}), "audio_output_tokens"),
        (MESSAGES, OPUS, message(server_tool_use={"teleport_requests": 1}), "teleport"),
        (MESSAGES, OPUS, message(iterations=[{"type": "advisor_message", "model": "claude-9", **STEP}]), "model=claude-9"),
        (RESPONSES, ASTRA, response(IMAGE), "image_generation"),
    ],
)
def test_usage_without_a_price_is_marked_and_counted(gateway, path, model, respond, unpriced):
    before = sum(gateway.edge.metrics("tidegate_edge_unpriced_responses_total").values())
    assert gateway.record(ask(gateway, path, model, {}, respond))["tidegate"]["unpriced"] == [unpriced]
    assert sum(gateway.edge.metrics("tidegate_edge_unpriced_responses_total").values()) == before + 1


FUTURE = {"tools": [{"type": "teleport_20270101"}]}
POLICIES = {
    "deny_premium_tiers": (
        {"key": {"deny_premium_tiers": True}},
        [
            (CHAT, ASTRA, {"service_tier": "priority"}, 403),
            (MESSAGES, OPUS, {"speed": "fast"}, 403),
            (CHAT, ASTRA, {"service_tier": "flex"}, 200),
        ],
    ),
    "deny_paid_tools": (
        {"key": {"deny_paid_tools": True}},
        [
            (MESSAGES, OPUS, {"tools": [SEARCH]}, 403),
            (CHAT, ASTRA, {"web_search_options": {}}, 403),
            (RESPONSES, ASTRA, {"tools": [{"type": "shell", "environment": {"type": "container_auto"}}]}, 403),
            (MESSAGES, OPUS, FUTURE, 403),
            (MESSAGES, OPUS, {"tools": [{"type": "bash_20250124", "name": "bash"}]}, 200),
        ],
    ),
    "allowed_models": (
        {"key": {"allowed_models": [HAIKU]}},
        [
            (MESSAGES, HAIKU, {"tools": [ADVISOR]}, 403),
            (MESSAGES, HAIKU, FUTURE, 403),
            (MESSAGES, HAIKU, {"tools": [{**ADVISOR, "model": "claude-haiku-4-5"}, SEARCH]}, 200),
        ],
    ),
    "refuse_unknown": ({"defaults": {"refuse_unknown": True}}, [(MESSAGES, OPUS, FUTURE, 400), (MESSAGES, OPUS, {"tools": [SEARCH]}, 200)]),
    "refuse_unpriced": (
        {"defaults": {"refuse_unpriced": True}},
        [
            (CHAT, ASTRA, {"service_tier": "scale"}, 400),
            (MESSAGES, "house/copy", {"tools": [SEARCH]}, 400),
            (MESSAGES, OPUS, {"tools": [SEARCH], "speed": "fast"}, 200),
        ],
    ),
    "prepaid": (
        {"key": {"organisation": "acme"}, "organisations": {"acme": {"credits": 100}}},
        [
            (MESSAGES, OPUS, FUTURE, 400),
            (MESSAGES, OPUS, {"tools": [EXECUTION]}, 200),
            (MESSAGES, OPUS, {"tools": [SEARCH]}, 200),
            (CHAT, ASTRA, {"service_tier": "scale"}, 200),
        ],
    ),
    # 1,000 output tokens, which are too few to be lowered, cost $0.025 at Opus and $0.005 at Haiku.
    "reservation": (
        {"key": {"organisation": "acme"}, "organisations": {"acme": {"credits": 0.04}}},
        [
            (MESSAGES, OPUS, {"max_tokens": 1000, "speed": "fast"}, 402),
            (MESSAGES, HAIKU, {"max_tokens": 1000, "tools": [SEARCH]}, 402),
            (MESSAGES, HAIKU, {"max_tokens": 1000, "tools": [ADVISOR]}, 402),
            (MESSAGES, OPUS, {"max_tokens": 1000}, 200),
        ],
    ),
    # A budget reserves 500 of them at first.
    "likely_cost": (
        {"key": {"limits": [{"spend_per_day": 0.02}]}},
        [(MESSAGES, OPUS, {"speed": "fast"}, 402), (MESSAGES, OPUS, {}, 200)],
    ),
}


@pytest.mark.parametrize("policy", POLICIES)
def test_policies_for_tiers_and_tools(policy):
    settings, cases = POLICIES[policy]
    with scripted(lambda url: shipped(url, **settings)) as gateway:
        for path, model, fields, status in cases:
            answer = ask(gateway, path, model, fields, message() if path == MESSAGES else chat())
            assert (answer.status, len(gateway.requests)) == (status, int(status == 200)), (fields, answer.body)


def test_counting_tokens_obeys_rate_limits():
    with scripted(lambda url: shipped(url, {"limits": [{"requests_per_minute": 2, "burst": 2}]})) as gateway:
        statuses = [gateway.edge.post(f"{MESSAGES}/count_tokens", {"model": OPUS, "messages": [user("Hi")]}).status for _ in range(3)]
        assert statuses == [200, 200, 429]


@pytest.mark.parametrize("is_streamed", [False, True])
@pytest.mark.parametrize(("category", "cost"), [("bio", 0.5), ("frontier_llm", 0.5), ("cyber", 0), (None, 0)])
def test_a_refusal_costs_what_the_vendor_bills(gateway, category, cost, is_streamed):
    stop = {"stop_reason": "refusal", "stop_details": {"type": "refusal", "category": category}}
    usage = {"input_tokens": 100_000, "output_tokens": 0}
    empty = {"id": "m", "type": "message", "role": "assistant", "content": [], "usage": usage}
    stream = [
        {"type": "message_start", "message": empty},
        {"type": "message_delta", "delta": stop, "usage": usage},
        {"type": "message_stop"},
    ]
    answer = ask(gateway, MESSAGES, OPUS, {"stream": is_streamed}, stream if is_streamed else empty | stop)
    assert (answer.status, gateway.record(answer)["total_cost"]) == (200, cost)


def interpreter(memory=None):
    return {"type": "code_interpreter", "container": {"type": "auto", **({"memory_limit": memory} if memory else {})}}


def ran_in(container):
    return {"type": "code_interpreter_call", "id": "ci", "status": "completed", "container_id": container, "code": "1", "outputs": []}


def test_a_container_is_charged_once_for_its_session(gateway):
    def extra(fields, *items):
        """Beyond the tokens."""
        record = gateway.record(ask(gateway, RESPONSES, ASTRA, fields, response(*items)))
        assert record["tidegate"]["unpriced"] == ["code_interpreter"]
        return round(record["total_cost"] - 0.06, 6), record["tidegate"]["usage_estimated"]

    assert extra({"tools": [interpreter()]}, ran_in("cntr_a"), ran_in("cntr_a")) == (0.03, True)
    assert extra({"tools": [interpreter()]}, ran_in("cntr_a")) == (0, False)
    assert extra({"tools": [interpreter("64g")]}, ran_in("cntr_b")) == (1.92, True)
    of_another_edge = [user("Hi"), ran_in("cntr_c"), user("More")]
    assert extra({"tools": [interpreter()], "input": of_another_edge}, ran_in("cntr_c")) == (0, False)
    assert extra({"tools": [interpreter()], "input": of_another_edge}, ran_in("cntr_d")) == (0.03, True)
    assert extra({"tools": [{"type": "code_interpreter", "container": "cntr_f"}]}, ran_in("cntr_f")) == (0.03, True)
    shell = {"type": "shell_call", "id": "s", "call_id": "c", "environment": {"type": "container_reference", "container_id": "cntr_e"}}
    assert extra({"tools": [{"type": "shell", "environment": {"type": "container_auto", "memory_limit": "4g"}}]}, shell) == (0.12, True)


@pytest.mark.parametrize(("tools", "cost"), [([EXECUTION], 0.0342), ([EXECUTION, SEARCH], 0.03)])
def test_claudes_code_execution_is_charged_except_beside_a_web_tool(gateway, tools, cost):
    used = message() | {
        "content": [{"type": "server_tool_use", "id": "s", "name": "bash_code_execution", "input": {}}, {"type": "text", "text": "1"}]
    }
    assert ask(gateway, MESSAGES, OPUS, {"tools": tools}, used).json()["usage"]["cost"] == cost


@pytest.mark.parametrize(
    ("price", "tier", "cost"), [(10, "priority", 0.024), (10, "flex", 0.006), (10, "default", 0.012), (0, "priority", 0)]
)
def test_a_tier_without_a_price_costs_the_vendors_usual_multiple(price, tier, cost):
    def config(url):
        own = {"provider": "openai", "model": "house/own", "context_length": 8192, "prices": {"prompt": price, "completion": price}}
        return {
            "providers": {"openai": {"base_url": f"{url}/v1", "credentials": ["none"]}},
            "models": {"house/own": {}},
            "endpoints": [own],
        }

    with scripted(config) as gateway:
        usage = {"prompt_tokens": 1000, "completion_tokens": 200}
        record = gateway.record(ask(gateway, CHAT, "house/own", {}, chat(service_tier=tier, usage=usage)))
        assert (record["total_cost"], record["tidegate"]["usage_estimated"]) == (cost, bool(price) and tier != "default")


@pytest.mark.parametrize(
    ("upstream", "own", "cost"),
    [
        ("claude-haiku-4-5", {}, 0.02),
        ("claude-haiku-4-5", {"cache_read": 1}, 0.1),
        ("claude-unknown", {}, 0.2),
        ("claude-haiku-4-5-20251001", {}, 0.02),
    ],
)
def test_an_own_endpoint_inherits_the_cache_prices_of_its_upstream_model(upstream, own, cost):
    def config(url):
        prices = {"prompt": 2, "completion": 0, **own}
        entry = {"provider": "mine", "model": "house/own", "upstream_model": upstream, "context_length": 200_000, "prices": prices}
        provider = {"inherits": "anthropic", "base_url": url, "credentials": ["none"]}
        return {"providers": {"mine": provider}, "models": {"house/own": {}}, "endpoints": [entry]}

    with scripted(config) as gateway:
        cached = message(input_tokens=0, cache_read_input_tokens=100_000)
        assert ask(gateway, MESSAGES, "house/own", {}, cached).json()["usage"]["cost"] == cost


@pytest.mark.parametrize(("details", "cost"), [({"cache_type": "ephemeral"}, 0.001), ({}, 0.002)])
def test_alibabas_explicit_cache_without_a_price_costs_its_usual_percentage(details, cost):
    def config(url):
        prices = {"prompt": 10, "cache_read": 2, "completion": 0}
        return {
            "providers": {"alibaba": {"base_url": f"{url}/v1", "credentials": ["none"]}},
            "models": {"house/own": {}},
            "endpoints": [{"provider": "alibaba", "model": "house/own", "context_length": 8192, "prices": prices}],
        }

    with scripted(config) as gateway:
        usage = {"prompt_tokens": 1000, "prompt_tokens_details": {"cached_tokens": 1000, **details}}
        assert ask(gateway, CHAT, "house/own", {}, chat(usage=usage)).json()["usage"]["cost"] == cost
