"""Models behind a company's API management, which takes OAuth tokens and a subscription key."""

import base64
import re
import secrets
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import unquote_plus

import pytest
import yaml
from clouds import CHAT, simulated
from issuers import SECRET
from network import Request, Response

import edge as harness
from conftest import KEY, World
from edge import until

SOL = "openai/gpt-6.1-sol"
GUIDE = (harness.ROOT / "docs/guides/provider-identity.md").read_text()
CLIENT_SECRET = "made-up: s+cret/%="


@dataclass
class Company:
    """Its authorization server and its API management."""

    tokens: set[str] = field(default_factory=set)
    response: dict[str, Any] = field(default_factory=lambda: {"token_type": "Bearer", "expires_in": 3600})
    secret: str = CLIENT_SECRET

    def issue(self, request: Request) -> Response:
        form = request.form()
        client = [form.get("client_id"), form.get("client_secret")]
        if basic := request.headers["authorization"]:
            client = [unquote_plus(part) for part in base64.b64decode(basic.removeprefix("Basic ")).decode().split(":")]
        if client != ["tidegate", self.secret] or (request.path, form["grant_type"]) != ("/oauth2/token", "client_credentials"):
            return Response({"error": "invalid_client", "error_description": f"The secret {client[1]} has expired"}, 401)
        self.tokens.add(token := f"issued-{secrets.token_hex(8)}")
        return Response({"access_token": token, **self.response})

    def call(self, request: Request) -> Response:
        has_token = (request.headers["authorization"] or "").removeprefix("Bearer ") in self.tokens
        if not has_token or request.headers["ocp-apim-subscription-key"] != "subscription":
            return Response({"statusCode": 401, "message": "Access denied"}, 401)
        if request.method == "GET":
            return Response({"data": []})
        return simulated(f"{CHAT}{request.path.removeprefix('/openai')}", request.json())


@pytest.fixture(autouse=True)
def company(world: World) -> Company:
    company = Company()
    world.hosts |= {"login.example.com": company.issue, "apim.example.com": company.call}
    world.environment |= {"CLIENT_SECRET": CLIENT_SECRET, "APIM_KEY": "subscription"}
    return company


def of_the_guide(**identity: str) -> dict[str, Any]:
    providers: dict[str, Any] = yaml.safe_load(re.findall(r"```yaml\n(.*?)```", GUIDE, re.S)[0])["providers"]
    providers["azure"]["identity"] |= identity
    return providers


def seconds_left(world: World) -> float:
    return sum(world.edge.metrics("tidegate_edge_token_remaining_seconds").values())


def test_the_example_of_the_guide_needs_one_token_and_each_secret_goes_to_its_own_host(world: World) -> None:
    edge = world.start(of_the_guide())
    with ThreadPoolExecutor(8) as pool:
        assert [response.status for response in pool.map(lambda _: world.chat(SOL), range(8))] == [200] * 8
    [exchange] = world.network.to("login.")
    assert exchange.form() == {"grant_type": "client_credentials", "scope": "api://llm/.default"}
    assert "subscription" not in str(exchange.headers)
    assert "api-key" not in world.network.to("apim.")[0].headers
    assert not re.search("s.cret/|issued-", edge.process.log.read_text())


def test_the_secret_can_be_in_the_form_with_an_audience(world: World) -> None:
    world.start(of_the_guide(client_auth="post", audience="https://llm"))
    assert world.chat(SOL).status == 200
    [exchange] = world.network.to("login.")
    assert exchange.form()["audience"] == "https://llm" and "authorization" not in exchange.headers


@pytest.mark.parametrize(("response", "lifetime"), [({"token_type": "BearerToken", "expires_in": "1799"}, 1799), ({}, 300)])
def test_a_lifetime_may_be_a_text_or_missing(world: World, company: Company, response: dict[str, str], lifetime: int) -> None:
    company.response = response
    world.start(of_the_guide())
    assert world.chat(SOL).status == 200
    assert lifetime - 60 < seconds_left(world) <= lifetime


def test_a_revoked_token_is_replaced_once(world: World, company: Company) -> None:
    world.start(of_the_guide())
    assert world.chat(SOL).status == 200
    until(lambda: seconds_left(world) < 3596)
    company.tokens.clear()
    with ThreadPoolExecutor(8) as pool:
        assert [response.status for response in pool.map(lambda _: world.chat(SOL), range(8))] == [200] * 8
    assert len(world.network.to("login.")) == 2


def test_a_failed_exchange_is_the_accounts_fault_and_names_its_cause_to_operators_only(world: World, company: Company) -> None:
    company.secret = "another"
    cause = "login.example.com responded with 401 Unauthorized: The secret [redacted] has expired"
    assert cause in world.probe(of_the_guide())
    edge = world.start(of_the_guide())
    response = world.chat(SOL)
    assert response.status == 502 and "login.example.com" not in response.body
    assert cause in edge.process.log.read_text()
    until(lambda: any("unauthorized" in labels for labels in edge.metrics("tidegate_edge_credential_out")))
    assert not world.network.to("apim.")

    company.secret = CLIENT_SECRET
    until(lambda: world.chat(SOL).status == 200)
    assert not world.probe(of_the_guide()).startswith("failed")


def test_a_token_url_is_checked_like_a_base_url(world: World) -> None:
    providers = of_the_guide(token_url="https://localhost./oauth2/token")
    providers["azure"]["proxy"] = "none"
    assert re.search("token request to localhost.*(is not a public address|DNS)", world.probe(providers))


@pytest.mark.parametrize("provider", ["azure", "openai"])
def test_azures_identity_takes_a_scope_of_ones_own(world: World, company: Company, provider: str) -> None:
    identity = {"type": "azure-client-secret", "scope": "api://llm/.default"}
    address = {"base_url": "https://apim.example.com/openai/v1", "headers": {"ocp-apim-subscription-key": "env:APIM_KEY"}}
    world.environment["AZURE_AUTHORITY_HOST"] = "login.microsoftonline.us"
    world.start({provider: {"identity": identity, "credentials": ["env:SECRET"], **address}, "anthropic": KEY})
    until(lambda: seconds_left(world))
    company.tokens |= {token for token, grant in world.issuers.grants.items() if grant.scope == "api://llm/.default"}
    assert world.chat(SOL).status == 200
    assert world.network.to("login.microsoftonline.us")[0].form()["client_secret"] == SECRET
