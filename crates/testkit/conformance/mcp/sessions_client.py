"""A client on version 1 of the `mcp` package. Each request goes to the next edge.

Its argument is JSON with `urls`, `key` and `calls`. It prints the version, the instructions, the tools and the text of each result.
"""

import itertools
import json
import sys
from typing import Any

import anyio
import httpx
from mcp import ClientSession, McpError, types
from mcp.client.streamable_http import streamable_http_client


async def fill_in(*_: object) -> types.ElicitResult:
    return types.ElicitResult(action="accept", content={"name": "Ada"})


async def roots(*_: object) -> types.ListRootsResult:
    return types.ListRootsResult(roots=[types.Root(uri="file:///project")])


async def main(urls: list[str], key: str, calls: list[tuple[str, dict[str, Any]]]) -> None:
    turns = itertools.cycle(urls)

    async def to_next_edge(request: httpx.Request) -> None:
        request.url = httpx.URL(next(turns))

    async with (
        httpx.AsyncClient(headers={"authorization": f"Bearer {key}"}, event_hooks={"request": [to_next_edge]}, timeout=30) as http,
        streamable_http_client(urls[0], http_client=http) as (read, write, _),
        ClientSession(read, write, elicitation_callback=fill_in, list_roots_callback=roots) as session,
    ):
        handshake = await session.initialize()
        tools = [tool.name for tool in (await session.list_tools()).tools]
        results = []
        for name, arguments in calls:
            try:
                results.append((await session.call_tool(name, arguments)).content[0].text)
            except McpError as error:
                results.append(f"error: {error}")
    print(json.dumps({"version": handshake.protocolVersion, "instructions": handshake.instructions, "tools": tools, "results": results}))


if __name__ == "__main__":
    anyio.run(lambda: main(**json.loads(sys.argv[1])))
