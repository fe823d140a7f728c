"""A few random histories, and the shortest history of each fault that the gateway has had."""

import pytest

from history import check_seed, run, simpler
from server import has_movable_clock
from steps import Step

pytestmark = pytest.mark.timeout(300)

KNOWN = {
    "a client leaves before the response": [Step("chat", leaves=True)],
    "a client leaves a stream that the vendor finishes": [Step("chat stream", leaves=True, moment="within")],
    "failover abandons an attempt": [Step("chat stream", fault="hangs")],
    "a client's short deadline ends a hang": [Step("impatient", fault="hangs")],
    "the dialect of a vendor's batch changes": [Step("native batch", event="dialect")],
    "a hedge loses": [Step("chat stream", key="hedged", fault="hangs")],
    "a spent key asks for a free model": [Step("free", key="spent")],
    "the time zone changes": [Step("chat"), Step(event="zone")],
    "the credential of a vendor's batch is replaced": [Step("native batch", event="credential")],
    "the price of a vendor's batch changes": [Step("native batch", event="price")],
    "the model of a vendor's batch is removed": [Step("native batch", event="model retired")],
    "a line of a batch outlasts its deadline": [Step("batch", fault="always hangs")],
    "pass-through gets the credential of a model": [Step(event="shared credential"), Step("pass-through")],
    "a transcription model is outside the region": [Step("realtime transcribed", key="eu")],
    "a voice turn has no usage": [Step("live", fault="omits usage")],
    "a key is rotated after its client secret": [Step(event="key rotated"), Step("realtime by client secret")],
    "a key with an archive uses relayed routes": [Step(work, key="archived") for work in ("pass-through", "mcp", "realtime")],
    "the storage secret changes between batches": [Step("batch"), Step(event="storage secret"), Step("batch")],
}


@pytest.mark.parametrize("name", KNOWN)
def test_a_known_fault_stays_fixed(name):
    assert run(KNOWN[name], has_redis=False) is None


@pytest.mark.skipif(not has_movable_clock(), reason="the clock of a static binary cannot be moved")
def test_a_restart_late_in_the_month_refills_nothing():
    assert run([Step("chat"), Step(event="days"), Step(event="days"), Step(event="restart"), Step("chat")], has_redis=False) is None


@pytest.mark.parametrize("seed", [4, 5])
def test_a_random_history_holds(seed):
    assert check_seed(seed, 25, shrinks=False) is None


def test_shrinking_tries_less_of_everything():
    history = [Step("chat"), Step("mcp", fault="fails", event="kill")]
    assert list(simpler(history)) == [history[1:], [history[0], Step("mcp", fault="fails")], [history[0], Step("mcp", event="kill")]]
