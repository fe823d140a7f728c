"""The chart with the values that it is tested with, rendered as Helm 4 does it.

`ci/` of the chart has a file for each feature, `examples/` the files that users begin with. Those of several regions are one case for each region.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import helm_python
import yaml

Manifest = dict[str, Any]

CHART = Path(__file__).parent / "tidegate"
NAMESPACE = "llm"
# The oldest and the newest release of Kubernetes that the chart is for.
KUBERNETES = ("1.30", "1.37")
# Files whose feature no other file has; `--whole` takes all of them.
QUICK = {
    "defaults",
    "demo",
    "console",
    "standalone",
    "edges-only",
    "redis-sentinel",
    "external-secrets",
    "monitoring",
    "team-keys",
    "one-region",
    "invited",
    "migrate",
    "three-regions-eu",
}


def merged(below: Manifest, above: Manifest) -> Manifest:
    """Values over others, as Helm lays them: maps are merged, all else is replaced."""
    result = dict(below)
    for key, value in above.items():
        both = isinstance(value, dict) and isinstance(result.get(key), dict)
        result[key] = merged(result[key], value) if both else value
    return result


def read(*files: Path) -> Manifest:
    """Files of values, each over the one before, as `helm install -f … -f …` takes them."""
    values: Manifest = {}
    for path in files:
        values = merged(values, yaml.safe_load(path.read_text()) or {})
    return values


@dataclass(frozen=True)
class Case:
    """What one release is given."""

    name: str
    values: Manifest = field(hash=False)

    @property
    def quick(self) -> bool:
        return self.name in QUICK


def cases(chart: Path = CHART) -> Iterator[Case]:
    """Every file of `ci/`, and every example with each of its regions."""
    for path in sorted((chart / "ci").glob("*.yaml")):
        yield Case(path.stem, read(path))
    declared = chart / "examples" / "mesh.yaml"
    for path in sorted(set((chart / "examples").glob("*.yaml")) - {declared}):
        cluster = read(path).get("control", {}).get("cluster")
        if cluster is None or "voters" not in cluster:
            yield Case(path.stem, read(path) if "mesh" in read(path) else read(path, declared))
            continue
        for region in [*cluster["voters"], "further"]:
            changes: Manifest = {"region": region}
            if region == "witness":
                changes["edge"] = {"enabled": False}
            yield Case(f"{path.stem}-{region}", merged(read(path, declared) if region == cluster["founder"] else read(path), changes))


def objects(texts: Iterator[str] | list[str]) -> list[Manifest]:
    return [manifest for text in texts for manifest in yaml.safe_load_all(text) if manifest]


def helm4(values: Manifest, chart: Path = CHART, upgrade: bool = False) -> dict[str, str]:
    """Every template and what it becomes."""
    return helm_python.Chart.load(chart).render(values, name="tidegate", namespace=NAMESPACE, is_upgrade=upgrade)


def rendered(values: Manifest, chart: Path = CHART) -> list[Manifest]:
    """Every object of a release."""
    return objects([text for path, text in helm4(values, chart).items() if not path.endswith("NOTES.txt")])
