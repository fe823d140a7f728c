"""A restore or an import undoes no revocation and loses no payment, while an edge or the old data directory knows better."""

import hashlib
import json
import shutil
import subprocess

import httpx
import pytest
from test_recovery import address, mesh, status_of  # noqa: F401

from conftest import until

COMPANY = {"organisations": {"shop": {}}}


class Decisions:
    """Makes a backup, and then revokes, rotates, disables, enables and pays. `run` takes the words of a command."""

    def __init__(self, run):
        self.run = run
        keys = {name: json.loads(run(f"keys create --name={name} --json")) for name in ("revoked", "rotated", "disabled", "enabled")}
        run(f"keys disable {keys['enabled']['id']}")
        run("credits add shop 1 --id=first")
        run("control backup --output=elsewhere/night.backup")
        for name, verb in (("revoked", "revoke"), ("disabled", "disable"), ("enabled", "enable")):
            run(f"keys {verb} {keys[name]['id']}")
        self.new_secret = json.loads(run(f"keys rotate {keys['rotated']['id']} --overlap-hours=0 --json"))["key"]
        run("credits add shop 10 --id=second")
        run("credits add shop 100 --id=third")
        self.rejected = [keys[name]["key"] for name in ("revoked", "rotated", "disabled")]
        self.accepted = [self.new_secret, keys["enabled"]["key"]]

    def purchased(self):
        return float(json.loads(self.run("credits add shop 1 --id=first --json"))["purchased_usd"])

    def check(self):
        assert [status_of(key) for key in self.rejected] == [401] * 3
        assert [status_of(key) for key in self.accepted] == [200] * 2
        assert self.purchased() == 111
        self.run("credits add shop 100 --id=third")
        assert self.purchased() == 111, "a payment that is sent again counts once"


@pytest.fixture
def lost(server):
    """A server that was killed after its decisions."""
    (server.folder / "elsewhere").mkdir()
    server.start("--config", server.write("server.yaml", server.resources("alpha") | COMPANY))
    decisions = Decisions(lambda words: server.run(*words.split()))
    shutil.copy(server.folder / "data/secrets/sealing-key", server.folder / "elsewhere")
    server.process.kill()
    server.environment["TIDEGATE_DATA_DIR"] = str(server.folder / "restored")
    return decisions


def restore(server):
    server.start("--restore=elsewhere/night.backup", "--sealing-key=elsewhere/sealing-key")


def test_a_server_recovers_decisions_from_its_old_data_directory(server, lost):
    restore(server)
    lost.check()
    assert "may work again" not in server.log()


def test_a_second_restore_of_one_backup_keeps_the_decisions_since_the_first(server, lost):
    restore(server)
    server.run("keys", "revoke", lost.new_secret.split("_")[2])
    server.environment["TIDEGATE_DATA_DIR"] = str(server.folder / "restored-again")
    restore(server)
    assert status_of(lost.new_secret) == 401
    assert status_of(lost.accepted[1]) == 200


def test_a_revocation_on_a_full_disk_survives_a_restore_onto_another(server):
    disk = server.folder / "data"
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m,mode=700", "none", disk], check=True)
    try:
        server.start("--config", server.write("server.yaml", server.resources("alpha")))
        before_restart, after_restart, kept = (server.new_key() for _ in range(3))
        server.run("control", "backup", "--output=night.backup")
        for key in (before_restart, after_restart):
            with (disk / "filler").open("ab", buffering=0) as filler, pytest.raises(OSError, match="No space"):
                fill(filler)
            if key == after_restart:
                server.start()
            server.run("keys", "revoke", key.split("_")[2])
        server.environment["TIDEGATE_DATA_DIR"] = str(server.folder / "restored")
        server.start("--restore=night.backup", "--sealing-key=data/secrets/sealing-key")
        assert [status_of(key) for key in (before_restart, after_restart, kept)] == [401, 401, 200]
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)


def fill(file):
    for _ in range(500):
        file.write(bytes(1 << 20))


def test_a_server_says_what_may_have_come_back_and_takes_the_file_later(server, lost):
    (server.folder / "data").rename(server.folder / "moved")
    restore(server)
    assert "revoked API keys and replaced secrets may work again" in server.log()
    assert status_of(lost.rejected[0]) == 200

    server.stop()
    shutil.copy(server.folder / "moved/control/final-records", server.folder / "restored/control")
    server.start()
    until(lambda: lost.purchased() == 111 and status_of(lost.rejected[0]) == 401)
    lost.check()


@pytest.mark.parametrize("survivor", ["edge", "restarted edge", "control node"])
def test_a_mesh_recovers_decisions_from_what_is_left_of_it(mesh, server, survivor):  # noqa: F811
    (server.folder / "elsewhere").mkdir()
    mesh.run("eu", f"apply --yes -f {server.write('mesh.yaml', COMPANY)}")
    if survivor != "control node":
        mesh.start_edge()
    decisions = Decisions(lambda words: mesh.run("eu", words))
    last = mesh.run("eu", "keys create --name=newer-than-the-backup")
    if survivor == "control node":
        until(lambda: b"shop/third" in (server.folder / "us/final-records").read_bytes())
    else:
        until(lambda: status_of(last) == 200)
    if survivor == "restarted edge":
        mesh.processes["edge"].stop()
    mesh.kill("eu", "us", "ap")
    (server.folder / "us").rename(server.folder / "far-away")
    for region in ("eu", "ap"):
        shutil.rmtree(server.folder / region)

    mesh.start("eu", "second", peers=[address("eu", "raft")])
    assert "If none is left, repeat those" in mesh.run("eu", "control restore elsewhere/night.backup --cluster-id=second")
    if survivor == "control node":
        (server.folder / "far-away").rename(server.folder / "us")
        mesh.start("us")
        mesh.wait_for("eu", "wait for `tidegate control rejoin`")
        mesh.run("eu", "control rejoin --yes")
        until(lambda: decisions.purchased() == 111)
    if survivor != "edge":
        mesh.start_edge()

    def has_switched():
        assert status_of(decisions.rejected[0]) != 200, "not even for a moment"
        return status_of(last) == 401 and status_of(decisions.new_secret) == 200

    until(has_switched)
    decisions.check()


def test_an_import_does_not_bring_back_a_revoked_key(server):
    server.start("--config", server.write("server.yaml", server.resources("alpha")))
    token = (server.folder / "data/secrets/admin-token").read_text().strip()

    def import_key():
        body = {"name": "old", "digest": f"sha256:{hashlib.sha256(b'sk-old').hexdigest()}", "reason": "a test"}
        return httpx.post("http://127.0.0.1:7203/admin/v1/keys", json=body, headers={"authorization": f"Bearer {token}"})

    key = import_key().json()
    assert status_of("sk-old") == 200
    server.run("keys", "revoke", key["id"])
    again = import_key()
    assert (again.status_code, "was revoked" in again.text) == (409, True)
    assert status_of("sk-old") == 401
