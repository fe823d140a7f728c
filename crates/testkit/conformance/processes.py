"""Starts and stops the servers that the Python tests talk to: `tidegate`, Redis, nginx and the others.

It knows nothing about any of them. A child that a test drives through its pipes uses `subprocess` directly.
"""

import functools
import itertools
import random
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")
Command = Sequence[str | Path]

# The first start of Phoenix, Presidio or LiteLLM compiles their Python files.
START_TIMEOUT_SECONDS = 300
# Above the minute for which an edge drains by default.
STOP_TIMEOUT_SECONDS = 90
# Above the ports of other tests, and below those that the kernel hands out.
TEST_PORTS = range(30_000, 32_768)


class Process:
    """A child process that appends its output to `log`. With no `environment`, it inherits this process's."""

    def __init__(self, command: Command, environment: Mapping[str, str] | None, log: Path, cwd: Path | None = None) -> None:
        self.log = log
        with log.open("ab") as output:
            self.child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment, cwd=cwd)

    def wait_until(self, find: Callable[[], T | None], *pending: type[Exception]) -> T:
        """Calls `find` until its result is true, and returns that. `OSError` and the `pending` errors mean that it is too early."""
        deadline = time.monotonic() + START_TIMEOUT_SECONDS
        try:
            while True:
                with suppress(OSError, *pending):
                    if found := find():
                        return found
                self.check_starting(deadline)
                time.sleep(0.02)
        except BaseException as error:
            # The test's own timeout may come first.
            if not isinstance(error, StartError):
                error.add_note(self.log_end())
            raise

    def wait_for(self, find: Callable[[str], T | None]) -> T:
        """Waits until `find` matches the log."""
        return self.wait_until(lambda: find(self.log.read_text(errors="replace")))

    def check_starting(self, deadline: float) -> None:
        if self.child.poll() is not None or time.monotonic() > deadline:
            raise StartError(f"{self.child.args!r} did not start (exit status {self.child.returncode}):\n{self.log_end()}")

    def stop(self) -> None:
        """Sends SIGTERM and waits. If the process does not exit in time, kills it and raises `subprocess.TimeoutExpired`."""
        self.child.terminate()
        try:
            self.child.wait(STOP_TIMEOUT_SECONDS)
        finally:
            self.kill()

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()

    def log_end(self) -> str:
        return self.log.read_text(errors="replace")[-4000:]


class StartError(RuntimeError):
    """A process has exited, or was not ready in time."""


@contextmanager
def started(
    command: Command, environment: Mapping[str, str] | None, cwd: Path | None = None, end: Callable[[Process], None] = Process.kill
) -> Iterator[Process]:
    """Runs a command, with a temporary log, until the block is left. An `environment` without a home gets a temporary data directory."""
    with tempfile.NamedTemporaryFile(suffix=".log") as log, tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as data:
        if environment is not None and "HOME" not in environment:
            environment = {"XDG_DATA_HOME": data, **environment}
        process = Process(command, environment, Path(log.name), cwd)
        try:
            yield process
        finally:
            end(process)


def free_port(count: int = 1) -> int:
    """The first of `count` consecutive free ports.

    Port 0 would not do: the kernel may return the same port twice in a row, or give it to a connection before its server has started.
    """
    for first in itertools.islice(_ports_in_turn(), len(TEST_PORTS)):
        if first + count <= TEST_PORTS.stop:
            with suppress(OSError):
                for port in range(first, first + count):
                    socket.create_server(("127.0.0.1", port)).close()
                return first
    raise RuntimeError("no free port is left")


@functools.cache
def _ports_in_turn() -> Iterator[int]:
    # Suites that run side by side each have another order.
    return itertools.cycle(random.SystemRandom().sample(TEST_PORTS, len(TEST_PORTS)))
