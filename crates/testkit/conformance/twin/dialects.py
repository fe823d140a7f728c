"""What a vendor writes in each API."""

import json
from dataclasses import dataclass
from typing import Any

from company import Call

Object = dict[str, Any]
IMAGE = "iVBORw0KGgoA" + "A" * 4_000_000
ERROR_TYPES = {
    400: "invalid_request_error",
    401: "authentication_error",
    402: "billing_error",
    403: "permission_error",
    404: "not_found_error",
    429: "rate_limit_error",
    529: "overloaded_error",
}


@dataclass
class Script:
    """The parts of a stream in their order, and the same response as a whole."""

    opening: bytes
    ping: bytes
    start_of_text: bytes
    delta: bytes
    closing: bytes
    whole: Object


def events(*values: Object) -> bytes:
    return "".join(f"event: {one['type']}\n" + data(one) if "type" in one else data(one) for one in values).encode()


def data(value: Object) -> str:
    return f"data: {json.dumps(value)}\n\n"


def error(status: int) -> Object:
    return {"type": "error", "error": {"type": ERROR_TYPES.get(status, "api_error" if status >= 500 else "error"), "message": "No."}}


def messages(call: Call, cached: int, output: int) -> Script:
    usage = {"input_tokens": call.prompt - cached, "cache_read_input_tokens": cached, "output_tokens": output}
    message = {"id": "msg_1", "type": "message", "role": "assistant", "model": call.model, "content": [], "usage": usage}
    return Script(
        events({"type": "message_start", "message": message | {"usage": usage | {"output_tokens": 1}}}),
        events({"type": "ping"}),
        events({"type": "content_block_start", "index": 0, "content_block": {"type": "text", "text": ""}}),
        events({"type": "content_block_delta", "index": 0, "delta": {"type": "text_delta", "text": "Done. "}}),
        events(
            {"type": "content_block_stop", "index": 0},
            {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": usage},
            {"type": "message_stop"},
        ),
        message | {"content": [{"type": "text", "text": "Done."}], "stop_reason": "end_turn"},
    )


def responses(call: Call, cached: int, output: int) -> Script:
    usage = {"input_tokens": call.prompt, "input_tokens_details": {"cached_tokens": cached}, "output_tokens": output}
    response = {"id": "resp_1", "object": "response", "created_at": 1, "model": call.model, "status": "in_progress", "output": []}
    part = {"type": "output_text", "text": "", "annotations": []}
    message: Object = {"id": "msg_1", "type": "message", "role": "assistant", "content": []}
    items = [message | {"content": [part | {"text": "Done."}]}]
    items += [{"id": "ig_1", "type": "image_generation_call", "result": IMAGE}] * call.has_image
    place = {"item_id": "msg_1", "output_index": 0, "content_index": 0}
    whole = response | {"status": "completed", "output": items, "usage": usage}
    return Script(
        events({"type": "response.created", "response": response}),
        events({"type": "keepalive"}),
        events(
            {"type": "response.output_item.added", "output_index": 0, "item": message},
            {"type": "response.content_part.added", "part": part, **place},
        ),
        events({"type": "response.output_text.delta", "delta": "Done. ", "logprobs": [], "sequence_number": 3, **place}),
        events(
            *({"type": "response.output_item.done", "output_index": index, "item": item} for index, item in enumerate(items)),
            {"type": "response.completed", "response": whole, "sequence_number": 4},
        ),
        whole,
    )


def chat(call: Call, cached: int, output: int) -> Script:
    usage = {"prompt_tokens": call.prompt, "prompt_tokens_details": {"cached_tokens": cached}, "completion_tokens": output}

    def chunk(**choice: object) -> Object:
        return {"id": "c", "object": "chat.completion.chunk", "created": 1, "model": call.model, "choices": [{"index": 0, **choice}]}

    return Script(
        events(chunk(delta={"role": "assistant"})),
        b"",
        b"",
        events(chunk(delta={"content": "Done. "})),
        events(chunk(delta={}, finish_reason="stop") | {"usage": usage}) + b"data: [DONE]\n\n",
        chunk(message={"role": "assistant", "content": "Done."}, finish_reason="stop") | {"object": "chat.completion", "usage": usage},
    )
