"""Installing A and upgrading to B gives what installing B gives, for the values of `stored_values.py`. The scenarios run in order."""

import json

import pytest
from stored_values import FIXED, changeable, nested

from cases import merged
from kube import TIMEOUT, wait_for
from release import WAIT, Release

pytestmark = pytest.mark.whole

BASE = {
    "edge": {"enabled": False},
    "control": {"replicas": 1, "podServices": {"enabled": True, "type": "ClusterIP"}, "resources": {"requests": {"cpu": "10m"}}},
    "declare": {"prune": True},
    "mesh": {"providers": {"own": {"base_url": "https://own.example.org/v1", "credentials": ["none"]}}},
    "keys": {"kept": {}},
}
FIRST, SECOND = (merged(BASE, nested(changeable(n))) for n in (1, 2))


def installed(namespace, values):
    namespace.create()
    release = Release(namespace, values)
    release.install(*WAIT)
    return release


@pytest.fixture(scope="module")
def release(new_namespace):
    return installed(new_namespace("values"), FIRST)


def keys(release):
    return {key["name"]: key for key in json.loads(release.admin("keys", "list", "--json"))["keys"]}


def stored(release):
    namespace = release.namespace
    wait_for("all members vote", lambda: all(member["voter"] for member in release.members()))
    certificate = namespace.secret("tidegate-edge-identity")["tls.crt"]
    state = {
        "resources": [line for line in release.admin("export", "--expand").splitlines() if not line.startswith("#")],
        "keys": {name: [key[field] for field in ("organisation", "workspace", "policy")] for name, key in keys(release).items()},
        "members": sorted([member[field] for field in ("name", "region", "address")] for member in release.members()),
        "names": namespace.run("openssl", "x509", "-noout", "-ext", "subjectAltName", stdin=certificate),
    }
    return json.loads(json.dumps(state).replace(f".{namespace.name}", ".NAMESPACE"))


@pytest.mark.parametrize(("name", "values"), [("changed", SECOND), ("removed", BASE)])
def test_an_upgrade_gives_what_an_install_gives(release, new_namespace, name, values):
    secret = release.namespace.secret("tidegate-key-kept")
    release.write_values(values)
    if values is BASE:
        assert "upgrade with 3 nodes first" in release.helm("upgrade").stderr
        release.install("--set=control.replicas=3", *WAIT)
        release.settle()
    release.install(*WAIT)
    fresh = installed(new_namespace(f"values-{name}"), values)
    release.settle()
    assert stored(release) == stored(fresh)
    assert release.namespace.secret("tidegate-key-kept") == secret
    fresh.namespace.delete()


@pytest.mark.parametrize("path", FIXED)
def test_what_cannot_change_fails_the_upgrade(release, path):
    value, reason = FIXED[path]
    done = release.helm("upgrade", f"--set-json={path}={json.dumps(value)}")
    assert done.returncode != 0
    assert reason in done.stderr


def test_operators_decisions_stay_and_a_removal_without_prune_only_disables(release):
    names = ("revoked", "disabled", "rotated")
    values = merged(BASE, {"declare": {"prune": False}, "keys": {name: {} for name in names}})
    # `k1` was pruned before.
    release.write_values(merged(values, {"keys": {"k1": {}}, "mesh": {"organisations": {"left": {}}}}))
    release.install(*WAIT)
    ids = {name: key["id"] for name, key in keys(release).items()}
    for name in names:
        release.admin("keys", name.removesuffix("d"), ids[name])
    release.admin("keys", "create", "--name=by-hand")
    policy = {"limits": [{"requests_per_minute": 5}]}
    release.write_values(merged(values, {"keys": {name: {"policy": policy} for name in names}}))
    assert "No longer in the values: keys.k1, organisations.left." in release.install(*WAIT)
    warnings = release.test()
    for words in ("organisation `left`", "`revoked` was revoked", "`rotated` was rotated"):
        assert words in warnings
    after = keys(release)
    assert after["k1"]["disabled"]
    assert (after["disabled"]["disabled"], after["disabled"]["policy"], len(after["rotated"]["secrets"])) == (True, policy, 2)
    release.write_values(BASE | {"keys": {}})
    release.install(*WAIT)
    assert keys(release).keys() == {"by-hand"}


def test_the_renewal_job_follows_a_rotation_of_the_ca(release):
    namespace = release.namespace

    def after_job(name):
        namespace.kubectl("create", "job", "--from=cronjob/tidegate-secrets", name)
        namespace.kubectl("wait", f"job/{name}", "--for=condition=complete", f"--timeout={TIMEOUT}s")
        identity = namespace.secret("tidegate-control-identity")
        verified = namespace.attempt("openssl", "verify", "-CAfile", "new/ca.crt", stdin=identity["tls.crt"])
        return identity["ca.crt"], verified.returncode == 0

    namespace.run("tidegate", "certs", "dev", "--out=new")
    old, new = (
        namespace.secret("tidegate-authority"),
        {name: (namespace.folder / "new" / name).read_text() for name in ("ca.crt", "ca.key")},
    )
    both = old["ca.crt"] + new["ca.crt"]
    namespace.put_secret("tidegate-authority", old | {"ca.crt": both})
    assert after_job("trust") == (both, False)
    namespace.put_secret("tidegate-authority", new)
    assert after_job("issue") == (both, True)
    namespace.kubectl("delete", "secret", "tidegate-control-identity")
    assert after_job("distrust") == (new["ca.crt"], True)
