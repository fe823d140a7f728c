"""People with budgets, and their coding agents. Every 402 is checked against the vendor's invoice."""

import http.client
import json
import time
import uuid
from contextlib import closing
from dataclasses import dataclass, field

from caching_vendor import GPT, CachingVendor, Turn
from regions import Regions

from server import ViolationError, wait_until
from vendor import Object

# What a client has read when it leaves at each moment.
LAST_READ = {"head": (), "text": (b"tidetide",), "usage": (b"output_item.done", b"content_block_stop")}


@dataclass
class Person:
    vendor: CachingVendor
    regions: Regions
    name: str
    key: str
    budget: float
    # They name an application's end user.
    fields: Object = field(default_factory=dict)
    headers: dict[str, str] = field(default_factory=dict)

    def billed(self) -> float:
        return self.vendor.billed(self.name)

    def counted(self, edge: str = "eu-1") -> float:
        return self.budget - float(self.regions.json(edge, "/v1/key", self.key)["data"]["tidegate"]["spend_remaining"])

    def await_count(self, least: float = 0.999, most: float = 1.001, edge: str = "eu-1") -> None:
        """Waits until their budget counts the invoice, within these factors."""
        # What remains of a spent budget is 0.
        billed = min(self.billed(), self.budget)
        wait_until("charge", lambda: not least <= self.counted(edge) / billed <= most and (self.counted(edge), billed), 20)


class Agent:
    """One conversation: with GPT as Codex has it, without an output limit; with Claude as Claude Code has it, with a huge one."""

    def __init__(self, person: Person, model: str = GPT, context: int = 30_000, is_warm: bool = False) -> None:
        self.person = person
        self.model = model
        self.id = uuid.uuid4().hex
        self.texts = [self.id + "task" * context, *["Done"] * is_warm]
        person.vendor.caches[self.id] = context * is_warm
        self.turn: Turn | None = None
        self.changed = ""
        self.response = ""

    def ask(self, edge: str = "eu-1", output: int = 400, pause: str | None = None, leaves: bool = False) -> int:
        """The status; 499 if the client `leaves` at the `pause`. Retries, as an SDK does, while new credits wait for their usage totals."""
        end = time.monotonic() + 10
        while (status := self.send(edge, output, pause, leaves)) == 503 and "spend_unknown" in self.response and time.monotonic() < end:
            time.sleep(0.2)
        if status >= 500:
            print(f"{edge} to {self.person.name}: {self.response}")
        return status

    def send(self, edge: str, output: int, pause: str | None, leaves: bool) -> int:
        person = self.person
        mark = uuid.uuid4().hex
        new = f"turn-{mark}" + "more" * 500
        texts = [self.texts[0] + new] if len(self.texts) == 1 else [*self.texts, new]
        self.turn = turn = person.vendor.turns[mark] = Turn(person.name, self.model, self.id, sum(map(len, texts)) // 4, output, pause)
        messages = [{"role": ("user", "assistant")[index % 2], "content": text} for index, text in enumerate(texts)]
        own: Object = {"input": messages, "store": False} if self.model == GPT else {"messages": messages, "max_tokens": 32_000}
        body = json.dumps({"model": self.model, "stream": True, **own, **person.fields})
        headers = {"authorization": f"Bearer {person.key}", "content-type": "application/json", **person.headers}
        with closing(http.client.HTTPConnection(person.regions.address(edge), timeout=60)) as connection:
            connection.request("POST", "/v1/responses" if self.model == GPT else "/v1/messages", body, headers)
            status = self.leave(connection, turn) if leaves else self.read(connection.getresponse(), turn)
        if status == 499 and pause == "usage":
            wait_until("leave", lambda: person.regions.metric(edge, "tidegate_edge_streams_active"))
            turn.released.set()
        if status in (200, 499):
            turn.billed.wait(30)
        if status == 200:
            self.texts = [*texts, "tide" * output]
        return status

    def leave(self, connection: http.client.HTTPConnection, turn: Turn) -> int:
        if not turn.paused.wait(30):
            return self.read(connection.getresponse(), turn)
        if wanted := LAST_READ[turn.pause or ""]:
            with closing(connection.getresponse()) as response:
                next(line for line in response if any(text in line for text in wanted))
        return 499

    def read(self, response: http.client.HTTPResponse, turn: Turn) -> int:
        self.response = text = response.read().decode()
        self.changed = response.headers.get("x-tidegate-changed", "")
        unspent = self.person.budget - self.person.billed()
        # An estimate for a client that has left may be a little too high.
        if response.status == 402 and unspent > 0.01 * self.person.budget:
            raise ViolationError("refused", f"{turn.payer} has ${unspent:.2f} left: {text}")
        if response.status not in (200, 402) and response.headers["x-should-retry"] != "true":
            raise ViolationError("not retried", f"{response.status}: {text}")
        return response.status

    def work_until_402(self, edges: tuple[str, ...] = ("eu-1", "eu-2"), output: int = 2_000) -> None:
        if not any(self.ask(edges[number % len(edges)], output) == 402 for number in range(500)):
            raise ViolationError("overspent", f"{self.person.name} has spent ${self.person.billed():.2f}")
