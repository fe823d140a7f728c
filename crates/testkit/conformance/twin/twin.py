"""Sends the same calls to the same scripted vendor: directly, through an edge, and through an edge that also has healthy providers.

Each figure of the table is for these three runs. TIDEGATE_BIN names the binary. Without arguments, every named scenario runs.
"""

import argparse
import random
import sys
from concurrent.futures import ProcessPoolExecutor

import rules
from company import FAMILIES
from vendor import Fault
from world import Scenario, run

NAMED = {
    "healthy": Scenario("gpt"),
    "healthy-late-heads": Scenario("claude", has_early_head=False),
    "scattered-429": Scenario("claude", Fault(429, 0.2), rate=2),
    "real-limit": Scenario("gpt", Fault("limit", 0.8, retry_after=2), rate=1),
    "tier-429": Scenario("gpt", Fault(429, 1, "tier", retry_after=30)),
    "api-401": Scenario("gpt", Fault(401, 1, "api")),
    "revoked-key": Scenario("claude", Fault(401, 1)),
    "outage": Scenario("claude", Fault(529, 1)),
    "late-errors": Scenario("claude", Fault(529, 0.3, delay=50), timeout=600),
    "hangs": Scenario("claude", Fault("hang", 0.1), timeout=20),
    "total-hang": Scenario("gpt", Fault("hang", 1)),
    "stalls": Scenario("claude", Fault("stall", 0.3)),
}
STATUSES = [400, 401, 402, 403, 404, 408, 409, 413, 422, 429, 429, 429, 500, 502, 503, 504, 529]


def drawn(seed: int) -> Scenario:
    rng = random.Random(seed)
    kinds: list[int | str] = [*STATUSES, *["none", "hang"] * 4, *["mute", "stall", "cut", "slow", "limit"] * 2]
    kind = rng.choice(kinds)
    share = rng.choice([0.02, 0.1, 0.3, 0.6, 1, 1])
    if isinstance(kind, int):
        scopes = ["", "", "", "model", "tier", "api", *["credential"] * 2 * (kind in (401, 402, 429))]
        fault = Fault(kind, share, rng.choice(scopes), rng.choice([0, 0, 2, 30]), rng.choice([0.2, 0.2, 12, 50]) if kind >= 500 else 0.2)
    else:
        fault = Fault() if kind == "none" else Fault(kind, 0.5, retry_after=rng.choice([0, 2])) if kind == "limit" else Fault(kind, share)
    family = rng.choice(list(FAMILIES))
    return Scenario(family, fault, rng.choice([0.2, 0.5, 2]), rng.choice([20, 60, 600]), rng.random() < 0.5, rng.random() < 0.5, seed)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenarios", nargs="*", default=NAMED, help=f"seeds of random scenarios, or any of: {', '.join(NAMED)}")
    parser.add_argument("--random", type=int, default=0, metavar="N", help="add the seeds 1 to N")
    parser.add_argument("--real", action="store_true", help="use the real clock and the official SDKs: 8 minutes or more for each run")
    parser.add_argument("--jobs", type=int, default=1, metavar="N", help="runs at the same time (default: 1)")
    options = parser.parse_args()
    if unknown := [name for name in options.scenarios if name not in NAMED and not name.isdecimal()]:
        parser.error(f"there is no scenario `{unknown[0]}`: --help lists them")
    scenarios = {name: NAMED.get(name) or drawn(int(name)) for name in [*options.scenarios, *map(str, range(1, options.random + 1))]}
    failures = 0
    print("| Scenario | Calls | Failed | Seconds per call | Attempts at the vendor |\n|---|---|---|---|---|", flush=True)
    with ProcessPoolExecutor(options.jobs) as pool:
        started = {
            name: [pool.submit(run, scenario, count, options.real) for count in (0, 1, len(FAMILIES[scenario.family].providers))]
            for name, scenario in scenarios.items()
        }
        for name, scenario in scenarios.items():
            runs = [future.result() for future in started[name]]
            calls = len(runs[0].outcomes)
            failed = " / ".join(str(len(rules.failed(one))) for one in runs)
            seconds = " / ".join(f"{sum(outcome.seconds for outcome in one.outcomes.values()) / calls:.1f}" for one in runs)
            attempts = " / ".join(str(len(one.attempts[0])) for one in runs)
            print(f"| {name} | {calls} | {failed} | {seconds} | {attempts} |", flush=True)
            if found := dict.fromkeys(rules.violations(scenario.fault, *runs)):
                failures += 1
                print(f"FAILED {scenario}: {'; '.join(found)}", flush=True)
    print(f"{len(scenarios) - failures} passed, {failures} failed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
