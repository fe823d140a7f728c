"""An upgrade never asks Kubernetes for what it refuses: a change of a field that is fixed once the object exists.

    pytest helm/tests/chart --whole --before 0e250f18            the chart of a revision
    pytest helm/tests/chart --whole --before tidegate-0.6.0.tgz  a published one

Both charts get the values of the older one. Without `--before` it is the chart of the last commit in `.ci/releases`.
"""

from __future__ import annotations

import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest

from cases import CHART, Case, Manifest, cases, merged, rendered

ROOT = Path(__file__).parents[3]
# Fields of a StatefulSet that the API server allows to change, in the oldest release of Kubernetes that the chart is for.
CHANGEABLE = {"replicas", "ordinals", "template", "updateStrategy", "persistentVolumeClaimRetentionPolicy", "minReadySeconds"}


def fixed(manifest: Manifest) -> Manifest:
    """The fields of an object that cannot be changed any more."""
    spec = manifest.get("spec", {})
    match manifest["kind"]:
        case "Deployment":
            return {"selector": spec["selector"]}
        case "StatefulSet":
            return {key: value for key, value in spec.items() if key not in CHANGEABLE}
        case "Job":
            return {key: spec.get(key) for key in ("template", "selector", "completions", "completionMode")}
        case "Service":
            return {"headless": spec.get("clusterIP") == "None", "loadBalancerClass": spec.get("loadBalancerClass")}
        case "PersistentVolumeClaim":
            return {key: value for key, value in spec.items() if key != "resources"}
        case "RoleBinding":
            return {"roleRef": manifest["roleRef"]}
        case _:
            return {}


def refused(before: list[Manifest], after: list[Manifest]) -> list[str]:
    """What the API server would refuse of an upgrade."""
    old = {(manifest["kind"], manifest["metadata"]["name"]): fixed(manifest) for manifest in before}
    found = []
    for manifest in after:
        kind, name = manifest["kind"], manifest["metadata"]["name"]
        now = fixed(manifest)
        # Objects of `helm test` are deleted and made again, so all of their fields may change.
        if (kind, name) in old and "helm.sh/hook" not in manifest["metadata"].get("annotations", {}):
            found += [f"{kind} {name}: {key}" for key in old[kind, name].keys() | now.keys() if old[kind, name].get(key) != now.get(key)]
    return found


def test_a_change_of_a_fixed_field_is_found() -> None:
    before = rendered({})
    assert refused(before, before) == []
    assert refused(before, rendered({"control": {"storageSize": "20Gi"}})) == ["StatefulSet tidegate-control: volumeClaimTemplates"]
    assert refused(before, rendered({"control": {"replicas": 5}, "edge": {"podLabels": {"a": "b"}}})) == []


def test_a_new_version_of_the_chart_alone_changes_nothing_that_is_fixed(case: Case, tmp_path: Path) -> None:
    newer = tmp_path / "tidegate"
    shutil.copytree(CHART, newer)
    about = newer / "Chart.yaml"
    about.write_text(about.read_text().replace("version: 0", "version: 9").replace('appVersion: "0', 'appVersion: "9'))
    # With a pinned image, a new version of the chart keeps the old image.
    values = merged(case.values, {"image": {"tag": "pinned"}})
    assert rendered(values) != rendered(values, newer)
    assert refused(rendered(values), rendered(values, newer)) == []
    # Without a cluster to look at, the same pod template is all that keeps a bundled Redis running.
    assert redis_pods(rendered(values)) == redis_pods(rendered(values, newer))


def redis_pods(manifests: list[Manifest]) -> list[Manifest]:
    deployments = [one for one in manifests if one["kind"] == "Deployment"]
    return [one["spec"]["template"] for one in deployments if one["metadata"]["name"].endswith(("-redis", "-storage"))]


@pytest.mark.timeout(600)
def test_the_chart_before_can_be_upgraded(request: pytest.FixtureRequest, tmp_path: Path) -> None:
    named = request.config.getoption("before")
    chart = chart_of(named or last_release(), tmp_path)
    chosen = [case for case in cases(chart) if case.quick or request.config.getoption("whole")]
    found = {case.name: refused(rendered(case.values, chart), rendered(case.values)) for case in chosen}
    assert found and not any(found.values()), found


def last_release() -> str:
    return in_clone((ROOT / ".ci/releases").read_text().split()[-1])


def in_clone(commit: str) -> str:
    if subprocess.run(["git", "-C", ROOT, "cat-file", "-e", f"{commit}^{{commit}}"], capture_output=True, check=False).returncode != 0:
        pytest.skip(f"commit {commit} is not in this clone: run `git fetch --unshallow`")
    return commit


def chart_of(named: str, folder: Path) -> Path:
    """A chart from a folder, an archive or a revision."""
    if Path(named).is_dir():
        return Path(named)
    if not Path(named).is_file():
        archive = folder / "chart.tar"
        subprocess.run(["git", "-C", ROOT, "archive", "--output", archive, f"{named}:helm", "tidegate"], check=True)
        named = str(archive)
    with tarfile.open(named) as archive:
        archive.extractall(folder, filter="data")
    return folder / "tidegate"


def test_control_nodes_get_the_feature_level_only_when_it_is_set() -> None:
    assert "finalize_feature_level" not in str(rendered({}))
    assert "finalize_feature_level: 7" in str(rendered({"control": {"finalizeFeatureLevel": 7}}))
