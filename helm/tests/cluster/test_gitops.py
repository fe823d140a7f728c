"""The page docs/operate/gitops.md: a platform's values in CI, and teams that declare API keys in their namespaces. The scenarios run in order."""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from http.client import HTTPConnection

import pytest
import yaml

from cases import merged
from kube import ROOT, TIMEOUT, Manifest, Namespace, wait_for
from load import Client
from pasted import example, paste
from release import WAIT, Release

PAGE = "operate/gitops.md"
VIEWERS, BINDING, API_KEY, ROTATION = (
    yaml.safe_load(block) for block in re.findall(r"```yaml\n(.*?)```", (ROOT / "docs" / PAGE).read_text(), re.DOTALL)
)
DEPLOYMENT = merged({"region": "eu", "demo": {"enabled": True}, "edge": {"replicas": 1}, "control": {"replicas": 1}}, VIEWERS)
# Helm rewrites these numbers, and sorts the preset.
MESH = """
mesh:
  organisations: { acme: {} }
  workspaces:
    search: { organisation: acme, limits: [{ spend_per_month: 100.50 }] }
    closed: { organisation: acme, limits: [{ spend_total: 0.0 }] }
  presets: { brief: { temperature: 1.0, top_p: 0.90, metadata: { a10: x, a2: z, B: z } } }
keys:
  search: { workspace: search, policy: { limits: [{ spend_per_day: 10.50 }] } }
"""


@dataclass
class Company:
    """The platform's release, and the namespace of a team."""

    release: Release
    team: Namespace

    def deploy(self, *options: str, namespaces: dict[str, str] | None = None) -> None:
        """The release's own values have the bindings, and two more files the rest, as in the manual."""
        self.release.write_values(BINDING if namespaces is None else {"teamKeys": {"enabled": True, "namespaces": namespaces}})
        self.release.install("--values=one-region.yaml", "--values=mesh.yaml", *options, *WAIT)

    def declare(self, spec: Manifest, name: str = "indexer") -> Manifest:
        """Applies a resource as a member of the team, and returns its condition once the controller has seen it."""
        manifest = API_KEY | {"metadata": {"name": name}, "spec": spec}
        self.team.kubectl("apply", "--as=member", "--filename=-", stdin=json.dumps(manifest))

        def observed() -> Manifest | None:
            resource = self.team.get("apikey", name)
            return resource["status"] if resource["status"]["observedGeneration"] == resource["metadata"]["generation"] else None

        return dict(wait_for("the controller has seen the resource", observed)["conditions"][0])

    def wait_for_reason(self, reason: str, name: str = "indexer", namespace: Namespace | None = None) -> None:
        condition = f'--for=jsonpath={{.status.conditions[?(@.type=="Ready")].reason}}={reason}'
        (namespace or self.team).kubectl("wait", f"apikey/{name}", condition, f"--timeout={TIMEOUT}s")

    def key(self, name: str = "indexer") -> str:
        return self.team.secret(name)["key"]

    def wait_for_status(self, key: str, status: int) -> None:
        client: Client = self.release.client(key)
        wait_for(f"a request gets {status}", lambda: (client.chat() or "200").startswith(str(status)))

    def stored(self) -> dict[str, Manifest]:
        return {key["name"]: key for key in json.loads(self.release.admin("keys", "list", "--json"))["keys"]}

    @contextlib.contextmanager
    def stopped(self, workload: str) -> Iterator[None]:
        platform = self.release.namespace
        platform.kubectl("scale", workload, "--replicas=0")
        wait_for("its pod is gone", lambda: not platform.pods(workload.split("/tidegate-")[1]))
        yield
        platform.kubectl("scale", workload, "--replicas=1")


@pytest.fixture(scope="module")
def company(new_namespace: Callable[[str], Namespace]) -> Company:
    platform, team = new_namespace("gitops"), new_namespace(API_KEY["metadata"]["namespace"])
    platform.create()
    team.create()
    team.kubectl("create", "rolebinding", "member", "--clusterrole=edit", "--user=member")
    (platform.folder / "one-region.yaml").write_text(yaml.safe_dump(DEPLOYMENT))
    (platform.folder / "mesh.yaml").write_text(MESH)
    company = Company(Release(platform, {}), team)
    company.deploy()
    return company


def test_a_viewer_diffs_the_values_and_a_commit_rotates_a_key(company: Company) -> None:
    platform = company.release.namespace
    paste(platform, example(PAGE, "Check and diff in CI", 1))
    platform.environment |= {"TIDEGATE_IDENTITY": "ca/ci", "TIDEGATE_CONTROL": company.release.admin_options[0].partition("=")[2]}
    company.release.admin("keys", "list")
    assert "nothing to change" in paste(platform, example(PAGE, "Check and diff in CI"))
    assert "lacks the role" in platform.attempt("tidegate", "keys", "create", "--name=by-ci").stderr

    before = platform.secret("tidegate-key-search")
    (platform.folder / "mesh.yaml").write_text(yaml.safe_dump(merged(yaml.safe_load(MESH), ROTATION), sort_keys=False))
    diff = platform.attempt("tidegate", "diff", "-f", "one-region.yaml", "-f", "mesh.yaml")
    assert (diff.returncode, diff.stdout) == (1, '~ key search\n    rotation: "" -> "2"\n'), diff.stderr
    company.deploy("--set-literal=declare.reason=a1b2 Rotate, at last")
    after = platform.secret("tidegate-key-search")
    assert after["id"] == before["id"] and after["key"] != before["key"]
    company.wait_for_status(after["key"], 200)
    company.wait_for_status(before["key"], 200)
    assert "a1b2 Rotate, at last" in company.release.admin("control", "audit")
    assert "nothing to change" in paste(platform, example(PAGE, "Check and diff in CI"))


def test_a_key_of_the_chart_whose_secret_is_lost_expires_after_the_overlap(company: Company) -> None:
    platform = company.release.namespace
    lost = platform.secret("tidegate-key-search")
    platform.kubectl("delete", "secret", "tidegate-key-search")
    platform.kubectl("rollout", "restart", "deployment/tidegate-declare")
    wait_for("the Secret is back", lambda: platform.attempt("kubectl", "get", "secret", "tidegate-key-search").returncode == 0)
    new = platform.secret("tidegate-key-search")
    company.wait_for_status(new["key"], 200)
    company.wait_for_status(lost["key"], 200)
    expiry = {key["id"]: key.get("expires_at") for key in json.loads(company.release.admin("keys", "list", "--json"))["keys"]}
    assert expiry[lost["id"]] and not expiry[new["id"]]


def test_a_team_gets_its_key_in_a_secret_and_edits_keep_it(company: Company) -> None:
    assert company.declare(API_KEY["spec"])["status"] == "True"
    paste(company.team, example(PAGE, "Let teams declare keys"))
    secret = company.team.secret("indexer")
    assert secret.keys() == {"key", "id"}
    company.wait_for_status(secret["key"], 200)
    stored = company.stored()["search-prod/indexer"]
    status = company.team.get("apikey", "indexer")["status"]
    assert (stored["workspace"], stored["policy"]) == ("search", API_KEY["spec"]["policy"])
    assert (status["keyId"], status["workspace"], status["revision"]) == (secret["id"], "search", stored["revision"])

    spent = {"policy": {"limits": [{"spend_total": 0}]}}
    assert company.declare(spent)["status"] == "True"
    company.wait_for_status(secret["key"], 402)
    for policy, advice in [({"allowed_models": ["tidal/harbour"]}, "`tidal/harbor`"), ({"on_store_down": "open"}, "cannot have")]:
        condition = company.declare({"policy": policy})
        assert (condition["status"], condition["reason"]) == ("False", "NotApplied") and advice in condition["message"], condition
    assert company.stored()["search-prod/indexer"]["policy"] == spent["policy"]
    assert company.declare({})["status"] == "True"
    company.wait_for_status(secret["key"], 200)
    assert company.team.secret("indexer") == secret
    assert secret["key"] not in company.release.namespace.kubectl("logs", "deployment/tidegate-team-keys")


def test_a_rotation_overlaps_and_a_lost_secret_is_replaced(company: Company) -> None:
    first = company.key()
    assert company.declare({"rotation": 1})["status"] == "True"
    second = company.key()
    assert second != first
    company.wait_for_status(second, 200)
    company.wait_for_status(first, 200)

    company.team.kubectl("delete", "secret", "indexer")
    wait_for("the Secret is back", lambda: company.team.attempt("kubectl", "get", "secret", "indexer", "-ojsonpath={.data.key}").stdout)
    third = company.key()
    company.wait_for_status(third, 200)
    company.wait_for_status(second, 200)

    assert company.declare({"rotation": "leaked", "overlapSeconds": 0})["status"] == "True"
    company.wait_for_status(third, 401)
    company.wait_for_status(company.key(), 200)


def test_a_rotation_that_was_interrupted_is_finished_with_the_same_value(company: Company) -> None:
    old = company.team.secret("indexer")
    with company.stopped("deployment/tidegate-team-keys"):
        # The control plane has got the staged value, and the Secret was not written again.
        staged = json.loads(company.release.admin("keys", "rotate", old["id"], "--json"))["key"]
        company.team.kubectl("patch", "secret", "indexer", f"--patch={json.dumps({'stringData': {'next': staged}})}")
    wait_for("the staged value is the key", lambda: company.team.secret("indexer") == old | {"key": staged})
    company.wait_for_status(old["key"], 200)


def test_no_secret_of_others_is_written_and_no_key_of_others_is_taken(company: Company, new_namespace: Callable[[str], Namespace]) -> None:
    company.team.put_secret("database", {"password": "kept"})
    assert company.declare({}, "database")["reason"] == "SecretConflict"
    assert company.team.secret("database") == {"password": "kept"}

    own = company.team.secret("indexer")["id"]
    other = company.release.namespace.secret("tidegate-key-search")
    before = company.stored()["search"]
    company.team.kubectl("patch", "secret", "indexer", f"--patch={json.dumps({'stringData': other})}")
    wait_for("the Secret has its own key again", lambda: company.team.secret("indexer")["id"] == own)
    assert company.stored()["search"] == before

    stranger = new_namespace("stranger")
    stranger.create()
    stranger.apply(API_KEY | {"metadata": {"name": "indexer"}})
    company.wait_for_reason("NamespaceNotBound", namespace=stranger)
    assert not stranger.get("secrets")["items"]
    assert company.stored().keys() == {"demo", "search", "search-prod/indexer"}
    controller = "--as=system:serviceaccount:gitops:tidegate-team-keys"
    assert stranger.attempt("kubectl", "auth", "can-i", "get", "secrets", controller).stdout == "no\n"
    assert company.team.attempt("kubectl", "auth", "can-i", "update", "apikeys", "--subresource=status", "--as=member").stdout == "no\n"


def test_a_key_follows_the_binding_of_its_namespace(company: Company) -> None:
    key = company.key()
    company.declare({}, "blocked")
    company.release.admin("keys", "disable", "search-prod/blocked")
    company.wait_for_reason("Disabled", "blocked")

    # An invalid resource does not keep its key out of the new workspace.
    spec = company.team.get("apikey", "indexer")["spec"]
    company.declare(spec | {"policy": {"grace": "30d"}})
    company.deploy(namespaces={"search-prod": "closed"})
    company.wait_for_status(key, 402)
    company.declare(spec)

    company.deploy(namespaces={})
    company.wait_for_reason("NamespaceNotBound")
    company.wait_for_status(key, 401)
    company.deploy()
    company.wait_for_reason("Applied")
    company.wait_for_status(key, 200)
    company.wait_for_reason("Disabled", "blocked")
    assert company.key() == key


def test_the_status_says_when_the_control_plane_is_away_and_what_an_administrator_has_done(company: Company) -> None:
    with company.stopped("statefulset/tidegate-control"):
        assert company.declare({}, "late")["reason"] == "Pending"
        assert company.team.get("apikey", "indexer")["status"]["conditions"][0]["status"] == "True"
    company.wait_for_reason("Applied", "late")
    company.release.admin("keys", "rotate", "search-prod/late")
    company.release.admin("keys", "revoke", "search-prod/blocked")
    company.wait_for_reason("SecretOutdated", "late")
    company.wait_for_reason("Revoked", "blocked")
    assert company.declare({"rotation": 1}, "late")["status"] == "True"
    assert company.declare({"rotation": 1}, "blocked")["reason"] == "Revoked"


def test_prometheus_reads_the_budgets_of_teams_with_a_token(company: Company) -> None:
    platform = company.release.namespace
    token = platform.run("tidegate", "key", "new", "--name=prometheus").strip()
    digest = platform.run("tidegate", "key", "digest", stdin=token).strip()
    tokens = [{"name": "prometheus", "digest": digest, "roles": ["viewer"]}]
    values = merged(DEPLOYMENT, {"control": {"config": {"admin": {"tokens": tokens}}}})
    (platform.folder / "one-region.yaml").write_text(yaml.safe_dump(values))
    company.deploy()
    company.release.settle()
    address = platform.expose("tidegate-control", "operations")

    def scrape(**headers: str) -> str:
        with contextlib.suppress(OSError), contextlib.closing(HTTPConnection(*address, timeout=10)) as connection:
            connection.request("GET", "/metrics/teams", headers=headers)
            response = connection.getresponse()
            return f"{response.status} {response.read().decode()}"
        return ""

    def of_search() -> dict[str, float] | None:
        series = re.findall(r'tidegate_team_(\w+)\{.*workspace="search"\} (.*)', scrape(authorization=f"Bearer {token}"))
        found = {name: float(value) for name, value in series}
        return found if found.get("spend_usd") and found.get("budget_used_usd") else None

    assert wait_for("the team has spent something", of_search)["budget_usd"] == 100.5
    assert scrape().startswith("401")


def test_a_deletion_revokes_also_while_the_controller_is_away(company: Company) -> None:
    key = company.key()
    company.team.kubectl("delete", "apikey", "indexer", "--as=member")
    company.wait_for_status(key, 401)
    wait_for("the Secret is gone", lambda: company.team.attempt("kubectl", "get", "secret", "indexer").returncode)

    late = company.key("late")
    with company.stopped("deployment/tidegate-team-keys"):
        company.team.kubectl("delete", "apikey", "late")
        company.team.apply(API_KEY | {"metadata": {"name": "late"}})
    company.wait_for_reason("Applied", "late")
    company.wait_for_status(late, 401)
    company.wait_for_status(company.key("late"), 200)

    company.team.kubectl("delete", "namespace", company.team.name, f"--timeout={TIMEOUT}s")
    wait_for("only the platform's keys are left", lambda: company.stored().keys() == {"demo", "search"})
