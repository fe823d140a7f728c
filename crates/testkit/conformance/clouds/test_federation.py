"""Identity federation at OpenAI and Anthropic, with their SDKs as oracles."""

import json
import re
import urllib.request
from typing import Any

import anthropic
import jwt
import openai
import pytest
import yaml
from federation import POD, Cluster, Vendors, cluster, token_for
from network import Request

import edge as harness
from conftest import CLAUDE, HELLO, World
from edge import until

SOL = "openai/gpt-6.1-sol"
GUIDE = (harness.ROOT / "docs/guides/provider-identity.md").read_text()
PROVIDERS: dict[str, Any] = yaml.safe_load(re.findall(r"```yaml\n(.*?)```", GUIDE, re.S)[1])["providers"]
ANTHROPIC = {"anthropic": PROVIDERS["anthropic"]}


@pytest.fixture(autouse=True)
def pod(world: World) -> Cluster:
    pod: Cluster = world.stack.enter_context(cluster(world.folder / "cluster"))
    world.launcher = pod.launcher
    return pod


@pytest.fixture(autouse=True)
def vendors(world: World, monkeypatch: pytest.MonkeyPatch) -> Vendors:
    vendors = Vendors()
    world.hosts |= {"anthropic.com": vendors.anthropic, "openai.com": vendors.openai}
    for name, value in world.network.environment.items():
        monkeypatch.setenv(name, value)
    return vendors


def comparable(request: Request) -> tuple[object, ...]:
    """An exchange, with the claims of its identity token that do not change."""
    body = request.json()
    for name in {"assertion", "subject_token"} & set(body):
        claims = jwt.decode(body[name], options={"verify_signature": False})
        body[name] = [claims["aud"], claims["sub"], claims["kubernetes.io"]]
    headers = [request.headers.get_all(name) for name in ("content-type", "anthropic-beta", "authorization", "x-api-key")]
    return request.method, request.host, request.path, headers, body


@pytest.mark.parametrize("more", [{}, {"workspace_id": "wrkspc_1"}])
def test_anthropic_gets_what_its_sdk_sends(world: World, more: dict[str, str]) -> None:
    identity = PROVIDERS["anthropic"]["identity"] | more
    ids = {name: value for name, value in identity.items() if name != "type"}
    message: dict[str, Any] = {"model": "claude-sonnet-5-5", "max_tokens": 50, "messages": HELLO}
    flags = {"anthropic-beta": "context-1m-2025-08-07"}
    credentials = anthropic.WorkloadIdentityCredentials(
        identity_token_provider=lambda: token_for("https://api.anthropic.com", pod=POD), **ids
    )
    anthropic.Anthropic(credentials=credentials).messages.create(**message, extra_headers=flags)

    edge = world.start({"anthropic": {"identity": identity}})
    response = harness.exchange(urllib.request.Request(f"{edge.url}/v1/messages", json.dumps(message).encode(), edge.headers | flags))
    assert response.status == 200, response.body
    their_exchange, their_call, our_exchange, our_call = world.network.requests
    assert comparable(our_exchange) == comparable(their_exchange)
    assert our_call.headers.get_all("anthropic-beta") == their_call.headers.get_all("anthropic-beta")


def test_openai_gets_what_its_sdk_sends(world: World) -> None:
    projected = world.folder / "projected"
    projected.write_text(token_for("https://api.openai.com/v1", pod=POD))
    identity: Any = {name: value for name, value in PROVIDERS["openai"]["identity"].items() if name != "type"}
    openai.OpenAI(workload_identity=identity | {"provider": openai.auth.k8s_service_account_token_provider(projected)}).models.list()

    world.start({"openai": PROVIDERS["openai"]})
    assert world.chat(SOL).status == 200
    theirs, ours = world.network.to("auth.openai.com")
    assert comparable(ours) == comparable(theirs)


def test_no_identity_token_is_used_twice_by_edges_restarts_providers_and_probes(world: World, vendors: Vendors) -> None:
    providers = ANTHROPIC | {"second": {"inherits": "anthropic", **PROVIDERS["anthropic"]}}
    second = {"provider": "second", "model": CLAUDE, "context_length": 100_000, "prices": {"prompt": 1, "completion": 1}}
    edges = [world.start(providers, endpoints=[second]) for _ in range(2)]
    # All run as the same pod, as a container does after its restart.
    edges[0].process.child.kill()
    edges[0] = world.start(providers, endpoints=[second])
    for edge in edges:
        for provider in providers:
            body = {"model": CLAUDE, "messages": HELLO, "max_tokens": 50, "provider": {"only": [provider]}}
            assert edge.post("/v1/chat/completions", body).status == 200
    assert not world.probe(providers).startswith("failed")
    assert len(vendors.used) >= 6 and vendors.reused == 0


def test_a_lost_response_and_an_early_renewal_get_new_identity_tokens(world: World, vendors: Vendors) -> None:
    vendors.lost_responses, vendors.lifetime = 1, 4
    world.start(ANTHROPIC)
    until(lambda: len(vendors.tokens) >= 2)
    until(lambda: world.chat().status == 200)
    assert vendors.reused == 0


def test_the_stand_in_rejects_a_used_identity_token(vendors: Vendors) -> None:
    token = token_for("https://api.anthropic.com")
    credentials = anthropic.WorkloadIdentityCredentials(identity_token_provider=lambda: token, federation_rule_id="r", organization_id="o")
    credentials()
    with pytest.raises(anthropic.WorkloadIdentityError):
        credentials()
    assert vendors.reused == 1


def test_a_missing_permission_and_a_missing_cluster_are_named(world: World, pod: Cluster) -> None:
    pod.allows_token_requests = False
    assert re.search('cannot create resource "serviceaccounts/token".*edge.identityFederation', world.probe(ANTHROPIC))
    world.launcher = []
    assert "KUBERNETES_SERVICE_HOST is not set" in world.probe(ANTHROPIC)
    assert not world.network.requests
