"""The SDKs of Azure OpenAI, Google and Ollama, and OpenAI's for compaction."""

import base64
import io
import json
import wave

import ollama
import openai
import pytest
from gateway import EMBEDDINGS, MODELS, TRANSCRIPTION, tell
from google import genai

HELLO = [{"role": "user", "content": "Name a colour of the sea."}]
PNG = base64.b64decode("iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==")


def azure(gateway, **options):
    return openai.AzureOpenAI(azure_endpoint=gateway.url, api_key=gateway.key, api_version="2024-10-21", **options)


def recording():
    with wave.open(file := io.BytesIO(), "wb") as audio:
        audio.setparams((1, 2, 8_000, 0, "NONE", ""))
        audio.writeframes(bytes(16_000))
    return "a.wav", file.getvalue()


@pytest.mark.parametrize("model", MODELS)
def test_azures_client_reaches_every_model(gateway, model):
    client = azure(gateway)
    assert client.chat.completions.create(model=model, messages=HELLO).model == model
    assert {chunk.model for chunk in client.chat.completions.create(model=model, messages=HELLO, stream=True)} == {model}
    assert client.responses.create(model=model, input="Hello").output_text
    assert model in {listed.id for listed in client.models.list()}


def test_the_deployment_names_the_model_whatever_the_body_says(gateway):
    assert azure(gateway, azure_deployment="gemini").chat.completions.create(model="gpt-4o", messages=HELLO).model == "sim/gemini"
    assert azure(gateway, azure_deployment="embeddings").embeddings.create(model="ada", input="a").model == EMBEDDINGS
    assert azure(gateway, azure_deployment=TRANSCRIPTION).audio.transcriptions.create(model="whisper", file=recording()).text
    with pytest.raises(openai.BadRequestError, match="none"):
        azure(gateway, azure_deployment="none").chat.completions.create(model=MODELS[0], messages=HELLO)


def test_azures_paths_without_a_version(gateway):
    client = openai.OpenAI(base_url=f"{gateway.url}/openai/v1/", api_key=gateway.key)
    assert client.chat.completions.create(model=MODELS[0], messages=HELLO).choices[0].message.content


@pytest.mark.parametrize("options", [{}, {"vertexai": True}])
def test_googles_client_embeds_and_names_authors(gateway, options):
    with genai.Client(api_key=gateway.key, http_options={"base_url": gateway.url}, **options) as client:
        config = {"task_type": "RETRIEVAL_QUERY", "output_dimensionality": 8}
        first, second = client.models.embed_content(model=EMBEDDINGS, contents=["a", "b"], config=config).embeddings
        assert len(first.values) == 8 and first.values != second.values
        for model in (MODELS[2], "gemini"):
            assert client.models.generate_content(model=model, contents="Hello").text
            assert "".join(chunk.text or "" for chunk in client.models.generate_content_stream(model=model, contents="Hello"))
            assert client.models.count_tokens(model=model, contents="Hello").total_tokens > 0
        with pytest.raises(genai.errors.ClientError, match="INVALID_ARGUMENT"):
            client.models.embed_content(model=MODELS[0], contents="a")


def llama(gateway):
    return ollama.Client(gateway.url, headers={"authorization": f"Bearer {gateway.key}"})


@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize("model", MODELS)
def test_ollamas_client_calls_a_tool(gateway, model, stream):
    def weather(town: str) -> str:
        """Tells the weather."""
        return town

    turns = json.dumps([{"call": {"tool": "weather", "arguments": {"town": "Oslo"}}}, {"say": "There is fog."}])
    messages = [{"role": "user", "content": f"<sim-answers>{turns}</sim-answers>", "images": [PNG]}]

    def chat():
        response = llama(gateway).chat(f"{model}:latest", messages, tools=[weather], stream=stream, options={"temperature": 0.5})
        return list(response) if stream else [response]

    (asking,) = [part.message for part in chat() if part.message.tool_calls]
    assert [(call.function.name, call.function.arguments) for call in asking.tool_calls] == [("weather", {"town": "Oslo"})]
    messages += [asking, {"role": "tool", "tool_name": "weather", "content": "fog"}]
    parts = chat()
    assert "".join(part.message.content for part in parts) == "There is fog."
    assert [part.done for part in parts] == [False] * (len(parts) - 1) + [True] and parts[-1].eval_count > 0


def test_ollamas_client_generates_embeds_and_lists(gateway):
    client = llama(gateway)
    schema = {"type": "object", "properties": {"colour": {"type": "string"}}, "required": ["colour"]}
    assert "colour" in json.loads(client.generate(MODELS[0], "Hello", system="Be brief.", format=schema).response)
    assert list(client.generate(MODELS[2], "Hello", stream=True, options={"num_predict": 2}))[-1].done_reason == "length"
    assert client.generate(MODELS[0]).done_reason == "load"
    assert client.embed(EMBEDDINGS, ["a", "b"]).embeddings[1] == client.embeddings(EMBEDDINGS, "b").embedding
    assert {model.model for model in client.list().models} == {*MODELS, EMBEDDINGS}
    shown = client.show(MODELS[0])
    assert {"completion", "tools", "vision"} <= set(shown.capabilities) and shown.modelinfo["sim.context_length"] == 100_000
    assert client.ps().models == []


def test_ollamas_errors(own):
    gateway = own()
    for call in (lambda: llama(gateway).chat("none", HELLO), lambda: llama(gateway).show("none")):
        with pytest.raises(ollama.ResponseError, match="`none`") as raised:
            call()
        assert raised.value.status_code == 404
    tell("brightwater", "cut=3")
    with pytest.raises(ollama.ResponseError):
        list(llama(gateway).chat(MODELS[0], HELLO, stream=True))


@pytest.mark.parametrize("model", MODELS)
def test_openais_client_compacts_and_counts(gateway, model):
    client = openai.OpenAI(base_url=f"{gateway.url}/v1", api_key=gateway.key)
    history = [*HELLO, {"role": "assistant", "content": "Teal. " * 2_000}]
    compacted = client.responses.compact(model=model, input=history)
    assert [item.type for item in compacted.output] == ["message", "compaction"] and compacted.usage.cost > 0
    output = [item.to_dict(warnings=False) for item in compacted.output]
    before, after = (client.responses.input_tokens.count(model=model, input=items).input_tokens for items in (history, output))
    assert after < before / 4
    assert client.responses.create(model=model, input=[*output, *HELLO]).output_text
