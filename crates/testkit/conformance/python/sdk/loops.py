"""Runs an SDK's own tool loop for each case on standard input, and prints the answers. `test_agent_loops.py` calls it."""

import asyncio
import json
import sys
from functools import partial

import agents
import anthropic
import openai
from google import genai

URL, KEY = sys.argv[1:]
ANTHROPIC = anthropic.Anthropic(base_url=URL, api_key=KEY)
OPENAI = openai.AsyncOpenAI(base_url=f"{URL}/v1", api_key=KEY)
GOOGLE = genai.Client(api_key=KEY, http_options={"base_url": URL})


def tide(number: int) -> str:
    """Reads one level."""
    return f"level-{number}-read"


async def tool_runner(model, prompt, streams):
    messages = [{"role": "user", "content": prompt}]
    tools = [anthropic.beta_tool(tide)]
    runner = ANTHROPIC.beta.messages.tool_runner(model=model, max_tokens=4000, tools=tools, messages=messages, stream=streams)
    return "".join(block.text for block in runner.until_done().content if block.type == "text")


async def agents_sdk(api, model, prompt, streams):
    agent = agents.Agent(name="Reader", model=api(model, OPENAI), tools=[agents.function_tool(tide)])
    if not streams:
        return (await agents.Runner.run(agent, prompt)).final_output
    result = agents.Runner.run_streamed(agent, prompt)
    async for _ in result.stream_events():
        pass
    return result.final_output


async def function_calling(model, prompt, streams):
    chat = GOOGLE.chats.create(model=model, config={"tools": [tide]})
    if streams:
        return "".join(chunk.text or "" for chunk in chat.send_message_stream(prompt) if not chunk.function_calls)
    return chat.send_message(prompt).text


LOOPS = {
    "anthropic": tool_runner,
    "agents": partial(agents_sdk, agents.OpenAIResponsesModel),
    "agents-chat": partial(agents_sdk, agents.OpenAIChatCompletionsModel),
    "google": function_calling,
}


async def answer(client, model, prompt):
    try:
        return str(await LOOPS[client.removesuffix("-stream")](model, prompt, client.endswith("-stream")))
    except (anthropic.APIError, openai.APIError, genai.errors.APIError, agents.AgentsException) as error:
        return repr(error)


async def main():
    # Traces would go to OpenAI.
    agents.set_tracing_disabled(True)
    print(json.dumps([await answer(**case) for case in json.load(sys.stdin)]))


asyncio.run(main())
