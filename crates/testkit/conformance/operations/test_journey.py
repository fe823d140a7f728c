"""The guides in sequence, from their own blocks: company setup, Compose, systemd, and the backup that moves to a mesh.

The commands that need a cluster are in helm/tests/cluster/test_move.py. Here, one control node and one edge get that backup.
"""

import ctypes
import json
import os
import re
import signal
import ssl
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote

import httpx
import pytest
from supervisors import BINARY, STATE

import edge as harness
from conftest import Console, until

HOST = "llm.example.org"
MODEL = "openai/gpt-5.4-mini"
CLONE_NEWNS = 0x20000


def blocks(page, heading=""):
    text = (harness.ROOT / "docs" / page).read_text()
    return re.findall(r"(?s)\n```sh\n(.*?\n)```", text.split(f"\n## {heading}\n")[1].split("\n## ")[0] if heading else text)


def become_a_new_machine(folder):
    """From now on, what this thread and its children write to the system's directories is in memory, and nobody else sees it."""
    assert ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0
    script = """mount --make-rprivate / && mount -t tmpfs tmpfs "$1" && for path in /etc /var/lib /usr/local/bin /home; do
        mkdir -p "$1$path/upper" "$1$path/work" && mount -t overlay -o "lowerdir=$path,upperdir=$1$path/upper,workdir=$1$path/work" overlay "$path"
    done"""
    folder.mkdir()
    subprocess.run(["sh", "-ec", script, "-", folder], check=True)
    Path("/etc/hosts").write_text(f"127.0.0.1 localhost {HOST}\n")
    Path(BINARY).touch()
    subprocess.run(["mount", "--bind", harness.find_binary(), BINARY], check=True)
    supervisors = f"{sys.executable} {Path(__file__).with_name('supervisors.py')}"
    # sudo keeps few variables.
    for name, command in {"sudo": 'env -i PATH="$PATH" HOME=/root', "docker": supervisors, "systemctl": f"{supervisors} systemctl"}.items():
        Path("/usr/local/bin", name).write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        Path("/usr/local/bin", name).chmod(0o755)


class Terminal:
    """One shell for all blocks, which stops at the first error."""

    def __init__(self, folder, world):
        self.replacements = {
            "https://login.example.org": f"{world.url}/login",
            "https://hooks.slack.com": world.url,
            "providers add openai": f"providers add openai --base-url {world.url}/openai/v1",
        }
        environment = {"PATH": f"/usr/local/bin:{os.environ['PATH']}:/usr/sbin", "HOME": str(folder), "REPOSITORY": str(harness.ROOT)}
        environment |= {"USER": "root", "OPENAI_API_KEY": "of-the-company", "TIDEGATE_TIMEOUT": "60"}
        environment |= dict.fromkeys(["SSL_CERT_FILE", "CURL_CA_BUNDLE"], str(folder / "chain.pem"))
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}
        self.folder = folder
        self.shell = subprocess.Popen(["bash", "-euo", "pipefail"], cwd=folder, env=environment, start_new_session=True, **pipes)

    def paste(self, *commands):
        text = "\n".join(commands)
        for old, new in self.replacements.items():
            text = text.replace(old, new)
        self.shell.stdin.write(f"{{\n{text}\n}} < /dev/null\nprintf '\\nEND\\n'\n")
        printed = ""
        while (line := self.shell.stdout.readline()) != "END\n":
            assert line, f"failed:\n{text}\n{printed}"
            printed += line
        return printed


def stop_service():
    pid = int((STATE / "pid").read_text())
    os.kill(pid, signal.SIGTERM)
    until(lambda: not Path(f"/proc/{pid}/fd/0").exists())


def journey(folder, world, terminals):
    become_a_new_machine(folder / "machine")
    subject = ["-subj", f"/CN={HOST}", "-addext", f"subjectAltName=DNS:{HOST}", "-addext", "basicConstraints=critical,CA:FALSE"]
    certificate = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out chain.pem"
    subprocess.run([*certificate.split(), *subject], cwd=folder, check=True, capture_output=True)
    (folder / "oidc-secret").write_text("of-the-console")
    (folder / "slack-path").write_text("T0/B0/of-the-webhook")
    trust = ssl.create_default_context(cafile=folder / "chain.pem")
    terminals.append(terminal := Terminal(folder, world))

    def sign_in(name, group, url=f"https://{HOST}:7204"):
        return until(lambda: Console(url, trust).sign_in(name, group))

    def check(api, console=f"https://{HOST}:7204"):
        """The service's key and Ann's work with the stored credential, and each group has its role."""
        for key in (service_key, anns_key):
            body = {"model": MODEL, "messages": [{"role": "user", "content": "Hello"}]}
            headers = {"authorization": f"Bearer {key}"}
            until(
                lambda body=body, headers=headers: (
                    httpx.post(f"{api}/v1/chat/completions", json=body, headers=headers, verify=trust).is_success
                )
            )
        assert world.credentials["openai"] == "of-the-company"
        assert "ann@example.org" in until(
            lambda: (text := sign_in("fay", "controlling", console).text("/statement?by=person")) and "ann@" in text and text
        )
        for path in ("/statement?by=key", "/usage?by=key"):
            assert ["laptop" in sign_in(name, "engineering", console).text(path) for name in ("ann", "bob")] == [True, False]
        assert [sign_in(name, "engineering", console).client.get("/usage?key=laptop").status_code for name in ("ann", "bob")] == [200, 403]
        assert "Grant more" in sign_in("lea", "engineering-leads", console).text(f"/people/{anns_page}")
        assert sign_in("pat", "platform", console).client.get("/add/provider").status_code == 200
        assert sign_in("ann", "engineering", console).client.get("/add/provider").status_code == 403

    terminal.paste(*blocks("start/company-setup.md"))
    service_key = terminal.paste("echo $TIDEGATE_KEY").strip()
    fields = {"vendor": "groq", "secret": "of-the-platform", "base_url": f"{world.url}/groq/v1"}
    added = sign_in("pat", "platform").submit("/add/provider", **fields)
    assert added.status_code == 303, added.text
    created = sign_in("ann", "engineering").submit("/keys", name="laptop", team="workspace:engineering")
    anns_key = re.search(r"tg_live_\w{40,}", created.text)[0]
    anns_page = quote(f"{world.url}/login#ann", safe="")
    check(f"https://{HOST}:8443")
    terminal.paste("kill $! && wait")

    with_compose, with_systemd = blocks("operate/docker-systemd.md", "Continue from the setup guide")
    assert "search-service" in terminal.paste(with_compose)
    published = json.loads((STATE / "ports").read_text())
    check(f"https://{HOST}:{published['8443']}", f"https://{HOST}:{published['7204']}")
    stop_service()

    assert "search-service" in terminal.paste(f"cd {folder}", with_systemd)
    check(f"https://{HOST}:8443")
    assert "groq" in terminal.paste("sudo tidegate providers list", "sudo tidegate status")

    terminal.paste("mkdir move && cd move", blocks("operate/docker-systemd.md", "Back up")[1])
    stop_service()
    terminal.paste(blocks("operate/move-to-kubernetes.md", "Copy the secrets")[0].splitlines()[0])
    oidc = {"issuer": f"{world.url}/login", "client_id": "tidegate"}
    control = {
        "name": "control-0",
        "data_dir": "control",
        "sealing": {"key_file": "kek.pub"},
        "operations": {"address": "127.0.0.1:9091"},
        "console": {"listen": "127.0.0.1:7204", "url": "http://127.0.0.1:7204", "session_key": "file:secrets/storage-secret", "oidc": oidc},
        **{name: {"listen": f"127.0.0.1:{7201 + at}"} for at, name in enumerate(["raft", "sync", "admin"])},
    }
    edge = {
        "control": {"endpoints": ["http://127.0.0.1:7202"], "kek": "secrets/sealing-key", "state_dir": "state"},
        "storage": {"secret": "file:secrets/storage-secret"},
    }
    for name, content in {"control": control, "edge": edge}.items():
        (folder / f"move/{name}.yaml").write_text(json.dumps(content))
        terminal.paste(f"tidegate {name} --config {name}.yaml > {name}.log 2>&1 &")
    terminal.paste("tidegate control restore server.backup --cluster-id tidegate --control http://127.0.0.1:7203")
    check("http://127.0.0.1:8080", "http://127.0.0.1:7204")


@pytest.mark.timeout(300)
@pytest.mark.skipif(not os.environ.get("TIDEGATE_JOURNEY"), reason="the journey through the guides needs root and Docker Compose")
def test_the_guides_run_in_sequence(tmp_path, world):
    terminals = []
    pool = ThreadPoolExecutor(1)
    try:
        pool.submit(journey, tmp_path, world, terminals).result()
    finally:
        for terminal in terminals:
            with suppress(ProcessLookupError):
                os.killpg(terminal.shell.pid, signal.SIGKILL)
        print(*(log.read_text()[-2000:] for log in [*tmp_path.glob("*.log"), *tmp_path.glob("move/*.log")]))
