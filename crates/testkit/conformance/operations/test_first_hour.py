"""What a new user types or pastes in the first hour."""

import json
from contextlib import ExitStack

import pytest

import edge as harness
from conftest import until
from processes import Process, started


def test_commands_find_dev(server):
    del server.environment["TIDEGATE_DATA_DIR"]
    with started([harness.find_binary(), "dev"], server.environment) as dev:
        dev.wait_for(lambda log: "Tidegate is up" in log)
        for command in ["health", "keys list"]:
            done = server.attempt(*command.split())
            assert done.stdout and "This is `tidegate dev`" in done.stderr, done
        assert "tidal/harbor" in server.console().text("/models")

        # A stopped server has data.
        (server.folder / ".local/share/tidegate/serve").mkdir()
        for command in ["control backup --output backup", "console link"]:
            done = server.attempt(*command.split(), "--timeout", "0")
            assert done.returncode == 1 and "is not running" in done.stderr, done
        assert server.run("keys", "list", "--data-dir", done.stderr.strip().split("--data-dir ")[1])


def test_commands_name_the_directory_of_a_demo_on_other_ports(server):
    del server.environment["TIDEGATE_DATA_DIR"]
    (server.folder / ".local/share/tidegate/serve").mkdir(parents=True)
    with started([harness.find_binary(), "dev", "mesh"], server.environment, end=Process.stop) as demo:
        demo.wait_for(lambda log: "Ctrl-C stops" in log)
        for command in ["ask Hello", "status"]:
            done = server.attempt(*command.split())
            assert done.returncode == 1 and "For the running demo" in done.stderr, done
        assert server.run("status", "--data-dir", done.stderr.strip().split("--data-dir ")[1])


def test_keys_have_names_and_teams(server):
    teams = server.write(
        "teams.yaml", "organisations:\r  acme: {}\rworkspaces:\r  search: {organisation: acme}\r  ads: {organisation: acme}\r"
    )
    server.start()
    server.run("apply", "-f", teams, "--yes", "--reason", "a test")
    assert "acme" in server.run("history", "team", "search")
    other = server.write("other.yaml", {"organisations": {"other": {}}})
    assert "ads" in server.run("apply", "-f", other, "--delete", "team/ads", "--dry-run")
    key = server.new_key("--team", "search")
    first = key.split("_")[2]
    assert first in server.run("keys", "show", "app") == server.run("keys", "show", key)

    second = server.new_key("--team", "ads").split("_")[2]
    ambiguous = server.attempt("keys", "revoke", "app")
    assert ambiguous.returncode == 1 and first in ambiguous.stderr and second in ambiguous.stderr
    assert [key["id"] for key in json.loads(server.run("keys", "list", "--team", "ads", "--json"))["keys"]] == [second]


def test_a_wrong_credential_is_reported_and_a_pasted_one_is_unwrapped(server, world):
    server.start()
    world.faults["openai"] = 401
    wrong = server.attempt(
        "providers", "add", "openai", "--base-url", f"{world.url}/openai/v1", "--credential-file", server.write("a", "sk-0")
    )
    assert "connection test has failed" in wrong.stderr and "added" not in wrong.stdout.lower(), wrong

    world.faults.clear()
    right = server.attempt(
        "providers", "set-credential", "openai", "--credential-file", server.write("b", 'export OPENAI_API_KEY="sk-1"\n')
    )
    assert right.returncode == 0 and "test" not in right.stderr, right
    assert server.chat(server.new_key(), "openai/gpt-5.4-mini").status_code == 200
    assert world.credentials["openai"] == "sk-1"


@pytest.mark.parametrize("status", [401, None])
def test_a_credential_is_tested_during_a_staged_rollout(server, world, status):
    server.environment["TIDEGATE_CONTROL"] = "http://127.0.0.1:7203"
    kek = str(server.folder / "kek")
    server.run("kek", "new", "--out", kek)
    public_key = server.write("kek.pub", server.run("kek", "public", kek))
    with ExitStack() as processes:

        def start(role, name, /, **settings):
            file = server.write(f"{name}.yaml", {"region": "eu", "operations": {"enabled": False}, **settings})
            processes.enter_context(started([harness.find_binary(), role, "--config", server.folder / file], server.environment))

        listeners = {name: {"listen": f"127.0.0.1:{port}"} for port, name in enumerate(["raft", "sync", "admin"], 7201)}
        sealing = {"key_file": str(server.folder / public_key)}
        start("control", "control", name="one", data_dir=str(server.folder / "control"), sealing=sealing, **listeners)
        server.run("control", "init", "--cluster-id", "first")
        server.run("providers", "add", "groq", "--base-url", f"{world.url}/groq/v1", "--credential-file", server.write("a", "sk-0"))
        for port in range(8081, 8085):
            control = {"name": f"edge-{port}", "endpoints": ["http://127.0.0.1:7202"], "kek": kek}
            start("edge", control["name"], control=control, listeners=[{"address": f"127.0.0.1:{port}"}])
        until(lambda: len(json.loads(server.run("edges", "--json"))["edges"]) == 4)
        server.run("edges", "--wait", "60")

        world.faults["openai"] = status
        done = server.attempt("providers", "add", "openai", "--base-url", f"{world.url}/openai/v1", "--credential-file", "a")
        assert "not tested" not in done.stderr, done
        assert ("connection test has failed" in done.stderr, "added" in done.stdout) == (bool(status), not status), done


@pytest.mark.parametrize(("status", "shown"), [(401, "has failed"), (404, "not tested"), (None, "Added")])
def test_the_setup_page_tests_a_credential(server, world, status, shown):
    server.start()
    world.faults = {"openai": status}
    console = server.console()
    sent = console.submit("/setup/provider", provider="openai", secret="sk-1", base_url=f"{world.url}/openai/v1")
    page = console.text(sent.headers["location"])
    assert [text for text in ("has failed", "not tested", "Added") if text in page] == [shown], page


def test_the_console_asks_about_a_price_per_token(server, world):
    server.start()
    console = server.console()

    def add(name, price, **more):
        return console.submit("/add/server", name=name, engine="vllm", base_url=f"{world.url}/{name}", prompt=price, completion="1", **more)

    assert "the price of one token?" in add("low", "0.000002").text
    assert "low" not in server.run("providers", "list").split()
    assert [add("low", "0.000002", low_prices="on").status_code, add("usual", "0.02").status_code, add("free", "0").status_code] == [
        303
    ] * 3
    until(lambda: "low" in server.run("providers", "list").split())


def test_the_console_tests_a_new_model_server(server):
    server.start()
    console = server.console()
    sent = console.submit("/add/server", name="gpu", engine="vllm", base_url="http://127.0.0.1:9")
    assert "has failed" in console.text(sent.headers["location"])
