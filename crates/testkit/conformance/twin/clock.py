"""Virtual time for an event loop and one server process. It passes only while both wait, so a busy machine does not change a result."""

import asyncio
import ctypes
import fcntl
import mmap
import os
import selectors
import signal
import subprocess
import time
from pathlib import Path

SLOTS = 32
SECOND = 1_000_000_000
# The shortest jump. It bounds the work per virtual second.
STEP = SECOND // 20
SIOCOUTQNSD = 0x894B
LIBC = ctypes.CDLL(None)


class Clock(selectors.EpollSelector):
    """The other half of `clock.c`."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.file = folder / "clock"
        self.file.write_bytes(bytes(8 * (1 + 2 * SLOTS)))
        with self.file.open("r+b") as file:
            self.shared = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")
        self.shared[0] = 100_000 * SECOND
        self.server: int | None = None

    def environment(self) -> dict[str, str]:
        """Puts a process under this clock."""
        library = self.file.with_suffix(".so")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_suffix(".c"), "-ldl"], check=True)
        return {"LD_PRELOAD": str(library), "CLOCK_FILE": str(self.file)}

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        due = self.shared[0] + round((3600 if timeout is None else timeout) * SECOND) + 1000
        while not (ready := super().select(0)) and timeout != 0 and self.shared[0] < due:
            if not self.is_server_asleep() or self.has_unsent_bytes():
                time.sleep(0.0003)
            elif not super().select(0):
                self.jump(due)
        return ready

    def jump(self, due: int) -> None:
        waiting = [(deadline, self.shared[1 + SLOTS + slot]) for slot, deadline in enumerate(self.shared[1 : 1 + SLOTS]) if deadline]
        now = self.shared[0] = -(-max(self.shared[0], min([(due, 0), *waiting])[0]) // STEP) * STEP
        for deadline, thread in waiting:
            if deadline <= now:
                LIBC.tgkill(self.server, thread, signal.SIGURG)

    def is_server_asleep(self) -> bool:
        if self.server is None:
            return True
        try:
            return all(state_of(self.server, thread.name) in b"SZ" for thread in list(os.scandir(f"/proc/{self.server}/task")))
        except (FileNotFoundError, ProcessLookupError):
            return not Path(f"/proc/{self.server}").exists()

    def has_unsent_bytes(self) -> bool:
        """The kernel's delayed acknowledgements take real time."""
        connections = (key.fd for key in self.get_map().values() if key.fd in CONNECTIONS)
        return any(any(fcntl.ioctl(connection, SIOCOUTQNSD, bytes(4))) for connection in connections)


# The sockets of the vendors' open connections.
CONNECTIONS: set[int] = set()


def state_of(process: int, thread: str) -> int:
    file = os.open(f"/proc/{process}/task/{thread}/stat", os.O_RDONLY)
    try:
        return os.read(file, 64).rpartition(b") ")[2][0]
    finally:
        os.close(file)


class VirtualLoop(asyncio.SelectorEventLoop):
    def __init__(self, clock: Clock) -> None:
        super().__init__(clock)
        self.clock = clock

    def time(self) -> float:
        return self.clock.shared[0] / SECOND


def now() -> float:
    return asyncio.get_running_loop().time()
