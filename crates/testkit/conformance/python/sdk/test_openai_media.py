"""Images, audio and moderation by OpenAI's SDK, over the shipped catalog. The simulator bills by rates of its own."""

import base64
import gzip
import http.client
import io
import json
import select
import socket
import time
import urllib.request
import wave
from contextlib import ExitStack, contextmanager
from decimal import Decimal
from types import SimpleNamespace

import openai
import pytest
from simulated import ENVIRONMENT, simulators

from edge import ROOT, configured, exchange, new_key

TEXT = "High water at Aberdeen is at seven, süd."
PNG = ("photo.png", b"\x89PNG\r\n--boundary\r\n\x00\xff" * 100)
IMAGE, GEMINI, TTS, WHISPER = "openai/gpt-image-2.6-flare", "google/gemini-3-pro-image", "house/voice", "house/whisper"
FREE = {"prompt": 0, "completion": 0}


def endpoint(provider, model, upstream, units, overrides=(), **settings):
    prices = {**FREE, "units": units, "overrides": list(overrides)}
    return {"provider": provider, "model": model, "upstream_model": upstream, "context_length": 8192, "prices": prices, **settings}


@pytest.fixture(scope="module")
def sims():
    with simulators() as running:
        yield running


@contextmanager
def gateway_over(sims, key=None, **settings):
    first, second = sims[:2]
    by_quality = [{"when": {"image_quality": "high", "image_size": "1536x*"}, "units": {"output_images": "0.12"}}]
    config = {
        "catalog": "shipped",
        "providers": {
            "openai": first.provider("/v1"),
            "google-ai-studio": first.provider("/v1beta"),
            "azure": second.provider("/openai/v1"),
            "host": first.provider("/v1", dialect="openai-chat"),
        },
        "models": {
            TTS: {"output_modalities": ["speech"]},
            WHISPER: {"output_modalities": ["transcription"]},
            "house/unpriced": {"output_modalities": ["transcription"]},
            "house/flux": {"output_modalities": ["image"]},
            "house/server": {"output_modalities": ["tools"]},
        },
        "endpoints": [
            *(endpoint(name, TTS, "tts-1", {"input_characters": "0.000015"}) for name in ("host", "azure")),
            endpoint("host", WHISPER, "whisper-1", {"input_seconds": "0.0001"}, region="us-east-1"),
            endpoint("azure", WHISPER, "whisper-1", {"input_seconds": "0.0001"}, region="swedencentral"),
            endpoint("host", "house/unpriced", "whisper-1", {}),
            endpoint("host", "house/server", "server", {}),
            *(
                endpoint(name, "house/flux", "canvas-image", {"output_images": "0.04"}, by_quality, inputs=["image"])
                for name in ("host", "azure")
            ),
        ],
        "keys": {"test": {"digest": new_key()[1], **(key or {})}},
        **settings,
    }
    with configured(config, ENVIRONMENT) as edge, openai.OpenAI(base_url=f"{edge.url}/v1", api_key=edge.key, max_retries=0) as client:
        yield SimpleNamespace(edge=edge, client=client, raw=client.with_raw_response)


@pytest.fixture(scope="module")
def gateway(sims):
    with gateway_over(sims) as running:
        yield running


@pytest.fixture
def own_gateway(sims):
    with gateway_over(sims) as running:
        yield running


def recording(seconds=2.5, text=""):
    file = io.BytesIO()
    with wave.open(file, "wb") as audio:
        audio.setparams((1, 2, 16_000, 0, "NONE", ""))
        audio.writeframes((f"says:{text}" if text else "").encode().ljust(int(seconds * 32_000), b"\0"))
    return ("meeting.wav", file.getvalue())


def record(gateway, headers):
    request = urllib.request.Request(f"{gateway.edge.url}/v1/generation?id={headers['x-generation-id']}", headers=gateway.edge.headers)
    deadline = time.monotonic() + 10
    while (response := exchange(request)).status != 200:
        assert time.monotonic() < deadline, response.body
    return json.loads(response.body, parse_float=Decimal)["data"]


def order(*providers):
    return {"extra_body": {"provider": {"order": list(providers)}}}


def test_every_shipped_model_costs_what_its_vendor_bills(gateway, sims):
    raw, image, audio = gateway.raw, {"prompt": TEXT}, {"file": recording(), "prompt": "Tides"}
    speech = {"input": TEXT, "voice": "alloy"}
    calls = {
        "image": [
            (raw.images.generate, image),
            (raw.images.generate, {**image, "size": "3840x2160", "stream": True, "partial_images": 1}),
            (raw.images.edit, {**image, "image": [PNG, PNG]}),
        ],
        "speech": [(raw.audio.speech.create, speech), (raw.audio.speech.create, {**speech, "stream_format": "audio"})],
        "transcription": [
            (raw.audio.transcriptions.create, {**audio, **form}) for form in ({}, {"response_format": "text"}, {"stream": True})
        ],
        "moderation": [(raw.moderations.create, {"input": TEXT})],
    }
    # `/v1/models` changes with the date: it leaves out retired models.
    shipped = [json.loads(line) for line in (ROOT / "crates/catalog/generated.jsonl").read_text().splitlines()]
    checked = 0
    for output, requests in calls.items():
        for model in (line["model"] for line in shipped if line.get("output") == output):
            for create, fields in requests:
                before = len(sims[0].invoices())
                response = create(model=model, **fields)
                response.http_response.read()
                [invoice] = sims[0].invoices()[before:]
                found = record(gateway, response.headers)
                assert found["total_cost"] * 10**12 == invoice["picodollars"], (model, list(fields), invoice, found["tidegate"])
                assert (found["total_cost"] > 0) == (output != "moderation")
                assert not found["tidegate"]["usage_estimated"] or output == "moderation"
                assert not found["tidegate"].get("unpriced")
                assert found["api_type"] == {"speech": "tts", "transcription": "stt", "moderation": "completions"}.get(output, output)
                checked += 1
    assert checked >= 25


# The SDK marks translations as deprecated.
@pytest.mark.filterwarnings("ignore:deprecated")
@pytest.mark.parametrize("provider", ["host", "azure"])
def test_speech_is_transcribed_in_every_format(gateway, provider):
    spoken = gateway.raw.audio.speech.create(model=TTS, input=TEXT, voice="alloy", response_format="wav", **order(provider))
    assert spoken.headers["content-type"] == "audio/wav"
    assert record(gateway, spoken.headers)["total_cost"] == Decimal("0.000015") * len(TEXT)

    def hear(create=gateway.client.audio.transcriptions.create, **fields):
        return create(model=WHISPER, file=("speech.wav", spoken.content), **order(provider), **fields)

    brief = hear()
    assert (brief.text, brief.provider.lower(), brief.usage.seconds, brief.usage.cost) == (TEXT, provider, 3, 0.0003)
    assert "segments" not in brief.to_dict()
    assert hear(response_format="verbose_json", timestamp_granularities=["segment"]).segments[0].text == TEXT
    assert hear(response_format="text") == f"{TEXT}\n"
    assert hear(response_format="srt") == f"1\n00:00:00,000 --> 00:00:02,875\n{TEXT}\n\n"
    assert hear(response_format="vtt") == f"WEBVTT\n\n00:00:00.000 --> 00:00:02.875\n{TEXT}\n\n"
    translated = hear(gateway.client.audio.translations.create)
    assert (translated.text, translated.usage["cost"]) == (TEXT, 0.0003)


def test_events_of_speech_become_audio_and_back(gateway):
    def speak(model, **fields):
        return gateway.client.audio.speech.create(model=model, input=TEXT, voice="alloy", **fields)

    audio, decoded = speak(TTS).content, speak("openai/gpt-4o-mini-tts")
    assert (decoded.content, decoded.response.headers["content-type"]) == (audio, "audio/mpeg")
    lines = speak("openai/gpt-4o-mini-tts", stream_format="sse").text.split("\n\n")
    *deltas, done = [json.loads(line[6:]) for line in lines if line.startswith("data: {")]
    assert b"".join(base64.b64decode(delta["audio"]) for delta in deltas) == audio
    assert done["type"] == "speech.audio.done" and done["usage"]["cost"] > 0


@pytest.mark.parametrize("model", ["openai/gpt-transcribe", WHISPER])
def test_a_transcript_is_streamed_also_if_the_provider_sends_it_whole(gateway, model):
    *deltas, done = gateway.client.audio.transcriptions.create(model=model, file=recording(text=TEXT), stream=True)
    assert "".join(delta.delta for delta in deltas) == done.text == TEXT
    assert done.usage.cost > 0


def test_images_of_megabytes_are_streamed(gateway):
    events = list(gateway.client.images.edit(model=IMAGE, image=PNG, mask=PNG, prompt=TEXT, quality="high", stream=True, partial_images=2))
    assert [event.type for event in events] == ["image_edit.partial_image"] * 2 + ["image_edit.completed"]
    assert all(len(base64.b64decode(event.b64_json)) > 2 << 20 for event in events)
    assert events[-1].usage.input_tokens_details.image_tokens == 646


def test_gemini_makes_images_and_says_what_it_changed(gateway):
    response = gateway.raw.images.edit(model=GEMINI, image=("photo", PNG[1]), prompt=TEXT, size="1536x1024", quality="low")
    [image] = response.parse().data
    assert base64.b64decode(image.b64_json).startswith(b"\x89PNG")
    assert response.headers["x-tidegate-changed"] == "size, quality"
    [event] = gateway.client.images.generate(model=GEMINI, prompt=TEXT, stream=True)
    assert (event.type, event.b64_json) == ("image_generation.completed", image.b64_json)
    for fields, words in [({"n": 2}, "one image"), ({"prompt": "an attack"}, "IMAGE_SAFETY")]:
        with pytest.raises(openai.APIStatusError, match=words):
            gateway.client.images.generate(**{"model": GEMINI, "prompt": TEXT, **fields})


@pytest.mark.parametrize("provider", ["host", "azure"])
def test_a_price_per_image_depends_on_size_and_quality(gateway, provider):
    images = gateway.client.images
    assert images.generate(model="house/flux", prompt=TEXT, n=3, size="1536x1024", **order(provider)).usage.cost == 0.12
    assert (
        images.edit(model="house/flux", image=PNG, prompt=TEXT, n=2, size="1536x1024", quality="high", **order(provider)).usage.cost == 0.24
    )


def test_moderation(gateway):
    response = gateway.client.moderations.create(model="openai/omni-moderation-latest", input=["We attack at dawn.", TEXT])
    assert [result.flagged for result in response.results] == [True, False]
    assert response.id.startswith("gen-")


@pytest.mark.parametrize("script", ["status=503", "cut=0", "empty"])
def test_uploads_and_speech_fail_over(own_gateway, sims, script):
    sims[0].script_next(script)
    heard = own_gateway.raw.audio.transcriptions.create(model=WHISPER, file=recording(100, TEXT), **order("host", "azure"))
    assert (heard.parse().text, heard.parse().provider) == (TEXT, "Azure")
    assert record(own_gateway, heard.headers)["total_cost"] == Decimal("0.01")
    sims[0].script_next(script)
    spoken = own_gateway.raw.audio.speech.create(model=TTS, input=TEXT, voice="alloy", **order("host", "azure"))
    assert spoken.content.startswith(b"RIFF") and record(own_gateway, spoken.headers)["provider_name"] == "Azure"


def test_a_broken_stream_is_an_error(own_gateway, sims):
    sims[0].script_next("cut=3")
    with pytest.raises(http.client.IncompleteRead):
        own_gateway.edge.post("/v1/audio/speech", {"model": TTS, "input": TEXT, "voice": "alloy", "provider": {"only": ["host"]}})
    sims[0].script_next("cut=1")
    with pytest.raises(openai.APIError):
        list(own_gateway.client.images.generate(model=IMAGE, prompt=TEXT, stream=True, partial_images=2))
    assert own_gateway.edge.spent(above=0.01) > 0.01


def test_audio_has_no_keep_alive_comments(sims):
    with gateway_over(sims, limits={"keep_alive_comment": "1ms"}) as gateway:
        sims[0].script_next("slow=20")
        audio = gateway.client.audio.speech.create(model=TTS, input=TEXT, voice="alloy", **order("host")).content
    assert audio.startswith(b"RIFF") and len(audio) == 44 + 92_000


def test_residency_applies_to_a_form(gateway):
    def hear(provider):
        return gateway.client.audio.transcriptions.create(model=WHISPER, file=recording(), extra_body={"provider": provider})

    assert hear({"data_region": "eu", "order": ["host"], "allow_fallbacks": True}).provider == "Azure"
    assert hear('{"data_region": "us"}').provider.lower() == "host"
    with pytest.raises(openai.NotFoundError):
        hear({"data_region": "jp"})


def test_a_budget_is_reserved_before_the_provider_is_called(sims):
    with gateway_over(sims, {"limits": [{"spend_total": "0.05"}]}) as gateway:
        client, before = gateway.client, [len(sim.invoices()) for sim in sims]
        for create, fields in [
            (client.images.generate, {"model": "house/flux", "prompt": TEXT, "n": 2}),
            (client.images.generate, {"model": IMAGE, "prompt": TEXT}),
            (client.audio.speech.create, {"model": TTS, "input": "a" * 4000, "voice": "alloy"}),
            (client.audio.transcriptions.create, {"model": WHISPER, "file": ("talk.mp3", bytes(1_100_000))}),
        ]:
            with pytest.raises(openai.APIStatusError) as refused:
                create(**fields)
            assert refused.value.status_code == 402
        assert [len(sim.invoices()) for sim in sims] == before
        # A WAV file of the same size is known to be short.
        client.audio.transcriptions.create(model=WHISPER, file=recording(35))
        client.images.generate(model="house/flux", prompt=TEXT)
        assert gateway.edge.spent(above=0.04) == 0.0435


def test_an_endpoint_without_a_price_is_reported_or_refused(gateway, sims):
    response = gateway.raw.audio.transcriptions.create(model="house/unpriced", file=recording())
    assert record(gateway, response.headers)["tidegate"]["unpriced"] == ["input_seconds"]
    assert list(gateway.edge.metrics("tidegate_edge_unpriced_responses_total").values()) == [1]
    with gateway_over(sims, defaults={"refuse_unpriced": True}) as strict:
        with pytest.raises(openai.BadRequestError, match="input_seconds"):
            strict.client.audio.transcriptions.create(model="house/unpriced", file=recording())
        assert strict.client.audio.transcriptions.create(model="openai/gpt-transcribe", file=recording()).text


def test_guardrails_check_prompts_and_transcripts(sims):
    guardrails = {"mail": {"action": "mask", "detect": ["email"], "scan": "both"}, "iban": {"action": "block", "detect": ["iban"]}}
    secret = "Write to ada@example.com today."
    with gateway_over(sims, {"rules": {"guardrails": list(guardrails)}}, guardrails=guardrails) as gateway:
        audio = gateway.client.audio
        spoken = audio.speech.create(model=TTS, input=secret, voice="alloy").content
        assert b"Write to" in spoken and b"ada@" not in spoken
        with pytest.raises(openai.BadRequestError, match="iban"):
            gateway.client.images.edit(model=IMAGE, image=PNG, prompt="Print DE89370400440532013000")
        heard = {"file": recording(text=secret), "prompt": "From bob@example.com"}
        whole = audio.transcriptions.create(model=WHISPER, response_format="verbose_json", **heard).to_json()
        streamed = [event.to_json() for event in audio.transcriptions.create(model="openai/gpt-transcribe", stream=True, **heard)]
        assert all("today" in text and "ada@" not in text for text in (whole, "".join(streamed)))
        for fields in ({"response_format": "srt"}, {"response_format": "verbose_json", "timestamp_granularities": ["word"]}):
            with pytest.raises(openai.BadRequestError, match="cannot check"):
                audio.transcriptions.create(model=WHISPER, **heard, **fields)


def form(*parts, end=b"--b--\r\n"):
    head = '--b\r\nContent-Disposition: form-data; name="{}"; filename="a;b.wav"\r\n\r\n'
    return b"".join(head.format(name).encode() + data + b"\r\n" for name, data in parts) + end


def post_form(gateway, body, **headers):
    headers = {**gateway.edge.headers, "content-type": 'multipart/form-data; boundary="b"', **headers}
    return exchange(urllib.request.Request(f"{gateway.edge.url}/v1/audio/transcriptions", body, headers))


MODEL, FILE = ("model", WHISPER.encode()), ("file", recording()[1])
BAD_FORMS = {
    "0 files": form(MODEL),
    "2 files": form(MODEL, FILE, FILE),
    "is empty": form(MODEL, ("file", b"")),
    "last boundary": form(MODEL, FILE, end=b""),
    "one string": form(MODEL, MODEL, FILE),
    "UTF-8": form(MODEL, FILE, ("audio", b"\xff")),
    "256 parts": form(MODEL, FILE, *[("include[]", b"x")] * 300),
    "provider.zdr": form(MODEL, FILE, ("zdr", b"true")),
    "conflicts": form(MODEL, FILE, ("provider[zdr]", b"true"), ("provider[zdr][x]", b"1")),
    "/v1/audio/speech": form(("model", TTS.encode()), FILE),
}


@pytest.mark.parametrize("words", BAD_FORMS)
def test_a_bad_form_gets_a_clear_error(gateway, words):
    response = post_form(gateway, BAD_FORMS[words])
    assert response.status == 400 and words in response.json()["error"]["message"], response.body


def test_a_form_may_be_compressed_or_chunked(gateway):
    assert post_form(gateway, gzip.compress(form(MODEL, FILE)), **{"content-encoding": "gzip"}).status == 200
    assert post_form(gateway, iter([form(MODEL, FILE)])).status == 200


def test_models_serve_their_own_routes(gateway):
    with pytest.raises(openai.BadRequestError, match="/v1/images/generations"):
        gateway.client.chat.completions.create(model=IMAGE, messages=[{"role": "user", "content": "Hi"}])
    listed = {model.id for model in gateway.client.models.list(extra_query={"output_modalities": "all"})}
    assert TTS in listed and "house/server" not in listed


def test_uploads_get_a_quick_413_and_wait_for_memory(sims):
    body = form(MODEL, ("file", recording(20)[1]))
    with gateway_over(sims, limits={"upload_memory": "1MiB", "body_rate": 0, "body_grace": "2s"}) as gateway, ExitStack() as sockets:

        def announce(length):
            host, port = gateway.edge.url.removeprefix("http://").split(":")
            connection = sockets.enter_context(socket.create_connection((host, int(port)), 10))
            fields = (
                f"authorization: Bearer {gateway.edge.key}\r\ncontent-type: multipart/form-data; boundary=b\r\ncontent-length: {length}"
            )
            connection.sendall(f"POST /v1/audio/transcriptions HTTP/1.1\r\nhost: edge\r\nexpect: 100-continue\r\n{fields}\r\n\r\n".encode())
            return connection

        first = announce(len(body))
        assert first.recv(4096).startswith(b"HTTP/1.1 100")
        second = announce(len(body))
        assert announce(40 << 20).recv(4096).startswith(b"HTTP/1.1 413")
        assert gateway.client.audio.speech.create(model=TTS, input=TEXT, voice="alloy").content
        assert select.select([second], [], [], 0)[0] == []
        first.sendall(body)
        assert first.recv(4096).startswith(b"HTTP/1.1 200")
        assert second.recv(4096).startswith(b"HTTP/1.1 100")
        # It sends nothing, and may not keep the memory.
        assert second.recv(4096).startswith(b"HTTP/1.1 408")
