"""Vendors of four dialects with two accounts each. Their model calls a tool five times, and signs its reasoning for the account that asks.

A loop's first message is its `Case.prompt`. The first account is out of order for two turns, so the conversation moves to the second and back.
"""

import base64
import itertools
import json
import re
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import edge as harness
import loopback

Json = dict[str, Any]

CALLS = 5
ANSWER = "All levels are read."
# The built-in provider whose rules apply, the path of its base URL, and a model that reasons.
DIALECTS = {
    "chat": ("deepseek", "/v1", "deepseek-v4-pro"),
    "responses": ("openai", "/v1", "gpt-5.5-pro"),
    "messages": ("anthropic", "", "claude-sonnet-4-6"),
    "gemini": ("google-ai-studio", "/v1beta", "gemini-3.5-flash"),
}
PLACEHOLDER = "skip_thought_signature_validator"
REJECTIONS = {
    "responses": {"message": "The encrypted content could not be verified.", "code": "invalid_encrypted_content"},
    "messages": {"type": "invalid_request_error", "message": "messages.1.content.0: Invalid `signature` in `thinking` block"},
    "gemini": {"code": 400, "message": "Corrupted thought signature.", "status": "INVALID_ARGUMENT"},
}


@dataclass(frozen=True)
class Case:
    """The first account, of the dialect `first`, fails in the turn `fails_at` and the next. With 0 it never does."""

    client: str
    first: str
    second: str
    fails_at: int

    @property
    def model(self) -> str:
        return f"loops/{self.first}-{self.second}"

    @property
    def prompt(self) -> str:
        return f"Read the levels. <case {self.client} {self.first} {self.second} {self.fails_at}>"

    def account_of(self, turn: int) -> str:
        return "b" if self.fails_at and turn - self.fails_at in (0, 1) else "a"


def grid(client: str, *, every_turn: bool = True) -> list[Case]:
    """Each dialect without a failure, and each pair with one at every turn, or at one that differs from pair to pair."""
    turns = range(1, CALLS + 2)
    pairs = itertools.product(DIALECTS, repeat=2)
    moved = [Case(client, *pair, turn) for at, pair in enumerate(pairs) for turn in (turns if every_turn else [2 + at % CALLS])]
    return [*(Case(client, dialect, dialect, 0) for dialect in DIALECTS), *moved]


def level(number: int) -> str:
    """What the tool returns."""
    return f"level-{number}-read"


@dataclass
class Vendors:
    edge: harness.ConfiguredEdge = field(init=False)
    # For each turn that was served: the account, and how many of its signatures came back.
    served: dict[Case, dict[int, tuple[str, int]]] = field(default_factory=lambda: defaultdict(dict))

    def problem(self, case: Case, answer: str) -> str | None:
        """What is wrong with a loop that has ended with `answer`."""
        turns = range(1, CALLS + 2)
        served = self.served[case]
        if ANSWER not in answer:
            return f"{case}: {answer[-400:]}"
        if {turn: account for turn, (account, _) in served.items()} != {turn: case.account_of(turn) for turn in turns}:
            return f"{case}: served as {served}"
        # OpenAI's loops over chat completions send back only a message's content and calls.
        has_signatures = case.first != "chat" and not case.client.startswith(("openai", "agents-chat"))
        if not case.fails_at and has_signatures and served[CALLS + 1][1] != CALLS:
            return f"{case}: only {served[CALLS + 1][1]} signatures came back"
        return None


@contextmanager
def running(**more: Any) -> Iterator[Vendors]:
    """The vendors, behind an edge that has a model for each pair of dialects."""
    vendors = Vendors()

    class Handler(loopback.Handler):
        def do_POST(self) -> None:
            _, dialect, account, *_ = self.path.split("/")
            body = self.read_json()
            status, reply = respond(vendors, dialect, account, body)
            if status == 200 and (body.get("stream") or "streamGenerate" in self.path):
                self.respond(loopback.sse(*STREAMS[dialect](reply)), headers=loopback.SSE)
            else:
                self.respond(reply, status)

    with loopback.Server(Handler) as server, harness.configured(configuration(server.url) | more) as vendors.edge:
        yield vendors


def configuration(url: str) -> Json:
    providers = {
        f"{dialect}-{account}": {"inherits": vendor, "base_url": f"{url}/{dialect}/{account}{path}", "credentials": ["none"]}
        for (dialect, (vendor, path, _)), account in itertools.product(DIALECTS.items(), "ab")
    }
    models = {f"loops/{first}-{second}": (first, second) for first, second in itertools.product(DIALECTS, repeat=2)}
    offer = {"context_length": 200_000, "prices": {"prompt": 1, "completion": 1}}
    return {
        "providers": providers,
        "models": {model: {} for model in models},
        "endpoints": [
            {"provider": f"{dialect}-{account}", "model": model, "upstream_model": DIALECTS[dialect][2], **offer}
            for model, pair in models.items()
            for dialect, account in zip(pair, "ab", strict=True)
        ],
        "defaults": {"preferences": {"order": [f"{dialect}-a" for dialect in DIALECTS]}},
    }


def objects(value: Any) -> Iterator[Json]:
    if isinstance(value, dict):
        yield value
    for inner in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from objects(inner)


def respond(vendors: Vendors, dialect: str, account: str, body: Json) -> tuple[int, Json]:
    history = body.get("messages") or body.get("input") or body["contents"]
    text = json.dumps(history)
    named = re.search(r"<case (\S+) (\w+) (\w+) (\d)>", text)
    tool = re.search(r'"name": "(tide|Bash|exec_command)"', json.dumps(body.get("tools")))
    # Agents also ask for a title, and the edge sends probes.
    if not named or not tool:
        return 200, REPLIES[dialect](None, "c2lnbmVk", "Hello.")
    case = Case(named[1], named[2], named[3], int(named[4]))
    turn = next(number for number in itertools.count(1) if level(number) not in text)
    if account == "a" != case.account_of(turn):
        # The edge learns nothing from this status, so one loop does not change the route of the next.
        return 403, {"error": {"message": "Not now."}}

    own = base64.b64encode(f"signed by {dialect} {account}".ljust(48, ".").encode()).decode()
    signatures = [one[name] for one in objects(history) for name in ("signature", "thoughtSignature", "encrypted_content") if one.get(name)]
    if dialect in REJECTIONS and any(signature not in (own, PLACEHOLDER) for signature in signatures):
        return 400, {"error": REJECTIONS[dialect]}
    if any("functionCall" in part and "thoughtSignature" not in part for part in objects(history)):
        return 400, {"error": {"message": "Function call is missing a thought_signature in functionCall parts."}}
    if unknown := {"thread", "resumption"} & body.keys():
        return 400, {"error": {"message": f"Unknown parameter: {unknown}"}}

    vendors.served[case][turn] = account, signatures.count(own)
    command = f"printf {level(turn).replace(str(turn), '%s')} {turn}"
    arguments = {"tide": {"number": turn}, "Bash": {"command": command}, "exec_command": {"cmd": command}}[tool[1]]
    call = {"id": f"call_{dialect}_{account}_{turn}".ljust(28, "0"), "name": tool[1], "arguments": arguments}
    return 200, REPLIES[dialect](call if turn <= CALLS else None, own, ANSWER)


def chat(call: Json | None, _signature: str, text: str) -> Json:
    message: Json = {"role": "assistant", "reasoning_content": "Next.", "content": None if call else text}
    if call:
        function = {"name": call["name"], "arguments": json.dumps(call["arguments"])}
        message["tool_calls"] = [{"index": 0, "id": call["id"], "type": "function", "function": function}]
    choice = {"index": 0, "message": message, "finish_reason": "tool_calls" if call else "stop"}
    usage = {"prompt_tokens": 10, "completion_tokens": 10, "total_tokens": 20}
    return {"id": "c", "object": "chat.completion", "created": 1, "model": "m", "choices": [choice], "usage": usage}


def chat_stream(reply: Json) -> Iterator[Json | str]:
    (choice,) = reply["choices"]
    chunk = {**reply, "object": "chat.completion.chunk"}
    yield {**chunk, "choices": [{"index": 0, "delta": choice["message"]}], "usage": None}
    yield {**chunk, "choices": [{"index": 0, "delta": {}, "finish_reason": choice["finish_reason"]}]}
    yield "[DONE]"


def responses(call: Json | None, signature: str, text: str) -> Json:
    suffix = call["id"] if call else "end"
    if call:
        item = {"type": "function_call", "call_id": call["id"], "name": call["name"], "arguments": json.dumps(call["arguments"])}
    else:
        item = {"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": text, "annotations": []}]}
    reasoning = {"type": "reasoning", "id": f"rs_{suffix}", "summary": [], "encrypted_content": signature}
    output = [reasoning, {**item, "id": f"{'fc' if call else 'msg'}_{suffix}", "status": "completed"}]
    details = {"input_tokens_details": {"cached_tokens": 0}, "output_tokens_details": {"reasoning_tokens": 5}}
    usage = {"input_tokens": 10, "output_tokens": 10, "total_tokens": 20, **details}
    return {"id": "r", "object": "response", "created_at": 1, "model": "m", "status": "completed", "output": output, "usage": usage}


def responses_stream(reply: Json) -> Iterator[Json | str]:
    yield {"type": "response.created", "response": {**reply, "status": "in_progress", "output": [], "usage": None}}
    for index, item in enumerate(reply["output"]):
        place = {"output_index": index, "item_id": item["id"]}
        empty = {"function_call": {"arguments": ""}, "message": {"content": []}}.get(item["type"], {})
        yield {"type": "response.output_item.added", "output_index": index, "item": item | empty}
        if "arguments" in item:
            yield {"type": "response.function_call_arguments.delta", **place, "delta": item["arguments"]}
        for part in item.get("content", []):
            yield {"type": "response.content_part.added", **place, "content_index": 0, "part": {**part, "text": ""}}
            yield {"type": "response.output_text.delta", **place, "content_index": 0, "delta": part["text"]}
        yield {"type": "response.output_item.done", "output_index": index, "item": item}
    yield {"type": "response.completed", "response": reply}


def messages(call: Json | None, signature: str, text: str) -> Json:
    block = (
        {"type": "tool_use", "id": call["id"], "name": call["name"], "input": call["arguments"]} if call else {"type": "text", "text": text}
    )
    content = [{"type": "thinking", "thinking": "Next.", "signature": signature}, block]
    end = {"stop_reason": "tool_use" if call else "end_turn", "usage": {"input_tokens": 10, "output_tokens": 10}}
    return {"id": "m", "type": "message", "role": "assistant", "model": "m", "content": content, **end}


def messages_stream(reply: Json) -> Iterator[Json | str]:
    yield {"type": "message_start", "message": {**reply, "content": [], "stop_reason": None}}
    for index, block in enumerate(reply["content"]):
        texts = [name for name in ("thinking", "signature", "text") if name in block]
        empty = dict.fromkeys(texts, "") or {"input": {}}
        yield {"type": "content_block_start", "index": index, "content_block": block | empty}
        deltas = [{"type": f"{name}_delta", name: block[name]} for name in texts]
        for delta in deltas or [{"type": "input_json_delta", "partial_json": json.dumps(block["input"])}]:
            yield {"type": "content_block_delta", "index": index, "delta": delta}
        yield {"type": "content_block_stop", "index": index}
    yield {"type": "message_delta", "delta": {"stop_reason": reply["stop_reason"]}, "usage": reply["usage"]}
    yield {"type": "message_stop"}


def gemini(call: Json | None, signature: str, text: str) -> Json:
    part = {"functionCall": {"name": call["name"], "args": call["arguments"]}} if call else {"text": text}
    candidate = {"content": {"role": "model", "parts": [{**part, "thoughtSignature": signature}]}, "finishReason": "STOP"}
    return {"candidates": [candidate], "usageMetadata": {"promptTokenCount": 10, "candidatesTokenCount": 10, "totalTokenCount": 20}}


def gemini_stream(reply: Json) -> Iterator[Json | str]:
    yield reply


REPLIES = {"chat": chat, "responses": responses, "messages": messages, "gemini": gemini}
STREAMS = {"chat": chat_stream, "responses": responses_stream, "messages": messages_stream, "gemini": gemini_stream}
