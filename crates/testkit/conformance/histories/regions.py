"""A control node and two regions, each with a Redis. `eu` has two edges."""

import json
import os
import signal
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPException
from pathlib import Path
from typing import Any

from edge import find_binary
from processes import Process, free_port
from server import ViolationError, wait_until
from vendor import Object

EDGES = ("eu-1", "eu-2", "us-1")


class Regions:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.addresses: dict[str, str] = {}
        self.processes: dict[str, Process] = {}
        self.environment = {"PATH": os.environ["PATH"], "TIDEGATE_CONTROL": f"http://{self.address('admin')}", "HOME": str(folder)}

    def address(self, name: str) -> str:
        if name not in self.addresses:
            self.addresses[name] = f"127.0.0.1:{free_port()}"
        return self.addresses[name]

    def open(self, config: Object) -> None:
        listeners = {name: {"listen": self.address(name)} for name in ("raft", "sync", "admin")}
        self.start_node("control", "control", {"name": "control", "region": "eu", "data_dir": "control", **listeners})
        self.await_response("control", "admin", "/admin/v1/status")
        self.command("control", "init", "--cluster-id", "company")
        for region in ("eu", "us"):
            port = self.address(f"redis-{region}").partition(":")[2]
            self.start(f"redis-{region}", "redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "")
        for name in EDGES:
            settings = {
                "region": name[:2],
                "listeners": [{"address": self.address(name)}],
                "runtime": {"workers": 1},
                "control": {"name": name, "state_dir": f"{name}-state", "endpoints": [f"http://{self.address('sync')}"]},
                "ledger": {"directory": name},
                "quota": {"redis": {"address": self.address(f"redis-{name[:2]}")}},
            }
            self.start_node("edge", name, settings)
        self.apply(config)
        for name in EDGES:
            self.await_response(name, f"{name} operations", "/readyz")

    def start_node(self, role: str, name: str, settings: Object) -> None:
        (self.folder / f"{name}.yaml").write_text(json.dumps(settings | {"operations": {"address": self.address(f"{name} operations")}}))
        self.start(name, str(find_binary()), role, "--config", f"{name}.yaml")

    def start(self, name: str, *command: str) -> None:
        self.processes[name] = Process(command, self.environment, self.folder / f"{name}.log", self.folder)

    def await_response(self, process: str, listener: str, path: str) -> None:
        self.processes[process].wait_until(lambda: self.get(listener, path), HTTPException)

    def restart_edge(self, name: str) -> None:
        self.processes[name].stop()
        self.start(name, str(find_binary()), "edge", "--config", f"{name}.yaml")
        self.await_response(name, f"{name} operations", "/readyz")

    def restart_control(self) -> None:
        self.processes["control"].stop()
        self.start("control", str(find_binary()), "control", "--config", "control.yaml")
        self.await_response("control", "admin", "/admin/v1/usage")

    def close(self) -> None:
        for process in self.processes.values():
            process.kill()

    @contextmanager
    def without(self, name: str) -> Iterator[None]:
        self.processes[name].child.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.processes[name].child.send_signal(signal.SIGCONT)

    def command(self, *words: str) -> str:
        done = subprocess.run([find_binary(), *words], cwd=self.folder, env=self.environment, capture_output=True, text=True)
        if done.returncode:
            raise ViolationError("command", f"{words[0]}: {done.stderr}")
        return done.stdout

    def change(self, *words: str) -> str:
        """Returns once every edge has the change."""
        output = self.command(*words)
        revision = self.json("admin", "/admin/v1/status")["revision"]
        wait_until("configuration", lambda: [name for name in EDGES if self.metric(name, "tidegate_state_revision") < revision], 90)
        return output

    def apply(self, config: Object) -> None:
        (self.folder / "company.yaml").write_text(json.dumps(config))
        self.change("apply", "-f", "company.yaml", "--yes", "--immediate", "--prune", "--reason", "a history")

    def get(self, name: str, path: str, key: str | None = None) -> str:
        if name == "admin":
            key = (self.folder / "control/secrets/admin-token").read_text().strip()
        request = urllib.request.Request(f"http://{self.address(name)}{path}", headers={"authorization": f"Bearer {key}"} if key else {})
        with urllib.request.urlopen(request, timeout=30) as response:
            return str(response.read().decode())

    def json(self, name: str, path: str, key: str | None = None) -> Any:
        return json.loads(self.get(name, path, key))

    def metric(self, process: str, name: str) -> float:
        lines = self.get(f"{process} operations", "/metrics").splitlines()
        return max((float(line.rpartition(" ")[2]) for line in lines if line.startswith(name)), default=0)
