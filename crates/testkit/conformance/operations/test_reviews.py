"""What the console says before a step that takes money or access away is what then happens."""

import json
import re

from conftest import Console, Server, until


def start(server: Server) -> tuple[Console, str]:
    config = server.resources("alpha") | {"organisations": {"acme": {}}}
    server.start("--config", server.write("server.yaml", config))
    return server.console(), server.new_key()


def test_a_top_up_after_invoices_counts_the_earlier_balance(server: Server) -> None:
    console, key = start(server)
    assert "once it has spent $20.00 more" in console.submit("/credits", organisation="acme", amount="20", id="first").text
    server.run("credits", "add", "acme", "10", "--id", "first")
    server.run("credits", "end", "acme", "--id", "end")
    assert server.chat(key, "acme/alpha").status_code == 200

    review = console.submit("/credits", organisation="acme", amount="20", id="second").text
    assert "went back to invoices is $10.00" in review
    assert "once it has spent $30.00 more" in review


def test_the_review_of_a_first_budget_has_what_is_spent(server: Server) -> None:
    console, key = start(server)
    assert server.chat(key, "acme/alpha").status_code == 200
    until(lambda: "$0.0030 in total" in console.submit("/team/plan?organisation=acme", spend_per_month="0.001").text)

    def of_organisation(field: str) -> str:
        return console.submit("/settings/organisations/plan?name=acme", **{field: "5"}).text

    assert "$0.0030 in total" in of_organisation("spec.credits")
    other = of_organisation("spec.fee.markup_percent")
    assert ("markup_percent" in other, "has spent" in other) == (True, False)

    key_id = json.loads(server.run("keys", "list", "--json"))["keys"][0]["id"]
    revision = re.findall(r'name="revision" value="(\d+)"', console.client.get(f"/keys/{key_id}").text)[0]
    settings = {"revision": revision, "name": "app", "team": "organisation:acme"}
    assert "$0.0030 in total" in console.submit(f"/keys/{key_id}/edit", **settings, spend_per_month="0.001").text


def test_the_review_of_a_provider_names_the_keys_that_have_no_other(server: Server) -> None:
    server.start("--config", server.write("server.yaml", server.resources("alpha")))
    server.run("apply", "-f", server.write("beta.yaml", server.resources("beta")), "--manager", "console", "--yes")
    server.run("keys", "create", "--name", "bound", "--policy", server.write("policy.json", {"preferences": {"only": ["beta"]}}))
    server.run("keys", "create", "--name", "free")
    review = server.console().submit("/settings/providers/plan?name=beta", **{"spec.name": "Renamed"}).text
    assert (">bound</a>" in review, ">free</a>" in review) == (True, False)


def test_a_review_says_which_models_are_left_without_a_provider(server: Server) -> None:
    server.start("--config", server.write("server.yaml", server.resources("alpha")))
    second = server.resources("beta", "gamma")
    second["endpoints"][1]["model"] = "acme/alpha"
    second["names"] = {"company/fast": {"model": "acme/alpha"}}
    applied = server.run("apply", "-f", server.write("more.yaml", second), "--manager", "console", "--yes")
    revision = re.findall(r"revision (\d+)", applied)[-1]
    console = server.console()
    warning = "no other provider, so their requests fail: acme/beta."

    def deletion(section: str, name: str) -> str:
        return console.submit(f"/settings/{section}/plan?name={name}", delete="true").text

    assert warning in deletion("endpoints", "acme/beta@beta")
    assert "no other provider" not in deletion("endpoints", "acme/alpha@gamma")
    assert "Requests for company/fast fail" in deletion("names", "company/fast")
    assert "company/fast fail" in console.submit(f"/changes/{revision}/take-back").text
    assert warning in console.submit("/overrides", provider="beta", action="drain").text
    assert console.submit("/overrides", provider="gamma", action="drain").status_code == 303


def test_the_review_of_a_key_names_the_models_of_its_team_and_is_applied_while_it_spends(server: Server) -> None:
    teams = {"organisations": {"acme": {}}, "workspaces": {"lab": {"organisation": "acme", "allowed_models": ["acme/beta"]}}}
    server.start("--config", server.write("server.yaml", server.resources("alpha", "beta") | teams))
    console, key = server.console(), server.new_key()
    edit = "/keys/{}/edit".format(json.loads(server.run("keys", "list", "--json"))["keys"][0]["id"])
    revision = re.findall(r'name="revision" value="(\d+)"', console.client.get(edit.removesuffix("/edit")).text)[0]
    settings = {"revision": revision, "name": "app", "team": "organisation:acme", "spend_per_month": "5"}
    assert "Its team may use only acme/beta" in console.submit(edit, **settings | {"team": "workspace:lab"}).text

    review = console.submit(edit, **settings).text
    assert "Its team may use only" not in review
    assert server.chat(key, "acme/alpha").status_code == 200
    until(lambda: "$0.0030 in total" in console.submit(edit, **settings).text)
    assert console.submit(edit, **settings, seen=re.findall(r'name="seen" value="(\w+)"', review)[0]).status_code == 303


def test_models_tells_a_customer_of_its_fee(server: Server) -> None:
    customers = {"organisations": {"acme": {"fee": {"markup_percent": 2.5}}, "own": {}}}
    server.start("--config", server.write("server.yaml", server.resources("alpha") | customers))
    console = server.console()
    for path in ("/models", "/models/acme/alpha"):
        assert "a fee of 2.5% on top" in console.text(f"{path}?scope=organisation:acme")
        assert "fee of" not in console.text(f"{path}?scope=organisation:own") + console.text(path)


def test_the_playground_asks_for_a_model_by_the_name_that_a_key_may_use(server: Server) -> None:
    server.start("--config", server.write("server.yaml", server.resources("alpha") | {"names": {"company/fast": {"model": "acme/alpha"}}}))
    named = server.new_key("--policy", server.write("policy.json", {"allowed_models": ["company/fast"]}))
    for key, name in [(named, "company/fast"), (server.run("keys", "create", "--name", "free"), "acme/alpha")]:
        console = Console()
        console.submit("/sign-in", secret=key)
        assert console.client.get("/playground?format=json").json()["data"] == [name]


def test_a_role_binding_needs_a_team_that_exists(server: Server) -> None:
    console, _ = start(server)
    binding = {"name": "owners", "spec.role": "owner", "spec.groups": "leads"}
    typo = console.submit("/settings/role-bindings/plan", **binding, **{"spec.organisation": "acne"})
    assert (typo.status_code, "There is no organization" in typo.text) == (400, True)
    assert console.submit("/settings/role-bindings/plan", **binding, **{"spec.organisation": "acme"}).status_code == 200
