"""Every identity at every cloud, and the renewal of tokens."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from issuers import KEY_ID, OTHER_ROLE, POD_ROLE, SECRET

from conftest import CLAUDE, KEY
from edge import until

WITH_SECRET = {"credentials": ["env:SECRET"]}
STATIC = {"type": "aws-keys", "access_key_id": KEY_ID}
ROLE = {"assume_role": OTHER_ROLE, "external_id": "tidegate"}
IDENTITIES = [
    ("amazon-bedrock", KEY, []),
    ("amazon-bedrock", {"identity": STATIC, **WITH_SECRET}, []),
    ("amazon-bedrock", {"identity": {**STATIC, **ROLE}, **WITH_SECRET}, ["sts.eu-central-1.amazonaws.com"]),
    ("amazon-bedrock", {"identity": {"type": "aws-web-identity"}}, ["sts.eu-central-1.amazonaws.com"]),
    ("amazon-bedrock", {"identity": {"type": "aws-pod-identity", **ROLE}}, ["agent", "sts.eu-central-1.amazonaws.com"]),
    ("amazon-bedrock-mantle", KEY, []),
    ("amazon-bedrock-mantle", {"identity": {"type": "aws-pod-identity"}}, ["agent"]),
    ("google-vertex", {"identity": {"type": "google-service-account"}, "credentials": ["env:SERVICE_ACCOUNT"]}, ["oauth2.googleapis.com"]),
    ("google-vertex", {"identity": {"type": "google-metadata"}}, ["agent"]),
    ("google-vertex", {"identity": {"type": "google-federation"}}, ["sts.googleapis.com", "iamcredentials.googleapis.com"]),
    ("azure", KEY, []),
    ("azure", {"identity": {"type": "azure-workload"}}, ["login.microsoftonline.com"]),
    ("azure-foundry", KEY, []),
    ("azure-foundry", {"identity": {"type": "azure-client-secret"}, **WITH_SECRET}, ["login.microsoftonline.com"]),
]


@pytest.mark.parametrize(("provider", "settings", "issuers"), IDENTITIES)
def test_only_the_configured_identity_is_asked_and_only_once(world, provider, settings, issuers):
    edge = world.start({provider: settings})
    for stream in (False, True):
        response = world.chat("openai/gpt-6.1-sol" if provider == "azure" else CLAUDE, stream=stream)
        assert response.status == 200 and '"error"' not in response.body, response.body
    assert [request.host.replace(world.network.address, "agent") for request in world.network.requests[:-2]] == issuers
    log = edge.process.log.read_text()
    assert "proxy" in log and not any(secret in log for secret in (SECRET, "issued", "pod-", "proxy-password"))


def test_tokens_are_renewed_ahead_of_requests_with_the_rotated_file(world):
    world.issuers.lifetime = 6
    world.start({"google-vertex": {"identity": {"type": "google-federation"}}})
    assert world.chat().status == 200
    world.issuers.lifetime = 3600
    world.issuers.rotate()
    until(lambda: sum(world.edge.metrics("tidegate_edge_token_remaining_seconds").values()) > 3000)
    asked = len(world.network.to("sts."))
    assert world.chat().status == 200
    assert len(world.network.to("sts.")) == asked


def test_a_valid_token_outlasts_its_issuer_and_an_outage_is_logged(world):
    world.issuers.lifetime = 16
    edge = world.start({"azure-foundry": {"identity": {"type": "azure-workload"}}})
    assert world.chat().status == 200
    world.issuers.is_down = True
    until(lambda: "cannot get a token" in edge.process.log.read_text())
    assert world.chat().status == 200


def test_a_revoked_token_is_replaced_once_for_all_requests(world):
    edge = world.start({"amazon-bedrock": {"identity": {"type": "aws-web-identity"}}})
    assert world.chat().status == 200
    # A token that is rejected in its first seconds is taken to lack a right.
    until(lambda: sum(edge.metrics("tidegate_edge_token_remaining_seconds").values()) < 3595)
    next(grant for grant in world.issuers.grants.values() if grant.scope == POD_ROLE).expires = time.time() - 1
    with ThreadPoolExecutor(8) as pool:
        assert [response.status for response in pool.map(lambda _: world.chat(), range(8))] == [200] * 8
    assert len(world.network.to("sts.")) == 2


def test_without_a_token_another_provider_serves(world):
    world.issuers.is_down = True
    world.start({"amazon-bedrock": {"identity": {"type": "aws-web-identity"}}, "anthropic": KEY})
    assert world.chat(provider={"order": ["amazon-bedrock"]}).json()["provider"] == "Anthropic"
    assert not world.network.to("bedrock")


def test_exports_use_an_identity_and_the_proxy(world, tmp_path):
    objects = {"bucket": "usage", "region": "eu-central-1", "identity": {"type": "aws-web-identity"}}
    edge = world.start({"anthropic": KEY}, ledger={"directory": str(tmp_path / "ledger"), "objects": objects})
    assert world.chat().status == 200
    edge.process.child.terminate()
    until(lambda: world.network.to("s3."))
    assert world.issuers.holder(world.network.to("s3.")[0], "s3").scope == POD_ROLE


@pytest.mark.parametrize(
    ("variables", "settings"), [({"NO_PROXY": ".anthropic.com"}, {}), ({}, {"proxy": "none"}), ({}, {"allow_private_addresses": True})]
)
def test_the_proxy_is_left_out_where_it_is_told_to_be(world, variables, settings):
    world.environment.update(variables)
    world.start({"anthropic": {**KEY, **settings}, "azure-foundry": KEY})
    assert world.chat(provider={"order": ["anthropic"]}).status == 200
    assert world.network.tunnels == ["r.services.ai.azure.com:443"]


def test_a_wrong_proxy_password_is_named_in_the_log(world):
    world.environment["HTTPS_PROXY"] = f"http://edge:wrong@{world.network.address}"
    edge = world.start({"anthropic": KEY})
    assert world.chat().status == 503
    assert "407" in edge.process.log.read_text()


def test_googles_quota_project_is_sent(world):
    world.environment["GOOGLE_CLOUD_QUOTA_PROJECT"] = "billing"
    world.start({"google-vertex": {"identity": {"type": "google-metadata"}}})
    assert world.chat().status == 200
    assert world.network.requests[-1].headers["x-goog-user-project"] == "billing"
