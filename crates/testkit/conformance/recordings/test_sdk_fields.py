"""Every request field in the types of the vendors' SDKs reaches every current model of that vendor, or `sdk_fields.toml` says why not."""

import re
import tomllib
from pathlib import Path

import pytest
from anthropic.types.beta.message_create_params import MessageCreateParamsBase
from google.genai.types import GenerateContentConfig
from openai.types.chat.completion_create_params import CompletionCreateParamsBase
from openai.types.responses.response_create_params import ResponseCreateParamsBase

from sdks import plain_request

LISTED = tomllib.loads(Path(__file__).with_name("sdk_fields.toml").read_text())
# Options of the SDKs themselves, and those that they send as headers.
NOT_IN_BODY = {"httpOptions", "shouldReturnHttpResponse", "automaticFunctionCalling", "automaticContinuation", "betas", "workspace_id"}
APIS = {
    "chat": ("openai", CompletionCreateParamsBase.__annotations__),
    "responses": ("openai", ResponseCreateParamsBase.__annotations__),
    "messages": ("anthropic", MessageCreateParamsBase.__annotations__),
    "gemini": ("google-ai-studio", [field.alias for field in GenerateContentConfig.model_fields.values()]),
}
BESIDE_GENERATION_CONFIG = (
    "systemInstruction safetySettings tools toolConfig labels cachedContent modelArmorConfig serviceTier store cacheControl"
)
# Some chat requests go to OpenAI's Responses API.
OTHER_NAMES = {
    "max_tokens": {"max_completion_tokens", "max_output_tokens"},
    "max_completion_tokens": {"max_output_tokens"},
    "messages": {"input"},
    "reasoning_effort": {"reasoning"},
    "response_format": {"text"},
    "verbosity": {"text"},
    "web_search_options": {"tools"},
}


def request_with(api, field):
    request = plain_request(api, ["look"] if "tool" in field else [])
    # The gateway passes on a field that it does not know, whatever its value is.
    sample = {field: LISTED["samples"].get(api, {}).get(field, LISTED["samples"].get(field, {"new": True}))}
    if api == "gemini" and field not in BESIDE_GENERATION_CONFIG.split():
        return request | {"generationConfig": sample}
    return sample | LISTED["beside"].get(f"{api} {field}", {}) | request


@pytest.mark.timeout(300)
@pytest.mark.parametrize("api", APIS)
def test_each_field_arrives_or_is_listed(start, api):
    vendor, fields = APIS[api]
    edge = start(vendor, api)
    models = edge.models()
    assert models
    exceptions = [entry for entry in LISTED["exceptions"] if api in entry["apis"]]
    missing = {}
    for field in sorted(set(fields) - NOT_IN_BODY):
        for model in models:
            if any(field in entry["fields"] and re.search(entry["models"], model) for entry in exceptions):
                continue
            reply = edge.send(api, model, request_with(api, field))
            sent = reply.received[0].body if reply.received else {}
            if not {field, *OTHER_NAMES.get(field, ())} & {*sent, *sent.get("generationConfig", ())}:
                missing.setdefault(f"{field}: {'dropped' if sent else reply.message.replace(model, '')}", []).append(model.split("/")[-1])
    assert not missing, "\n".join(f"{what}: {' '.join(where)}" for what, where in missing.items())
