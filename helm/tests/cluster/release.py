"""A release of the chart, as an operator and a client use it."""

from __future__ import annotations

import json
import subprocess
from functools import cached_property

import yaml

from kube import TIMEOUT, Manifest, Namespace, wait_for
from load import Client
from pasted import example, paste

WAIT = ("--wait", f"--timeout={TIMEOUT}s")


class Release:
    """The release `tidegate` in a namespace."""

    def __init__(self, namespace: Namespace, values: Manifest) -> None:
        self.namespace = namespace
        self.write_values(values)

    def write_values(self, values: Manifest) -> None:
        (self.namespace.folder / "values.yaml").write_text(yaml.safe_dump(values))

    def helm(self, command: str, *options: str) -> subprocess.CompletedProcess[str]:
        """Runs a command that takes the chart and its values."""
        return self.namespace.attempt("helm", command, "tidegate", "helm/tidegate", "--values=values.yaml", *options)

    def install(self, *options: str) -> str:
        """Installs or upgrades, and returns what Helm prints."""
        done = self.helm("upgrade", "--install", *options)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def test(self) -> str:
        return self.namespace.run("helm", "test", "tidegate", "--logs", f"--timeout={TIMEOUT}s")

    def settle(self) -> None:
        """Waits until every rollout has finished and the old pods are gone, which Helm does not wait for."""
        self.namespace.kubectl("rollout", "status", "deployments,statefulsets", f"--timeout={TIMEOUT}s")
        wait_for(
            "no pod terminates", lambda: all("deletionTimestamp" not in pod["metadata"] for pod in self.namespace.get("pods")["items"])
        )

    def containers(self, component: str) -> dict[str, tuple[str, int]]:
        """The UID and the restart count of each pod, by its name."""
        pods = self.namespace.pods(component)
        return {pod["metadata"]["name"]: (pod["metadata"]["uid"], pod["status"]["containerStatuses"][0]["restartCount"]) for pod in pods}

    def client(self, key: str | None = None, *, tls: bool = False) -> Client:
        """A client of the edges; without a key it uses that of the demo."""
        ca = self.namespace.secret("tidegate-edge-identity")["ca.crt"] if tls else None
        address = self.namespace.expose("tidegate-edge", "https" if tls else "http")
        return Client(address, key or self.namespace.secret("tidegate-key-demo")["key"], ca)

    @cached_property
    def admin_options(self) -> tuple[str, ...]:
        """The options with which the CLI reaches a ready control node."""
        paste(self.namespace, example("operate/kubernetes.md", "Run admin commands"))
        host, port = self.namespace.expose("tidegate-control", "admin")
        return f"--control=https://{host}:{port}", "--identity=admin"

    def admin(self, *arguments: str) -> str:
        return self.namespace.run("tidegate", *arguments, *self.admin_options, "--timeout=120")

    def members(self) -> list[Manifest]:
        return json.loads(self.admin("control", "status", "--json"))["cluster"]["members"]

    def wait_for_voters(self, count: int) -> None:
        wait_for(f"the cluster consists of {count} voters", lambda: [member["voter"] for member in self.members()] == [True] * count)
