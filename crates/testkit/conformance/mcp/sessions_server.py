"""A server on version 1 of the `mcp` package, which has only sessions. It offers what the official conformance suite asks for."""

import base64
import socket
from collections import Counter
from typing import Any

import anyio
import uvicorn
from mcp import types
from mcp.server.fastmcp import Audio, Context, FastMCP, Image
from mcp.server.fastmcp.prompts.base import UserMessage
from mcp.server.streamable_http import EventCallback, EventMessage, EventStore
from pydantic import AnyUrl


class Events(EventStore):
    """Lets a client resume a stream. An event's ID is its position."""

    def __init__(self) -> None:
        self.events: list[tuple[str, types.JSONRPCMessage | None]] = []

    async def store_event(self, stream_id: str, message: types.JSONRPCMessage | None) -> str:
        self.events.append((stream_id, message))
        return str(len(self.events) - 1)

    async def replay_events_after(self, last_event_id: str, send_callback: EventCallback) -> str | None:
        stream = self.events[int(last_event_id)][0]
        for position, (of, message) in enumerate(self.events):
            if position > int(last_event_id) and of == stream and message:
                await send_callback(EventMessage(message, str(position)))
        return stream


server = FastMCP("sessions", "Count before you call.", event_store=Events(), retry_interval=100, log_level="WARNING")
calls: Counter[object] = Counter()
PIXELS = b"\x89PNG\r\n\x1a\n"
IMAGE = types.ImageContent(type="image", data=base64.b64encode(PIXELS).decode(), mimeType="image/png")


def embedded(uri: str) -> types.EmbeddedResource:
    return types.EmbeddedResource(
        type="resource", resource=types.TextResourceContents(uri=AnyUrl(uri), mimeType="text/plain", text="Embedded.")
    )


async def elicit(ctx: Context, properties: dict[str, Any]) -> str:
    result = await ctx.session.elicit("Fill this in.", {"type": "object", "properties": properties}, ctx.request_id)
    return f"{result.action}: {result.content}"


def tool(function: Any) -> Any:
    return server.tool(description=function.__name__, structured_output=False)(function)


@tool
def count(ctx: Context) -> str:
    """Counts the calls of this session."""
    calls[ctx.session] += 1
    return str(calls[ctx.session])


@tool
async def roots(ctx: Context) -> str:
    """The SDK sends this request on the session's own stream, not on that of the call."""
    return str((await ctx.session.list_roots()).roots[0].uri)


@tool
def large(size: int) -> str:
    return "x" * size


@tool
def test_simple_text() -> str:
    return "This is a simple text response for testing."


@tool
def test_image_content() -> Image:
    return Image(data=PIXELS, format="png")


@tool
def test_audio_content() -> Audio:
    return Audio(data=b"RIFF", format="wav")


@tool
def test_embedded_resource() -> types.EmbeddedResource:
    return embedded("test://embedded-resource")


@tool
def test_multiple_content_types() -> list[Any]:
    return ["Three kinds.", IMAGE, embedded("test://mixed-content-resource")]


@tool
async def test_tool_with_logging(ctx: Context) -> str:
    for step in ("started", "processing", "completed"):
        await ctx.info(step)
    return "Logged."


@tool
async def test_tool_with_progress(ctx: Context) -> str:
    for done in (0, 50, 100):
        await ctx.session.send_progress_notification(ctx.request_context.meta.progressToken, done, 100, related_request_id=ctx.request_id)
        # The suite's client drops progress that arrives together with the result.
        await anyio.sleep(0.05)
    return "Done."


@tool
def test_error_handling() -> str:
    raise ValueError("This tool always fails.")


@tool
async def test_sampling(prompt: str, ctx: Context) -> str:
    message = types.SamplingMessage(role="user", content=types.TextContent(type="text", text=prompt))
    return str((await ctx.session.create_message([message], max_tokens=100, related_request_id=ctx.request_id)).content)


@tool
async def test_elicitation(message: str, ctx: Context) -> str:
    return await elicit(ctx, {"username": {"type": "string", "description": message}, "email": {"type": "string"}})


@tool
async def test_elicitation_sep1034_defaults(ctx: Context) -> str:
    defaults = {"name": ("string", "John Doe"), "age": ("integer", 30), "score": ("number", 95.5), "verified": ("boolean", True)}
    status = {"type": "string", "enum": ["active", "inactive", "pending"], "default": "active"}
    return await elicit(ctx, {"status": status, **{name: {"type": kind, "default": value} for name, (kind, value) in defaults.items()}})


@tool
async def test_elicitation_sep1330_enums(ctx: Context) -> str:
    plain = {"type": "string", "enum": ["option1", "option2"]}
    titled = [{"const": value, "title": value.title()} for value in ("value1", "value2")]
    properties = {
        "untitledSingle": plain,
        "titledSingle": {"type": "string", "oneOf": titled},
        "legacyEnum": {"type": "string", "enum": ["opt1", "opt2"], "enumNames": ["One", "Two"]},
        "untitledMulti": {"type": "array", "items": plain},
        "titledMulti": {"type": "array", "items": {"anyOf": titled}},
    }
    return await elicit(ctx, properties)


@tool
async def test_reconnection(ctx: Context) -> str:
    # Lets the event that primes the stream go out first.
    await anyio.sleep(0.05)
    await ctx.close_sse_stream()
    await anyio.sleep(0.05)
    return "Resumed."


@tool
def json_schema_2020_12_tool() -> str:
    return ""


server._tool_manager.get_tool("json_schema_2020_12_tool").parameters = {
    "$schema": "https://json-schema.org/draft/2020-12/schema",
    "type": "object",
    "$defs": {"address": {"type": "object"}},
    "properties": {"address": {"$ref": "#/$defs/address"}},
    "additionalProperties": False,
}


@server.resource("test://static-text", description="Text.", mime_type="text/plain")
def static_text() -> str:
    return "Static text."


@server.resource("test://static-binary", description="An image.", mime_type="image/png")
def static_binary() -> bytes:
    return PIXELS


@server.resource("test://template/{id}/data", description="A template.")
def template(id: str) -> str:
    return f"Data for ID: {id}"


@server.prompt(description="Plain.")
def test_simple_prompt() -> str:
    return "A prompt."


@server.prompt(description="With arguments.")
def test_prompt_with_arguments(arg1: str, arg2: str) -> str:
    return f"{arg1} and {arg2}"


@server.prompt(description="With a resource.")
def test_prompt_with_embedded_resource(resourceUri: str) -> UserMessage:  # noqa: N803
    return UserMessage(embedded(resourceUri))


@server.prompt(description="With an image.")
def test_prompt_with_image() -> UserMessage:
    return UserMessage(IMAGE)


async def accept(*_: object) -> None:
    pass


for register in (
    server._mcp_server.set_logging_level,
    server._mcp_server.subscribe_resource,
    server._mcp_server.unsubscribe_resource,
    server.completion,
):
    register()(accept)

if __name__ == "__main__":
    listener = socket.create_server(("127.0.0.1", 0))
    print(f"port {listener.getsockname()[1]}.", flush=True)
    uvicorn.Server(uvicorn.Config(server.streamable_http_app(), log_level="warning")).run([listener])
