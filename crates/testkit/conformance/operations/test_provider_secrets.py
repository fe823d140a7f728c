"""What a provider needs besides its credential, in the file, the commands and the console of a server."""

import re

from conftest import Server, until
from world import World


def test_a_secret_header_is_sealed_exported_and_replaced_like_a_credential(server: Server, world: World) -> None:
    resources = server.resources("alpha")
    server.write("etc/subscription", "from-the-file")
    resources["providers"]["alpha"]["headers"] = {"X-Subscription": "file:subscription", "x-version": "1.10"}
    server.start("--config", server.write("etc/server.yaml", resources))
    key = server.new_key()

    def sent(name: str = "x-subscription") -> str | None:
        assert server.chat(key, "acme/alpha").status_code == 200
        return world.headers["alpha"][name]

    assert (sent(), sent("x-version")) == ("from-the-file", "1.10")
    exported = server.run("export")
    assert "X-Subscription" in exported and "from-the-file" not in exported + server.log()
    server.run("check", server.write("exported.yaml", exported))

    new = server.write("new", "by-command")
    done = server.attempt("providers", "set-credential", "alpha", "--name", "header:x-subscription", "--credential-file", new)
    assert done.returncode == 0 and "Change its secret there too" in done.stderr, done.stderr
    until(lambda: sent() == "by-command")
    assert world.credentials["alpha"] == "first"

    console = server.console()
    assert console.submit("/settings/providers/secret?name=alpha", replaced="header:x-subscription", secret="by-console").status_code == 303
    until(lambda: sent() == "by-console")


def test_the_console_adds_a_secret_header_beside_the_credential(server: Server, world: World) -> None:
    server.start()
    server.run("providers", "add", "openai", "--base-url", f"{world.url}/alpha/v1", "--credential-file", server.write("key", "first"))
    key = server.new_key()
    console = server.console()
    fields = {"header": "X-Subscription", "header_secret": "second", "spec.headers": "x-key: { from: key }"}
    assert "Enter the secret again" in console.submit("/settings/providers/plan?name=openai", **fields).text
    review = console.submit("/settings/providers/plan?name=openai", secret="first", **fields).text
    response = console.submit("/settings/providers/apply", plan=re.findall(r'name="plan" value="([^"]+)"', review)[0], immediate="on")
    assert response.status_code == 303, response.text
    until(lambda: server.chat(key, "openai/gpt-6-luna").is_success and world.headers["alpha"]["x-subscription"] == "second")
    assert world.credentials["alpha"] == "first"
    assert world.headers["alpha"]["x-key"] in server.run("keys", "list", "--json")


def test_a_person_is_named_by_the_subject_of_their_token(server: Server, world: World) -> None:
    resources = server.resources("alpha")
    resources["providers"]["alpha"]["headers"] = {"x-person": {"from": "person"}, "x-team": {"from": "workspace"}}
    issuer = {"issuer": f"{world.url}/login", "audiences": ["tidegate"], "mappings": [{"claims": {"sub": "*"}, "workspace": "search"}]}
    owners = {"organisations": {"acme": {}}, "workspaces": {"search": {"organisation": "acme"}}}
    server.start("--config", server.write("server.yaml", resources | owners | {"issuers": {"company": issuer}}))
    until(lambda: server.chat(world.token({"sub": "ann"}), "acme/alpha").is_success)
    assert (world.headers["alpha"]["x-person"], world.headers["alpha"]["x-team"]) == ("ann", "search")
