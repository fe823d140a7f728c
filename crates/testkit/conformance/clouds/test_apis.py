"""The clouds' APIs, with the official SDKs as the oracle; their errors; and failover between them."""

import json
import ssl

import anthropic
import botocore.config
import botocore.session
import openai
import pytest
from clouds import aws_error, event_stream, frame
from issuers import API_KEY, KEY_ID, SECRET
from network import Response

from conftest import CLAUDE, HELLO, KEY

SIGNED = {"identity": {"type": "aws-keys", "access_key_id": KEY_ID}, "credentials": ["env:SECRET"]}
GKE = {"identity": {"type": "google-metadata"}}
NOVA, GPT = "amazon/nova-2-lite", "openai/gpt-6.1-sol"
WEATHER = {"type": "object", "properties": {"city": {"type": "string"}}, "required": ["city"]}
AWS_KEYS = {"aws_access_key": KEY_ID, "aws_secret_key": SECRET}
OFFICIAL = [
    (
        "amazon-bedrock",
        SIGNED,
        "AnthropicBedrock",
        {**AWS_KEYS, "aws_region": "eu-central-1"},
        "eu.anthropic.claude-haiku-4-5-20251001-v1:0",
    ),
    ("amazon-bedrock-mantle", SIGNED, "AnthropicBedrockMantle", {**AWS_KEYS, "aws_region": "us-east-1"}, "anthropic.claude-haiku-4-5"),
    *(
        (
            "google-vertex",
            {**GKE, "region": region},
            "AnthropicVertex",
            {"access_token": API_KEY, "project_id": "p", "region": region},
            "claude-haiku-4-5",
        )
        for region in ("europe-west4", "eu", "global")
    ),
    (
        "azure-foundry",
        {**KEY, "deployments": {"haiku": {"model": "anthropic/claude-haiku-4.5"}}},
        "AnthropicFoundry",
        {"api_key": API_KEY, "resource": "r"},
        "haiku",
    ),
]


@pytest.mark.parametrize(("provider", "settings", "client", "options", "model"), OFFICIAL)
def test_claude_gets_what_anthropics_own_client_sends(world, provider, settings, client, options, model):
    edge = world.start({provider: settings})
    trust = ssl.create_default_context(cafile=world.network.ca)
    direct = getattr(anthropic, client)(
        **options, http_client=anthropic.DefaultHttpxClient(proxy=world.environment["HTTPS_PROXY"], verify=trust)
    )
    through = anthropic.Anthropic(base_url=edge.url, api_key=edge.key)
    for stream in (False, True):
        seen = []
        for sdk, name in ((direct, model), (through, "claude-haiku-4-5")):
            response = sdk.beta.messages.create(model=name, max_tokens=50, messages=HELLO, stream=stream, betas=["context-1m-2025-08-07"])
            text = (
                "".join(event.delta.text for event in response if event.type == "content_block_delta")
                if stream
                else response.content[0].text
            )
            request = world.network.requests[-1]
            body = {name: value for name, value in request.json().items() if value is not False}
            assert text and bool(body.pop("anthropic_version", None)) == (provider in ("amazon-bedrock", "google-vertex"))
            flags = body.pop("anthropic_beta", None) or [request.headers["anthropic-beta"]]
            seen.append((request.host, request.path.split("?")[0].replace("%3A", ":"), body, flags))
        assert seen[1] == seen[0]


@pytest.mark.parametrize("stream", [False, True])
def test_a_tool_loop_over_converse(world, stream):
    edge = world.start({"amazon-bedrock": SIGNED})
    client = openai.OpenAI(base_url=f"{edge.url}/v1", api_key=edge.key)
    tools = [{"type": "function", "function": {"name": "weather", "parameters": WEATHER}}]

    def ask(messages):
        if not stream:
            return client.chat.completions.create(model=NOVA, messages=messages, tools=tools)
        with client.chat.completions.stream(model=NOVA, messages=messages, tools=tools) as events:
            return events.get_final_completion()

    picture = {"type": "image_url", "image_url": {"url": "data:image/png;base64,iVBORw0KGgo="}}
    messages = [{"role": "system", "content": "Be brief."}, {"role": "user", "content": [{"type": "text", "text": "Weather?"}, picture]}]
    first = ask(messages)
    call = first.choices[0].message.tool_calls[0]
    assert (first.choices[0].message.content, json.loads(call.function.arguments)) == ("Let me see.", {"city": "Oslo"})
    assert (first.usage.prompt_tokens, first.usage.completion_tokens) == (1000, 100)
    messages += [
        {"role": "assistant", "tool_calls": [call.model_dump(exclude_none=True)]},
        {"role": "tool", "tool_call_id": call.id, "content": "Rain"},
    ]
    assert ask(messages).choices[0].finish_reason == "stop"
    request = world.network.requests[-1]
    assert request.path == f"/model/eu.amazon.nova-2-lite-v1%3A0/converse{'-stream' if stream else ''}"
    assert request.json()["messages"][-1]["content"] == [{"toolResult": {"toolUseId": "tooluse_1", "content": [{"text": "Rain"}]}}]
    assert "maxTokens" not in request.json().get("inferenceConfig", {})


def test_botocore_accepts_the_stand_in(world):
    config = botocore.config.Config(proxies={"https": world.environment["HTTPS_PROXY"]})
    credentials = {"aws_access_key_id": KEY_ID, "aws_secret_access_key": SECRET, "verify": str(world.network.ca), "config": config}
    client = botocore.session.get_session().create_client("bedrock-runtime", "eu-central-1", **credentials)
    events = client.converse_stream(modelId="eu.amazon.nova-2-lite-v1:0", messages=[{"role": "user", "content": [{"text": "Hi"}]}])[
        "stream"
    ]
    assert [next(iter(event)) for event in events] == [
        "messageStart",
        *["contentBlockDelta"] * 2,
        "contentBlockStop",
        "messageStop",
        "metadata",
    ]
    assert world.network.requests[-1].path == "/model/eu.amazon.nova-2-lite-v1%3A0/converse-stream"


def test_other_models_reach_their_apis(world):
    deployments = {"sol": {"model": GPT}, "pro": {"model": "openai/gpt-5.5-pro"}, "embedder": {"model": "openai/text-embedding-3-small"}}
    world.start(
        {
            "amazon-bedrock": {**SIGNED, "region": "us-east-1"},
            "google-vertex": {**GKE, "region": "global"},
            "azure": {**KEY, "deployments": deployments},
        }
    )
    vertex = "aiplatform.googleapis.com/v1/projects/p/locations/global"
    for model, provider, url in [
        (GPT, "amazon-bedrock", "bedrock-runtime.us-east-1.amazonaws.com/openai/v1/chat/completions"),
        (GPT, "azure", "r.openai.azure.com/openai/v1/chat/completions"),
        ("openai/gpt-5.5-pro", "azure", "r.openai.azure.com/openai/v1/responses"),
        ("google/gemini-3.8-flash", "google-vertex", f"{vertex}/publishers/google/models/gemini-3.8-flash:generateContent"),
        ("z-ai/glm-5.2", "google-vertex", f"{vertex}/endpoints/openapi/chat/completions"),
    ]:
        response = world.chat(model, provider={"only": [provider]})
        assert response.status == 200, response.body
        assert world.network.requests[-1].host + world.network.requests[-1].path == url
    for model in [
        "amazon/titan-embed-text-v2",
        "cohere/embed-english-v3.0",
        "google/gemini-embedding-001",
        "openai/text-embedding-3-small",
    ]:
        response = world.edge.post("/v1/embeddings", {"model": model, "input": ["a", "abc"]})
        assert response.status == 200, response.body
        assert [one["embedding"] for one in response.json()["data"]] == [[1], [3]], model
        assert response.json()["usage"]["cost"] > 0, model


def test_an_agents_session_moves_through_all_four_providers_of_claude(world):
    edge = world.start(
        {"anthropic": KEY, "amazon-bedrock": SIGNED, "google-vertex": GKE, "azure-foundry": KEY}, defaults={"max_attempts": 4}
    )
    client = anthropic.Anthropic(base_url=edge.url, api_key=edge.key, max_retries=0)
    turns = [*({"call": {"tool": "weather", "arguments": {"city": city}}} for city in ("Oslo", "Rome", "Bern")), {"say": "Done."}]
    messages, hosts = [{"role": "user", "content": f"Compare. <sim-answers>{json.dumps(turns)}</sim-answers>"}], []
    settings = {"tools": [{"name": "weather", "input_schema": WEATHER}], "thinking": {"type": "adaptive"}, "max_tokens": 2000}
    for _ in turns:
        with client.messages.stream(model="claude-sonnet-5-5", messages=messages, **settings) as events:
            message = events.get_final_message()
        results = [
            {"type": "tool_result", "tool_use_id": block.id, "content": "Rain"} for block in message.content if block.type == "tool_use"
        ]
        messages += [{"role": "assistant", "content": [block.to_dict() for block in message.content]}, {"role": "user", "content": results}]
        hosts.append(world.network.requests[-1].host)
        world.clouds.scripted[hosts[-1]] = Response({"error": {"message": "overloaded"}}, 503)
    assert message.content[-1].text == "Done." and len(set(hosts)) == 4


@pytest.mark.parametrize(
    ("failure", "alone"),
    [
        (aws_error(400, "ServiceQuotaExceededException"), 429),
        (aws_error(429, "ThrottlingException"), 429),
        (aws_error(424, "ModelErrorException"), 503),
        (aws_error(408, "ModelTimeoutException"), 503),
        (event_stream(frame("throttlingException", {"message": "Too many tokens"}, "exception")), 429),
        (event_stream(frame("chunk", {"bytes": "e30="})[:-1] + b"?"), 502),
    ],
)
def test_bedrocks_failures_are_not_the_clients(world, failure, alone):
    world.clouds.scripted["bedrock"] = failure
    world.start({"amazon-bedrock": SIGNED, "anthropic": KEY})
    assert world.chat(stream=True, provider={"only": ["amazon-bedrock"]}).status == alone
    assert '"provider":"Anthropic"' in world.chat(stream=True, provider={"order": ["amazon-bedrock"]}).body


@pytest.mark.parametrize(("settings", "status"), [({}, 400), ({"quirks": {"final_filter": False}}, 200)])
def test_a_refusal_by_azures_content_filter_is_final_unless_configured(world, settings, status):
    error = {"code": "content_filter", "message": "filtered", "innererror": {"code": "ResponsibleAIPolicyViolation"}}
    world.clouds.scripted["azure"] = Response({"error": error}, 400)
    world.start({"azure": {**KEY, **settings}, "anthropic": KEY})
    assert world.chat(GPT, models=[GPT, CLAUDE]).status == status
    assert bool(world.network.to("anthropic.com")) == (status == 200)


@pytest.mark.parametrize("model", [NOVA, "google/gemini-3.8-flash"])
def test_bedrock_guardrails_and_model_armor_end_the_response(world, model):
    output, usage = {"message": {"role": "assistant", "content": [{"text": "Blocked."}]}}, {"inputTokens": 0, "outputTokens": 0}
    world.clouds.scripted["bedrock"] = Response({"output": output, "stopReason": "guardrail_intervened", "usage": usage})
    world.clouds.scripted["aiplatform"] = Response({"promptFeedback": {"blockReason": "MODEL_ARMOR"}})
    world.start({"amazon-bedrock": SIGNED, "google-vertex": GKE})
    assert world.chat(model, models=[model, CLAUDE]).json()["choices"][0]["finish_reason"] == "content_filter"
    assert not any("claude" in request.path for request in world.network.requests)


def test_provisioned_throughput_is_filled_first(world):
    reserved = {
        "inherits": "azure",
        "resource": "reserved",
        **KEY,
        "deployments": {"ptu": {"model": GPT, "data_zone": "eu", "provisioned": True}},
    }
    world.start({"reserved": reserved, "azure": {**KEY, "deployments": {"cheaper": {"model": GPT}}}})
    assert [world.chat(GPT, user=str(user)).status for user in range(10)] == [200] * 10
    assert {request.json()["model"] for request in world.network.requests} == {"ptu"}
    world.clouds.scripted["reserved"] = Response({"error": {"code": "429", "message": "full"}}, 429, {"retry-after-ms": "500"})
    assert world.chat(GPT).status == 200 and world.network.requests[-1].json()["model"] == "cheaper"


@pytest.mark.parametrize(("reported", "cost"), [("priority", 0.004), ("default", 0.002)])
def test_a_request_is_charged_at_the_endpoint_of_the_tier_that_served_it(world, reported, cost):
    choice = {"index": 0, "message": {"role": "assistant", "content": "ok"}, "finish_reason": "stop"}
    usage = {"prompt_tokens": 1000, "completion_tokens": 1000}
    world.clouds.scripted["own.test"] = Response({"choices": [choice], "usage": usage, "service_tier": reported})
    usual = {"provider": "own", "model": "a/b", "context_length": 9000, "prices": {"prompt": 1, "completion": 1}}
    priority = {**usual, "tag": "own/priority", "tier": "priority", "prices": {"prompt": 2, "completion": 2}}
    world.start({"own": {"base_url": "https://own.test/v1", **KEY}}, models={"a/b": {}}, endpoints=[usual, priority])
    assert world.chat("a/b", service_tier="priority").json()["usage"]["cost"] == cost


def test_residency_and_the_regional_price(world):
    london = {"inherits": "google-vertex", "project": "p", "region": "europe-west2", **GKE}
    world.start({"london": london, "anthropic": KEY, "amazon-bedrock": {**SIGNED, "global_profiles": True}})
    for user in range(5):
        usage = world.chat(provider={"data_region": "eu"}, user=str(user)).json()["usage"]
        assert world.network.requests[-1].path == "/model/eu.anthropic.claude-sonnet-5-5/invoke"
        assert usage["cost"] == pytest.approx((usage["prompt_tokens"] * 2.2 + usage["completion_tokens"] * 11) / 1e6)


def test_a_retired_model_is_not_listed_and_its_404_names_the_date(world):
    world.clouds.scripted["anthropic.com"] = Response({"type": "error", "error": {"type": "not_found_error", "message": "model: x"}}, 404)
    edge = world.start({"anthropic": KEY}, models={CLAUDE: {"retires": "2026-01-31"}})
    assert CLAUDE not in [model.id for model in openai.OpenAI(base_url=f"{edge.url}/v1", api_key=edge.key).models.list()]
    response = world.chat()
    assert response.status == 404 and "2026-01-31" in response.body
