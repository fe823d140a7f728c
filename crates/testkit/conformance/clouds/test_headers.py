"""The headers of a provider: secret ones, those of the client, and values of the request."""

import json
import urllib.request
from typing import Any

from issuers import SECRET
from network import Response

import edge as harness
from conftest import CLAUDE, HELLO, KEY, World

HEADERS = {
    "Ocp-Apim-Subscription-Key": "env:SECRET",
    "x-correlation-id": {"from": "client"},
    "user-agent": {"from": "client"},
    "x-cost-center": {"from": "tag:cost_center", "default": "platform"},
    "x-feature": {"from": "tag:feature"},
    "x-team": {"from": "workspace"},
    "x-company": {"from": "organisation"},
    "x-key": {"from": "key"},
    "x-person": {"from": "person"},
    "x-gateway-request": {"from": "request_id"},
}


def start(world: World, providers: dict[str, Any], **rules: Any) -> None:
    world.start(
        providers,
        organisations={"acme": {}},
        workspaces={"search": {"organisation": "acme", "rules": rules}},
        keys={"app": {"digest": harness.new_key()[1], "workspace": "search"}},
    )


def chat(world: World, headers: dict[str, str], **fields: Any) -> harness.Response:
    body = json.dumps({"model": CLAUDE, "messages": HELLO, "max_tokens": 50, **fields}).encode()
    return harness.exchange(urllib.request.Request(f"{world.edge.url}/v1/chat/completions", body, world.edge.headers | headers))


def sent(world: World, host: str) -> dict[str, list[str]]:
    """Those of `HEADERS` that the host got last."""
    headers = world.network.to(host)[-1].headers
    return {name.lower(): values for name in HEADERS if (values := headers.get_all(name))}


def test_a_provider_gets_the_values_that_it_names_and_a_client_cannot_forge_them(world: World) -> None:
    start(world, {"anthropic": {**KEY, "headers": HEADERS}}, tags={"cost_center": "Köln 47"}, request_tags=["feature"])
    forged = dict.fromkeys(["x-team", "x-person", "x-cost-center", "ocp-apim-subscription-key", "x-unnamed"], "forged")
    response = chat(world, {"x-correlation-id": "c-1", "user-agent": "app/1", "x-tidegate-tags": "feature=search", **forged})
    assert sent(world, "anthropic") == {
        "ocp-apim-subscription-key": [SECRET],
        "x-correlation-id": ["c-1"],
        "user-agent": ["app/1"],
        "x-cost-center": ["K%C3%B6ln 47"],
        "x-feature": ["search"],
        "x-team": ["search"],
        "x-company": ["acme"],
        "x-key": ["app"],
        "x-gateway-request": [response.json()["id"]],
    }
    everything = str(world.network.requests[-1].headers)
    assert "forged" not in everything and world.edge.key not in everything


def test_a_missing_value_has_its_default_or_is_left_out(world: World) -> None:
    start(world, {"anthropic": {**KEY, "headers": HEADERS}})
    assert chat(world, {}).status == 200
    assert sent(world, "anthropic")["x-cost-center"] == ["platform"]
    assert not {"x-feature", "x-correlation-id", "x-person"} & set(sent(world, "anthropic"))


def test_a_failover_takes_no_header_along_and_aws_accepts_the_signature(world: World) -> None:
    bedrock = {"identity": {"type": "aws-web-identity"}, "headers": {"x-trace": {"from": "client"}}}
    start(world, {"anthropic": {**KEY, "headers": HEADERS}, "amazon-bedrock": bedrock})
    world.clouds.scripted["anthropic"] = Response({"error": {"message": "down"}}, 500)
    response = chat(world, {"x-correlation-id": "c-1", "x-trace": "t-1"}, provider={"order": ["anthropic"]})
    assert response.json()["provider"] == "Amazon Bedrock"
    assert sent(world, "anthropic")["x-correlation-id"] == ["c-1"]
    assert "x-trace" not in world.network.to("anthropic")[-1].headers
    assert list(sent(world, "bedrock")) == ["user-agent"] and sent(world, "bedrock")["user-agent"][0].startswith("tidegate/")
    assert world.network.to("bedrock")[-1].headers["x-trace"] == "t-1"


def test_a_forwarded_header_is_a_part_of_the_cache_key_where_it_is_sent(world: World) -> None:
    start(world, {"anthropic": {**KEY, "headers": HEADERS}, "azure": {**KEY, "headers": {"x-other": {"from": "client"}}}}, cache="always")

    def status(correlation: str, other: str) -> str:
        return chat(world, {"x-correlation-id": correlation, "x-other": other}).headers["x-openrouter-cache-status"]

    assert status("a", "1") == "MISS"
    assert status("a", "2") == "HIT"
    assert status("b", "1") == "MISS"


def test_a_secret_that_the_provider_repeats_reaches_no_client(world: World) -> None:
    start(world, {"anthropic": {**KEY, "headers": HEADERS}})
    world.clouds.scripted["anthropic"] = Response({"error": {"type": "invalid_request_error", "message": f"bad {SECRET}"}}, 400)
    assert chat(world, {}).json()["error"]["message"].endswith("bad [redacted]")


def test_pass_through_and_mcp_get_them_too(world: World) -> None:
    service = {**KEY, "headers": HEADERS}
    grant = {"workspace": "search", "keys": ["app"], "routes": [{"methods": ["POST"], "path": "/ocr"}]}
    providers = {
        "ocr": {**service, "service": "pass-through", "base_url": "https://ocr.test/v1", "pass_through": grant},
        "wiki": {**service, "service": "mcp", "base_url": "https://wiki.test/mcp"},
    }
    start(world, providers, tags={"cost_center": "4711"}, mcp_tools=["wiki/*"])
    world.clouds.scripted[".test"] = Response({"jsonrpc": "2.0", "id": 1, "result": {"tools": []}})
    headers = world.edge.headers | {"x-correlation-id": "c-1", "accept": "application/json, text/event-stream"}
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "tools/list"}).encode()
    for host, path in [("ocr.test", "/pass-through/ocr/ocr"), ("wiki.test", "/mcp/wiki")]:
        response = harness.exchange(urllib.request.Request(world.edge.url + path, body, headers))
        assert response.status == 200, response.body
        expected = {"ocp-apim-subscription-key": [SECRET], "x-correlation-id": ["c-1"], "x-cost-center": ["4711"], "x-team": ["search"]}
        assert expected.items() <= sent(world, host).items()
