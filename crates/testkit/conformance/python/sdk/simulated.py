"""The simulated providers in a process of their own, for an edge with a configuration of the test's."""

import random
import re
import socket
import urllib.parse
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from typing import Any

from edge import exchange, find_binary, started

ENVIRONMENT = {"SIMULATED_KEY": "simulated-provider-key"}
# The control port is followed by the providers' from 10 on.
PORT_OFFSETS = [0, *range(10, 15)]


@dataclass
class Simulator:
    """One simulated provider. It serves every model for images and audio that a vendor has rates for."""

    url: str
    control: str

    def provider(self, path: str, **settings: Any) -> dict[str, Any]:
        return {"base_url": self.url + path, "credentials": ["env:SIMULATED_KEY"], **settings}

    def invoices(self) -> list[dict[str, Any]]:
        invoices: list[dict[str, Any]] = exchange(f"{self.url}/invoices").json()
        return invoices

    def script_next(self, script: str) -> None:
        response = exchange(urllib.request.Request(f"{self.control}/next?script={urllib.parse.quote(script)}", b""))
        if response.status != 200:
            raise RuntimeError(response.body)


@contextmanager
def simulators() -> Iterator[list[Simulator]]:
    address = f"127.0.0.1:{free_ports()}"
    with started([find_binary(), "dev", "providers", "--reliable", "--address", address], {}) as process:
        log = process.wait_for(lambda log: re.search(r"(?s)^(?=.*key: ).*driftwood .*", log))[0]
        found = re.findall(r"(?m)^(\w+) +\S+ +(127\.0\.0\.1:\d+)$", log)
        yield [Simulator(f"http://{own}", f"http://{address}/sims/{name}") for name, own in found]


def free_ports() -> int:
    # Below the range from which the kernel hands out ports.
    for first in random.sample(range(20_000, 30_000), 100):
        with suppress(OSError), ExitStack() as sockets:
            for offset in PORT_OFFSETS:
                sockets.enter_context(socket.socket()).bind(("127.0.0.1", first + offset))
            return first
    raise RuntimeError("no free ports")
