"""Google's SDK, whoever serves the model."""

import urllib.request

import pytest
from google import genai
from google.genai import errors, types

import edge as harness

QUESTION = "Name a colour of the sea."


def client_of(edge) -> genai.Client:
    return genai.Client(api_key=edge.key, http_options=types.HttpOptions(base_url=edge.https))


@pytest.fixture
def gemini(edge):
    with client_of(edge) as client:
        yield client


def test_an_answer_has_text_usage_and_an_end(gemini: genai.Client, edge):
    for model in edge.models:
        answer = gemini.models.generate_content(
            model=model,
            contents=QUESTION,
            config=types.GenerateContentConfig(system_instruction="Be brief.", max_output_tokens=300, temperature=0.5),
        )

        assert answer.text and answer.model_version == model and answer.response_id.startswith("gen-")
        assert answer.candidates[0].finish_reason == types.FinishReason.STOP
        assert answer.usage_metadata.prompt_token_count > 0 and answer.usage_metadata.total_token_count > 0


def test_a_conversation_is_kept_piece_by_piece(gemini: genai.Client, edge):
    for model in edge.models:
        chat = gemini.chats.create(model=model)
        pieces = list(chat.send_message_stream(QUESTION))
        text = "".join(piece.text or "" for piece in pieces)

        assert text and pieces[-1].candidates[0].finish_reason == types.FinishReason.STOP
        assert pieces[-1].usage_metadata.total_token_count > 0
        # The SDK forgets what it takes for no answer.
        kept = chat.get_history(curated=True)
        assert kept[0].role == "user" and "".join(part.text or "" for said in kept[1:] for part in said.parts) == text
        assert chat.send_message("And another one?").text


def test_a_python_function_is_called_and_its_result_read(gemini: genai.Client, edge):
    calls = []

    def weather(town: str) -> str:
        """Tells the weather of a town."""
        calls.append(town)
        return "fog at 7 degrees"

    for model in edge.models:
        calls.clear()
        answer = gemini.models.generate_content(
            model=model,
            contents="What is the weather in Aberdeen?",
            config=types.GenerateContentConfig(
                tools=[weather], automatic_function_calling=types.AutomaticFunctionCallingConfig(maximum_remote_calls=2)
            ),
        )
        assert calls, model
        assert answer.automatic_function_calling_history, model


def test_a_declared_function_is_called_in_a_stream(gemini: genai.Client, edge):
    town = types.Schema(type=types.Type.STRING)
    weather = types.FunctionDeclaration(
        name="weather", parameters=types.Schema(type=types.Type.OBJECT, properties={"town": town}, required=["town"])
    )
    forced = types.ToolConfig(
        function_calling_config=types.FunctionCallingConfig(mode=types.FunctionCallingConfigMode.ANY, allowed_function_names=["weather"])
    )
    config = types.GenerateContentConfig(tools=[types.Tool(function_declarations=[weather])], tool_config=forced)
    for model in edge.models:
        pieces = gemini.models.generate_content_stream(model=model, contents="What is the weather?", config=config)
        called = [call for piece in pieces for call in piece.function_calls or []]
        assert [call.name for call in called] == ["weather"] and "town" in called[0].args, model


def test_an_answer_is_parsed_by_its_schema(gemini: genai.Client, edge):
    schema = {"type": "object", "properties": {"town": {"type": "string"}}, "required": ["town"]}
    for options in ({"response_schema": schema}, {"response_json_schema": schema}):
        config = types.GenerateContentConfig(response_mime_type="application/json", **options)
        answer = gemini.models.generate_content(model=edge.models[0], contents="Name a harbour.", config=config)
        assert answer.parsed["town"] is not None


def test_tokens_are_counted_and_models_listed(gemini: genai.Client, edge):
    assert gemini.models.count_tokens(model=edge.models[0], contents=QUESTION).total_tokens > 0
    names = [model.name for model in gemini.models.list(config={"page_size": 1})]
    listed = harness.exchange(urllib.request.Request(f"{edge.http}/v1/models", headers={"authorization": f"Bearer {edge.key}"})).json()[
        "data"
    ]
    assert sorted(names) == sorted(f"models/{model['id']}" for model in listed) and len(names) >= len(edge.models)
    model = gemini.models.get(model=edge.models[0])
    assert model.input_token_limit > 0 and "generateContent" in model.supported_actions


def test_errors_are_the_sdks_own(gemini: genai.Client, edge):
    with pytest.raises(errors.ClientError) as refused:
        gemini.models.generate_content(model="nobody/nothing", contents=QUESTION)
    assert (refused.value.code, refused.value.status) == (400, "INVALID_ARGUMENT")

    options = types.HttpOptions(base_url=edge.https)
    with genai.Client(api_key="sk-wrong", http_options=options) as nobody, pytest.raises(errors.ClientError) as refused:
        nobody.models.generate_content(model=edge.models[0], contents=QUESTION)
    assert refused.value.code == 401


def test_a_cut_stream_raises(own_edge):
    own_edge.fault("cut")
    with client_of(own_edge) as client, pytest.raises(errors.ServerError) as cut:
        list(client.models.generate_content_stream(model=own_edge.models[0], contents=QUESTION))
    assert cut.value.status == "UNAVAILABLE"


def test_a_slow_answer_is_waited_for(own_edge):
    own_edge.fault("slow_stream")
    with client_of(own_edge) as client:
        pieces = list(client.models.generate_content_stream(model=own_edge.models[0], contents=QUESTION))
    assert "".join(piece.text or "" for piece in pieces)
