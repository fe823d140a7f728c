"""A bundled Redis requires a generated password, and no upgrade locks a running edge out of it."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
from test_migration import ALLOW, CHANGE, EXTERNAL, MIGRATE, OLDER, PREVIOUS, STANDALONE, Release, pod

from cases import Manifest, merged, rendered
from test_chart import one

SECRET = "tidegate-redis-password"
BOTH: Manifest = {"storage": {"bundled": True, "secretName": "tidegate-storage"}}
COMPONENTS = ("redis", "storage")


def requires_password(template: Manifest) -> bool:
    (container,) = template["spec"]["containers"]
    if "--requirepass" not in container["args"]:
        return False
    (variable,) = container["env"]
    assert container["args"][-2:] == ["--requirepass", f"$({variable['name']})"]
    assert variable["valueFrom"] == {"secretKeyRef": {"name": SECRET, "key": "password"}}
    return True


def sections_with_password(edge: Manifest) -> set[str]:
    """Where an edge uses the generated password. It must name the user, or a Redis without a password rejects it."""
    (container,) = edge["containers"]
    variables = {variable["name"]: variable.get("value") for variable in container["env"]}
    volumes = {volume["name"] for volume in edge["volumes"] if volume.get("secret", {}).get("secretName") == SECRET}
    files = {f"file:{mount['mountPath']}/password" for mount in container["volumeMounts"] if mount["name"] in volumes}
    sections = {section for section in ("QUOTA", "STORAGE") if variables.get(f"TIDEGATE__{section}__REDIS__PASSWORD") in files}
    assert sections == {section for section in ("QUOTA", "STORAGE") if variables.get(f"TIDEGATE__{section}__REDIS__USERNAME") == "default"}
    return sections


@pytest.mark.parametrize("identity", [{}, {"source": "secrets"}, {"source": "cert-manager", "issuerRef": {"name": "mesh"}}])
def test_a_new_redis_requires_the_password_that_a_job_generates(identity: Manifest) -> None:
    values = BOTH | {"identity": identity}
    manifests = rendered(values)
    for component in COMPONENTS:
        assert requires_password(one(manifests, "Deployment", f"tidegate-{component}")["spec"]["template"])
    assert sections_with_password(pod(values, "Deployment", "edge")) == {"QUOTA", "STORAGE"}
    (job,) = (manifest for manifest in manifests if manifest["metadata"]["name"].startswith("tidegate-password-"))
    spec = job["spec"]["template"]["spec"]
    assert spec["containers"][0]["args"] == ["kubernetes", "redis-password", "--namespace=llm", "--name=tidegate"]
    assert spec["automountServiceAccountToken"]
    rules = one(manifests, "Role", spec["serviceAccountName"])["rules"]
    assert [(rule["verbs"], rule.get("resourceNames")) for rule in rules] == [(["create"], None), (["get"], [SECRET])]
    assert manifests == rendered(values), "a GitOps tool would see a change at every sync"


def test_the_longest_name_of_a_job_fits_into_a_label() -> None:
    assert (
        max(len(manifest["metadata"]["name"]) for manifest in rendered({"fullnameOverride": "a" * 50}) if manifest["kind"] == "Job") <= 63
    )


@pytest.mark.parametrize("values", [EXTERNAL, {"redis": {"trial": False}}, {"edge": {"enabled": False}}])
def test_no_password_is_generated_without_a_bundled_redis(values: Manifest) -> None:
    assert "-password" not in str(rendered(values))


@pytest.mark.parametrize(
    "values",
    [
        merged(EXTERNAL, {"redis": {"secretName": "own"}}),
        {"edge": {"config": {"quota": {"redis": {"address": "other:6379"}}}}},
        {"edge": {"config": {"quota": {"redis": {"password": "env:OWN"}}}}},
    ],
)
def test_another_server_or_a_password_of_the_user_is_left_alone(values: Manifest) -> None:
    assert sections_with_password(pod(BOTH | values, "Deployment", "edge")) == {"STORAGE"}


@pytest.mark.parametrize("more", [{}, ALLOW])
def test_edges_get_the_password_one_upgrade_before_redis(more: Manifest, tmp_path: Path) -> None:
    release = Release(tmp_path, PREVIOUS, BOTH)
    before = [release.redis(component) for component in COMPONENTS]
    file = one(release.objects, "ConfigMap", "tidegate-edge")["data"]
    (old_edge,) = (running for running in release.pods if running["metadata"]["name"] == "tidegate-edge-0")

    release.upgrade(BOTH, more)
    assert [release.redis(component) for component in COMPONENTS] == before, "neither this upgrade nor its rollback restarts Redis"
    assert one(release.objects, "ConfigMap", "tidegate-edge")["data"] == file, "an old edge that restarts reads it"
    assert sections_with_password(one(release.objects, "Deployment", "tidegate-edge")["spec"]["template"]["spec"]) == {"QUOTA", "STORAGE"}
    assert release.notes.count("still runs without a password") == 2

    release.roll_out()
    release.pods.append(old_edge)
    release.upgrade(BOTH, more)
    assert [release.redis(component) for component in COMPONENTS] == before, "an old edge still drains"

    release.roll_out()
    labels = old_edge["metadata"]["labels"] | {"app.kubernetes.io/instance": "other"}
    release.pods += [old_edge | {"status": {"phase": "Failed"}}, {"metadata": {"labels": labels}}, {"metadata": {"name": "without-labels"}}]
    release.upgrade(BOTH, more)
    assert all(requires_password(release.redis(component)) for component in COMPONENTS)
    assert "without a password" not in release.notes

    release.pods.append(old_edge)
    release.upgrade(BOTH, more)
    assert all(requires_password(release.redis(component)) for component in COMPONENTS), "a password is never removed again"


def test_reused_values_of_the_previous_release_get_the_password(tmp_path: Path) -> None:
    release = Release(tmp_path, PREVIOUS)
    shutil.copy(release.installed_chart / "values.yaml", release.chart)
    for expected in (False, True):
        release.upgrade()
        release.roll_out()
        assert requires_password(release.redis()) == expected


def test_a_migration_imports_from_the_kept_redis_and_then_closes_it(tmp_path: Path) -> None:
    release = Release(tmp_path, OLDER["0.1.0"])
    release.stop("edge", "control")
    release.upgrade(MIGRATE)
    assert not requires_password(release.redis())
    edge = one(release.objects, "Deployment", "tidegate-edge")["spec"]["template"]["spec"]
    assert sections_with_password(edge | {"containers": edge["initContainers"]}) == {"QUOTA"}
    release.roll_out()
    release.upgrade()
    assert requires_password(release.redis())


def test_the_redis_of_standalone_edges_gets_the_password_when_it_may_restart(tmp_path: Path) -> None:
    release = Release(tmp_path, PREVIOUS, STANDALONE)
    for _ in range(2):
        release.upgrade(STANDALONE)
        release.roll_out()
        assert not requires_password(release.redis())
        assert "upgrade again with --set redis.allowRestart=true. That restarts it empty" in release.notes
    release.upgrade(STANDALONE, ALLOW)
    assert requires_password(release.redis())
    release.upgrade(STANDALONE, CHANGE)
    assert requires_password(release.redis())
    assert "without a password" not in release.notes
