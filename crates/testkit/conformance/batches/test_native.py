"""Lines that go to a vendor's own batch API."""

import json
import signal
import urllib.request

import pytest
from batch import create, ended, line, texts

import edge as harness
from conftest import CHAT, CLAUDE, LINE_COST, ledger
from edge import until

NATIVE = {"native_batches": {}}
both = pytest.mark.parametrize("model", [CHAT, CLAUDE])


@both
def test_guardrails_apply_to_every_line_and_the_vendor_keeps_nothing(start, vendor, model):
    guardrails = {"mail": {"action": "mask", "detect": ["email"]}, "cards": {"action": "block", "detect": ["card_number"]}}
    edge = start(NATIVE, {"rules": {"guardrails": list(guardrails)}}, guardrails=guardrails)
    vendor.fails = "fails"
    prompts = ["ann@corp.example", "Hi", "fails in the batch", "4111 1111 1111 1111"]
    batch, output, errors = ended(edge, create(edge, [line(number, model, text) for number, text in enumerate(prompts)]))

    assert texts(output) == [f"{number} {text}" for number, text in enumerate(prompts[:3])]
    assert [error["custom_id"] for error in errors] == ["3"]
    assert (len(vendor.billed_in_batches), vendor.billed) == (2, ["2 fails in the batch"])
    assert "ann@" not in str(vendor.billed_in_batches)
    assert batch.usage.cost == pytest.approx(2 * LINE_COST / 2 + LINE_COST)
    assert edge.spent(above=1.9 * LINE_COST) == pytest.approx(batch.usage.cost)
    assert not vendor.files
    assert model == CHAT or not vendor.batches
    assert "vendor" not in json.dumps([batch.to_dict(), output, errors])


@both
def test_a_creation_without_a_response_is_not_repeated(start, vendor, model):
    edge = start(NATIVE)
    vendor.lost_responses = 1
    batch, output, _ = ended(edge, create(edge, [line(number, model) for number in range(3)]))
    assert (len(output), len(vendor.billed_in_batches), vendor.billed, vendor.lost_responses) == (3, 3, [], 0)
    assert ledger(edge, 3) == pytest.approx(batch.usage.cost) == pytest.approx(3 * LINE_COST / 2)


@both
def test_every_call_has_the_token_of_an_identity_and_the_cost_center(start, vendor, model):
    identity = {"type": "oauth", "token_url": f"{vendor.url}/oauth/token", "client_id": "gateway"}
    provider = NATIVE | {"identity": identity, "headers": {"x-cost-center": {"from": "tag:cost_center"}}}
    edge = start(provider, {"rules": {"tags": {"cost_center": "4711"}}})
    _, output, _ = ended(edge, create(edge, [line(number, model) for number in range(3)]))
    assert (len(output), len(vendor.billed_in_batches), vendor.cost_centers) == (3, 3, {"4711"})


def test_another_edge_collects_the_results(start, vendor):
    first, second = start(NATIVE), start(NATIVE)
    vendor.ends_batches = False
    created = create(first, map(line, range(3)))
    until(lambda: vendor.polls)
    first.process.child.kill()
    vendor.ends_batches = True
    assert (len(ended(second, created)[1]), len(vendor.batches), vendor.billed) == (3, 1, [])
    assert ledger(second, 3) == pytest.approx(3 * LINE_COST / 2)


def test_a_batch_whose_worst_case_does_not_fit_goes_in_parts(start, vendor):
    edge = start(NATIVE, {"limits": [{"spend_per_day": 0.001}]})
    batch, output, errors = ended(edge, create(edge, map(line, range(20))))
    assert (batch.status, len(output), errors, vendor.billed) == ("completed", 20, [], [])
    assert len(vendor.billed_in_batches) == 20
    assert len(vendor.batches) > 1


def test_a_prepaid_customer_is_served_while_a_vendor_has_a_batch(start, vendor):
    # Ten lines fit, and leave too little for a request at the normal price.
    edge = start(NATIVE, {"organisation": "acme"}, organisations={"acme": {"credits": 0.0011}})
    vendor.ends_batches = False
    created = create(edge, map(line, range(10)))
    until(lambda: vendor.polls)
    assert edge.post("/v1/chat/completions", json.loads(line(0))["body"]).status == 200
    vendor.ends_batches = True
    assert len(ended(edge, created)[1]) == len(vendor.billed_in_batches) == 10


def test_lines_that_each_need_the_whole_balance_take_turns(start):
    endpoint = {"model": CHAT, "provider": "chat", "prices": {"prompt": 1, "completion": 2}, "context_length": 100_000}
    edge = start(None, {"organisation": "acme"}, organisations={"acme": {"credits": 0.1}}, endpoints=[endpoint], models={CHAT: {}})
    batch, output, errors = ended(edge, create(edge, [line(number).replace(b', "max_tokens": 100', b"") for number in range(6)]))
    assert (batch.status, len(output), errors) == ("completed", 6, [])


def test_a_batch_fails_if_no_line_fits(start, vendor):
    edge = start(NATIVE, {"limits": [{"spend_per_day": 0.00005}]})
    batch, output, errors = ended(edge, create(edge, map(line, range(20))))
    assert (batch.status, batch.errors.data[0].code, output, len(errors)) == ("failed", "budget_exhausted", [], 20)
    assert not (vendor.batches or vendor.files or vendor.billed)


def test_the_whole_cost_is_reserved_first(start, vendor):
    # A line can cost $0.000102, so nine take the whole budget.
    edge = start(NATIVE, {"limits": [{"spend_per_day": 0.000918}]})
    vendor.ends_batches = False
    created = create(edge, map(line, range(9)))
    until(lambda: vendor.polls)
    request = json.loads(line(0))["body"]
    assert edge.post("/v1/chat/completions", request).status == 429
    vendor.ends_batches = True
    ended(edge, created)
    until(lambda: edge.post("/v1/chat/completions", request).status == 200)


def remaining(edge):
    return harness.exchange(urllib.request.Request(f"{edge.url}/v1/key", headers=edge.headers)).json()["data"]["tidegate"][
        "spend_remaining"
    ]


@pytest.mark.parametrize("stop", ["kill", "terminate"])
def test_a_reservation_in_redis_passes_to_the_next_edge(start, vendor, redis, stop):
    settings = {"key": {"limits": [{"spend_total": 0.01}]}, "quota": {"redis": {**redis, "call_timeout": "5s"}}}
    first, second = start(NATIVE, **settings), start(NATIVE, **settings)
    vendor.ends_batches = False
    # So many lines make the key a busy one, whose other reservations stay in the edge.
    created = create(first, map(line, range(40)))
    until(lambda: vendor.polls)
    until(lambda: remaining(second) > 0.0055)
    getattr(first.process.child, stop)()
    first.process.child.wait()
    assert remaining(second) < 0.006
    vendor.ends_batches = True
    ended(second, created)
    until(lambda: remaining(second) > 0.009)


def test_a_restart_on_a_directory_reserves_the_cost_again_without_waiting_for_a_takeover(start, vendor, tmp_path):
    settings = {"key": {"limits": [{"spend_total": 0.001}]}, "files": {"directory": str(tmp_path), "takeover_after": "10m"}}
    first = start(NATIVE, **settings)
    vendor.ends_batches = False
    create(first, map(line, range(9)))
    until(lambda: vendor.batches)
    first.process.child.kill()
    second = start(NATIVE, **settings)
    until(lambda: remaining(second) < 0.0001)


def test_a_revoked_key_cancels_the_batch_at_the_vendor(start, vendor):
    first = start(NATIVE)
    vendor.ends_batches = False
    create(first, map(line, range(3)))
    until(lambda: vendor.polls)
    first.process.child.kill()
    second = start(NATIVE, {"disabled": True})
    until(lambda: harness.exchange(f"{second.ops}/admin/v1/batches").json()["batches"][0]["status"] == "cancelled")
    assert [batch["results"] is not None for batch in vendor.batches.values()] == [True]
    assert not (vendor.billed_in_batches or vendor.billed or vendor.files)


def test_lines_run_at_the_normal_price_if_the_vendor_rejects_the_batch(start, vendor):
    edge = start(NATIVE)
    vendor.rejects_batches = True
    batch, output, _ = ended(edge, create(edge, map(line, range(3))))
    assert (len(output), len(vendor.billed), vendor.files) == (3, 3, {})
    assert batch.usage.cost == pytest.approx(3 * LINE_COST)


@both
def test_a_batch_waits_for_room_in_the_vendors_queue(start, vendor, model):
    edge = start(NATIVE)
    vendor.full_queues = 2
    batch, output, _ = ended(edge, create(edge, [line(number, model) for number in range(3)]))
    assert (len(output), len(vendor.billed_in_batches), vendor.billed, vendor.full_queues, vendor.files) == (3, 3, [], 0, {})
    assert batch.usage.cost == pytest.approx(3 * LINE_COST / 2)


def test_batches_that_wait_at_the_vendor_block_no_other(start, vendor):
    edge = start(NATIVE)
    vendor.ends_batches = False
    for _ in range(6):
        create(edge, [line(0)])
    until(lambda: len(vendor.batches) == 6)


def test_lines_that_have_waited_for_the_queue_meet_the_present_policy(start, vendor):
    first = start(NATIVE)
    vendor.full_queues = 100
    created = create(first, [line(0, CLAUDE, "ann@corp.example"), line(1, CLAUDE)])
    until(lambda: vendor.full_queues < 99)
    first.process.child.send_signal(signal.SIGTERM)
    first.process.child.wait()
    vendor.full_queues = 0
    second = start(NATIVE, {"rules": {"guardrails": ["mail"]}}, guardrails={"mail": {"action": "block", "detect": ["email"]}})
    _, output, errors = ended(second, created)
    assert (len(output), len(errors), vendor.billed_in_batches, vendor.billed) == (1, 1, ["1 "], [])


def test_results_arrive_if_the_vendor_lets_nothing_be_deleted(start, vendor):
    edge = start(NATIVE)
    vendor.denies_deletion = True
    assert (len(ended(edge, create(edge, map(line, range(3))))[1]), len(vendor.files)) == (3, 2)
