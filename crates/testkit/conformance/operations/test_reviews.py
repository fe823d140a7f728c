"""What the console says before a step that takes money or access away is what then happens."""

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


def test_the_review_of_a_budget_has_what_is_spent(server: Server) -> None:
    console, key = start(server)
    team = "/team/{}?organisation=acme"
    revision = console.submit(team.format("plan"), spend_per_month="700").text.split('name="revision" value="')[1].split('"')[0]
    assert console.submit(team.format("apply"), spend_per_month="700", revision=revision).status_code == 303
    assert server.chat(key, "acme/alpha").status_code == 200
    until(lambda: "It has spent $0.003" in console.submit(team.format("plan"), spend_per_month="0.001").text)


def test_a_role_binding_needs_a_team_that_exists(server: Server) -> None:
    console, _ = start(server)
    binding = {"name": "owners", "spec.role": "owner", "spec.groups": "leads"}
    typo = console.submit("/settings/role-bindings/plan", **binding, **{"spec.organisation": "acne"})
    assert (typo.status_code, "There is no organization" in typo.text) == (400, True)
    assert console.submit("/settings/role-bindings/plan", **binding, **{"spec.organisation": "acme"}).status_code == 200
