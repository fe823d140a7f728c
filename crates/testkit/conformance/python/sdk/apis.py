"""For each API: the places in a request or a response where the SDK has a union of types, and a valid exchange around each value."""

from collections.abc import Callable
from dataclasses import dataclass

from anthropic import types as claude
from anthropic.types import beta
from google.genai import types as gemini
from openai.types import chat, responses
from openai.types.chat.chat_completion_chunk import ChoiceDelta

from variants import CALL_ID, PNG, variants, variants_by_field

# Fields that known types have, each with a JSON type that it never has there.
SURPRISES = {
    "arguments": [1],
    "call_id": {"a": 1},
    "content": 2.5,
    "data": {"a": None},
    "delta": [True],
    "description": 3,
    "function": "f",
    "id": 7,
    "input": "text",
    "item": 4,
    "message": "m",
    "name": {"first": "a"},
    "output": False,
    "parameters": "none",
    "response": 5,
    "signature": [],
    "source": 6,
    "status": {"done": True},
    "summary": "s",
    "text": {"runs": ["a"]},
    "tools": "all",
    "usage": "much",
}
FUTURE = {"future": {"type": "hologram_20990101", **SURPRISES}}
GOOGLE_FUTURE = {"future": {"hologram": SURPRISES}}
USER = {"role": "user", "content": "When does the tide turn?"}


@dataclass
class Exchange:
    """A request without its model, and the provider's response in both forms."""

    request: dict
    whole: dict
    events: list


@dataclass
class Place:
    api: str
    name: str
    values: Callable[[], dict]
    exchange: Callable[[dict], Exchange]
    # Whether the request asks for a stream.
    streams: tuple = (False, True)


def of(*annotations, without=()):
    """Every variant of the SDK's types, and one future type."""
    return lambda: {
        f"{'beta ' * number}{label}": value
        for number, annotation in enumerate(annotations)
        for label, value in (variants(annotation) | FUTURE).items()
        if value.get("type") not in without
    }


# OpenAI Responses.

TEXT_ITEM = {
    "type": "message",
    "id": "msg_1",
    "role": "assistant",
    "status": "completed",
    "content": [{"type": "output_text", "text": "At noon.", "annotations": []}],
}


def responses_exchange(request=None, item=TEXT_ITEM, event=None):
    usage = {"input_tokens": 9, "output_tokens": 5, "total_tokens": 14}
    done = {"id": "resp_1", "object": "response", "created_at": 1, "model": "m", "status": "completed", "output": [item], "usage": usage}
    begun = done | {"status": "in_progress", "output": [], "usage": None}
    events = [
        {"type": "response.created", "response": begun},
        {"type": "response.output_item.added", "output_index": 0, "item": item},
        {"type": "response.output_item.done", "output_index": 0, "item": item},
        {"type": "response.completed", "response": done},
    ]
    match event and event["type"]:
        case None:
            pass
        case "response.created" | "response.queued" | "response.in_progress":
            events.insert(1, event | {"response": begun})
        case "response.completed":
            events[-1] = event | {"response": done}
        case "response.incomplete":
            events[-1] = event | {"response": done | {"status": "incomplete", "incomplete_details": {"reason": "max_output_tokens"}}}
        case _:
            events.insert(2, event)
    return Exchange({"input": [USER], **(request or {})}, done, [one | {"sequence_number": number} for number, one in enumerate(events)])


def responses_input(item):
    """A call is followed by its output, and an output follows its call. A trigger of compaction must be the last item."""
    if item.get("type") == "compaction_trigger":
        return responses_exchange({"input": [USER, item]})
    pairs = {
        "function_call": ({"name": "tide", "arguments": "{}"}, {"output": "noon"}),
        "custom_tool_call": ({"name": "tide", "input": "Brest"}, {"output": "noon"}),
    }
    items = [item]
    for kind, (call, output) in pairs.items() if "call_id" in item else ():
        if item.get("type") == kind:
            items.append({"type": f"{kind}_output", "call_id": CALL_ID, **output})
        elif item.get("type") == f"{kind}_output":
            items.insert(0, {"type": kind, "call_id": CALL_ID, **call})
    return responses_exchange({"input": [USER, *items, USER]})


def responses_events():
    """The events that repeat the whole response get a real one, so one value of each is enough. The edge reports errors in its own words."""
    events = of(responses.ResponseStreamEvent, without=("error", "response.failed"))()
    return {label: event for label, event in events.items() if not isinstance(event.get("response"), dict) or label.endswith("#0")}


# OpenAI Chat Completions.

CALL = {"id": CALL_ID, "type": "function", "function": {"name": "tide", "arguments": "{}"}}
TEXT_MESSAGE = {"role": "assistant", "content": "At noon."}


def chat_exchange(request=None, message=TEXT_MESSAGE):
    head = {"id": "chatcmpl-1", "created": 1, "model": "m"}
    usage = {"prompt_tokens": 9, "completion_tokens": 5, "total_tokens": 14}
    finish = "tool_calls" if message.get("tool_calls") else "stop"
    whole = head | {"object": "chat.completion", "choices": [{"index": 0, "message": message, "finish_reason": finish}], "usage": usage}
    head |= {"object": "chat.completion.chunk"}
    deltas = [(TEXT_MESSAGE, None), (message, None), ({}, finish)]
    events = [head | {"choices": [{"index": 0, "delta": delta, "finish_reason": reason}]} for delta, reason in deltas]
    return Exchange({"messages": [USER], **(request or {})}, whole, [*events, head | {"choices": [], "usage": usage}, "[DONE]"])


def chat_input(message):
    before = [{"role": "assistant", "tool_calls": [CALL]}] if message["role"] == "tool" else []
    after = [{"role": "tool", "tool_call_id": CALL_ID, "content": "noon"}] if "tool_calls" in message else []
    # An assistant message needs content or a call, which its type does not say.
    if message["role"] == "assistant" and not after:
        message = TEXT_MESSAGE | message
    return chat_exchange({"messages": [USER, *before, message, *after, USER]})


def chat_messages():
    future = FUTURE["future"]
    return variants(chat.ChatCompletionMessageParam) | {
        "future part": {"role": "user", "content": [future]},
        "future call": {"role": "assistant", "tool_calls": [future | {"id": CALL_ID}]},
    }


def chat_outputs(kind, **position):
    future = FUTURE["future"]
    return lambda: (
        variants(kind)
        | {
            "future call": {"role": "assistant", "tool_calls": [future | position]},
            "future annotation": TEXT_MESSAGE | {"annotations": [future]},
        }
    )


# Anthropic Messages.

TEXT_BLOCK = {"type": "text", "text": "At noon."}
TOOL_USE = {"type": "tool_use", "id": CALL_ID, "name": "tide", "input": {}}
USER_BLOCKS = {"text", "image", "document", "search_result", "tool_result", "container_upload"}
# The block that a delta belongs to, if it is no text block.
DELTA_BLOCKS = {
    "input_json_delta": TOOL_USE,
    "thinking_delta": {"type": "thinking", "thinking": "", "signature": ""},
    "signature_delta": {"type": "thinking", "thinking": "", "signature": ""},
    "compaction_delta": {"type": "compaction", "content": None},
}


def messages_exchange(request=None, block=TEXT_BLOCK, event=None):
    usage = {"input_tokens": 9, "output_tokens": 5}
    end = {"stop_reason": "tool_use" if block["type"] == "tool_use" else "end_turn", "stop_sequence": None}
    whole = {"id": "msg_1", "type": "message", "role": "assistant", "model": "m", "content": [block], "usage": usage, **end}
    events = [
        {"type": "message_start", "message": whole | {"content": [], "stop_reason": None}},
        {"type": "content_block_start", "index": 0, "content_block": block},
        *([event] if event else []),
        {"type": "content_block_stop", "index": 0},
        {"type": "message_delta", "delta": end, "usage": usage},
        {"type": "message_stop"},
    ]
    return Exchange({"messages": [USER], "max_tokens": 100, **(request or {})}, whole, events)


def messages_input(block):
    """Puts a block into the kind of turn in which Claude accepts it."""
    said, result = {"role": "assistant", "content": [TEXT_BLOCK]}, {"type": "tool_result", "tool_use_id": CALL_ID, "content": "noon"}
    match block["type"]:
        case "tool_use":
            turns = [{"role": "assistant", "content": [block]}, {"role": "user", "content": [result]}]
        case "tool_result":
            turns = [{"role": "assistant", "content": [TOOL_USE]}, {"role": "user", "content": [block]}]
        case "tool_addition" | "tool_removal":
            turns = [{"role": "system", "content": [block]}, said, USER]
        case kind if kind in USER_BLOCKS:
            turns = [said, {"role": "user", "content": [block]}]
        case _:
            turns = [{"role": "assistant", "content": [block, TEXT_BLOCK]}, USER]
    return messages_exchange({"messages": [USER, *turns]})


def messages_delta(delta):
    event = {"type": "content_block_delta", "index": 0, "delta": delta}
    return messages_exchange(block=DELTA_BLOCKS.get(delta["type"], TEXT_BLOCK), event=event)


def messages_events():
    """Blocks and deltas have places of their own, and a message starts without content."""
    events = of(claude.RawMessageStreamEvent, beta.BetaRawMessageStreamEvent, without=("content_block_start", "content_block_delta"))()
    return {
        label: event | {"message": event["message"] | {"content": []}} if event["type"] == "message_start" else event
        for label, event in events.items()
    }


def messages_event(event):
    """Events that frame a stream take the place of the usual one. The others are added to it."""
    exchange = messages_exchange(event=event)
    if event["type"] in ("message_start", "message_delta", "message_stop", "content_block_stop"):
        exchange = messages_exchange()
        exchange.events = [event if usual["type"] == event["type"] else usual for usual in exchange.events]
    return exchange


# Gemini.

QUESTION = {"role": "user", "parts": [{"text": "When does the tide turn?"}]}
# Fields of a part that describe its data, and the data that they are sent with.
TEXT_PART, MEDIA_PART = {"text": "At noon."}, {"inlineData": {"mimeType": "image/png", "data": PNG}}
DATA_FIELDS = {"text", "inlineData", "fileData", "functionCall", "functionResponse", "executableCode", "codeExecutionResult"}
DATA_FIELDS |= {"toolCall", "toolResponse", "hologram"}


def gemini_exchange(request=None, part=TEXT_PART, candidate=None):
    candidate = {"content": {"role": "model", "parts": [part]}, "finishReason": "STOP", "index": 0} | (candidate or {})
    usage = {"promptTokenCount": 9, "candidatesTokenCount": 5, "totalTokenCount": 14}
    whole = {"candidates": [candidate], "usageMetadata": usage, "modelVersion": "m", "responseId": "r1"}
    return Exchange({"contents": [QUESTION], **(request or {})}, whole, [whole])


def gemini_parts():
    def with_data(part):
        if part.keys() & DATA_FIELDS:
            return part
        return (TEXT_PART if part.keys() & {"thought", "thoughtSignature", "speechMetadata"} else MEDIA_PART) | part

    return {label: with_data(part) for label, part in (variants_by_field(gemini.Part) | GOOGLE_FUTURE).items()}


def gemini_input(part):
    call, result = {"functionCall": {"id": CALL_ID, "name": "tide"}}, {"functionResponse": {"id": CALL_ID, "name": "tide", "response": {}}}
    if "functionCall" in part:
        model, user = part, result
    elif "functionResponse" in part:
        model, user = call, part
    elif part.keys() & {"inlineData", "fileData"}:
        model, user = TEXT_PART, part
    else:
        model, user = part, TEXT_PART
    # Gemini rejects a call of the current turn without a signature.
    if "functionCall" in model:
        model = model | {"thoughtSignature": PNG}
    return gemini_exchange({"contents": [QUESTION, {"role": "model", "parts": [model]}, {"role": "user", "parts": [user]}]})


def gemini_candidates():
    values = variants_by_field(gemini.Candidate) | GOOGLE_FUTURE
    return {label: value for label, value in values.items() if not value.keys() & {"content", "finishReason", "index"}}


STREAMED, WHOLE = (True,), (False,)
PLACES = [
    # `item_reference` needs stored responses, and is rejected.
    Place("responses", "input item", of(responses.ResponseInputItemParam, without=("item_reference",)), responses_input),
    Place("responses", "input part", of(responses.ResponseInputContentParam), lambda part: responses_input(USER | {"content": [part]})),
    Place("responses", "tool", of(responses.ToolParam), lambda tool: responses_exchange({"tools": [tool]})),
    Place("responses", "output item", of(responses.ResponseOutputItem), lambda item: responses_exchange(item=item)),
    Place("responses", "output part", lambda: FUTURE, lambda part: responses_exchange(item=TEXT_ITEM | {"content": [part]})),
    Place("responses", "event", responses_events, lambda event: responses_exchange(event=event), STREAMED),
    Place("chat", "message", chat_messages, chat_input),
    Place("chat", "tool", of(chat.ChatCompletionToolUnionParam), lambda tool: chat_exchange({"tools": [tool]})),
    Place("chat", "output", chat_outputs(chat.ChatCompletionMessage), lambda message: chat_exchange(message=message), WHOLE),
    Place("chat", "delta", chat_outputs(ChoiceDelta, index=0), lambda delta: chat_exchange(message=delta), STREAMED),
    Place("messages", "input block", of(claude.ContentBlockParam, beta.BetaContentBlockParam), messages_input),
    Place("messages", "tool", of(claude.ToolUnionParam, beta.BetaToolUnionParam), lambda tool: messages_exchange({"tools": [tool]})),
    Place("messages", "output block", of(claude.ContentBlock, beta.BetaContentBlock), lambda block: messages_exchange(block=block)),
    Place("messages", "delta", of(claude.RawContentBlockDelta, beta.BetaRawContentBlockDelta), messages_delta, STREAMED),
    Place("messages", "event", messages_events, messages_event, STREAMED),
    Place("gemini", "input part", gemini_parts, gemini_input),
    Place("gemini", "tool", lambda: variants_by_field(gemini.Tool) | GOOGLE_FUTURE, lambda tool: gemini_exchange({"tools": [tool]})),
    Place("gemini", "output part", gemini_parts, lambda part: gemini_exchange(part=part)),
    Place("gemini", "candidate", gemini_candidates, lambda fields: gemini_exchange(candidate=fields)),
]
