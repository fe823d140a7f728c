"""Bedrock, Vertex AI, Azure and Anthropic: each checks the credential and its envelope, and a simulated provider answers what is inside."""

import base64
import json
import re
import struct
import time
import urllib.request
import zlib
from dataclasses import dataclass, field
from typing import Any

import botocore.session
from botocore.validate import ParamValidator
from issuers import API_KEY, GOOGLE, Issuers
from network import Request, Response

import edge as harness

SIMS = 25000
CHAT, MESSAGES, GEMINI = (f"http://127.0.0.1:{SIMS + offset}" for offset in (10, 12, 13))
BEDROCK = botocore.session.get_session().get_service_model("bedrock-runtime")
SCOPES = {
    "aiplatform": GOOGLE,
    ".openai.azure.com": "https://cognitiveservices.azure.com/.default",
    ".services.ai.azure.com": "https://ai.azure.com/.default",
}
CONVERSE_USAGE = {"inputTokens": 1000, "outputTokens": 100, "totalTokens": 1100}


def frame(name: str, payload: Any, kind: str = "event") -> bytes:
    """One message of an AWS event stream."""
    fields = {f":{kind}-type": name, ":content-type": "application/json", ":message-type": kind}
    headers = b"".join(
        bytes([len(key)]) + key.encode() + struct.pack(">BH", 7, len(value)) + value.encode() for key, value in fields.items()
    )
    body = json.dumps(payload).encode()
    prelude = struct.pack(">II", 16 + len(headers) + len(body), len(headers))
    message = prelude + struct.pack(">I", zlib.crc32(prelude)) + headers + body
    return message + struct.pack(">I", zlib.crc32(message))


def event_stream(*frames: bytes) -> Response:
    return Response(b"".join(frames), headers={"content-type": "application/vnd.amazon.eventstream"})


def aws_error(status: int, kind: str, message: str = "") -> Response:
    return Response({"message": message or kind}, status, {"x-amzn-errortype": f"{kind}:http://internal.amazon.com/coral/"})


def simulated(url: str, body: dict[str, Any]) -> Response:
    key = "simulated-provider-key"
    credential = (
        {"x-api-key": key}
        if url.startswith(MESSAGES)
        else {"x-goog-api-key": key}
        if url.startswith(GEMINI)
        else {"authorization": f"Bearer {key}"}
    )
    headers = {**credential, "anthropic-version": "2023-06-01", "content-type": "application/json"}
    body = body if url.startswith(GEMINI) else {**body, "model": "harbor"}
    response = harness.exchange(urllib.request.Request(url, json.dumps(body).encode(), headers))
    return Response(response.body.encode(), response.status, {"content-type": response.headers["content-type"]})


@dataclass
class Clouds:
    issuers: Issuers
    # What every authenticated request to a host gets, by a part of its name.
    scripted: dict[str, Response] = field(default_factory=dict)

    def serve(self, request: Request) -> Response:
        scripted = (response for host, response in self.scripted.items() if host in request.host)
        return self.issuers.serve(request) or self._rejection(request) or next(scripted, None) or self._model(request)

    def _rejection(self, request: Request) -> Response | None:
        keys = [request.headers["x-api-key"], request.headers["api-key"], (request.headers["authorization"] or "").removeprefix("Bearer ")]
        if API_KEY in keys:
            return None
        service = next((name for name in ("bedrock-mantle", "bedrock", "s3") if name in request.host), "")
        grant = self.issuers.holder(request, service)
        if grant is None or not (service or any(host in request.host and grant.scope == scope for host, scope in SCOPES.items())):
            return aws_error(403, "InvalidSignatureException")
        if grant.expires < time.time():
            return aws_error(403, "ExpiredTokenException") if service else Response({"error": {"message": "expired"}}, 401)
        return None

    def _model(self, request: Request) -> Response:
        if request.method == "PUT":
            return Response(b"", headers={"etag": '"1"'})
        body, action = request.json(), re.split("[/:]", request.path.split("?")[0])[-1]
        if "embed" in request.path:
            return embeddings(body)
        match action:
            case "invoke" | "invoke-with-response-stream":
                return invoke(body, streams=action != "invoke")
            case "converse" | "converse-stream":
                return converse(request.path.split("/")[2], body, streams=action != "converse")
            case "rawPredict" | "streamRawPredict" if "model" not in body and body.pop("anthropic_version", None):
                return simulated(f"{MESSAGES}/v1/messages", body)
            case "messages":
                return simulated(f"{MESSAGES}/v1/messages", body)
            case "completions" if "mistral" in body["model"].lower() and {"max_completion_tokens", "user", "stream_options"} & set(body):
                return Response({"error": {"message": "Extra inputs are not permitted"}}, 422)
            case "completions" | "responses":
                return simulated(f"{CHAT}/v1/{'chat/' if action == 'completions' else ''}{action}", body)
            case "generateContent" | "streamGenerateContent":
                return simulated(f"{GEMINI}/v1beta/models/harbor:{request.path.split(':')[-1]}", body)
        return Response({"error": {"message": f"cannot serve {request.path}"}}, 400)


def invoke(body: dict[str, Any], streams: bool) -> Response:
    if "model" in body or "stream" in body or not body.pop("anthropic_version", None):
        return aws_error(400, "ValidationException", "Malformed input request")
    if re.search(r'"cache_control": \{[^{}]*"scope"|"type": "clear_thinking', json.dumps(body)):
        return aws_error(400, "ValidationException", "Extra inputs are not permitted")
    body.pop("anthropic_beta", None)
    response = simulated(f"{MESSAGES}/v1/messages", {**body, "stream": streams})
    if not streams or response.status != 200:
        return response
    events = re.findall(rb"(?m)^data: (.*)$", response.body)
    return event_stream(*(frame("chunk", {"bytes": base64.b64encode(event).decode(), "p": "abcdef"}) for event in events))


def broken_rule(model: str, body: dict[str, Any], streams: bool) -> str | None:
    """What Bedrock rejects although its service model allows it. The limits of families are from public error reports."""
    roles = [message["role"] for message in body["messages"]]
    blocks = [block for message in body["messages"] for block in message["content"]]
    tools = body.get("toolConfig", {})
    uses = [block["toolUse"] for block in blocks if "toolUse" in block]
    names = [tool["toolSpec"]["name"] for tool in tools.get("tools", []) if "toolSpec" in tool]
    names += [use["name"] for use in uses]
    choice = next(iter(tools.get("toolChoice", {})), "auto")
    rules = {
        "roles must alternate, beginning with user": roles != [("user", "assistant")[at % 2] for at in range(len(roles))],
        "text is blank": any(not block.get("text", "x").strip() for block in blocks),
        "toolConfig must be defined when using toolUse and toolResult": uses and not tools,
        "a tool's name is not valid": not all(re.fullmatch(r"[\w-]{1,64}", name, re.ASCII) for name in names),
        "a call's ID is not valid": not all(re.fullmatch(r"[\w.:-]{1,64}", use["toolUseId"], re.ASCII) for use in uses),
        "this model doesn't support tool use in streaming mode": streams and tools and re.search("llama|mistral", model),
        "this model doesn't support toolChoice": ("llama" in model and choice != "auto") or ("mistral" in model and choice == "tool"),
        "this model doesn't support stopSequences": "qwen" in model and "stopSequences" in body.get("inferenceConfig", {}),
        "this model doesn't support prompt caching": "cachePoint" in json.dumps(body) and not re.search("nova|claude", model),
    }
    return next((message for message, is_broken in rules.items() if is_broken), None)


def converse(model: str, body: dict[str, Any], streams: bool) -> Response:
    """Calls the first tool until it has a result."""
    report = ParamValidator().validate(
        {**body, "modelId": "m"}, BEDROCK.operation_model("ConverseStream" if streams else "Converse").input_shape
    )
    if report.has_errors():
        return aws_error(400, "ValidationException", report.generate_report())
    if problem := broken_rule(model, body, streams):
        return aws_error(400, "ValidationException", problem)
    calls = "toolConfig" in body and not any("toolResult" in block for block in body["messages"][-1]["content"])
    tool = {"toolUseId": "tooluse_1", "name": body["toolConfig"]["tools"][0]["toolSpec"]["name"]} if calls else {}
    stop, metadata = {"stopReason": "tool_use" if calls else "end_turn"}, {"usage": CONVERSE_USAGE, "metrics": {"latencyMs": 1}}
    if not streams:
        content = [{"text": "Let me see."}, *([{"toolUse": {**tool, "input": {"city": "Oslo"}}}] if calls else [])]
        return Response({"output": {"message": {"role": "assistant", "content": content}}, **stop, **metadata})
    frames = [frame("messageStart", {"role": "assistant"})]
    frames += [frame("contentBlockDelta", {"contentBlockIndex": 0, "delta": {"text": text}}) for text in ("Let me", " see.")]
    frames.append(frame("contentBlockStop", {"contentBlockIndex": 0}))
    if calls:
        frames.append(frame("contentBlockStart", {"contentBlockIndex": 1, "start": {"toolUse": tool}}))
        frames += [
            frame("contentBlockDelta", {"contentBlockIndex": 1, "delta": {"toolUse": {"input": part}}}) for part in ('{"city":', '"Oslo"}')
        ]
        frames.append(frame("contentBlockStop", {"contentBlockIndex": 1}))
    return event_stream(*frames, frame("messageStop", stop), frame("metadata", metadata))


def embeddings(body: dict[str, Any]) -> Response:
    """A text's vector is its length, and it has 5 tokens."""
    if "inputText" in body:
        return Response({"embedding": [len(body["inputText"])], "inputTextTokenCount": 5})
    if "texts" in body:
        vectors = [[len(text)] for text in body["texts"]]
        response = {"embeddings": {"float": vectors} if "embedding_types" in body else vectors}
        return Response(response, headers={"x-amzn-bedrock-input-token-count": str(5 * len(vectors))})
    if "instances" in body:
        return Response(
            {
                "predictions": [
                    {"embeddings": {"values": [len(one["content"])], "statistics": {"token_count": 5}}} for one in body["instances"]
                ]
            }
        )
    data = [{"object": "embedding", "index": index, "embedding": [len(text)]} for index, text in enumerate(body["input"])]
    return Response({"object": "list", "data": data, "usage": {"prompt_tokens": 5 * len(data), "total_tokens": 5 * len(data)}})
