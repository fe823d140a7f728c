"""A guardrail with a real Presidio analyzer, whose address is in PRESIDIO_URL."""

import os
import re

import pytest

from scripted import chat, chunks, events, scripted, shipped, user

pytestmark = pytest.mark.skipif("PRESIDIO_URL" not in os.environ, reason="PRESIDIO_URL names no Presidio analyzer")
TEXT = "🌊 Please write to Maria Schneider, who lives in Hamburg."


def guarded(**guardrail):
    def config(url):
        base = shipped(url)
        names = {"service": "presidio", "entities": ["PERSON", "LOCATION"], "on_error": "fail_closed", "timeout": "30s", **guardrail}
        providers = {**base["providers"], "presidio": {"service": "presidio", "base_url": os.environ["PRESIDIO_URL"]}}
        return {**base, "providers": providers, "guardrails": {"names": names}, "defaults": {"rules": {"guardrails": ["names"]}}}

    return scripted(config)


def ask(gateway, text, respond, **fields):
    return gateway.post("/v1/chat/completions", {"model": "openai/gpt-4o", "messages": [user(text)], **fields}, respond)


def test_names_are_masked_for_the_provider_and_restored_for_the_client():
    with guarded(action="mask", scan="requests") as gateway:
        response = ask(gateway, TEXT, lambda request: chat({"content": request.body["messages"][0]["content"]}))
        assert re.fullmatch(
            r"🌊 Please write to TG_PERSON_\w{12}, who lives in TG_LOCATION_\w{12}\.", gateway.sent["messages"][0]["content"]
        )
        assert response.json()["choices"][0]["message"]["content"] == TEXT


def test_a_name_blocks_a_request_and_a_streamed_response():
    with guarded(action="block") as gateway:
        assert ask(gateway, TEXT, chat()).status == 400 and not gateway.requests
        response = ask(gateway, "Who is next?", chunks(chat({"content": TEXT})), stream=True)
        assert "Schneider" not in response.body and events(response)[-1]["error"]["metadata"]["reason"] == "guardrail_blocked"
