"""What must hold between the runs of one scenario. Calls are compared in pairs, and two standard deviations are taken for chance."""

import math
from collections.abc import Iterator

from company import ODD_ONE
from vendor import BEGINS, MENDED, Fault
from world import Run

# One for each 20 s of an outage.
PROBES = 14
# While a credential is blocked, a call's two retries wait for its next trials.
TRIAL_WAIT = 10


def violations(fault: Fault, direct: Run, alone: Run, several: Run) -> Iterator[str]:
    """`alone` and `several` went through an edge with one provider, and with healthy ones beside it."""
    if fails_more(alone, direct):
        yield "more calls fail than directly"
    if waits_longer(alone, direct):
        yield "calls wait longer than directly"
    if fails_more(several, alone):
        yield "more calls fail with a healthy provider than without"
    for run in alone, several:
        if (fault.by or fault.kind == "none") and any(not one.is_served and one.call.key != ODD_ONE for one in run.outcomes.values()):
            yield "a call fails that meets no fault"
        if fault.kind == "none" and has_cut(run):
            yield "a healthy attempt is cut"
        if fault.kind == "none" and abs(bill(run) / bill(direct) - 1) > 0.01:
            yield f"the bill is {bill(run) / bill(direct):.1%} of the direct one"
        if (fault.is_total or fault.kind == "limit") and load(run) > 1.2 * load(direct) + PROBES:
            yield f"the vendor gets {load(run)} attempts instead of {load(direct)}"


def failed(run: Run) -> set[str]:
    return {name for name, outcome in run.outcomes.items() if not outcome.is_served}


def fails_more(run: Run, other: Run) -> bool:
    return len(failed(run)) - len(failed(other)) > 2 * math.sqrt(len(failed(run) ^ failed(other)))


def waits_longer(run: Run, other: Run) -> bool:
    """Only calls that end alike count: one that is served may take longer than its failure did."""
    pairs = [(one, other.outcomes[name]) for name, one in run.outcomes.items() if one.is_served == other.outcomes[name].is_served]
    excess = sum(one.seconds - 1.1 * twin.seconds - TRIAL_WAIT * (not one.is_served) for one, twin in pairs)
    return excess > 2 * math.hypot(*(one.seconds - twin.seconds for one, twin in pairs))


def has_cut(run: Run) -> bool:
    """The loser of a race ends well after another attempt of its call has begun."""
    attempts = [attempt for of_vendor in run.attempts for attempt in of_vendor]
    return any(
        not any(other is not one and other.call is one.call and other.began < one.cancelled_at - 0.1 for other in attempts)
        for one in attempts
        if one.cancelled_at is not None
    )


def bill(run: Run) -> float:
    return sum(attempt.cost for of_vendor in run.attempts for attempt in of_vendor)


def load(run: Run) -> int:
    return sum(BEGINS + 30 <= attempt.began < MENDED for attempt in run.attempts[0])
