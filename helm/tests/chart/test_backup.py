"""The chart makes backups by default, on a claim that is bound at once and outlives the release."""

from __future__ import annotations

import shutil
from pathlib import Path

import helm_python
import pytest
from test_migration import PREVIOUS
from test_upgrade import chart_of, in_clone, refused

from cases import CHART, Manifest, helm4, read, rendered
from test_chart import one, pods


def backup(**values: object) -> Manifest:
    return {"control": {"backup": values}}


def claims(manifests: list[Manifest]) -> list[Manifest]:
    return [manifest for manifest in manifests if manifest["kind"] == "PersistentVolumeClaim"]


def mounted(manifests: list[Manifest]) -> dict[str, str]:
    """The claim that a pod mounts, by the kind of its workload."""
    return {
        name.split()[0]: volume["persistentVolumeClaim"]["claimName"]
        for name, pod in pods(manifests)
        for volume in pod["volumes"]
        if "persistentVolumeClaim" in volume
    }


def claim_job(manifests: list[Manifest]) -> Manifest:
    (job,) = (manifest for manifest in manifests if manifest["metadata"]["name"].startswith("tidegate-backup-claim-"))
    return job


def notes(values: Manifest, chart: Path = CHART) -> str:
    return next(text for path, text in helm4(values, chart).items() if path.endswith("NOTES.txt"))


def test_the_default_claim_is_written_read_and_bound() -> None:
    manifests = rendered({})
    assert [claim["metadata"]["name"] for claim in claims(manifests)] == ["tidegate-backup"]
    assert mounted(manifests) == dict.fromkeys(("CronJob", "Deployment", "Job"), "tidegate-backup")
    assert "TIDEGATE__BACKUP_INTERVAL" in str(one(manifests, "StatefulSet", "tidegate-control"))
    assert "no backups" not in notes({})


def test_the_job_binds_the_claim_without_a_control_node_and_writes_nothing() -> None:
    job = claim_job(rendered({"control": {"cluster": {"fromBackup": True}}}))
    assert "annotations" not in job["metadata"], "a hook would run after Helm has waited"
    pod = job["spec"]["template"]["spec"]
    assert pod["containers"][0]["args"] == ["--version"]
    assert not any("secret" in volume for volume in pod["volumes"])


def test_a_claim_that_is_made_again_in_another_class_gets_another_job() -> None:
    def name(values: Manifest) -> str:
        return claim_job(rendered(values))["metadata"]["name"]

    assert name({}) == name(backup(keep=3))
    assert name({}) != name(backup(storageClassName="other"))


def test_only_the_claim_outlives_the_release_and_a_restore_does_not_select_it() -> None:
    manifests = rendered({"commonAnnotations": {"team": "a"}})
    kept = [manifest for manifest in manifests if manifest["metadata"]["annotations"].get("helm.sh/resource-policy") == "keep"]
    assert kept == claims(manifests)
    (claim,) = kept
    assert "Delete=false" in claim["metadata"]["annotations"]["argocd.argoproj.io/sync-options"]
    assert claim["metadata"]["labels"]["app.kubernetes.io/component"] == "backup"


@pytest.mark.parametrize(
    ("control", "expected"),
    [({}, None), ({"storageClassName": "fast"}, "fast"), ({"storageClassName": "fast", "backup": {"storageClassName": "cheap"}}, "cheap")],
)
def test_the_claim_has_the_class_of_the_control_nodes_unless_it_has_its_own(control: Manifest, expected: str | None) -> None:
    (claim,) = claims(rendered({"control": control}))
    assert claim["spec"].get("storageClassName") == expected


def test_a_claim_of_the_user_or_a_bucket_replaces_the_default_claim() -> None:
    own, bucket = rendered(backup(claimName="own")), rendered(backup(url="s3://backups/eu"))
    assert not claims(own + bucket)
    assert mounted(own) == {"CronJob": "own", "Deployment": "own"}
    assert not mounted(bucket)
    assert "s3://backups/eu/" in str(one(bucket, "CronJob", "tidegate-backup"))
    with pytest.raises(helm_python.HelmError, match="not both"):
        rendered(backup(claimName="own", url="s3://backups/eu"))


@pytest.mark.parametrize("values", [backup(enabled=False), read(CHART / "ci/standalone.yaml"), read(CHART / "ci/one-node.yaml")])
def test_no_backups_if_turned_off_or_without_control_nodes_or_volumes(values: Manifest) -> None:
    text = str(rendered(values))
    assert "tidegate-backup" not in text
    assert "BACKUP_INTERVAL" not in text


def test_an_ephemeral_node_is_backed_up_to_a_place_that_is_named() -> None:
    assert mounted(rendered({"control": {"replicas": 1, "ephemeral": True, "backup": {"claimName": "own"}}}))["CronJob"] == "own"


def test_reused_values_of_the_previous_release_warn_and_can_turn_backups_on(tmp_path: Path) -> None:
    previous = chart_of(in_clone(PREVIOUS), tmp_path)
    chart = shutil.copytree(CHART, tmp_path / "new")
    # `--reuse-values` replaces the defaults of the chart too.
    shutil.copy(previous / "values.yaml", chart)
    assert "Set control.backup.enabled=true" in notes({}, chart)
    assert claims(rendered(backup(enabled=True), chart)) == claims(rendered({}))
    assert refused(rendered({}, previous), rendered(backup(enabled=True), chart)) == []
