"""The examples of the clouds together with those of regions, and the network policies of all of them."""

from __future__ import annotations

import re

import kubernetes_validate
import pytest

from cases import CHART, KUBERNETES, Manifest, merged, read, rendered
from policies import Peer, allows, pod_of
from test_chart import is_custom, one

EXAMPLES = CHART / "examples"
# With a region that is not the founder, where there is one.
LAYOUTS = ["one-region", "regions", "two-regions", "two-regions-and-witness", "three-regions", "five-regions"]
INTERNAL = {
    "eks": ("service.beta.kubernetes.io/aws-load-balancer-scheme", "internal"),
    "gke": ("networking.gke.io/load-balancer-type", "Internal"),
    "aks": ("service.beta.kubernetes.io/azure-load-balancer-internal", "true"),
}


def example(*names: str, **values: object) -> list[Manifest]:
    return rendered(merged(read(*(EXAMPLES / f"{name}.yaml" for name in names)), {"region": "us", **values}))


@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize("cloud", INTERNAL)
def test_a_cloud_combines_with_every_layout(cloud: str, layout: str) -> None:
    manifests = example(layout, cloud)
    for manifest in manifests:
        if not is_custom(manifest):
            kubernetes_validate.validate(manifest, KUBERNETES[1], strict=True)
    for service in (each for each in manifests if each["kind"] == "Service" and each["spec"].get("type") == "LoadBalancer"):
        annotations = service["metadata"]["annotations"]
        assert INTERNAL[cloud] in annotations.items()
        # These would replace a balancer that exists.
        assert "loadBalancerClass" not in service["spec"] and not any(
            re.search("aws-load-balancer-(nlb-target-)?type", key) for key in annotations
        )
        if "control" in service["metadata"]["name"]:
            assert annotations["external-dns.kubernetes.io/hostname"] == annotations["external-dns.alpha.kubernetes.io/hostname"]
    assert "tls12: true" in one(manifests, "ConfigMap", "tidegate-edge")["data"]["tidegate.yaml"]
    kinds = {manifest["kind"] for manifest in manifests}
    assert "PodMonitor" in kinds or not kinds & {"HorizontalPodAutoscaler", "ScaledObject"}


def test_the_balancer_of_eks_drains_for_as_long_as_an_edge() -> None:
    values = merged(read(CHART / "values.yaml"), read(EXAMPLES / "eks.yaml"))["edge"]
    attributes = values["service"]["annotations"]["service.beta.kubernetes.io/aws-load-balancer-target-group-attributes"]
    seconds = [int(found) for found in re.findall(r"_seconds=(\d+)(?:,\w|$)", attributes)]
    assert len(seconds) == 2 and min(seconds) >= values["minReadySeconds"] + values["unreadySeconds"] + values["drainSeconds"]


def test_only_the_gateway_of_gke_gets_policies_instead_of_timeouts() -> None:
    edge = {"service": {"type": "ClusterIP"}, "gateway": {"route": "HTTPRoute", "parentRefs": [{"name": "public"}]}}
    for cloud in INTERNAL:
        manifests = example(cloud, edge=edge)
        policies = [manifest["kind"] for manifest in manifests if manifest["apiVersion"] == "networking.gke.io/v1"]
        has_timeouts = "timeouts" in one(manifests, "HTTPRoute", "tidegate-edge")["spec"]["rules"][0]
        assert (policies, has_timeouts) == ((["GCPBackendPolicy", "HealthCheckPolicy"], False) if cloud == "gke" else ([], True))


def test_a_service_behind_a_gateway_has_no_field_that_kubernetes_rejects() -> None:
    manifests = example("one-region", "gke", edge={"service": {"type": "ClusterIP"}})
    assert "externalTrafficPolicy" not in one(manifests, "Service", "tidegate-edge")["spec"]


def test_the_certificate_that_a_tls_route_shows_has_its_host() -> None:
    assert "llm.example.org" in one(example("three-regions"), "Certificate", "tidegate-edge-identity")["spec"]["dnsNames"]


@pytest.mark.parametrize("is_enabled", [False, True])
def test_only_identity_federation_lets_edges_request_their_own_tokens(is_enabled: bool) -> None:
    manifests = example("one-region", edge={"identityFederation": is_enabled}, networkPolicy={"enabled": True})
    roles = [each["rules"] for each in manifests if each["kind"] == "Role" and each["metadata"]["name"] == "tidegate-edge"]
    rule = {"apiGroups": [""], "resources": ["serviceaccounts/token"], "verbs": ["create"], "resourceNames": ["tidegate-edge"]}
    assert roles == ([[rule]] if is_enabled else [])
    [edges] = (each for each in manifests if each["kind"] in ("Deployment", "StatefulSet") and each["metadata"]["name"] == "tidegate-edge")
    assert edges["spec"]["template"]["spec"]["automountServiceAccountToken"] is is_enabled
    assert allows(manifests, pod_of(manifests, "edge"), Peer(), 6443) is is_enabled


def test_keda_counts_only_its_region() -> None:
    query = one(example("five-regions"), "ScaledObject", "tidegate-edge")["spec"]["triggers"][0]["metadata"]["query"]
    series = 'tidegate_edge_requests_active{namespace="llm",pod=~"tidegate-edge-.*"'
    assert query == f'sum({series},tidegate_region="us"}})'


@pytest.mark.parametrize("names", [(layout, *cloud) for layout in LAYOUTS for cloud in [(), *zip(INTERNAL)]], ids="+".join)
def test_the_policies_open_the_ports_of_the_security_page_and_no_others(names: tuple[str, ...]) -> None:
    manifests = example(*names, networkPolicy={"enabled": True, "operationsFrom": ["10.9.0.0/24"]})
    edge, control = pod_of(manifests, "edge"), pod_of(manifests, "control")
    outside, balancer = Peer("192.0.2.1"), Peer("10.9.0.7")
    prometheus, stranger = Peer(namespace="monitoring"), Peer(namespace="other", labels=control.labels)
    mesh = set() if names[0] == "one-region" else {7201, 7202, 7203}
    table = [
        (outside, edge, {8080, 8443}),
        (stranger, edge, {8080, 8443}),
        (balancer, edge, {8080, 8443, 9090}),
        (prometheus, edge, {8080, 8443, 9090}),
        (outside, control, mesh),
        (stranger, control, mesh),
        (balancer, control, mesh),
        (prometheus, control, mesh | {9090}),
        (control, control, {7201, 7202, 7203}),
        (edge, control, {7202}),
        (edge, outside, {443, 6379} | (mesh & {7202})),
        (control, outside, {443, 7201, 7202, 7203}),
    ]
    ports = (443, 6379, 7201, 7202, 7203, 7204, 8080, 8443, 9090)
    for row, (source, target, expected) in enumerate(table):
        assert {port for port in ports if allows(manifests, source, target, port)} == expected, row


@pytest.mark.parametrize(
    ("values", "raft", "sync"),
    [
        ({"clusterDomain": "eu.local"}, 7201, 7202),
        (
            {"control": {"cluster": {"peers": {"us": {"raft": ["us.example.org:17201"], "sync": ["https://us.example.org:17202"]}}}}},
            17201,
            17202,
        ),
    ],
)
def test_the_policies_follow_the_other_ways_to_name_regions(values: Manifest, raft: int, sync: int) -> None:
    manifests = rendered(values | {"networkPolicy": {"enabled": True}})
    edge, control = pod_of(manifests, "edge"), pod_of(manifests, "control")
    assert allows(manifests, edge, Peer(), sync) and allows(manifests, control, Peer(), raft) and allows(manifests, Peer(), control, 7201)
