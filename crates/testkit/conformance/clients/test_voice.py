"""OpenAI's Realtime API and Gemini Live, by their SDKs, against stand-ins that keep an invoice."""

import asyncio
import json
import os
import subprocess
import sys
from contextlib import suppress
from decimal import Decimal
from pathlib import Path

import openai
import pytest
import yaml
from gateway import merged
from google import genai
from test_responses_socket import closed
from voice_vendor import PER_SECOND, RATES, SECOND_OF_AUDIO
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.sync.client import connect

from edge import until

REALTIME, LIVE = "voice/realtime", "voice/live"
UNITS = {"audio_output_tokens": RATES["audio_out"], "cache_read_audio_tokens": RATES["cached_audio"]}
PRICES = {"prompt": RATES["text"], "audio": RATES["audio"], "cache_read": RATES["cached_text"], "completion": RATES["text_out"]}
CHAT = {"model": "sim/openai-chat", "messages": [{"role": "user", "content": "Hi"}], "max_tokens": 1}
RESPOND = json.dumps({"type": "response.create"})
# A program of its own, because the suites have a module `agents` too.
AGENTS_SDK = """
import asyncio, sys
from agents.realtime import RealtimeAgent, RealtimeRunner

async def main():
    runner = RealtimeRunner(RealtimeAgent(name="Clerk", instructions="Be brief."))
    async with await runner.run(model_config={"url": sys.argv[1], "initial_model_settings": {"model_name": "voice/assistant"}}) as session:
        await session.send_message("Hello")
        async for event in session:
            if event.type == "agent_end":
                return

asyncio.run(main())
"""


@pytest.fixture
def start(own, vendors):
    """Both models are at both vendors, and the first vendor is preferred."""

    def start(key=None, **more):
        models = {name: {"output_modalities": ["realtime"]} for name in (REALTIME, LIVE)}
        config = {"providers": {}, "endpoints": [], "models": {**models, "voice/ear": {"output_modalities": ["transcription"]}}}
        for number, vendor in enumerate(vendors):
            google = {"dialect": "gemini", "auth": "header:x-goog-api-key", "base_url": f"{vendor.url}/v1beta"}
            for model, name, provider in [(REALTIME, f"o{number}", {"base_url": f"{vendor.url}/v1"}), (LIVE, f"g{number}", google)]:
                config["providers"][name] = {**provider, "credentials": ["env:VENDOR"]}
                endpoint = {"upstream_model": "their-name", "context_length": 32_000, "max_output": 100, "region": "us"}
                config["endpoints"].append({"model": model, "provider": name, **endpoint, "prices": {**PRICES, "units": UNITS}})
        per_second = {"prompt": 0, "completion": 0, "units": {"input_seconds": str(PER_SECOND)}}
        ear = {"model": "voice/ear", "provider": "o0", "upstream_model": "their-ear", "context_length": 1_000, "prices": per_second}
        config["endpoints"].append(ear)
        config["keys"] = {"test": merged({"preferences": {"order": ["o0", "g0"]}}, key or {})}
        return own(**merged(config, more))

    return start


def realtime(gateway, model=REALTIME, **options):
    options = options or {"additional_headers": {"authorization": f"Bearer {gateway.key}"}}
    return connect(gateway.url.replace("https", "wss") + f"/v1/realtime?model={model}", **options)


def until_event(connection, kind):
    while (event := json.loads(connection.recv(30)))["type"] != kind:
        assert event["type"] != "error", event
    return event


def send_unless_closed(connection, message):
    """What the edge has sent before it closed can still be read."""
    with suppress(ConnectionClosed):
        connection.send(message)


def status_of(opening):
    with pytest.raises(InvalidStatus) as raised:
        opening()
    return raised.value.response.status_code


def ledger_equals(gateway, invoice):
    assert invoice > 0
    until(lambda: Decimal(str(gateway.edge.spent())) >= invoice)
    assert Decimal(str(gateway.edge.spent())) == invoice


def live(gateway, talk, key=None, model=LIVE, **config):
    async def run():
        client = genai.Client(api_key=key or gateway.key, http_options={"base_url": gateway.url})
        async with client.aio.live.connect(model=model, config={"response_modalities": ["AUDIO"], **config}) as session:
            return await talk(session)

    return asyncio.run(run())


async def one_turn(session):
    await session.send_realtime_input(text="Hello")
    return [message async for message in session.receive()]


def test_a_realtime_session_is_billed_as_its_vendor_bills_it(start, vendors):
    gateway = start()
    with openai.OpenAI(base_url=f"{gateway.url}/v1", api_key=gateway.key).realtime.connect(model=REALTIME) as connection:
        connection.session.update(session={"type": "realtime", "model": REALTIME, "audio": {"input": {"transcription": {"model": "ear"}}}})
        for _ in range(3):
            connection.input_audio_buffer.commit()
            connection.input_audio_buffer.append(audio=SECOND_OF_AUDIO)
            next(event for event in connection if event.type == "response.done")
        connection.response.create()
        assert [next(iter(connection)).type for _ in range(3)] == ["response.created", "response.output_audio.delta", "response.done"]
    ledger_equals(gateway, vendors[0].invoice)
    (handshake,), session = vendors[0].handshakes, vendors[0].frames[0]["session"]
    assert handshake.path == "/v1/realtime?model=their-name" and gateway.key not in str(handshake.headers)
    assert (session["model"], session["audio"]["input"]["transcription"]["model"]) == ("their-name", "their-ear")


def test_a_live_session_is_billed_as_its_vendor_bills_it(start, vendors):
    async def talk(session):
        return [await one_turn(session) for _ in range(3)]

    gateway = start()
    assert all(len(messages[0].data) == 48_000 for messages in live(gateway, talk))
    ledger_equals(gateway, vendors[0].invoice)
    assert vendors[0].frames[0]["setup"]["model"] == "models/their-name"


@pytest.mark.parametrize("fault", [503, 429, "closes"])
def test_a_session_begins_at_a_provider_that_works(start, vendors, fault):
    gateway, vendors[0].fault = start(), fault
    with realtime(gateway) as connection:
        until_event(connection, "session.created")
    assert live(gateway, one_turn)
    assert len(vendors[1].handshakes) == 2
    vendors[1].fault = fault
    assert status_of(lambda: realtime(gateway)) in (429, 502, 503)


def test_a_handle_resumes_only_for_its_key_and_at_its_provider(start, vendors):
    gateway = start()
    update = live(gateway, one_turn, session_resumption={})[0].session_resumption_update
    assert "the-vendors-handle" not in update.new_handle
    live(gateway, one_turn, session_resumption={"handle": update.new_handle})
    assert vendors[0].frames[2]["setup"]["sessionResumption"] == {"handle": "the-vendors-handle"}
    vendors[0].fault = 503
    for handle in (update.new_handle, "the-vendors-handle"):
        with pytest.raises(genai.errors.APIError):
            live(gateway, one_turn, session_resumption={"handle": handle})
    assert not vendors[1].handshakes


def test_a_client_that_leaves_within_a_response_pays_for_it(start, vendors):
    gateway, vendors[0].fault = start(), "waits"
    with realtime(gateway) as connection:
        connection.send(RESPOND)
        until_event(connection, "response.output_audio.delta")
    until(lambda: vendors[0].invoice)
    ledger_equals(gateway, vendors[0].invoice)


def test_audio_whose_usage_never_comes_is_estimated(start, vendors):
    gateway, vendors[0].fault = start(), "vanishes"
    with realtime(gateway) as connection:
        send_unless_closed(connection, RESPOND)
        assert closed(connection).code == 1011
    assert gateway.edge.spent(above=0) == pytest.approx(20 * int(RATES["audio_out"]) / 1e6, rel=0.1)


def test_a_spent_budget_ends_the_session_without_being_exceeded(start, vendors):
    gateway = start({"limits": [{"spend_per_day": 0.1}]})
    with realtime(gateway) as connection:
        while (event := json.loads(connection.recv(30)))["type"] != "error":
            if event["type"] in ("session.created", "response.done"):
                send_unless_closed(connection, json.dumps({"type": "input_audio_buffer.append", "audio": "AAAA"}))
        assert (event["error"]["code"], closed(connection).code) == ("insufficient_quota", 1008)
    assert 0.01 < vendors[0].invoice < 0.1
    ledger_equals(gateway, vendors[0].invoice)


def test_responses_side_by_side_are_each_reserved(start, vendors):
    gateway, vendors[0].fault = start({"limits": [{"spend_per_day": 0.15}]}), "waits"
    with realtime(gateway) as connection:
        for _ in range(3):
            connection.send(RESPOND)
        assert until_event(connection, "error")["error"]["code"] == "rate_limit_exceeded"
        until(lambda: len(vendors[0].frames) == 2)
    assert [frame["type"] for frame in vendors[0].frames].count("response.create") == 2


@pytest.mark.parametrize(
    ("key", "status"),
    [
        ({"allowed_models": ["sim/*"]}, 403),
        ({"preferences": {"data_region": "eu"}}, 404),
        ({"preferences": {"zdr": True}}, 404),
        ({"rules": {"guardrails": ["mail"]}}, 403),
        ({"limits": [{"spend_per_day": 0.001}]}, 402),
    ],
)
def test_the_keys_policy_applies_before_a_provider_is_called(start, vendors, key, status):
    gateway = start(key, guardrails={"mail": {"action": "mask", "detect": ["email"]}})
    assert status_of(lambda: realtime(gateway)) == status
    with pytest.raises(genai.errors.APIError, match="1008"):
        live(gateway, one_turn)
    assert not vendors[0].handshakes and not vendors[1].handshakes


def test_a_session_cannot_change_to_what_is_not_allowed_or_priced(start, vendors):
    gateway = start({"allowed_models": [REALTIME, LIVE]})
    assert status_of(lambda: realtime(gateway, LIVE)) == 400
    with realtime(gateway) as connection:
        for session in [{"model": LIVE}, *({"audio": {"input": {"transcription": {"model": name}}}} for name in ("ear", "unknown"))]:
            connection.send(json.dumps({"type": "session.update", "event_id": "mine", "session": session}))
            while (event := json.loads(connection.recv(30)))["type"] != "error":
                pass
            assert event["error"]["event_id"] == "mine"
        until(lambda: len(vendors[0].frames) == 2)
        assert "model" not in json.dumps(vendors[0].frames)
        gateway.change(keys={"test": {"disabled": True}})
        assert closed(connection).code == 1008


def test_a_session_ends_if_its_instructions_are_rejected(start, vendors):
    with realtime(start()) as connection:
        session = {"instructions": "Name no balance.", "tools": [{"type": "web_search"}]}
        connection.send(json.dumps({"type": "session.update", "session": session}))
        send_unless_closed(connection, RESPOND)
        until_event(connection, "error")
        assert closed(connection).code == 1008
    assert not vendors[0].frames


def test_only_transcripts_that_the_vendor_has_agreed_to_are_charged(start, vendors):
    def update(transcription, **more):
        return json.dumps({"type": "session.update", "session": {"audio": {"input": {"transcription": transcription}}, **more}})

    gateway = start()
    with realtime(gateway) as connection:
        for frame in (update({"model": "ear"}, voice="nobody"), update({"model": "ear"}), update(None)):
            connection.send(frame)
            connection.send(json.dumps({"type": "input_audio_buffer.append", "audio": SECOND_OF_AUDIO}))
            connection.send(json.dumps({"type": "input_audio_buffer.commit"}))
            while json.loads(connection.recv(30))["type"] != "input_audio_buffer.committed":
                pass
    until(lambda: not any(gateway.edge.metrics("tidegate_ledger_open").values()))
    ledger_equals(gateway, vendors[0].invoice)


def test_a_new_policy_holds_from_the_next_frame_on(start, vendors):
    gateway = start()
    with realtime(gateway) as connection:
        gateway.change(keys={"test": {"preferences": {"zdr": True}}})
        until(lambda: gateway.send("POST", "/v1/chat/completions", json.dumps(CHAT).encode()).status != 200)
        send_unless_closed(connection, json.dumps({"type": "conversation.item.create"}))
        until_event(connection, "error")
    assert not vendors[0].frames


@pytest.mark.parametrize("frame", [{"type": "conversation.item.create"}, {"type": "session.update"}])
def test_a_long_text_is_reserved_before_it_is_relayed(start, vendors, frame):
    with realtime(start({"limits": [{"spend_per_day": 0.2}]})) as connection:
        connection.send(json.dumps({**frame, "session": {"instructions": "tide " * 20_000}}))
        assert until_event(connection, "error")["error"]["code"] == "insufficient_quota"
    assert not vendors[0].frames


def test_another_error_does_not_release_a_response(start, vendors):
    gateway, vendors[0].fault = start({"limits": [{"spend_per_day": 0.1}]}), "silent"
    with realtime(gateway) as connection:
        connection.send(RESPOND)
        connection.send(json.dumps({"type": "session.update", "session": {"voice": "nobody"}}))
        until_event(connection, "error")
        connection.send(RESPOND)
        assert until_event(connection, "error")["error"]["code"] == "rate_limit_exceeded"


def test_a_session_opens_under_the_lowest_rate_limit(start):
    with realtime(start({"limits": [{"requests_per_minute": 6}]})) as connection:
        connection.send(RESPOND)
        until_event(connection, "response.done")


def test_sessions_leave_a_provider_whose_turns_fail(start, vendors):
    gateway, vendors[0].fault = start(), "fails"

    def has_left():
        with realtime(gateway) as connection:
            connection.send(RESPOND)
            return until_event(connection, "response.done")["response"].get("status") != "failed"

    until(has_left)


def test_agent_frameworks_work_by_default_with_the_manuals_example(own, vendors):
    page = (Path(__file__).parents[4] / "docs/guides/voice.md").read_text()
    example = yaml.safe_load(page.split("```yaml")[1].split("```")[0])
    example["providers"]["openai-voice"] |= {"base_url": f"{vendors[0].url}/v1", "credentials": ["env:VENDOR"]}
    gateway = own(**example)

    command = [sys.executable, "-c", AGENTS_SDK, gateway.url.replace("https", "wss") + "/v1/realtime?model=voice/assistant"]
    subprocess.run(command, env=os.environ | {"OPENAI_API_KEY": gateway.key, "OPENAI_AGENTS_DISABLE_TRACING": "1"}, check=True, timeout=50)
    session = vendors[0].frames[0]["session"]
    assert session["instructions"] == "Be brief." and session["audio"]["input"]["transcription"]["model"]
    # The defaults of LiveKit and Pipecat.
    for name in ("gpt-4o-mini-transcribe", "gpt-realtime-whisper"):
        with realtime(gateway, "voice/assistant") as connection:
            connection.send(json.dumps({"type": "session.update", "session": {"audio": {"input": {"transcription": {"model": name}}}}}))
            assert until_event(connection, "session.updated")["session"]["audio"]["input"]["transcription"]["model"] == name


def test_audio_without_a_price_costs_the_usual_multiple_of_text(start, vendors):
    prices = {name: price for name, price in PRICES.items() if name != "audio"} | {
        "units": {"cache_read_audio_tokens": RATES["cached_audio"]}
    }
    endpoint = {"model": "voice/unpriced", "provider": "o0", "context_length": 32_000, "prices": prices}
    gateway = start(models={"voice/unpriced": {"output_modalities": ["realtime"]}}, endpoints=[endpoint])
    with realtime(gateway, "voice/unpriced") as connection:
        connection.send(json.dumps({"type": "input_audio_buffer.append", "audio": SECOND_OF_AUDIO}))
        until_event(connection, "response.done")
    ledger_equals(gateway, vendors[0].invoice)


def test_audio_without_a_price_is_refused_if_the_gateway_says_so(start, vendors):
    text_only = {"model": "voice/unpriced", "provider": "o0", "context_length": 1_000, "prices": {"prompt": 1, "completion": 1}}
    gateway = start(
        defaults={"refuse_unpriced": True}, models={"voice/unpriced": {"output_modalities": ["realtime"]}}, endpoints=[text_only]
    )
    assert status_of(lambda: realtime(gateway, "voice/unpriced")) == 400 and not vendors[0].handshakes
    with realtime(gateway) as connection:
        until_event(connection, "session.created")


def test_a_client_secret_promises_nothing_that_its_session_lacks(start):
    def create(**session):
        return gateway.send("POST", "/v1/realtime/client_secrets", json.dumps({"session": session}).encode())

    gateway = start({"allowed_models": [LIVE]})
    assert create(model=REALTIME).status == 403
    assert status_of(lambda: live(gateway, one_turn, create(model=LIVE, instructions="Be brief.").json()["value"])) == 400


def test_a_browser_gets_a_secret_for_one_model_at_any_edge(start, vendors):
    gateway, other = start(), start()
    session = {"type": "realtime", "model": REALTIME, "instructions": "Be brief."}
    secret = openai.OpenAI(base_url=f"{gateway.url}/v1", api_key=gateway.key).realtime.client_secrets.create(session=session).value

    def browser(secret, model=REALTIME):
        return realtime(other, model, subprotocols=["realtime", f"openai-insecure-api-key.{secret}"], origin="https://app.example")

    assert gateway.send("POST", "/v1/realtime/client_secrets", b"{}", {"authorization": f"Bearer {secret}"}).status == 401
    assert (status_of(lambda: browser(secret[:-4])), status_of(lambda: browser(secret, LIVE))) == (401, 403)
    assert live(other, one_turn, gateway.send("POST", "/v1/realtime/client_secrets", b"").json()["value"])
    with browser(secret) as connection:
        assert connection.subprotocol == "realtime"
        assert until_event(connection, "session.updated")["session"]["instructions"] == "Be brief."
        connection.send(RESPOND)
        until_event(connection, "response.done")
        ledger_equals(other, vendors[0].invoice)
        other.change(keys={"test": {"disabled": True}})
        assert closed(connection).code == 1008


def test_a_drain_lets_a_call_go_on_and_closes_it_in_time(start):
    gateway = start(limits={"drain": "16s"})
    with realtime(gateway) as connection:
        gateway.edge.process.child.terminate()
        connection.send(RESPOND)
        until_event(connection, "response.done")
        assert closed(connection).code == 1012
    assert gateway.edge.process.child.wait(30) == 0
