"""A scripted vendor with a prompt cache, a fault and an invoice. The nth attempt of a call fares the same whoever sends it."""

import asyncio
import collections
import json
import math
import random
import re
from contextlib import suppress
from dataclasses import dataclass

import dialects
from clock import CONNECTIONS, now

from company import ODD_ONE, TOKENS_PER_SECOND, Call, Client

# When a fault begins, and when a total one ends.
BEGINS = 90
MENDED = 390
PROMPT_TOKENS_PER_SECOND = 8_000
PING_EVERY = 15
CHUNK_EVERY = 2
FOREVER = 1e6
FIRST_CREDENTIAL = "sk-made-up-first"
PROBE = Call("probe", 0, "", Client(20), "", "probed", 10, 2)


@dataclass(frozen=True)
class Fault:
    """`kind` is a status, or `hang` (no byte), `mute` (only the head), `stall`, `cut`, `slow`, `limit` (`share` requests a second) or `none`."""

    kind: int | str = "none"
    share: float = 0
    # What it depends on: nothing, or the `model`, `tier`, `api` or `credential`.
    by: str = ""
    retry_after: int = 0
    # Seconds until an error comes.
    delay: float = 0.2

    @property
    def is_total(self) -> bool:
        return self.share == 1 and not self.by and self.kind != "limit"


@dataclass
class Attempt:
    call: Call
    began: float
    # In uncached prompt tokens.
    cost: float = 0
    cancelled_at: float | None = None


class Vendor:
    def __init__(self, calls: dict[str, Call], fault: Fault, seed: int, has_early_head: bool, bills_cancelled: bool) -> None:
        self.calls = calls
        self.fault = fault
        self.seed = seed
        self.has_early_head = has_early_head
        self.bills_cancelled = bills_cancelled
        self.epoch = now()
        self.attempts: list[Attempt] = []
        self.counts: collections.Counter[str] = collections.Counter()
        self.cache: dict[str | None, int] = {}
        self.full_until = 0.0

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Serves one connection, and stops working when that is closed."""
        socket = writer.get_extra_info("socket").fileno()
        CONNECTIONS.add(socket)
        work = None
        with suppress(asyncio.IncompleteReadError, ConnectionError, asyncio.CancelledError):
            while head := await reader.readuntil(b"\r\n\r\n"):
                length = re.search(rb"(?i)content-length: (\d+)", head)
                if name := re.search(rb"call:([\w-]+)", await reader.readexactly(int(length[1]) if length else 0)):
                    work = asyncio.create_task(self.respond(self.calls[name[1].decode()], head.decode(), writer))
                elif head.startswith(b"POST"):
                    work = asyncio.create_task(self.respond(PROBE, head.decode(), writer))
                else:
                    write_json(writer, 200, {"data": []})
        if work:
            work.cancel()
        CONNECTIONS.discard(socket)
        writer.close()

    def fault_of(self, call: Call, head: str, rng: random.Random) -> int | str:
        fault = self.fault
        time = now() - self.epoch
        is_hit = rng.random() < fault.share
        if time < BEGINS or (fault.is_total and time >= MENDED):
            return "none"
        if fault.kind == "limit":
            if self.full_until > time + 5:
                return 429
            self.full_until = max(self.full_until, time) + 1 / fault.share
            return "none"
        is_meant = FIRST_CREDENTIAL in head if fault.by == "credential" else not fault.by or call.key == ODD_ONE
        return fault.kind if is_hit and is_meant else "none"

    async def respond(self, call: Call, head: str, writer: asyncio.StreamWriter) -> None:
        self.counts[call.name] += 1
        rng = random.Random(f"{self.seed} {call.name} {self.counts[call.name]}")
        fault = self.fault_of(call, head, rng)
        attempt = Attempt(call, now() - self.epoch)
        if call is not PROBE:
            self.attempts.append(attempt)
        if isinstance(fault, int):
            await asyncio.sleep(self.fault.delay)
            return write_json(writer, fault, dialects.error(fault), self.fault.retry_after)
        if fault == "hang" or (fault in ("mute", "stall") and not call.is_streamed):
            await asyncio.sleep(FOREVER)
        cached = min(call.prompt, self.cache.get(call.conversation, 0)) if call.conversation else 0
        output = call.output + int(call.thinking * TOKENS_PER_SECOND)
        path = head.split()[1]
        dialect = dialects.chat if "/chat/" in path else dialects.responses if "/responses" in path else dialects.messages
        try:
            await asyncio.sleep(rng.lognormvariate(-0.7, 0.4) + (call.prompt - cached) / PROMPT_TOKENS_PER_SECOND + 12 * (fault == "slow"))
            self.cache[call.conversation] = call.prompt
            await self.generate(call, dialect(call, cached, output), fault, writer)
        except asyncio.CancelledError:
            attempt.cancelled_at = now() - self.epoch
        if attempt.cancelled_at is None or self.bills_cancelled:
            attempt.cost = call.prompt - 0.9 * cached + 5 * output
        return None

    async def generate(self, call: Call, script: dialects.Script, fault: str, writer: asyncio.StreamWriter) -> None:
        writing = call.output / TOKENS_PER_SECOND
        if not call.is_streamed:
            await asyncio.sleep(call.thinking + writing)
            return writer.transport.abort() if fault == "cut" else write_json(writer, 200, script.whole)
        await asyncio.sleep(0 if self.has_early_head else call.thinking)
        writer.write(b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ntransfer-encoding: chunked\r\n\r\n" + chunk(script.opening))
        await asyncio.sleep(FOREVER * (fault == "mute"))
        if self.has_early_head:
            await repeat(script.ping, PING_EVERY, call.thinking, writer)
        writer.write(chunk(script.start_of_text + script.delta))
        await asyncio.sleep(FOREVER * (fault == "stall"))
        await repeat(script.delta, CHUNK_EVERY, writing, writer)
        return writer.transport.abort() if fault == "cut" else writer.write(chunk(script.closing) + b"0\r\n\r\n")


async def repeat(event: bytes, every: float, seconds: float, writer: asyncio.StreamWriter) -> None:
    for _ in range(math.floor(seconds / every)):
        await asyncio.sleep(every)
        writer.write(chunk(event))
    await asyncio.sleep(seconds % every)


def chunk(content: bytes) -> bytes:
    return b"%x\r\n%s\r\n" % (len(content), content) if content else b""


def write_json(writer: asyncio.StreamWriter, status: int, value: object, retry_after: int = 0) -> None:
    body = json.dumps(value)
    fields = f"content-type: application/json\r\ncontent-length: {len(body)}\r\n" + f"retry-after: {retry_after}\r\n" * bool(retry_after)
    writer.write(f"HTTP/1.1 {status} -\r\n{fields}\r\n{body}".encode())
