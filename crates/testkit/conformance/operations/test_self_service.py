"""A developer who has signed in finds out why they were blocked, without asking anybody."""

import json
import subprocess
import urllib.parse
from typing import Any

import httpx
import pytest

from conftest import API, CONSOLE, Console, Server, until
from edge import find_binary
from world import World

ANN = {"sub": "ann", "email": "ann@example.org", "groups": ["lab", "platform"]}


def start(server: Server, **policy: object) -> None:
    issuer = f"{server.world.url}/login"
    limits = [{"spend_per_month": 100}, {"spend_per_day": 0.009, "per_user": True}]
    lab = {"organisation": "acme", "limits": limits, "allowed_models": ["acme/alpha", "acme/beta"], "rules": {"budget_contact": "Lea"}}
    mapping = {"claims": {"groups": "lab"}, "workspace": "lab", "policy": {"allowed_models": ["acme/alpha", "acme/gamma"], **policy}}
    bindings = [{"role": "member", "workspace": "lab", "groups": ["lab"]}, {"role": "viewer", "groups": ["platform"]}]
    bindings.append({"role": "owner", "workspace": "lab", "groups": ["leads"]})
    config = server.resources("alpha", "beta", "gamma") | {
        "organisations": {"acme": {}},
        "workspaces": {"lab": lab},
        "issuers": {"company": {"issuer": issuer, "audiences": ["tidegate"], "login": {"client_id": "tidegate"}, "mappings": [mapping]}},
        "console": {"oidc": {"issuer": issuer, "client_id": "tidegate"}, "bindings": bindings},
    }
    server.start("--config", server.write("server.yaml", config))
    until(lambda: server.client.get(f"{API}/v1/key", headers={"authorization": f"Bearer {server.world.token(ANN)}"}).status_code != 503)


def login(server: Server) -> None:
    """Plays the browser of `tidegate login`."""
    with subprocess.Popen([find_binary(), "login", API], env=server.environment, stderr=subprocess.PIPE, text=True) as command:
        assert command.stderr
        address = next(line.strip() for line in command.stderr if "/authorize" in line)
        asked = dict(urllib.parse.parse_qsl(httpx.URL(address).query.decode()))
        httpx.get(asked["redirect_uri"], params={"code": json.dumps(ANN | {"nonce": asked["nonce"]}), "state": asked["state"]})
        assert command.wait() == 0, command.stderr.read()


def data(console: Console, path: str) -> Any:
    return console.client.get(path, params={"format": "json"}).raise_for_status().json()["data"]


def models(console: Console) -> list[str]:
    return sorted(model["slug"] for model in data(console, "/models")["models"])


@pytest.mark.timeout(120)
def test_whoami_and_ask_use_the_sign_in(server: Server, world: World) -> None:
    start(server)
    assert "tidegate login" in server.attempt("whoami").stderr
    login(server)
    assert server.run("ask", "--model", "acme/alpha", "Hello") == "ok"
    assert "Last rejection  none" in server.run("whoami")

    until(lambda: "402" in server.attempt("ask", "--model", "acme/alpha", "Hello").stderr)
    assert server.chat(world.token(ANN | {"sub": "bob", "email": "bob@example.org"}), "acme/beta").status_code == 403
    shown = " ".join(server.run("whoami").split())
    for fact in ("Person ann@example.org", "Team acme / lab", "Models acme/alpha Contact Lea", "status 402 for acme/alpha"):
        assert fact in shown
    assert "has a daily budget per user of $0.009, and nothing is left of it." in shown
    assert "budget, day you $0.009" in shown
    assert "budget, month the workspace $100" in shown

    assert server.attempt("ask", "--url", f"{world.url}/alpha/v1", "Hello").returncode == 0
    assert world.credentials["alpha"] == "", "the token goes to no other address"
    server.environment["TIDEGATE_KEY"] = server.new_key("--workspace", "lab")
    shown = " ".join(server.run("whoami").split())
    assert "API key app" in shown
    assert "Last rejection none" in shown
    assert "API key app" in " ".join(server.run("whoami", "--url", API).split())


@pytest.mark.timeout(120)
def test_the_console_shows_members_and_holders_of_tokens_what_is_theirs(server: Server, world: World) -> None:
    start(server)
    token, of_bob = world.token(ANN), world.token({"sub": "bob", "email": "bob@example.org", "groups": ["lab"]})
    own, foreign = (server.chat(secret, "acme/beta").headers["x-generation-id"] for secret in (token, of_bob))

    assert models(Console().sign_in("bob", "lab")) == ["acme/alpha"]
    assert models(Console().sign_in("ann", "lab", "platform")) == ["acme/alpha", "acme/beta", "acme/gamma"]

    holder = Console()
    assert holder.submit("/sign-in", secret=token).status_code == 303
    assert models(holder) == ["acme/alpha"]
    until(lambda: [request["id"] for request in data(holder, "/requests")["requests"]] == [own])
    assert [holder.client.get(f"/requests/{id}").status_code for id in (own, foreign)] == [200, 404]
    assert "per user" in holder.text("/budgets")
    for path in ("/", "/usage", "/statement", "/keys", "/playground", "/health"):
        assert "bob" not in holder.text(path)
    assert holder.client.get("/changes").status_code == 403, "the token has none of her roles"

    def status(secret: str) -> int:
        return httpx.get(f"{CONSOLE}/requests?format=json", headers={"authorization": f"Bearer {secret}"}).status_code

    forged = token.rpartition(".")[0] + "." + of_bob.rpartition(".")[2]
    rejected = [forged, *(world.token(ANN | claims) for claims in ({"aud": "other"}, {"groups": []}, {"exp": 1}))]
    assert [status(secret) for secret in (token, *rejected)] == [200, 401, 401, 401, 401]
    server.run("people", "disable", "ann@example.org", "--wait")
    assert (status(token), holder.client.get("/requests?format=json").status_code) == (401, 401)

    start(server, rules={"allowed_addresses": ["192.0.2.0/24"]})
    assert status(of_bob) == 403


def test_examples_have_the_name_that_a_key_may_ask_for(server: Server) -> None:
    config = server.resources("alpha") | {
        "names": {"company/fast": {"model": "acme/alpha"}},
        "organisations": {"acme": {"allowed_models": ["company/fast"]}},
    }
    server.start("--config", server.write("server.yaml", config))
    holder = Console()
    assert holder.submit("/sign-in", secret=server.new_key()).status_code == 303
    assert holder.client.get("/models/company/fast").headers["location"].endswith("/models/acme/alpha")
    assert "company/fast" in holder.text("/models/acme/alpha")
    assert "company/fast" not in server.console().text("/models/acme/alpha")


def test_pages_have_no_provider_of_another_organization_and_no_price_that_the_viewer_cannot_get(server: Server) -> None:
    config = server.resources("dear", "cheap", "private")
    for endpoint, price in zip(config["endpoints"], (10, 6, 3), strict=True):
        endpoint |= {"model": "acme/dear", "prices": {"prompt": price, "completion": price}}
    config["models"] = {"acme/dear": {}}
    config["providers"]["private"]["organisation"] = "customer"
    config["organisations"] = {"acme": {}, "customer": {}}
    config["workspaces"] = {"bound": {"organisation": "acme", "preferences": {"only": ["dear"]}}}
    config["console"] = {"status_page": True}
    server.start("--config", server.write("server.yaml", config))

    def holder(*options: str) -> Console:
        key = server.new_key(*options)
        assert server.chat(key, "acme/dear").status_code == 200
        console = Console()
        assert console.submit("/sign-in", secret=key).status_code == 303
        return console

    def seen(console: Console) -> tuple[str, list[str]]:
        model = data(console, "/models/acme/dear")
        return model["prompt_usd_per_million"], [endpoint["provider"] for endpoint in model["endpoints"]]

    assert seen(holder("--organisation", "customer")) == ("3", ["private", "cheap", "dear"])
    assert seen(holder("--workspace", "bound")) == ("10", ["dear"])
    other = holder("--organisation", "acme")
    assert seen(other) == ("6", ["cheap", "dear"])
    for path in ("/", "/models", "/models/acme/dear", "/health", "/health?report=on", "/requests", "/rankings", "/status"):
        assert "private" not in other.client.get(path).raise_for_status().text.lower(), path
    assert seen(server.console()) == ("3", ["private", "cheap", "dear"])


def test_an_owner_sees_the_budget_of_a_person_who_has_only_tokens(server: Server, world: World) -> None:
    start(server)
    Console().sign_in("bob", "lab")
    assert server.chat(world.token({"sub": "bob", "email": "bob@example.org", "groups": ["lab"]}), "acme/alpha").status_code == 200
    owner = Console().sign_in("lea", "leads")
    until(lambda: any(person["budget"] and "bob" in person["id"] for person in data(owner, "/people")["people"]))
