"""`helm upgrade` from the charts of earlier releases keeps the trial Redis while it may have the only copy of some usage.

Only the pod of Redis is watched, so the images of those releases are not needed.
"""

from __future__ import annotations

import subprocess
from collections.abc import Callable

import pytest

from kube import ROOT, TIMEOUT, Namespace
from pasted import example, paste
from release import WAIT, Release

CHANGE = "--set=commonLabels.team=a"


def installed(namespace: Namespace, commit: str) -> Release:
    namespace.create()
    subprocess.run(["git", "-C", ROOT, "archive", "--output", namespace.folder / "old.tar", f"{commit}:helm", "tidegate"], check=True)
    namespace.run("tar", "-xf", "old.tar")
    namespace.run("helm", "install", "tidegate", "./tidegate")
    # Small requests, and a Raft timing that unoptimized binaries keep.
    return Release(namespace, {"demo": {"enabled": True}, "control": {"cluster": {"timing": "continental"}}})


def redis(release: Release) -> dict[str, tuple[str, int]]:
    release.namespace.kubectl("rollout", "status", "deployment/tidegate-redis", f"--timeout={TIMEOUT}s")
    return release.containers("redis")


@pytest.mark.whole
def test_the_steps_for_an_older_release_keep_redis_until_it_is_imported(new_namespace: Callable[[str], Namespace]) -> None:
    release = installed(new_namespace("from-older"), "3e778de")
    before = redis(release)
    assert "control.migrate=true" in release.helm("upgrade").stderr
    assert "still runs" in release.helm("upgrade", "--set=control.migrate=true").stderr

    paste(release.namespace, example("operate/upgrades.md", "From an older release", 1))
    release.install(CHANGE, "--set=control.migrate=true", *WAIT)
    release.settle()
    assert "no usage to import" in release.namespace.kubectl("logs", "deployment/tidegate-edge", "--container=import-redis")
    assert redis(release) == before

    release.install(CHANGE, "--set=control.migrate=false")
    assert redis(release) != before
    release.namespace.delete()


@pytest.mark.whole
def test_an_upgrade_from_the_previous_release_keeps_redis_unless_it_may_restart(new_namespace: Callable[[str], Namespace]) -> None:
    release = installed(new_namespace("from-previous"), "0e250f18")
    before = redis(release)
    assert "keeps its pod" in release.install(CHANGE)
    assert redis(release) == before
    assert "keeps its pod" not in release.install(CHANGE, "--set=redis.allowRestart=true")
    assert redis(release) != before
    release.namespace.delete()
