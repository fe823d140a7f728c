"""The checks. Each compares what an edge does with a recording, and lists the differences."""

import collections
import contextlib
import dataclasses
import datetime
import itertools
import re
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import genai_prices
from gateway import Edge, Reply

from content import ENDS, Call, Part, Tokens, content_of, last_turn, of_kind, tokens_of
from recorded import Exchange
from sdks import Sdks, plain_request
from values import Object, changes, short

CHECKS = {
    "accepted": "The request, which the vendor accepted, reaches the provider",
    "request": "No field is dropped, and `x-tidegate-changed` names each one that is changed",
    "response": "A client of the same API gets the same text, reasoning, signatures, calls, sources, ending and usage",
    "translated": "The official SDKs of the other APIs get the same text, reasoning, calls, ending and usage",
    "turn two": "What they send back reaches the provider with the signatures, reasoning, calls, IDs and order of the recorded second turn",
    "errors": "Only a rejected credential is blocked; a client's error is a 4xx in its own API's words, and does not count against health",
    "tokens": "The generation record has the recorded counts",
    "vendor's cost": "Its cost is the one that the vendor reported",
    "price list": "Otherwise its cost is within 1 % of what genai-prices calculates",
    "inspected": "The inspector of response quality finds no defect, except the true ones that are listed",
    "masking": "With all built-in detectors masking, an exchange without a finding stays as it is",
    "unlisted": "A family's newest model is accepted, answered and counted alike when the catalog lacks it",
}


@dataclass
class Result:
    check: str
    # The name of the exchange, and of the client's API if that is not the recorded one.
    subject: str
    # Empty if the check holds. Each begins with a word for its kind.
    differences: list[str]


def tools_of(one: Exchange) -> list[str]:
    return [name for name in dict.fromkeys(call.name for call in one.content.calls) if name]


def send_recorded(edge: Edge, one: Exchange, model: str, response_ids: dict[str, str]) -> tuple[Object, Reply] | None:
    """`response_ids` maps the vendor's IDs to the edge's. `None` if the request continues a response that was not recorded."""
    request = dict(one.request or plain_request(one.api, tools_of(one)))
    # OpenRouter's routing fields name its own providers and presets. Here they would address Tidegate's.
    for name in ("provider", "models", "preset"):
        request.pop(name, None)
    if previous := request.get("previous_response_id"):
        if previous not in response_ids:
            return None
        request["previous_response_id"] = response_ids[previous]
    reply = edge.send(one.api, model, request, one)
    response_ids[one.response.get("id", "")] = reply.response.get("id", "")
    return request, reply


def same_api(edge: Edge, one: Exchange, is_listed: bool, request: Object, reply: Reply) -> Iterator[Result]:
    """`is_listed` says that the model's prices are those of the shipped catalog."""
    if one.request:
        yield Result("accepted", one.name, [] if reply.received else [f"rejected with {reply.status}: {reply.message}"])
    if not reply.received or not reply.received[0].fits:
        return
    if one.request and not request.get("previous_response_id"):
        yield Result("request", one.name, request_differences(one, request, reply))
    if one.content.error:
        yield Result("errors", one.name, [] if reply.status != 200 or reply.response.get("error") else ["error: the client is not told"])
        return
    yield Result("response", one.name, response_differences(one, reply))
    record = edge.record(reply)
    if record and one.content.usage:
        yield from billing(one, is_listed, record)


# What a gateway writes anew, or spells as the vendor prefers.
OWN_IN_REQUEST = re.compile(
    r"\.(model|stream|stream_options.*|store|background|include|anthropic_version|session_id|usage|max_(completion_)?tokens"
    r"|user|safety_identifier|metadata\.user_id|messages\[\]\.tool_calls\[\]\.index)$"
)


def request_differences(one: Exchange, request: Object, reply: Reply) -> list[str]:
    def in_one_spelling(body: Object) -> Object:
        is_text = one.api == "responses" and isinstance(body.get("input"), str)
        items = {"input": [{"role": "user", "content": body["input"]}]} if is_text else {}
        return {**body, **items, "limit": body.get("max_completion_tokens") or body.get("max_tokens")}

    def flags(header: str | None) -> set[str]:
        return set((header or "").replace(" ", "").split(",")) - {""}

    sent = reply.received[0]
    named = tuple(f".{name}." for name in flags(",".join(reply.headers.get_all("x-tidegate-changed", []))))
    named += (".limit.",) if ".max_tokens." in named else ()
    named += (".reasoning_effort.",) if ".reasoning." in named else ()
    changed = [
        change
        for change in changes(in_one_spelling(request), in_one_spelling(sent.body))
        if change.kind == "lost" or not f"{change.path}.".replace("[]", "").startswith(named)
    ]
    # Some recorders replace IDs by text that their vendor would reject.
    found = [str(change) for change in changed if not OWN_IN_REQUEST.match(change.path) and "call_REDACTED" not in str(change.old)[:20]]
    return found + [f"anthropic-beta lost: {flag}" for flag in sorted(flags(one.beta) - flags(sent.beta))]


def response_differences(one: Exchange, reply: Reply) -> list[str]:
    if reply.status != 200:
        return [f"status {reply.status}: {reply.message}"]
    had = dataclasses.asdict(one.content)
    got = dataclasses.asdict(content_of(one.api, reply.response))
    # The edge gives an ID to a call that has none.
    if len(had["calls"]) == len(got["calls"]):
        had["calls"] = [theirs._replace(id=theirs.id or ours.id) for theirs, ours in zip(had["calls"], got["calls"], strict=True)]
    # The edge estimates usage and names an ending where the vendor gave none.
    compared = [name for name in had if name != "native_end" and (had[name] or name not in ("usage", "end"))]
    return [f"{name}: {short(had[name])} -> {short(got[name])}" for name in compared if had[name] != got[name]]


def billed_tokens(one: Exchange) -> Tokens:
    """With those of Anthropic's additional model calls, which are not in its totals."""
    iterations = (one.response.get("usage") or {}).get("iterations") or []
    steps = [tokens_of("messages", step) for step in iterations if step["type"] not in ("message", "fallback_message")]
    return Tokens(*map(sum, zip(Tokens(0, 0, 0), *filter(None, [one.content.usage, *steps]), strict=True)))


def billing(one: Exchange, is_listed: bool, record: Object) -> Iterator[Result]:
    usage = short(one.response.get("usage") or one.response.get("usageMetadata"), 600)
    tokens = Tokens(*(record[f"native_tokens_{name}"] for name in ("prompt", "cached", "completion")))
    yield Result("tokens", one.name, [] if tokens == billed_tokens(one) else [f"tokens: {billed_tokens(one)} -> {tokens}, of {usage}"])
    cost = float(record["total_cost"])
    items = record["tidegate"]["line_items"]
    if (theirs := reported_cost(one)) is not None:
        is_equal = abs(cost - theirs) <= theirs / 1000 + 1e-9
        yield Result("vendor's cost", one.name, [] if is_equal else [f"cost: {theirs} -> {cost} for {record['model']}, of {usage}"])
    # A moving name may have meant another model when it was recorded.
    elif (
        is_listed and one.vendor != "openrouter" and not one.model.endswith("-latest") and (listed := listed_cost(one, record)) is not None
    ):
        # genai-prices sees only the totals of `usage`: not the searches of most vendors, containers, or additional model calls.
        cost -= sum(item["amount"] for item in items if item["unit"] in ("code_execution_flat", "container_gigabytes"))
        cost -= sum(item["amount"] for item in items if item["source"] or ("search" in item["unit"] and one.api != "messages"))
        is_equal = abs(cost - listed) <= listed / 100 + 1e-9
        charged = {item["unit"]: item["amount"] for item in items}
        yield Result("price list", one.name, [] if is_equal else [f"cost of {one.model}: {listed} -> {cost} {charged}, of {usage}"])


def reported_cost(one: Exchange) -> float | None:
    usage = one.response.get("usage") or {}
    cost = usage["cost_in_usd_ticks"] / 1e10 if "cost_in_usd_ticks" in usage else usage.get("cost")
    if cost is None or one.vendor not in ("openrouter", "xai", "perplexity"):
        return None
    if isinstance(cost, dict):
        return cost.get("total_cost")
    return cost + ((usage.get("cost_details") or {}).get("upstream_inference_cost") or 0 if usage.get("is_byok") else 0)


PRICE_LIST_NAMES = {"google-ai-studio": "google", "google-vertex": "google", "amazon-bedrock": "aws", "xai": "x-ai"}
PRICE_LIST_NAMES |= {"moonshot": "moonshotai", "z-ai": "zai"}
CATALOG = Path(__file__).parents[3] / "catalog/generated.jsonl"
PRICE_DAY = datetime.datetime.fromisoformat(re.findall(r"\d{4}-\d\d-\d\d", CATALOG.read_text()[:500])[0] + "T00:00Z")


def listed_cost(one: Exchange, record: Object) -> float | None:
    """genai-prices reads the recorded usage by itself. `None` if it does not know the model or the response."""
    # In the week of the catalog's prices, on the weekday and at the hour of the request.
    when = PRICE_DAY + (datetime.datetime.fromisoformat(record["created_at"]) - PRICE_DAY) % datetime.timedelta(weeks=1)
    # genai-prices cannot express that DeepSeek's weekends are off-peak.
    when = when.replace(hour=12) if when.weekday() >= 5 else when
    provider = PRICE_LIST_NAMES.get(one.vendor, one.vendor)
    response = {**one.response, "model": one.model, "modelVersion": one.model}
    tier = response.get("service_tier") or (response.get("usage") or {}).get("service_tier")
    options = {"provider_id": provider, "price_context": {"service_tier": tier} if tier else None}
    for flavor in ("anthropic" if one.api == "messages" else one.api, "default"):
        with contextlib.suppress(LookupError, ValueError):
            usage = genai_prices.extract_usage(response, provider_id=provider, api_flavor=flavor).usage
            return float(genai_prices.calc_price(usage, one.model, genai_request_timestamp=when, **options).total_price)
    return None


def masking(one: Exchange, plain: Reply, masked: Reply, findings: collections.Counter[str]) -> Result:
    """`plain` is the reply of an edge without guardrails."""
    if masked.status != plain.status:
        return Result("masking", one.name, [f"status {masked.status}: {masked.message}"])
    if findings:
        return Result("masking", one.name, [])

    def compared(reply: Reply) -> Object:
        # A stream is cut into other parts while words are held back, and Gemini's parts stay apart.
        is_cut = one.api == "gemini" and one.stream
        response = dataclasses.asdict(content_of(one.api, reply.response)) if is_cut else reply.response
        return {"request": [sent.body for sent in reply.received[:1]], "response": response}

    own = re.compile(r"\.(id|responseId|created|created_at|previous_response_id|latencyMs)$")
    return Result(
        "masking", one.name, [str(change) for change in changes(compared(plain), compared(masked)) if not own.search(change.path)]
    )


TOO_LONG = re.compile(r"(?i)too long|context (size|length|window)|tokens exceeded|maximum number of tokens")
NO_MONEY = re.compile(r"(?i)credit balance|insufficient[ _](credits|quota|balance)|usage limits")


def error(edge: Edge, one: Exchange, model: str) -> Result:
    """A plain request is sent, so that it reaches the provider. The edge must have served nothing else."""
    reply = edge.send(one.api, model, plain_request(one.api), one)
    counted = edge.counters()
    is_of_account = one.status in (401, 402, 403) or bool(re.search("(?i)api key", one.body) or NO_MONEY.search(one.body))
    error_type = re.search(rb'"error_type":\s*"(\w+)"', reply.raw)
    is_told_too_long = error_type[1] == b"context_length_exceeded" if error_type else "too long" in reply.message
    faults = {
        "credential": any(name.startswith("credential") for name in counted) != is_of_account,
        "health": any(re.match("attempts.*(server_error|malformed|cut|empty)", name) for name in counted),
        "status": reply.status >= 500 and not is_of_account,
        "too long": bool(TOO_LONG.search(one.body)) and not is_told_too_long,
    }
    story = f"{one.status} {short(one.body)} -> {reply.status} {reply.message} {sorted(counted)}"
    return Result("errors", one.name, [f"{name}: {story}" for name, is_fault in faults.items() if is_fault])


def bare(text: str) -> str:
    return "".join(text.split())


def without_ids(calls: list[Call]) -> list[tuple[str | None, object]]:
    return [(call.name, call.arguments or {}) for call in calls]


def translated(edge: Edge, sdks: Sdks, one: Exchange, model: str, client: str) -> Iterator[Result]:
    had = one.content
    subject = f"{one.name} as {client}"
    edge.stand_in.play(one)
    try:
        response, next_request = getattr(sdks, client)(
            model, plain_request(client, tools_of(one), bool(had.reasoning or had.signatures)), one.stream
        )
    except Exception as failure:
        if edge.stand_in.received and edge.stand_in.received[0].fits:
            yield Result("translated", subject, [f"exception: {short(repr(failure), 500)}"])
        return
    got = content_of(client, response)
    holds = {
        # A refusal may be worded in another field, and a call that the limit cut off is no object.
        "text": bare(had.text) == bare(got.text) or had.end == "filter",
        "calls": without_ids(had.calls) == without_ids(got.calls) or had.end == "length",
        "usage": got.usage in (had.usage, billed_tokens(one)) or not had.usage,
        "end": had.end not in ENDS or had.end == got.end,
        "reasoning": bare(had.reasoning) == bare(got.reasoning),
        "sources": bool(got.sources) or not had.sources,
    }
    yield Result(
        "translated", subject, [f"{name}: {short(getattr(had, name))} -> {short(getattr(got, name))}" for name in holds if not holds[name]]
    )
    if one.next_request:
        yield Result("turn two", subject, second_turn_differences(one, one.next_request, edge.send(client, model, next_request)))


def second_turn_differences(one: Exchange, recorded: Object, reply: Reply) -> list[str]:
    def signatures(values: list[str]) -> set[str]:
        return {value.replace("-", "+").replace("_", "/").rstrip("=") for value in values}

    def ids(calls: list[Call]) -> set[str]:
        return {call.id for call in calls if call.id and "REDACTED" not in call.id}

    def order(turn: list[Part]) -> list[str]:
        return [kind for kind, _ in itertools.groupby(kind for kind, _ in turn if kind in ("signature", "call", "text"))]

    def brief(turn: list[Part]) -> str:
        return ", ".join(f"{kind} {short(value, 24)!r}" for kind, value in turn[:14])

    if not reply.received:
        return [f"rejected with {reply.status}: {reply.message}"]
    had = one.content
    theirs = last_turn(one.api, recorded)
    ours = last_turn(one.api, reply.received[0].body)
    their_reasoning, our_reasoning = (bare("".join(of_kind(turn, "reasoning"))) for turn in (theirs, ours))
    holds = {
        "signatures": signatures(of_kind(theirs, "signature")) & signatures(had.signatures) <= signatures(of_kind(ours, "signature")),
        # Gemini needs only its signatures back.
        "reasoning": their_reasoning in ("", our_reasoning) or not had.reasoning or one.api == "gemini",
        "calls": without_ids(of_kind(ours, "call")) == without_ids(had.calls),
        "ids": ids(had.calls) & ids(of_kind(theirs, "call")) <= ids(of_kind(ours, "call")),
        "text": bare("".join(of_kind(ours, "text"))) == bare(had.text),
        # The steps of a vendor's own tools are not translated, so their signatures have no place of their own.
        "order": order(theirs) == order(ours) or set(order(theirs)) != set(order(ours)) or bool(had.other),
    }
    return [f"{name}: {brief(theirs)} -> {brief(ours)}" for name in holds if not holds[name]]


def inspections(edge: Edge, sent: list[tuple[Exchange, Reply]]) -> Iterator[Result]:
    """An edge inspects after the delivery, so this waits until its counts stand still."""
    ids = [(one, reply.headers.get("x-generation-id")) for one, reply in sent if reply.status == 200]
    seen = None
    while seen != (seen := sum(count for name, count in edge.counters().items() if name.startswith("inspected"))):
        time.sleep(0.2)
    has_defects = any(name.startswith("inspected") and name != "inspected:valid" for name in edge.counters())
    metrics = edge.call("/metrics", port=edge.operations_port)[2].decode()
    findings = re.findall(r"(?m)^tidegate_provider_quality_findings(\S+) [1-9]", metrics)
    if findings and not has_defects:
        yield Result("inspected", ids[0][0].name, [f"a sound host has a finding: {finding}" for finding in findings])
    for one, generation in ids:
        notes = (
            edge.call(f"/explain/{generation}", headers={"authorization": ""}, port=edge.operations_port)[2].decode() if has_defects else ""
        )
        story = f"{one.content.native_end} {short(one.content.text)!r} {short(one.content.calls)}"
        yield Result("inspected", one.name, [f"{defect}: {story}" for defect in re.findall(r"has the defect `(\w+)`", notes)[:1]])
