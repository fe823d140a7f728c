"""What a server keeps: scheduled backups, an empty start, and a stop."""

import json
import shutil

import pytest

from conftest import until


def problems(world):
    return [(event["type"], event["data"]["problem"]) for event in world.events]


def test_backups_are_private_limited_in_number_and_restore(server):
    server.write("kept/by-hand.backup", "not scheduled")
    file = server.write("server.yaml", server.resources("alpha") | {"backups": {"directory": "kept", "every": "1s", "keep": 2}})
    server.start("--config", file)
    key = server.new_key()
    seen = set()

    def scheduled():
        found = sorted((server.folder / "kept").glob("scheduled-*.backup"))
        seen.update(found)
        return found

    wanted = len(scheduled()) + 4
    until(lambda: scheduled() and len(seen) >= wanted)
    assert server.metrics("tidegate_backup_age_seconds")[0][1] < 30
    server.stop()
    assert len(scheduled()) in (2, 3), "a stop may come between a backup and the deletion of the oldest"
    assert {path.stat().st_mode & 0o777 for path in scheduled()} == {0o600}
    assert (server.folder / "kept/by-hand.backup").exists()

    server.environment["TIDEGATE_DATA_DIR"] = str(server.folder / "restored")
    server.start("--config", file, "--restore", str(scheduled()[-1]), "--sealing-key", "data/secrets/sealing-key")
    assert server.chat(key, "acme/alpha").status_code == 200
    assert server.status()[0] == 0
    assert "A backup was restored" in server.console().text("/statement")
    assert "A backup was restored" not in server.console().text("/statement?month=2020-01")

    server.environment["TIDEGATE_DATA_DIR"] = str(server.folder / "without-key")
    server.stop()
    server.start("--config", file, "--restore", str(scheduled()[-1]), "--without-credentials")
    assert server.chat(server.new_key(), "acme/alpha").status_code == 200, "the file has the secret"


def test_a_backup_that_fails_is_reported_until_one_succeeds(server, world):
    settings = {"backups": {"directory": "disk/kept", "every": "1s"}}
    server.write("disk", "a file is in the way")
    server.start("--config", server.write("server.yaml", server.with_webhook(server.resources("alpha")) | settings))
    until(lambda: world.events)
    code, text = server.status()
    assert code == 1
    assert "The scheduled backup has failed" in text
    assert "The scheduled backup has failed" in server.console().text("/")
    (server.folder / "disk").unlink()
    until(lambda: len(world.events) > 1)
    assert problems(world) == [("server.problem", "backup"), ("server.recovered", "backup")]


# A problem from before a restart is resolved after a minute at the earliest.
@pytest.mark.timeout(150)
@pytest.mark.parametrize("lost", ["data", "data/control"])
def test_a_lost_volume_is_reported_and_displaces_no_backup(server, world, lost):
    settings = {"backups": {"directory": "kept", "every": "1s", "keep": 1}}
    file = server.write("server.yaml", server.with_webhook(server.resources("alpha")) | settings)
    server.start("--config", file)
    until(lambda: list((server.folder / "kept").glob("scheduled-*.backup")))
    server.stop()
    before = set((server.folder / "kept").iterdir())
    shutil.rmtree(server.folder / lost)
    (server.folder / lost).mkdir()

    for _ in range(2):
        server.start("--config", file)
        until(lambda: world.events)
        code, text = server.status()
        assert code == 1
        assert all("started EMPTY" in shown for shown in (text, server.log(), server.console().text("/")))
    assert set((server.folder / "kept").iterdir()) == before
    (server.folder / "data/started-empty").unlink()
    until(lambda: problems(world)[-1] == ("server.recovered", "empty_start"))
    assert problems(world) == [("server.problem", "empty_start"), ("server.recovered", "empty_start")], "once, also after a restart"
    assert server.status()[0] == 0


def test_a_server_without_any_trace_notices_the_keys_of_its_clients(server):
    file = server.write("server.yaml", server.resources("alpha"))
    server.start("--config", file)
    key = server.new_key()
    server.stop()
    shutil.rmtree(server.folder / "data")
    for _ in range(2):
        server.start("--config", file)
        assert server.status()[0] == 0
        assert server.chat(key, "acme/alpha").status_code == 401
        until(lambda: "Clients send API keys, and this server has none" in server.status()[1])
    server.new_key()
    until(lambda: server.status()[0] == 0)


def test_a_stop_keeps_the_last_results_of_an_experiment(server):
    split = {"model": "acme/alpha", "candidate": "acme/beta", "workspaces": ["*"], "share": 0.5}
    file = server.write("server.yaml", server.resources("alpha", "beta") | {"experiments": {"try": split}})
    server.start("--config", file)
    key = server.new_key()
    until(lambda: "x-tidegate-experiment" in server.chat(key, "acme/alpha").headers)
    for _ in range(9):
        server.chat(key, "acme/alpha")
    server.start("--config", file)
    [report] = json.loads(server.run("experiments", "--json"))["experiments"]
    assert report["baseline"]["requests"] + report["candidate"]["requests"] == 10
    server.start("--config", file)
    assert "x-tidegate-experiment" in server.chat(key, "acme/alpha").headers, "from the first request on"
