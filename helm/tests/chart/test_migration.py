"""The chart migrates an older mesh only when asked to, and never replaces a trial Redis that may have the only copy of some usage.

These rules read the cluster, which a plain rendering does not. So `lookup` is replaced here by a list of objects.
"""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path

import helm_python
import pytest
import yaml
from test_upgrade import chart_of, in_clone

from cases import CHART, Manifest, helm4, merged, read, rendered
from test_chart import one

# By version.
OLDER = {"0.1.0": "c796a9f", "0.2.0": "42da86a", "0.3.0": "3e778de", "0.4.0": "8e0d950b", "0.5.0": "d3e751c9"}
PREVIOUS = "0e250f18"

MIGRATE: Manifest = {"control": {"migrate": True}}
# Changes the pod of Redis.
CHANGE: Manifest = {"commonLabels": {"team": "a"}}
ALLOW: Manifest = {"redis": {"allowRestart": True}}
EXTERNAL: Manifest = {"redis": {"external": {"address": "redis:6379"}}}
STANDALONE: Manifest = {"control": {"enabled": False}, "edge": {"config": {"catalog": "shipped"}}}

ARGUMENT = r'("[^"]*"|\$\w+|\((?:[^()]|\([^()]*\))*\))'
LOOKUP = re.compile(f"lookup {ARGUMENT} {ARGUMENT} {ARGUMENT} {ARGUMENT}")


class Release:
    """The objects of a release as Kubernetes has them, with one pod for each workload."""

    def __init__(self, folder: Path, commit: str | None, values: Manifest | None = None) -> None:
        self.installed_chart = chart_of(in_clone(commit), folder) if commit else CHART
        self.chart = shutil.copytree(CHART, folder / "new")
        for template in (self.chart / "templates").rglob("*.*"):
            template.write_text(LOOKUP.sub(r'(include "running" (printf "%s/%s" \2 \4) | fromJson)', template.read_text()))
        self.objects = rendered(values or {}, self.installed_chart)
        self.pods: list[Manifest] = []
        self.notes = ""
        self.roll_out()

    def upgrade(self, *layers: Manifest) -> None:
        """Applies the chart. Its new pods are not ready yet."""
        running = {f"{manifest['kind']}/{manifest['metadata']['name']}": manifest for manifest in self.objects}
        running["Pod/"] = {"items": self.pods}
        table = json.dumps(json.dumps(running))
        definition = f'{{{{- define "running" -}}}}{{{{ get (fromJson {table}) . | default dict | toJson }}}}{{{{- end -}}}}'
        (self.chart / "templates/_running.tpl").write_text(definition)
        values: Manifest = {}
        for layer in layers:
            values = merged(values, layer)
        self.objects = rendered(values, self.chart)
        self.notes = next(text for path, text in helm4(values, self.chart, upgrade=True).items() if path.endswith("NOTES.txt"))
        self.roll_out(ready=0)

    def roll_out(self, ready: int = 1) -> None:
        self.pods = []
        for workload in self.objects:
            if workload["kind"] in ("Deployment", "StatefulSet"):
                workload["metadata"]["generation"] = 2
                workload["status"] = {"observedGeneration": 2, "replicas": 1, "updatedReplicas": 1, "readyReplicas": ready}
                metadata = workload["spec"]["template"]["metadata"] | {"name": f"{workload['metadata']['name']}-0"}
                self.pods.append({"metadata": metadata, "status": {"phase": "Running"}})

    def stop(self, *components: str) -> None:
        def stays(manifest: Manifest) -> bool:
            return manifest["metadata"]["labels"]["app.kubernetes.io/component"] not in components

        self.objects = [manifest for manifest in self.objects if "status" not in manifest or stays(manifest)]
        self.pods = [pod for pod in self.pods if stays(pod)]

    def redis(self, component: str = "redis") -> Manifest:
        return one(self.objects, "Deployment", f"tidegate-{component}")["spec"]["template"]


def pod(values: Manifest, kind: str, component: str) -> Manifest:
    return one(rendered(values), kind, f"tidegate-{component}")["spec"]["template"]["spec"]


def test_control_nodes_migrate_only_with_the_value() -> None:
    assert "--migrate" in pod(MIGRATE, "StatefulSet", "control")["containers"][0]["args"]
    assert "migrate" not in str(rendered({}))


def test_edges_import_with_their_own_settings_after_other_init_containers() -> None:
    own = {"edge": {"initContainers": [{"name": "proxy"}], "extraEnv": [{"name": "A", "value": "b"}]}, "redis": {"secretName": "password"}}
    spec = pod(merged(MIGRATE | own, EXTERNAL), "Deployment", "edge")
    proxy, importer = spec["initContainers"]
    (edge,) = spec["containers"]
    assert proxy["name"] == "proxy"
    assert importer["args"][:3] == ["import", "redis", f"--config={edge['args'][-1]}"]
    assert importer["volumeMounts"] == edge["volumeMounts"]
    assert importer["env"] == [variable for variable in edge["env"] if variable["name"] != "TIDEGATE__CONTROL__CLUSTER_ID"]


@pytest.mark.parametrize("values", [{}, MIGRATE | {"redis": {"trial": False}}, merged(MIGRATE, STANDALONE)])
def test_edges_import_nothing_without_a_migration_a_redis_or_a_mesh(values: Manifest) -> None:
    assert "initContainers" not in pod(values, "Deployment", "edge")


@pytest.mark.parametrize("version", OLDER)
def test_an_older_mesh_is_migrated_only_when_asked_and_stopped_and_keeps_its_redis(version: str, tmp_path: Path) -> None:
    release = Release(tmp_path, OLDER[version])
    before = release.redis()
    names_the_step = f"has version {version}.*kubectl -n llm delete.*control.migrate=true"
    with pytest.raises(helm_python.HelmError, match=names_the_step):
        release.upgrade(ALLOW)
    for component in ("edge", "control"):
        with pytest.raises(helm_python.HelmError, match="still runs"):
            release.upgrade(MIGRATE)
        release.stop(component)
    with pytest.raises(helm_python.HelmError, match=names_the_step):
        release.upgrade()
    with pytest.raises(helm_python.HelmError, match="removes the trial Redis"):
        release.upgrade(MIGRATE, EXTERNAL, ALLOW)

    release.upgrade(MIGRATE, CHANGE, ALLOW)
    assert release.redis() == before
    with pytest.raises(helm_python.HelmError, match="may not have finished"):
        release.upgrade(CHANGE, ALLOW)
    release.upgrade(MIGRATE, CHANGE)
    assert release.redis() == before, "the migration can be repeated beside its own pods"

    release.roll_out()
    release.upgrade(CHANGE)
    assert release.redis()["metadata"]["labels"]["team"] == "a"


def test_deleted_edges_prove_no_import(tmp_path: Path) -> None:
    release = Release(tmp_path, OLDER["0.1.0"])
    before = release.redis()
    release.stop("edge", "control")
    release.upgrade(MIGRATE)
    release.roll_out()
    release.stop("edge")
    release.upgrade()
    assert release.redis() == before


def test_evicted_pods_and_those_of_other_releases_do_not_delay_a_migration(tmp_path: Path) -> None:
    release = Release(tmp_path, OLDER["0.5.0"])
    for running in release.pods:
        if running["metadata"]["name"] == "tidegate-edge-0":
            running["status"]["phase"] = "Failed"
        else:
            running["metadata"]["labels"] = running["metadata"]["labels"] | {"app.kubernetes.io/instance": "other"}
    release.pods.append({"metadata": {"name": "without-labels"}})
    release.upgrade(MIGRATE)


def test_a_region_without_control_nodes_needs_the_migration_too(tmp_path: Path) -> None:
    values = read(CHART / "ci/edges-only.yaml")
    release = Release(tmp_path, OLDER["0.5.0"], values)
    with pytest.raises(helm_python.HelmError, match=r"has version 0\.5\.0"):
        release.upgrade(values)
    release.stop("edge")
    release.upgrade(values, MIGRATE)


def test_the_previous_release_keeps_its_redis_until_this_version_has_rolled_out(tmp_path: Path) -> None:
    """Its pods never become ready in a mesh that was not finalized, whose import may still be due."""
    release = Release(tmp_path, PREVIOUS)
    before = release.redis()
    for _ in range(2):
        with pytest.raises(helm_python.HelmError, match="removes the trial Redis"):
            release.upgrade(EXTERNAL)
        release.upgrade(CHANGE)
        assert release.redis() == before

    release.roll_out()
    one(release.objects, "StatefulSet", "tidegate-control")["status"]["readyReplicas"] = 0
    release.upgrade(CHANGE)
    assert release.redis() == before, "an edge with a volume is ready without control nodes"

    release.roll_out()
    release.upgrade(CHANGE)
    assert release.redis() != before
    release.upgrade(EXTERNAL)


def test_the_previous_release_takes_its_own_values_and_may_allow_the_restart(tmp_path: Path) -> None:
    release = Release(tmp_path, PREVIOUS)
    before = release.redis()
    # `--reuse-values` replaces the defaults of the chart too.
    (release.chart / "values.yaml").write_text(yaml.safe_dump(read(release.installed_chart / "values.yaml")))
    release.upgrade(CHANGE, ALLOW)
    assert release.redis() != before


def test_a_mesh_of_this_version_replaces_and_removes_its_redis(tmp_path: Path) -> None:
    release = Release(tmp_path, None)
    release.roll_out(ready=0)
    release.upgrade(CHANGE)
    assert release.redis()["metadata"]["labels"]["team"] == "a"
    release.upgrade(EXTERNAL)


@pytest.mark.parametrize("commit", [OLDER["0.1.0"], None])
def test_standalone_edges_need_no_migration_and_keep_their_redis(commit: str | None, tmp_path: Path) -> None:
    release = Release(tmp_path, commit, STANDALONE)
    before = release.redis()
    for _ in range(2):
        release.upgrade(STANDALONE, CHANGE)
        release.roll_out()
        assert release.redis() == before
    release.upgrade(STANDALONE, CHANGE, ALLOW)
    assert release.redis() != before
