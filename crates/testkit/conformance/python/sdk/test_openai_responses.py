"""OpenAI's Responses API through the OpenAI SDK, whoever serves the model."""

import json

import openai
import pytest
from pydantic import BaseModel

QUESTION = "Name a colour of the sea."
WEATHER = {
    "type": "function",
    "name": "weather",
    "description": "Tells the weather of a town.",
    "strict": True,
    "parameters": {
        "type": "object",
        "properties": {"town": {"type": "string"}},
        "required": ["town"],
        "additionalProperties": False,
    },
}


class Harbour(BaseModel):
    name: str
    berths: int


def test_a_response_has_text_usage_and_cost(client: openai.OpenAI, edge):
    for model in edge.models:
        response = client.responses.create(model=model, input=QUESTION, instructions="Be brief.")

        assert response.status == "completed" and response.model == model
        assert response.output_text
        assert response.usage.total_tokens == response.usage.input_tokens + response.usage.output_tokens
        assert response.usage.cost > 0


def test_the_stream_helper_accumulates(client: openai.OpenAI, edge):
    for model in edge.models:
        with client.responses.stream(model=model, input=QUESTION) as stream:
            events = list(stream)
            final = stream.get_final_response()

        assert events[0].type == "response.created" and events[-1].type == "response.completed"
        pieces = [event.delta for event in events if event.type == "response.output_text.delta"]
        assert final.output_text == "".join(pieces)
        assert final.usage.cost > 0


def test_a_tool_is_called_and_its_result_read(client: openai.OpenAI, model: str):
    conversation = [{"role": "user", "content": "What is the weather in Aberdeen?"}]
    first = client.responses.create(model=model, input=conversation, tools=[WEATHER], tool_choice="required")
    call = next(item for item in first.output if item.type == "function_call")
    assert call.name == "weather" and "town" in json.loads(call.arguments)

    # The loop of OpenAI's own documentation: the items go back as they came.
    conversation += first.output
    conversation.append({"type": "function_call_output", "call_id": call.call_id, "output": "fog at 7 degrees"})
    second = client.responses.create(model=model, input=conversation, tools=[WEATHER])
    assert second.output_text


def test_an_answer_has_the_form_that_was_asked_for(client: openai.OpenAI, model: str):
    parsed = client.responses.parse(model=model, input="Describe a harbour.", text_format=Harbour)

    assert isinstance(parsed.output_parsed, Harbour)


def test_errors_are_the_sdks_own(client: openai.OpenAI, model: str):
    with pytest.raises(openai.BadRequestError) as refused:
        client.responses.create(model=model, input=QUESTION, previous_response_id="resp_1")
    assert refused.value.param == "previous_response_id" and "there is no response" in refused.value.message

    with pytest.raises(openai.AuthenticationError):
        client.with_options(api_key="sk-wrong").responses.create(model=model, input=QUESTION)


def test_a_cut_stream_ends_with_a_failure(own_edge):
    own_edge.fault("cut")
    with openai.OpenAI(base_url=own_edge.v1, api_key=own_edge.key, max_retries=0) as client:
        events = list(client.responses.create(model=own_edge.models[0], input=QUESTION, stream=True))

    assert events[-1].type == "response.failed"
    assert events[-1].response.error.message
