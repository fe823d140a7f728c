"""boto3, LangChain and Anthropic's Bedrock client with a bearer key, for models of every dialect."""

import json

import anthropic
import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError, EventStreamError
from gateway import EMBEDDINGS, MODELS, tell
from langchain_aws import BedrockEmbeddings, ChatBedrockConverse

from edge import until

HELLO = [{"role": "user", "content": [{"text": "Name a colour of the sea."}, {"cachePoint": {"type": "default"}}]}]
SCHEMA = {"type": "object", "properties": {"town": {"type": "string"}}, "required": ["town"]}
TOOLS = {"tools": [{"toolSpec": {"name": "weather", "inputSchema": {"json": SCHEMA}}}]}
CLAUDE = {"anthropic_version": "bedrock-2023-05-31", "max_tokens": 100, "messages": [{"role": "user", "content": "Hello"}]}


@pytest.fixture
def connect(monkeypatch):
    def connect(gateway, key=None):
        monkeypatch.setenv("AWS_BEARER_TOKEN_BEDROCK", key or gateway.key)
        config = Config(retries={"total_max_attempts": 1})
        return boto3.Session().client("bedrock-runtime", region_name="us-east-1", endpoint_url=gateway.url, config=config)

    return connect


def error_of(call, **arguments):
    with pytest.raises(ClientError) as raised:
        call(**arguments)
    response = raised.value.response
    return type(raised.value).__name__, response["ResponseMetadata"]["HTTPStatusCode"], response["Error"]["Message"]


@pytest.mark.parametrize("model", MODELS)
def test_converse_calls_a_tool_and_streams_the_rest(connect, gateway, model):
    client = connect(gateway)
    first = client.converse(modelId=model, messages=HELLO, system=[{"text": "Be brief."}], toolConfig={**TOOLS, "toolChoice": {"any": {}}})
    call = next(block["toolUse"] for block in first["output"]["message"]["content"] if "toolUse" in block)
    assert (first["stopReason"], call["name"], list(call["input"])) == ("tool_use", "weather", ["town"])
    assert first["usage"]["totalTokens"] > first["usage"]["outputTokens"] > 0
    assert first["ResponseMetadata"]["RequestId"].startswith("gen-")

    result = {"role": "user", "content": [{"toolResult": {"toolUseId": call["toolUseId"], "content": [{"json": {"fog": True}}]}}]}
    events = list(client.converse_stream(modelId=model, messages=[*HELLO, first["output"]["message"], result], toolConfig=TOOLS)["stream"])
    names = [next(iter(event)) for event in events]
    assert (names[0], names[-3:]) == ("messageStart", ["contentBlockStop", "messageStop", "metadata"])
    assert "".join(event["contentBlockDelta"]["delta"].get("text", "") for event in events if "contentBlockDelta" in event)
    assert events[-1]["metadata"]["usage"]["outputTokens"] > 0


@pytest.mark.parametrize("model", MODELS)
def test_langchain_streams_a_tool_call(connect, gateway, model):
    chat = ChatBedrockConverse(client=connect(gateway), model=model, region_name="us-east-1", provider="anthropic", disable_streaming=False)
    tool = {"name": "weather", "description": "Tells the weather.", "input_schema": SCHEMA}
    turns = json.dumps([{"call": {"tool": "weather", "arguments": {"town": "Oslo"}}}])
    chunks = list(chat.bind_tools([tool]).stream(f"<sim-answers>{turns}</sim-answers>"))
    message = sum(chunks[1:], chunks[0])
    assert [(call["name"], call["args"]) for call in message.tool_calls] == [("weather", {"town": "Oslo"})]
    assert len(chunks) > 2 and message.usage_metadata["input_tokens"] > 0


@pytest.mark.parametrize("model", MODELS)
def test_invoke_model_is_read_by_boto3_and_by_anthropics_client(connect, gateway, model):
    client = connect(gateway)
    whole = client.invoke_model(modelId=model, body=json.dumps(CLAUDE))
    usage = json.load(whole["body"])["usage"]
    assert whole["ResponseMetadata"]["HTTPHeaders"]["x-amzn-bedrock-output-token-count"] == str(usage["output_tokens"])
    *_, last = client.invoke_model_with_response_stream(modelId=model, body=json.dumps(CLAUDE))["body"]
    assert json.loads(last["chunk"]["bytes"])["amazon-bedrock-invocationMetrics"]["inputTokenCount"] == usage["input_tokens"]

    with (
        anthropic.AnthropicBedrock(base_url=gateway.url, aws_region="us-east-1") as claude,
        claude.messages.stream(model=model, max_tokens=100, messages=CLAUDE["messages"]) as stream,
    ):
        assert stream.get_final_text()


def test_tokens_are_counted_and_texts_embedded(connect, gateway):
    client = connect(gateway)
    for prompt in ({"converse": {"messages": HELLO}}, {"invokeModel": {"body": json.dumps(CLAUDE)}}):
        assert client.count_tokens(modelId=MODELS[0], input=prompt)["inputTokens"] > 0
    titan, cohere = (BedrockEmbeddings(client=client, model_id=EMBEDDINGS, provider=vendor) for vendor in ("amazon", "cohere"))
    assert titan.embed_documents(["a", "b"]) == cohere.embed_documents(["a", "b"])


def test_errors_are_the_exceptions_of_aws(connect, own):
    gateway = own(defaults={"max_attempts": 1})
    client, request = connect(gateway), {"modelId": MODELS[0], "messages": HELLO}
    assert error_of(client.converse, **{**request, "modelId": "none"})[:2] == ("ValidationException", 400)
    tell("brightwater", "cut=3")
    with pytest.raises(EventStreamError, match="modelStreamErrorException"):
        list(client.converse_stream(**request)["stream"])
    tell("brightwater", "status=503")
    assert error_of(client.converse_stream, **request)[:2] == ("ServiceUnavailableException", 503)
    tell("saltmarsh", "status=429; retry-after=30")
    assert error_of(client.converse, **{**request, "modelId": MODELS[2]})[:2] == ("ThrottlingException", 429)
    assert error_of(connect(gateway, "wrong").converse, **request)[:2] == ("AccessDeniedException", 403)


def test_a_signed_request_is_told_how_to_send_its_key(gateway):
    keys = {"aws_access_key_id": "made-up", "aws_secret_access_key": "made-up"}
    client = boto3.Session(**keys).client("bedrock-runtime", region_name="us-east-1", endpoint_url=gateway.url)
    assert "AWS_BEARER_TOKEN_BEDROCK" in error_of(client.converse, modelId=MODELS[0], messages=HELLO)[2]


def test_clients_skip_the_keep_alive_of_a_slow_stream(connect, own):
    gateway = own(limits={"keep_alive_comment": "100ms"})
    tell("brightwater", "slow=100")
    events = connect(gateway).converse_stream(modelId=MODELS[0], messages=HELLO, inferenceConfig={"maxTokens": 4})["stream"]
    assert [event["messageStop"]["stopReason"] for event in events if "messageStop" in event] == ["max_tokens"]
    tell("brightwater", "slow=100")
    with (
        anthropic.AnthropicBedrock(base_url=gateway.url, aws_region="us-east-1") as claude,
        claude.messages.stream(model=MODELS[0], max_tokens=4, messages=CLAUDE["messages"]) as stream,
    ):
        assert stream.get_final_message().stop_reason == "max_tokens"


def test_metadata_becomes_the_cost_tags_that_the_key_may_send(connect, own):
    gateway = own(keys={"test": {"rules": {"request_tags": ["team"]}}})
    response = connect(gateway).converse(modelId=MODELS[2], messages=HELLO, requestMetadata={"team": "search", "trace": "1"})
    assert response["ResponseMetadata"]["HTTPHeaders"]["x-tidegate-changed"] == "requestMetadata.trace"
    record = until(lambda: gateway.send("GET", f"/v1/generation?id={response['ResponseMetadata']['RequestId']}").json().get("data"))
    assert "search" in json.dumps(record)
