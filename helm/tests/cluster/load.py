"""Clients and an operator that use a release while a scenario changes it. They neither check a connection before they reuse it nor retry."""

from __future__ import annotations

import http.client
import json
import re
import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from kube import Namespace, wait_for

# One request or command. It returns what went wrong, or nothing.
Action = Callable[[], str | None]


class Client(http.client.HTTPConnection):
    """One connection to the edges, which is kept until a response says `Connection: close`. It uses TLS when it has a CA."""

    def __init__(self, address: tuple[str, int], key: str, ca: str | None) -> None:
        super().__init__(*address, timeout=60)
        self.key, self.ca = key, ca
        self.server_name = "tidegate-edge"

    def connect(self) -> None:
        self.sock = socket.create_connection((self.host, self.port), self.timeout)
        if self.ca:
            self.sock = ssl.create_default_context(cadata=self.ca).wrap_socket(self.sock, server_hostname=self.server_name)

    def chat(self, model: str = "tidal/harbor", *, stream: bool = False) -> str | None:
        """Sends a request, and returns what went wrong."""
        body = {"model": model, "stream": stream, "max_tokens": 40, "messages": [{"role": "user", "content": "Hello"}]}
        try:
            self.request("POST", "/v1/chat/completions", json.dumps(body), {"authorization": f"Bearer {self.key}"})
            response = self.getresponse()
            text = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            self.close()
            return repr(error)
        complete = "[DONE]" in text if stream else '"choices"' in text
        return None if response.status == 200 and complete and '"error"' not in text else f"{response.status} {text[-300:]}"

    def wait_until_served(self, model: str = "tidal/harbor") -> None:
        wait_for(f"{model} is served", lambda: self.chat(model) is None)


def create_keys(namespace: Namespace, options: tuple[str, ...]) -> Action:
    """A write through the CLI, without its retries. A refusal during a change of leader is no failure: by default the CLI retries it."""

    def create() -> str | None:
        done = namespace.attempt("tidegate", "keys", "create", "--name=load", "--timeout=0", *options)
        return None if done.returncode == 0 or re.search("no leader|no control node leads", done.stderr) else done.stderr

    return create


@dataclass
class Tally:
    """What became of one action."""

    count: int = 0
    failures: list[str] = field(default_factory=list)


@contextmanager
def without_failures(actions: dict[str, Action]) -> Iterator[None]:
    """Repeats each action in a thread of its own, from its first success until the block has ended. None may fail."""
    wait_for("every action succeeds", lambda: not any(action() for action in actions.values()))
    tallies = {name: Tally() for name in actions}
    stop = threading.Event()

    def repeat(action: Action, tally: Tally) -> None:
        stopping = False
        # One more after the stop, which sees the final state.
        while not stopping:
            stopping = stop.wait(PAUSE)
            tally.count += 1
            if failure := action():
                tally.failures.append(failure)

    threads = [threading.Thread(target=repeat, args=(actions[name], tallies[name])) for name in actions]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()
        print(", ".join(f"{name}: {len(tally.failures)} of {tally.count} failed" for name, tally in tallies.items()))
    failures = {name: tally.failures[:3] for name, tally in tallies.items() if tally.failures}
    assert not failures, failures


# Seconds between two actions of a thread.
PAUSE = 0.25
