"""Alerts reach people by chat, Teams, pager and e-mail: once, by each receiver's filter, and resolved where that exists."""

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest
from mail_server import PASSWORD, SENDER, UNKNOWN, mail_server

from conftest import Server, until
from world import World

PARSE_CARD = Path(__file__).parent.parent / "node/parse-card.mjs"
WORKFLOW = "/teams/triggers/manual/paths/invoke?api-version=1&sp=%2Ftriggers%2Fmanual%2Frun&sig=secret"


def receivers(server: Server) -> dict[str, Any]:
    url = server.world.url
    server.environment |= {"TEAMS_URL": url + WORKFLOW, "ROUTING_KEY": "of-the-service", "PASSWORD": PASSWORD}
    return {
        "chat": {"service": "webhook", "base_url": f"{url}/services"},
        "teams": {"service": "teams", "base_url": url, "credentials": ["env:TEAMS_URL"]},
        "pager": {"service": "pagerduty", "base_url": f"{url}/pagerduty", "credentials": ["env:ROUTING_KEY"]},
    }


def mail(server: Server, url: str, **email: object) -> dict[str, Any]:
    trust = {"extra_roots": [str(server.folder / "mail.pem")]}
    return {"service": "email", "base_url": url, "tls": trust, "email": {"from": SENDER, **email}}


def card_texts(world: World) -> list[list[str]]:
    """As Microsoft's parser reads them."""
    texts = []
    for path, message in world.cards:
        [attachment] = message["attachments"]
        assert (path, message["type"], attachment["contentType"]) == (WORKFLOW, "message", "application/vnd.microsoft.card.adaptive")
        done = subprocess.run(["node", PARSE_CARD], input=json.dumps(attachment["content"]), capture_output=True, text=True, check=True)
        parsed = json.loads(done.stdout)
        assert parsed["problems"] == []
        texts.append(parsed["texts"])
    return texts


def open_incidents(world: World) -> dict[str, str]:
    """The summaries that PagerDuty would show, by their keys."""
    summaries = {}
    for event in world.pages:
        assert event["routing_key"] == "of-the-service"
        if event["event_action"] == "trigger":
            assert event["dedup_key"] not in summaries, "sent twice"
            assert event["payload"]["severity"] in ("critical", "error", "warning", "info")
            summaries[event["dedup_key"]] = event["payload"]["summary"]
        else:
            del summaries[event["dedup_key"]]
    return summaries


def handled(server: Server, *results: str) -> float:
    events = server.metrics("tidegate_edge_policy_events_total")
    return sum(value for labels, value in events if labels["feature"] == "alert" and labels["result"] in results)


def spend(server: Server, secret: str, **fields: object) -> None:
    until(lambda: server.chat(secret, "acme/alpha", **fields).status_code == 402)


@pytest.mark.timeout(180)
def test_budgets_tell_each_receiver_what_its_filter_passes_once(server: Server, world: World) -> None:
    with mail_server(server.folder, "starttls") as mailbox:
        config = server.resources("alpha")
        config["providers"] |= receivers(server) | {"mail": mail(server, mailbox.url) | {"credentials": ["env:PASSWORD"]}}
        config["providers"]["teams"]["filter"] = {"scopes": ["workspace"]}
        config["providers"]["pager"]["filter"] = {"events": ["budget.warning"], "scopes": ["workspace"], "from_percent": 80}
        of_team = {"spend_per_month": 0.06, "warn_at": [60, 80]}
        limits = [of_team, {"spend_per_day": 0.03, "per_user": True, "warn_at": 50}]
        contact = f"Lea <lea@example.org> or {UNKNOWN}"
        config["organisations"] = {"acme": {"rules": {"alerts": ["chat", "teams", "pager", "mail"]}}}
        config["workspaces"] = {"lab": {"organisation": "acme", "limits": limits, "rules": {"budget_contact": contact, "trust_user": True}}}
        config["issuers"] = {"company": {"issuer": f"{world.url}/login", "audiences": ["tidegate"], "mappings": [{"workspace": "lab"}]}}
        server.start("--config", server.write("server.yaml", config))

        ann = world.token({"sub": "00u1", "email": "ann@example.org"})
        served = [server.chat(ann, "acme/alpha").status_code for _ in range(12)].count(200)
        own = [f"The daily budget of ann@example.org in workspace lab has {event}" for event in ("reached 50%", "run out")]
        until(lambda: sorted(mailbox.subjects("ann@example.org")) == own)
        assert (world.cards, world.pages) == ([], []), "their filters leave out people"
        assert all("ann@example.org" in event["text"] and "jwt:" not in event["text"] for event in world.events)
        assert {(event["data"]["user"], event["data"]["person"]) for event in world.events} == {("jwt:company:00u1", "ann@example.org")}

        # A client can choose any name for its end user.
        key = server.new_key("--workspace", "lab")
        # Of thresholds that are passed within a second, only the highest is announced.
        for _ in range(13 - served):
            assert server.chat(key, "acme/alpha", user="stranger@example.org").status_code == 200
        until(lambda: world.cards)
        spend(server, key, user="stranger@example.org")
        spend(server, key, user="other")
        until(lambda: len(world.cards) == 3 and world.pages and len(mailbox.subjects("lea@example.org")) == len(world.events) >= 6)
        assert {message["to"] for message in mailbox.messages} == {"ann@example.org", "lea@example.org"}
        assert sorted(mailbox.subjects("ann@example.org")) == own, "the team's budget is not hers"
        assert all("It resets at" in message.get_content() for message in mailbox.messages)
        team = "The monthly budget of workspace lab has"
        assert sorted(text.partition(":")[0] for _, text in card_texts(world)) == [
            f"{team} reached 60%",
            f"{team} reached 80%",
            f"{team} run out, and rejects requests",
        ]
        assert [summary.partition(":")[0] for summary in open_incidents(world).values()] == [f"{team} reached 80%"]

        # The restarted server sees both budgets run out again, and then resolves what its predecessor has opened.
        sent = len(world.events), len(world.cards), len(mailbox.messages)
        server.start("--config", "server.yaml")
        spend(server, ann)
        spend(server, key, user="other")
        of_team["spend_per_month"] = 1
        server.write("server.yaml", config)
        until(lambda: not open_incidents(world))
        assert (len(world.events), len(world.cards), len(mailbox.messages)) == sent


@pytest.mark.timeout(300)
def test_a_provider_that_failover_hides_is_reported_once_and_resolved_after_a_restart(server: Server, world: World) -> None:
    with mail_server(server.folder, "none") as mailbox:
        config = server.resources("alpha", "beta")
        config["endpoints"][1] |= {"model": "acme/alpha", "prices": {"prompt": 20, "completion": 100}}
        del config["models"]["acme/beta"]
        config["providers"] |= receivers(server) | {"mail": mail(server, mailbox.url, to=["ops@example.org"], starttls=False)}
        config["defaults"] = {"outage_alerts": ["chat", "teams", "pager", "mail"]}
        server.start("--config", server.write("server.yaml", config))
        key = server.new_key()

        def serve() -> bool:
            assert server.chat(key, "acme/alpha", provider={"order": ["alpha", "beta"]}).status_code == 200
            return True

        serve()
        world.faults["alpha"] = 503
        until(lambda: serve() and world.events and world.cards and world.pages and mailbox.messages)
        down = "The provider alpha is down for acme/alpha: errors. Requests fail over to other endpoints."
        assert list(open_incidents(world).values()) == [down]
        until(lambda: handled(server, "sent") == 4)

        server.start("--config", "server.yaml")
        world.faults.clear()
        until(lambda: serve() and handled(server, "sent") == 4)
        assert [(event["type"], event["data"]["provider"]) for event in world.events] == [
            ("provider.down", "alpha"),
            ("provider.recovered", "alpha"),
        ]
        assert open_incidents(world) == {}
        assert card_texts(world) == [["A provider is down", down], ["A provider has recovered", "The provider alpha works again."]]
        assert mailbox.subjects("ops@example.org") == ["A provider is down", "A provider has recovered"]


@pytest.mark.timeout(120)
def test_the_connection_test_sends_a_message_or_says_why_it_cannot(server: Server, world: World) -> None:
    folder = server.folder
    with mail_server(folder, "tls") as secure, mail_server(folder, "starttls") as strict, mail_server(folder, "none") as plain:
        oauth = {"type": "oauth", "token_url": f"{world.url}/login/token", "client_id": "tidegate", "scope": "the-mailbox"}
        providers = receivers(server) | {
            "oauth": mail(server, strict.url) | {"identity": oauth, "credentials": ["env:KEY"]},
            "secure": mail(server, secure.url),
            "untrusted": mail(server, secure.url) | {"tls": {}},
            "wrong-password": mail(server, strict.url) | {"credentials": ["env:KEY"]},
            "plain": mail(server, plain.url) | {"credentials": ["env:PASSWORD"]},
        }
        server.start("--config", server.write("server.yaml", {"providers": providers}))
        console = server.console()

        def test(name: str) -> str:
            return console.submit(f"/settings/webhooks/test?name={name}").text

        for name in ("teams", "pager", "secure"):
            until(lambda name=name: "it accepted a test event" in test(name))
        assert (len(card_texts(world)), len(world.pages), open_incidents(world), secure.subjects(SENDER)) == (1, 2, {}, ["A test"])
        assert "invalid peer certificate" in test("untrusted")
        assert "sign in to the mail server: permanent error (535)" in test("wrong-password")
        assert "offers no STARTTLS" in test("plain")
        assert strict.messages == plain.messages == []
        assert "it accepted a test event" in test("oauth")
        assert strict.subjects(SENDER) == ["A test"]


@pytest.mark.timeout(300)
def test_a_rejected_credential_that_failover_hides_is_reported_and_resolved(server: Server, world: World) -> None:
    config = server.resources("alpha", "beta")
    config["endpoints"][1] |= {"model": "acme/alpha", "standby": 1}
    del config["models"]["acme/beta"]
    config["providers"]["alpha"]["credentials"] = ["file:" + server.write("key", "expired")]
    server.start("--config", server.write("server.yaml", server.with_webhook(config)))
    key = server.new_key()
    world.faults["alpha"] = 401
    until(lambda: server.chat(key, "acme/alpha").raise_for_status() and world.events)
    assert (world.events[0]["type"], world.events[0]["data"]["reason"]) == ("provider.down", "credential_rejected")

    world.faults.clear()
    server.write("key", "renewed")
    until(lambda: server.chat(key, "acme/alpha").raise_for_status() and world.events[1:])
    assert [event["type"] for event in world.events] == ["provider.down", "provider.recovered"]
