"""Stand-ins for `docker compose` and `systemctl`, as far as the manual uses them. They need root, in a mount namespace of the test's.

Docker Compose itself reads the Compose files. The server gets the user, variables, working directory and volumes that they, or the unit, give it.
"""

import json
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

BINARY = "/usr/local/bin/tidegate"
STATE = Path("/var/lib/supervisors")
IMAGE_USER = "65532"


def as_user(user: str, environment: dict[str, str], command: list[str]) -> list[str]:
    variables = [f"{name}={value}" for name, value in environment.items()]
    return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", "env", "-i", "-C", "/", *variables, *command]


def start(command: list[str]) -> subprocess.Popen[bytes]:
    with (STATE / "log").open("ab") as log:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    (STATE / "pid").write_text(str(process.pid))
    return process


def compose(*words: str) -> None:
    service: dict[str, Any] = json.loads(subprocess.check_output(["docker-compose", "config", "--format", "json"]))["services"]["tidegate"]
    environment = {"HOME": "/home/tidegate", **service["environment"]}

    def in_container(command: list[str]) -> list[str]:
        return as_user(IMAGE_USER, environment, [BINARY if word == "/tidegate" else word for word in command])

    if words == ("up", "--detach", "--wait"):
        mounts = []
        for volume in sorted(service["volumes"], key=lambda volume: volume["target"]):
            source = Path(volume["source"])
            if volume["type"] == "volume":
                (source := STATE / source).mkdir()
                shutil.chown(source, int(IMAGE_USER))
            mode = "ro" if volume.get("read_only") else "rw"
            mounts.append(f"mkdir -p {volume['target']} && mount --bind -o {mode} {source} {volume['target']}")
        (STATE / "ports").write_text(json.dumps({port["published"]: port["target"] for port in service["ports"] if "host_ip" not in port}))
        script = " && ".join([*mounts, 'exec "$@"'])
        server = start(["unshare", "--mount", "sh", "-c", script, "-", *in_container(["/tidegate", *service["command"]])])
        check = ["nsenter", "--mount", f"--target={server.pid}", *in_container(service["healthcheck"]["test"][1:])]
        while subprocess.run(check, capture_output=True).returncode:
            if server.poll() is not None:
                sys.exit((STATE / "log").read_text())
            time.sleep(0.2)
    elif words[:2] == ("exec", "tidegate"):
        os.execvp("nsenter", ["nsenter", "--mount", f"--target={(STATE / 'pid').read_text()}", *in_container(list(words[2:]))])
    else:
        sys.exit(f"unknown: docker compose {words}")


def docker_volume(*words: str) -> None:
    """`compose` makes the directory of each volume."""
    if words != ("create", "tidegate_backups"):
        sys.exit(f"unknown: docker volume {words}")


def systemctl(*words: str) -> None:
    if words != ("enable", "--now", "tidegate"):
        sys.exit(f"unknown: systemctl {words}")

    def assignments(path: str) -> dict[str, str]:
        return dict(line.split("=", 1) for line in Path(path).read_text().splitlines() if "=" in line and not line.startswith("#"))

    unit = assignments("/etc/systemd/system/tidegate.service")
    environment = dict([unit["Environment"].split("=", 1)]) | assignments(unit["EnvironmentFile"].removeprefix("-"))
    start(as_user(unit["User"], environment, unit["ExecStart"].split()))


if __name__ == "__main__":
    STATE.mkdir(exist_ok=True)
    {"compose": compose, "volume": docker_volume, "systemctl": systemctl}[sys.argv[1]](*sys.argv[2:])
