"""Every value of the chart, by whether it reaches state that outlives pods: the Raft log, generated Secrets and volumes.

Installing A and upgrading to B must give what installing B gives, or fail and say why. `tests/cluster/test_values.py` tries that with these lists, and
`tests/chart` fails for a value that is in none of them.
"""

from __future__ import annotations

from typing import Any

from cases import Manifest, merged


def changeable(n: int) -> dict[str, Any]:
    """Different for 1 and 2. The test changes each, and then removes it."""
    model, workspace, endpoint = f"own/m{n}", f"w{n}", {"provider": "own", "context_length": 9000, "prices": {"prompt": n, "completion": 1}}
    mapping = {"claims": {"groups": "staff"}, "workspace": workspace}
    return {
        "region": f"r{n}",
        "control.replicas": 2 * n - 1,
        "control.cluster.voters": {f"r{n}": 2 * n - 1},
        "control.cluster.advertise": "$(POD_NAME).tidegate-control-peers" if n == 1 else "$(POD_NAME)",
        "edge.tls.hosts": [f"llm{n}.example.org"],
        "demo.enabled": n == 1,
        "keys": {
            "kept": {"organisation": f"o{n}", "workspace": workspace, "policy": {"allowed_models": [model]}},
            f"k{n}": {},
        },
        "mesh.catalog": "shipped",
        "mesh.providers": {"own": {"base_url": f"https://p{n}.example.org/v1"}, ("cerebras", "groq")[n - 1]: {"credentials": ["none"]}},
        "mesh.models": {model: {}, "own/candidate": {"name": f"Candidate {n}"}},
        "mesh.endpoints": [endpoint | {"model": model}, endpoint | {"model": "own/candidate"}],
        "mesh.organisations": {f"o{n}": {}},
        "mesh.workspaces": {workspace: {"organisation": f"o{n}"}},
        "mesh.role_bindings": {"staff": {"role": "operator", "groups": [f"g{n}"]}},
        "mesh.presets": {"usual": {"model": model}},
        "mesh.guardrails": {"pii": {"action": "mask", "detect": ["email", "phone"][:n]}},
        "mesh.classes": {"coding": {"models": [model]}},
        "mesh.experiments": {f"e{n}": {"model": model, "candidate": "own/candidate", "workspaces": ["*"], "share": n / 10}},
        "mesh.pools": {"all": {"providers": ["own"], "requests_per_minute": 50 * n}},
        "mesh.issuers": {"company": {"issuer": "https://login.example.org", "audiences": [f"a{n}"], "mappings": [mapping]}},
        "mesh.defaults": {"deadline": f"{n}0m"},
        "mesh.routing": {"probe_spend_per_day": n},
    }


# A change fails `helm upgrade`, with these words.
FIXED: dict[str, tuple[Any, str]] = {
    "identity.trustDomain": ("other.example.org", "set the earlier value"),
    "control.storageSize": ("20Gi", "Forbidden"),
    "control.storageClassName": ("other", "Forbidden"),
    "control.ephemeral": (True, "Forbidden"),
}

# The suite `operations` changes and removes the settings that these become, on real processes.
OF_NODES = """
    control.cluster.id clusterDomain control.config.name control.config.region control.config.raft control.config.cluster control.config.sync
    control.config.admin
"""

EXEMPT = {
    "secrets": """
        identity.source identity.issuerRef identity.*SecretName console.sessionSecretName storage.secretName declare.extraEnv* control.config.identity
        control.config.sealing control.config.keys_pepper
    """,
    "spend and stored responses": "redis.* storage.bundled storage.external storage.memoryMiB edge.storage.* control.config.usage",
    "they name another installation": "nameOverride fullnameOverride namespaceOverride control.config.data_dir control.enabled enabled",
    "they say how state comes about": """
        control.cluster.founder control.cluster.fromBackup control.cluster.join declare.prune declare.forceConflicts declare.manager
        declare.reason
    """,
    "tests/cluster/test_gitops.py changes them": "teamKeys.enabled teamKeys.namespaces teamKeys.crd",
    "the feature level never falls": "control.finalizeFeatureLevel control.migrate control.config.finalize_feature_level",
}

# They reach only objects of Kubernetes, or files that are read at each start. So do the values that `pods` has.
STATELESS = """
    image.* global.* listen commonLabels commonAnnotations openshift jobs *.pod *.extraContainers *.serviceAccountAnnotations *.affinity
    *.topologySpreadConstraints *.unreadySeconds monitoring.* networkPolicy.* extraObjects
    edge.enabled edge.replicas edge.config edge.drainSeconds edge.tls.source edge.tls.secretName edge.tls.issuerRef edge.tls.tls12
    edge.proxyProtocol edge.preStopSeconds edge.minReadySeconds gatewayController control.zoneSpread edge.service.* edge.autoscaling.*
    edge.ingress.* edge.gateway.* edge.automountServiceAccountToken
    control.cluster.peers control.cluster.timing control.updateStrategy control.partition control.leavesWhenScaledDown control.podAntiAffinity
    control.podServices.* control.backup.* control.config.console control.config.rollout control.config.audit_archive control.config.operations
    control.config.log control.config.telemetry control.config.backup_interval control.config.trusted_proxies
    console.enabled console.url console.edgeUrl console.config console.ingress.* console.httpRoute.*
"""


def nested(by_path: dict[str, Any]) -> Manifest:
    values: Manifest = {}
    for path, value in by_path.items():
        inner = value
        for key in reversed(path.split(".")):
            inner = {key: inner}
        values = merged(values, inner)
    return values
