"""Clients that time out and retry as the official SDKs and coding agents do, and those SDKs themselves."""

import asyncio
import json
import random
import re
from typing import Any

from clock import now

from company import Call

PATHS = {"chat": "chat/completions", "responses": "responses", "messages": "messages"}
ENDS = {"chat": b'"stop"', "responses": b'"completed"', "messages": b'"end_turn"'}


def body_of(call: Call) -> dict[str, Any]:
    turns = [
        {"role": "user", "content": f"Work on {call.conversation or call.name}."},
        {"role": "assistant", "content": "the " * call.prompt},
        {"role": "user", "content": f"call:{call.name}"},
    ]
    required = {"max_tokens": 4096} if call.api == "messages" else {}
    return {"model": call.model, **required, **call.fields, "input" if call.api == "responses" else "messages": turns}


async def send(call: Call, port: int, secret: str) -> bool:
    """Whether the call is served."""
    client = call.client
    body = json.dumps(body_of(call) | {"stream": call.is_streamed})
    fields: dict[str | None, object] = {"host": "twin", "authorization": f"Bearer {secret}", "content-type": "application/json"}
    fields |= {"content-length": len(body), "x-session-id": call.conversation, client.header: client.timeout}
    lines = "".join(f"{name}: {value}\r\n" for name, value in fields.items() if name and value)
    request = f"POST /v1/{PATHS[call.api]} HTTP/1.1\r\n{lines}\r\n{body}".encode()
    rng = random.Random(call.name)
    for retry in range(client.retries + 1):
        head, is_served = await exchange(call, port, request)
        if is_served or retry == client.retries or not should_retry(call, head):
            break
        await asyncio.sleep(asked_wait(head) or min(8, 0.5 * 2**retry) * rng.uniform(0.75, 1))
    return is_served


def should_retry(call: Call, head: str) -> bool:
    if said := re.search(r"x-should-retry: (\w+)", head):
        return said[1] == "true"
    status = int(head[9:12] or 408)
    return call.client.is_agent or not call.is_streamed if status == 200 else status in (408, 409, 429) or status >= 500


def asked_wait(head: str) -> float:
    asked = re.search(r"retry-after: (\d+)", head)
    return int(asked[1]) if asked and int(asked[1]) <= 60 else 0


async def exchange(call: Call, port: int, request: bytes) -> tuple[str, bool]:
    """The response's head, which is empty if none came, and whether the response is complete."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(request)
    head = ""
    content = bytearray()
    try:
        async with asyncio.timeout(call.client.timeout) as silence:
            head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
            silence.reschedule(now() + call.client.timeout)
            if length := re.search(r"content-length: (\d+)", head):
                content += await reader.readexactly(int(length[1]))
            while not length and (size := int(await reader.readuntil(b"\r\n"), 16)):
                chunk = (await reader.readexactly(size + 2))[:-2]
                content += chunk
                if b"data:" in chunk or not call.client.ignores_comments:
                    silence.reschedule(now() + call.client.timeout)
    except (OSError, EOFError):
        return head, False
    finally:
        writer.transport.abort()
    begins_once = len(re.findall(rb"event: (?:message_start|response.created)", content)) <= 1
    return head, head[9:12] == "200" and ENDS[call.api] in content and begins_once and not re.search(rb'"error": ?\{', content)


async def send_by_sdk(call: Call, port: int, secret: str) -> bool:
    """The same by an official SDK, whose helpers also check the order of a stream's events."""
    import anthropic
    import openai

    options: dict[str, Any] = {"api_key": secret, "timeout": call.client.timeout, "max_retries": call.client.retries}
    url = f"http://127.0.0.1:{port}"
    sdk: Any = (
        anthropic.AsyncAnthropic(base_url=url, **options) if call.api == "messages" else openai.AsyncOpenAI(base_url=f"{url}/v1", **options)
    )
    resource = sdk.chat.completions if call.api == "chat" else getattr(sdk, call.api)
    try:
        async with sdk:
            if not call.is_streamed:
                return bool(await resource.create(**body_of(call)))
            async with resource.stream(**body_of(call)) as stream:
                final = {"chat": "get_final_completion", "responses": "get_final_response", "messages": "get_final_message"}[call.api]
                return bool(await getattr(stream, final)())
    except Exception as error:
        print(f"    {call.name}: {error!r:.150}")
        return False
