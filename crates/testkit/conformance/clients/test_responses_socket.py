"""The Responses API over WebSocket."""

import json
from contextlib import suppress

import openai
import pytest
from gateway import MODELS, requests_at, tell
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.sync.client import connect

from edge import until


def socket(gateway, key=None, **options):
    headers = {"authorization": f"Bearer {key or gateway.key}"}
    return connect(gateway.url.replace("https", "wss") + "/v1/responses", additional_headers=headers, **options)


def last(connection):
    """The event that ends the next turn."""
    while (event := json.loads(connection.recv(30)))["type"] not in ("response.completed", "response.failed", "error"):
        pass
    return event


def turn(connection, **fields):
    connection.send(json.dumps({"type": "response.create", "model": MODELS[0], "input": "Hello", **fields}))
    return last(connection)


def closed(connection):
    with pytest.raises(ConnectionClosed) as raised:
        while True:
            connection.recv(30)
    return raised.value.rcvd


def test_the_sdk_continues_a_conversation_at_every_dialect(gateway):
    with openai.OpenAI(base_url=f"{gateway.url}/v1", api_key=gateway.key).responses.connect() as connection:
        previous, prompts = None, []
        for model in [MODELS[0], *MODELS]:
            connection.response.create(model=model, input="Tell me more. " * 50, previous_response_id=previous, store=False)
            response = next(event.response for event in connection if event.type in ("response.completed", "error"))
            previous = response.id
            prompts.append(response.usage.input_tokens)
            assert response.output_text and response.usage.cost > 0
    assert prompts == sorted(set(prompts)) and prompts[-1] > 4 * prompts[0]


def test_a_warm_up_is_free_and_errors_leave_the_socket_open(own):
    gateway = own()
    with socket(gateway) as connection:
        warm = turn(connection, generate=False, input="A long introduction. " * 100)["response"]
        assert gateway.edge.spent() == 0
        assert turn(connection, previous_response_id="none")["error"]["code"] == "previous_response_not_found"
        assert turn(connection, model="none")["status"] == 400
        assert turn(connection, type="response.steer")["error"]["param"] == "type"
        connection.send("[")
        assert last(connection)["status"] == 400
        tell("brightwater", "cut=3")
        assert turn(connection, previous_response_id=warm["id"])["type"] == "response.failed"
        assert turn(connection, previous_response_id=warm["id"])["response"]["usage"]["input_tokens"] > 200


def test_a_rejected_turn_evicts_the_response_that_it_continues_from_its_own_lane(gateway):
    with socket(gateway) as connection:
        first = turn(connection, store=False)["response"]["id"]
        assert turn(connection, previous_response_id=first, model="none", stream_id="other")["status"] == 400
        assert turn(connection, previous_response_id=first, store=False, stream_id="other")["type"] == "response.completed"
        assert turn(connection, previous_response_id=first, model="none")["status"] == 400
        assert turn(connection, previous_response_id=first)["error"]["code"] == "previous_response_not_found"


def test_a_turn_fails_over_and_is_limited_like_any_request(own):
    gateway = own(keys={"test": {"limits": [{"requests_per_minute": 1, "burst": 1}]}})
    with socket(gateway) as connection:
        tell("brightwater", "status=503")
        assert turn(connection, models=MODELS[2:3])["response"]["model"] == MODELS[2]
        limited = turn(connection)
        assert limited["status"] == 429 and int(limited["headers"]["retry-after"]) > 0


def test_lanes_run_side_by_side(own):
    with socket(own()) as connection:
        tell("brightwater", "hang")
        before = requests_at("brightwater")
        connection.send(json.dumps({"type": "response.create", "model": MODELS[0], "input": "Hello", "stream_id": "slow"}))
        until(lambda: requests_at("brightwater") > before)
        assert turn(connection, model=MODELS[2], stream_id="fast")["stream_id"] == "fast"


def test_the_key_is_checked_before_the_upgrade_and_afterwards(own):
    gateway = own()
    with pytest.raises(InvalidStatus, match="401"):
        socket(gateway, "wrong")
    assert gateway.send("GET", "/v1/responses").status == 426
    with socket(gateway) as connection:
        gateway.change(keys={"test": {"disabled": True}})
        assert closed(connection).code == 1008


def test_a_message_has_the_limit_of_a_body(own):
    with socket(own(limits={"body_bytes": "64KiB"}), compression=None) as connection:
        # Only the header of a frame. The edge may close before even this write has returned.
        with suppress(OSError):
            connection.socket.sendall(b"\x81\xff" + (70_000).to_bytes(8) + b"mask")
        assert closed(connection).code == 1009


def test_a_drain_finishes_the_turn_and_then_closes(own):
    gateway = own()
    with socket(gateway) as connection:
        tell("brightwater", "slow=50")
        connection.send(json.dumps({"type": "response.create", "model": MODELS[0], "input": "Hello"}))
        connection.recv(30)
        gateway.edge.process.child.terminate()
        assert last(connection)["type"] == "response.completed"
        assert closed(connection).code == 1012
    assert gateway.edge.process.child.wait(30) == 0
