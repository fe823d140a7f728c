"""Files, batches and background responses by the official SDKs. One edge gets the work, and another is asked about it."""

from pathlib import Path

import anthropic
import openai
import pytest
from batch import create, ended, line, texts
from openai.types import Batch, FileObject

import edge as harness
from conftest import CHAT, CLAUDE, LINE_COST, anthropic_at, ledger, openai_at
from edge import until


def test_openai_files(start):
    first, second = openai_at(start()), openai_at(start())
    made = [first.files.create(file=(f"{name} ü.jsonl", line(name)), purpose="batch") for name in range(3)]
    FileObject.model_validate(made[0].to_dict(), strict=True)
    assert second.files.retrieve(made[0].id) == made[0]
    assert (made[0].filename, made[0].bytes, second.files.content(made[0].id).content) == ("0 ü.jsonl", len(line(0)), line(0))
    assert list(second.files.list(limit=2)) == made[::-1]
    assert list(second.files.list(limit=1, order="asc", purpose="batch")) == made

    assert second.files.delete(made[0].id).deleted
    with pytest.raises(openai.NotFoundError):
        first.files.content(made[0].id)
    with pytest.raises(openai.BadRequestError, match="purpose"):
        first.files.create(file=b"x", purpose="fine-tune")
    short = first.files.create(file=b"x", purpose="batch", expires_after={"anchor": "created_at", "seconds": 3_600})
    assert short.expires_at == short.created_at + 3_600


def test_an_openai_batch_runs_at_any_provider(start):
    first, second = start(), start()
    created = create(first, [line(0), line(1, CLAUDE), line(2, "test/none")], metadata={"job": "nightly"})
    batch, output, errors = ended(second, created)
    for shown in (created, batch):
        Batch.model_validate(shown.to_dict(), strict=True)
    assert (batch.status, batch.metadata) == ("completed", {"job": "nightly"})
    assert batch.request_counts.to_dict() == {"total": 3, "completed": 2, "failed": 1}
    assert texts(output) == ["0 ", "1 "]
    assert errors[0]["response"]["status_code"] == 400
    assert batch.usage.cost == pytest.approx(2 * LINE_COST)
    assert list(openai_at(second).batches.list()) == [batch]


def test_a_batch_may_name_its_path_without_a_version_as_at_azure(start):
    edge = start()
    file = openai_at(edge).files.create(file=line(0).replace(b"/v1/", b"/"), purpose="batch")
    batch = openai_at(edge).batches.create(input_file_id=file.id, endpoint="/chat/completions", completion_window="24h")
    assert texts(ended(edge, batch)[1]) == ["0 "]


def test_a_message_batch_runs_at_any_provider(start):
    first, second = start(), start()
    batches = anthropic_at(second).messages.batches
    requests = [
        {"custom_id": name, "params": {"model": model, "max_tokens": 100, "messages": [{"role": "user", "content": name}]}}
        for name, model in [("a", CHAT), ("b", CLAUDE), ("c", "test/none")]
    ]
    created = anthropic_at(first).messages.batches.create(requests=requests)
    assert (created.processing_status, created.request_counts.processing) == ("in_progress", 3)
    until(lambda: batches.retrieve(created.id).processing_status == "ended")
    assert [(batch.request_counts.succeeded, batch.request_counts.errored) for batch in batches.list()] == [(2, 1)]
    results = {one.custom_id: one.result for one in batches.results(created.id)}
    assert [results[name].message.content[0].text for name in "ab"] == ["a", "b"]
    assert results["c"].error.error.type == "invalid_request_error"

    batches.delete(created.id)
    with pytest.raises(anthropic.NotFoundError):
        batches.retrieve(created.id)
    with pytest.raises(anthropic.BadRequestError, match="custom_id"):
        batches.create(requests=[requests[0], requests[0]])


def test_a_cancelled_batch_keeps_the_lines_that_were_running(start, vendor):
    first, second = start(), start()
    vendor.responds.clear()
    created = create(first, map(line, range(100)))
    until(lambda: len(vendor.billed) == 64)
    assert openai_at(second).batches.cancel(created.id).status == "cancelling"
    vendor.responds.set()
    batch, output, errors = ended(second, created)
    assert (batch.status, len(output) + len(errors), len(vendor.billed)) == ("cancelled", 100, len(output))
    assert ledger(first, len(output)) == pytest.approx(len(output) * LINE_COST)


def test_lines_wait_for_a_budget_that_is_only_reserved(start, vendor):
    # A line reserves $0.0002, and costs a tenth of that.
    edge = start(key={"limits": [{"spend_per_day": 0.001}]})
    batch, output, _ = ended(edge, create(edge, map(line, range(20))))
    assert (batch.status, len(output), len(vendor.billed)) == ("completed", 20, 20)


def test_a_line_that_outlasts_its_deadline_is_bought_once(start, vendor):
    edge = start(defaults={"deadline": "1s"})
    vendor.responds.clear()
    _, output, errors = ended(edge, create(edge, [line(0)]))
    assert (output, len(errors), len(vendor.billed)) == ([], 1, 1)


def test_lines_that_run_when_their_key_is_disabled_are_charged(start, vendor):
    edge = start()
    vendor.responds.clear()
    create(edge, map(line, range(100)))
    until(lambda: len(vendor.billed) == 64)
    file = Path(edge.process.child.args[-1])
    file.write_text(file.read_text().replace('"digest"', '"disabled": true, "digest"'))

    def status():
        return harness.exchange(f"{edge.ops}/admin/v1/batches").json()["batches"][0]["status"]

    until(lambda: status() == "cancelling")
    vendor.responds.set()
    until(lambda: status() == "cancelled")
    assert ledger(edge, 64) == pytest.approx(len(vendor.billed) * LINE_COST)


@pytest.fixture
def storing(redis):
    return {"storage": {"redis": redis}, "key": {"rules": {"store_responses": True}}}


def test_a_background_stream_resumes_at_another_edge(start, storing, vendor):
    first, second = openai_at(start(**storing)), openai_at(start(**storing))
    vendor.responds.clear()
    queued = first.responses.create(model=CHAT, input="High tide is at noon.", background=True)
    assert second.responses.retrieve(queued.id).status in ("queued", "in_progress")
    vendor.responds.set()
    with first.responses.retrieve(queued.id, stream=True) as stream:
        seen = next(event for event in stream if event.type == "response.output_text.delta")
    rest = list(second.responses.retrieve(queued.id, stream=True, starting_after=seen.sequence_number))
    assert seen.delta + "".join(event.delta for event in rest if event.type == seen.type) == "High tide is at noon."
    assert rest[-1].response.output_text == second.responses.retrieve(queued.id).output_text == "High tide is at noon."
    assert len(vendor.billed) == 1


def test_a_background_response_has_the_fields_of_its_request_from_the_start(start, storing, vendor):
    storing["key"]["rules"]["guardrails"] = ["mail"]
    client = openai_at(start(**storing, guardrails={"mail": {"action": "mask", "detect": ["email"]}}))
    tools = [{"type": "function", "name": "tide", "parameters": {"type": "object"}, "strict": False}]
    fields = {
        "instructions": "Be brief.",
        "metadata": {"for": "ann@corp.example"},
        "max_output_tokens": 50,
        "temperature": 0.5,
        "tools": tools,
    }
    vendor.responds.clear()
    queued = client.responses.create(model=CHAT, input="Hi", background=True, **fields)
    for response in (queued, client.responses.retrieve(queued.id), client.responses.cancel(queued.id)):
        assert {name: type(response).model_validate(response.to_dict()).to_dict()[name] for name in fields} == fields


def test_a_background_response_fails_when_its_edge_is_killed(start, storing, vendor):
    first, second = start(**storing), openai_at(start(**storing))
    vendor.responds.clear()
    queued = openai_at(first).responses.create(model=CHAT, input="Hi", background=True)
    until(lambda: vendor.billed)
    first.process.child.kill()
    until(lambda: second.responses.retrieve(queued.id).status == "failed")
    assert second.responses.retrieve(queued.id).error.code == "server_error"
