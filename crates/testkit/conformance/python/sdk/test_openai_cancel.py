"""A caller who leaves stops the upstream."""

import contextlib

import openai

from conftest import openai_client
from edge import until

QUESTION = [{"role": "user", "content": "Count very slowly, for as long as you can."}]


def test_leaving_a_stream_closes_the_upstream(own_edge):
    own_edge.fault("slow_stream")
    with openai_client(own_edge) as client:
        stream = client.chat.completions.create(model=own_edge.models[0], messages=QUESTION, stream=True)
        first = next(stream)
        stream.close()

        record = until(lambda: generation(own_edge, first.id), 5)
        assert record["cancelled"] is True
        assert record["streamed"] is True
    assert until(lambda: sum(sim.stats()["disconnects"] for sim in own_edge.sims) == 1, 5)


def test_a_timeout_of_the_client_is_a_cancellation_too(own_edge):
    own_edge.fault("silent")
    with openai_client(own_edge, timeout=0.5, max_retries=0) as client, contextlib.suppress(openai.APITimeoutError):
        client.chat.completions.create(model=own_edge.models[0], messages=QUESTION, stream=True)
    assert until(lambda: all(sim.stats()["active_requests"] == 0 for sim in own_edge.sims), 5)


def generation(edge, identifier: str) -> dict | None:
    with openai_client(edge) as client:
        try:
            return client.get("/generation", cast_to=object, options={"params": {"id": identifier}})["data"]
        except openai.NotFoundError:
            return None
