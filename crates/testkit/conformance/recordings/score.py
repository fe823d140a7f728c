"""Sorts results into matches, accepted differences and misses, and writes the table of scores."""

import collections
import re
import tomllib
from dataclasses import dataclass, field
from pathlib import Path

from checks import CHECKS, Result

# Of each check's results.
MOST_ACCEPTED = 0.02
# Those of `inspected` are faults of the vendors.
MOST_DEFECTS = 0.03


@dataclass
class Accepted:
    """An entry of `accepted.toml`."""

    check: str
    subject: str
    difference: str
    reason: str
    uses: int = 0

    def covers(self, result: Result, difference: str) -> bool:
        return result.check == self.check and bool(re.search(self.subject, result.subject) and re.match(self.difference, difference))


def read_accepted(path: Path) -> list[Accepted]:
    return [Accepted(**entry) for entry in tomllib.loads(path.read_text()).get("accepted", [])]


@dataclass
class Score:
    accepted: list[Accepted]
    misses: list[Result] = field(default_factory=list)
    # By row (`None` for the total), check and verdict.
    counts: collections.Counter[tuple[str | None, str, str]] = field(default_factory=collections.Counter)
    # By row: the models that the replay has had to declare itself, and all.
    models: dict[str, tuple[int, int]] = field(default_factory=dict)

    def add(self, result: Result) -> None:
        entries = [next((entry for entry in self.accepted if entry.covers(result, one)), None) for one in result.differences]
        verdict = "missed" if None in entries else "accepted" if entries else "matched"
        if verdict == "missed":
            self.misses.append(result)
        for entry in {id(entry): entry for entry in entries if entry}.values():
            entry.uses += 1
        for row in (" ".join(result.subject.split()[:2]), None):
            self.counts[row, result.check, verdict] += 1

    def cell(self, row: str | None, check: str) -> str:
        matched, missed, accepted = (self.counts[row, check, verdict] for verdict in ("matched", "missed", "accepted"))
        scored = f"{matched:,} of {matched + missed:,}" if missed else f"{matched:,}" if matched else ""
        return f"{scored} ({accepted})".strip() if accepted else scored

    def table(self) -> str:
        """A cell has the matches, and in parentheses the accepted differences."""
        rows = sorted({row for row, _, _ in self.counts if row})
        lines = [["Vendor", "API", "Declared models", *(check.capitalize() for check in CHECKS)], ["---"] * 2 + ["--:"] * (1 + len(CHECKS))]
        lines += [[*row.split(), "{} of {}".format(*self.models[row]), *(self.cell(row, check) for check in CHECKS)] for row in rows]
        lines.append(
            [
                "**All**",
                "",
                "{} of {}".format(*map(sum, zip(*self.models.values(), strict=True))),
                *(self.cell(None, check) for check in CHECKS),
            ]
        )
        return "".join(f"| {' | '.join(line)} |\n" for line in lines)

    def faults_of_list(self) -> list[str]:
        """What is wrong with the accepted differences, after a run of all recordings."""
        faults = [f"no recording needs this entry, so remove it: {entry.reason}" for entry in self.accepted if not entry.uses]
        for check in CHECKS:
            accepted = self.counts[None, check, "accepted"]
            total = accepted + self.counts[None, check, "matched"] + self.counts[None, check, "missed"]
            most = MOST_DEFECTS if check == "inspected" else MOST_ACCEPTED
            if accepted > most * total:
                faults.append(f"{accepted} of {total} results of `{check}` are accepted differences; at most {most:.0%} may be")
        return faults
