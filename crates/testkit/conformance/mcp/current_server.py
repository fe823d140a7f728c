"""A server on the current `mcp` package, which speaks the stateless version and the older ones. With `--stateless-only` it has no handshake."""

import socket
import sys
from typing import Annotated, Any

import uvicorn
from mcp.server.mcpserver import Context, Elicit, MCPServer, Resolve
from pydantic import BaseModel, Field
from starlette.responses import JSONResponse
from starlette.types import Receive, Scope, Send

server = MCPServer("current")


class Person(BaseModel):
    name: str


def ask_name() -> Elicit[Person]:
    return Elicit("Who are you?", Person)


@server.tool()
async def add(a: int, b: int, ctx: Context[Any, Any]) -> int:
    """Adds two numbers."""
    await ctx.report_progress(1, 2)
    return a + b


@server.tool()
def greet(person: Annotated[Person, Resolve(ask_name)]) -> str:
    return f"Hello, {person.name}"


@server.tool()
def locate(place: Annotated[str, Field(json_schema_extra={"x-mcp-header": "Place"})]) -> str:
    """The server rejects a call whose header differs from the argument. The result is reversed, so that no placeholder is restored in it."""
    return place[::-1]


@server.tool(name="a_name_so_long_that_no_model_takes_it_together_with_a_prefix")
def long_name() -> str:
    return "long"


@server.resource("test://note")
def note() -> str:
    return "a note"


inner = server.streamable_http_app()


async def stateless_only(scope: Scope, receive: Receive, send: Send) -> None:
    if scope["type"] == "http" and dict(scope["headers"]).get(b"mcp-protocol-version") != b"2026-07-28":
        error = {"code": -32022, "message": "Unsupported protocol version", "data": {"supported": ["2026-07-28"], "requested": ""}}
        await JSONResponse({"jsonrpc": "2.0", "id": None, "error": error}, 400)(scope, receive, send)
    else:
        await inner(scope, receive, send)


if __name__ == "__main__":
    listener = socket.create_server(("127.0.0.1", 0))
    print(f"port {listener.getsockname()[1]}.", flush=True)
    uvicorn.Server(uvicorn.Config(stateless_only if "--stateless-only" in sys.argv else inner, log_level="warning")).run([listener])
