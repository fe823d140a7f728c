# Values of the Tidegate chart. One release is one region; no value is needed for a first install.
#
# Comments that begin with `--` are the manual: README.md and values.schema.json are made from them by `python3 helm/manual.py`.
# `@type` names a type where the default does not tell it, `@enum` the words that are allowed.

# -- Region of this release. It labels every metric, and data policies and limits are evaluated against it.
region: local
# -- For the `condition` of a parent chart.
enabled: true

# == Image ==
image:
  # -- Image registry, without a trailing slash. Empty: the Kubernetes default. `global.imageRegistry` overrides it.
  registry: ""
  # -- Name of the image.
  repository: tidegate
  # -- Image tag. Empty: the chart's `appVersion`.
  tag: ""
  # -- Image digest, such as `sha256:…`. Overrides the tag.
  digest: ""
  # -- Image pull policy.
  # @enum Always, IfNotPresent, Never
  pullPolicy: IfNotPresent
  # -- Names of Secrets with registry credentials.
  # @type list of string
  pullSecrets: []

# == Names ==
global:
  # -- Registry for every image of the chart, where images are mirrored.
  imageRegistry: ""
# -- Replaces `tidegate` in the names of objects.
nameOverride: ""
# -- Replaces the whole name prefix of all objects.
fullnameOverride: ""
# -- Namespace of all objects. Empty: that of the release.
namespaceOverride: ""
# -- Address that pods listen on. Use `[::]` for IPv6 or dual-stack.
# @enum 0.0.0.0, [::]
listen: "0.0.0.0"
# -- DNS domain of the cluster.
clusterDomain: cluster.local
# -- Labels of every object. They do not replace the labels that selectors and Helm depend on.
# @type map of string
commonLabels: {}
# -- Annotations of every object.
# @type map of string
commonAnnotations: {}
# -- The controller of your Gateways, if it needs more than routes. `gke`: HTTPRoutes get its policies for timeouts, draining and health checks.
# @enum "", gke
gatewayController: ""

# == All pods ==
# -- Leave user and group IDs to the cluster, as OpenShift requires. `null`: if the cluster has OpenShift's API.
# @type boolean or null
openshift: null
# The same values under `edge`, `control`, `jobs` and each `pod` come after these. They replace the placement, and add to the rest.
pods:
  # -- Labels of every pod.
  # @type map of string
  podLabels: {}
  # -- Annotations of every pod.
  # @type map of string
  podAnnotations: {}
  # -- Requests and limits. Those of `edge.resources` and `control.resources` win.
  # @type object
  resources: {}
  # -- Additional environment variables, such as `HTTPS_PROXY`.
  # @type list of object
  extraEnv: []
  # -- Secrets and ConfigMaps to load as environment variables.
  # @type list of object
  extraEnvFrom: []
  # -- Additional volumes, such as one with your CAs.
  # @type list of object
  extraVolumes: []
  # -- Additional volume mounts of the main container.
  # @type list of object
  extraVolumeMounts: []
  # -- Init containers. With `restartPolicy: Always`, they are sidecars that let Jobs end.
  # @type list of object
  initContainers: []
  # -- Node selector.
  # @type map of string
  nodeSelector: {}
  # -- Tolerations.
  # @type list of object
  tolerations: []
  # -- Priority class.
  priorityClassName: ""
  # -- Runtime class.
  runtimeClassName: ""
  # -- Merged over the pod's spec, for fields without a dedicated value. Lists are replaced.
  # @type object
  podPatch: {}
  # -- Merged over the main container, such as its probes or its security context.
  # @type object
  containerPatch: {}

# == Edges ==
edge:
  # -- Run edges in this region. A region may run control nodes only.
  enabled: true
  # -- Number of edges while `edge.autoscaling` is off.
  # @type integer
  replicas: 2
  # -- Settings of an edge, merged over what the chart writes: any key of `tidegate schema`, such as `limits`, `telemetry` or `ledger`.
  # @type settings of an edge
  config: {}
  # -- Time that in-flight requests get to finish when a pod stops, in seconds. Longer streams are aborted, and longer voice sessions closed.
  # @type integer
  drainSeconds: 300
  # -- Time between turning unready and closing the listeners, in seconds: what Kubernetes needs to take the pod out of its Services.
  # @type integer
  unreadySeconds: 10
  # -- Time that a terminating pod stays ready before that, in seconds: what a load balancer needs to notice that it stops.
  # @type integer
  preStopSeconds: 0
  # -- Time that a new pod must be ready before an update stops the next old one, in seconds: what a load balancer needs to register it.
  # @type integer
  minReadySeconds: 5

  # -- The load balancer sends the PROXY protocol. List its addresses in `edge.config.trusted_proxies`.
  proxyProtocol: false

  # The TLS certificate that clients see.
  tls:
    # -- Source of the certificate. `identity`: the edge's mesh certificate, so clients must trust the mesh CA. `secret`: your own Secret.
    # `cert-manager`: a Certificate that the chart creates. `none`: a load balancer or ingress terminates TLS.
    # @enum identity, secret, cert-manager, none
    source: identity
    # -- Name of the Secret with `tls.crt` and `tls.key`.
    secretName: ""
    # -- Host names for `identity` and `cert-manager`; the names of the Service are added. `identity` also gets those of a TLSRoute.
    # @type list of string
    hosts: []
    # -- Issuer for `cert-manager`, such as `{kind: ClusterIssuer, name: letsencrypt}`.
    # @type object
    issuerRef: {}
    # -- Offer TLS 1.2 besides 1.3. The HTTPS health checks of Route 53 need it.
    tls12: false

  service:
    # -- Type of the Service that clients reach.
    # @enum ClusterIP, LoadBalancer, NodePort
    type: ClusterIP
    # -- Port for HTTPS.
    # @type integer
    httpsPort: 443
    # -- Port for plain HTTP; 0 disables it. `null`: 80 for a `ClusterIP` or without TLS, otherwise disabled, because API keys would travel
    # unencrypted.
    # @type port or null
    httpPort: null
    # -- Annotations of the Service, such as those for an internal load balancer or a longer idle timeout.
    # @type map of string
    annotations: {}
    # -- Class of the load balancer.
    loadBalancerClass: ""
    # -- Addresses that may reach a load balancer.
    # @type list of string
    loadBalancerSourceRanges: []
    # -- `Local` keeps the client's address, and sends traffic only to nodes with an edge.
    # @enum "", Cluster, Local
    externalTrafficPolicy: ""
    # -- IP families, such as `PreferDualStack`.
    # @enum "", SingleStack, PreferDualStack, RequireDualStack
    ipFamilyPolicy: ""

  # Autoscaling uses open streams, not CPU, because an edge mostly waits for providers.
  autoscaling:
    # -- Autoscaler: `none`, `hpa` (requires a Prometheus adapter for pod metrics) or `keda`.
    # @enum none, hpa, keda
    kind: none
    # -- Minimum number of edges.
    # @type integer
    min: 2
    # -- Maximum number of edges.
    # @type integer
    max: 20
    # -- What to scale by. `tidegate_edge_requests_active` also counts requests that wait for their first token, or are not streamed.
    # @enum tidegate_edge_streams_active, tidegate_edge_requests_active
    metric: tidegate_edge_streams_active
    # -- Target value of that metric per edge.
    # @type integer
    streamsPerEdge: 1000
    # -- Seconds that demand must stay lower before scaling down. Streams can last minutes.
    # @type integer
    scaleDownSeconds: 900
    # -- Address of Prometheus, for `keda`.
    prometheus: http://prometheus-operated.monitoring:9090

  # Requires an ingress controller. Turn off response buffering there, and see docs/operate/ingress.md for its timeouts.
  ingress:
    # -- Create an Ingress.
    enabled: false
    # -- Ingress class name.
    className: ""
    # -- Annotations, such as the controller's timeouts.
    # @type map of string
    annotations: {}
    # -- Host names.
    # @type list of string
    hosts: []
    # -- Secret with the certificate of the Ingress.
    tlsSecretName: ""
  # Gateway API. `TLSRoute` passes TLS through to the edges; `HTTPRoute` terminates it at the gateway.
  gateway:
    # -- Kind of Gateway API route to create.
    # @enum none, HTTPRoute, TLSRoute
    route: none
    # -- Gateways, such as `[{name: public, namespace: gateways}]`.
    # @type list of object
    parentRefs: []
    # -- Host names.
    # @type list of string
    hosts: []

  # Edge storage: the last good state, which lets an edge start without a control node, and the usage journal.
  storage:
    # -- `emptyDir` survives container restarts but not pod deletion. A drained pod loses nothing; a lost pod loses its last 2 s of usage,
    # also of open streams. `volume` gives each pod a persistent volume, which is kept until the pod is removed for good.
    # @enum emptyDir, volume
    kind: emptyDir
    # -- Size of each edge's storage.
    size: 10Gi
    # -- Storage class for `volume`. Empty: the default one.
    className: ""

  # -- Resource requests and limits. There is no CPU limit, because throttling adds latency. The demo lowers the default CPU request to 100m.
  # @type object
  resources:
    requests: { cpu: 500m, memory: 512Mi }
    limits: { memory: 512Mi }
  # -- Additional environment variables, as a container's `env`.
  # @type list of object
  extraEnv: []
  # -- Secrets and ConfigMaps to load as environment variables, such as provider keys for a standalone edge.
  # @type list of object
  extraEnvFrom: []
  # -- Additional volumes of the pod.
  # @type list of object
  extraVolumes: []
  # -- Additional volume mounts of the container.
  # @type list of object
  extraVolumeMounts: []
  # -- Sidecar containers of edge pods.
  # @type list of object
  extraContainers: []
  # -- Init containers of edge pods.
  # @type list of object
  initContainers: []
  # -- Labels of the pods.
  # @type map of string
  podLabels: {}
  # -- Annotations of the pods.
  # @type map of string
  podAnnotations: {}
  # -- Annotations of the ServiceAccount, for workload identity.
  # @type map of string
  serviceAccountAnnotations: {}
  # -- Mount the ServiceAccount's token, which an issuer with `jwks: kubernetes` needs.
  automountServiceAccountToken: false
  # -- Let edges request tokens of their own ServiceAccount, which `openai-federation` and `anthropic-federation` need. It mounts the token too.
  identityFederation: false
  # -- Node selector of the pods.
  # @type map of string
  nodeSelector: {}
  # -- Tolerations of the pods.
  # @type list of object
  tolerations: []
  # -- Affinity of edge pods.
  # @type object
  affinity: {}
  # -- Topology spread constraints over zones and hosts. Replaces the chart's own when it is not empty.
  # @type list of object
  topologySpreadConstraints: []
  # -- Priority class.
  priorityClassName: ""
  # -- Runtime class.
  runtimeClassName: ""
  # -- Merged over the pod's spec, for fields without a dedicated value. Lists are replaced.
  # @type object
  podPatch: {}
  # -- Merged over the main container, such as its probes or its security context.
  # @type object
  containerPatch: {}

# == Control nodes ==
control:
  # -- Run control nodes in this region.
  enabled: true
  # -- Number of control nodes in this region. `null`: as many as `control.cluster.voters` gives it, else 3; 2 in a region without voters.
  # @type integer or null
  replicas: null
  # -- Settings of a control node, merged over what the chart writes: any key of `tidegate schema control`.
  # @type settings of a control node
  config: {}
  # -- Finalize an upgrade at this feature level, as soon as every control node and edge of all regions supports it. After that, `helm rollback`
  # to the previous version no longer works. This version has level 8. `null`: the level stays. A new cluster starts at the newest level.
  # @type integer or null
  finalizeFeatureLevel: null
  # -- Migrate a mesh that is below feature level 7. Set it in every region, after you have made a backup and stopped all edges and control nodes.
  # Control nodes get `--migrate`, and edges run `tidegate import redis` before they start. There is no rollback. See docs/operate/upgrades.md.
  migrate: false

  # The Raft cluster that spans all regions. A single region needs none of these values.
  cluster:
    # -- Cluster name. Never reuse it for another cluster. Change it only for a restore; after a recovery, the earlier name still works.
    id: tidegate
    # -- Region whose first control node bootstraps the cluster, and whose release has `mesh` and `keys`. Empty: this region.
    founder: ""
    # -- Do not bootstrap a cluster. Control nodes wait until `tidegate control restore` loads a backup into the first one.
    fromBackup: false
    # -- Join the running mesh of `peers`, and never bootstrap a cluster. `tidegate kubernetes invite` sets it.
    join: false
    # -- Voters of each region, the same in every release: `{eu: 2, us: 2, ap: 1}`. Empty: the leader places the votes.
    # @type map of integer
    voters: {}
    # -- Host name under which other regions reach a pod, such as `$(POD_NAME).$(REGION).mesh.example.org`. Empty: its name within Kubernetes.
    advertise: ""
    # -- Control nodes of other regions, if `$(REGION)` in `advertise` does not give their addresses: `raft` addresses for joining the cluster, and
    # `sync` addresses as first contacts for new edges that cannot reach a local control node.
    # Example: `{us: {raft: ["control-0.us.example.org:7201"], sync: ["https://control.us.example.org:7202"]}}`
    # @type map of object
    peers: {}
    # -- Raft timing profile: `local` (one region), `continental` or `global`. Empty: `global` with `advertise` or several regions, else `local`.
    # @enum "", local, continental, global
    timing: ""

  # -- Size of each node's volume.
  # @type string
  storageSize: 10Gi
  # -- Storage class. Empty: the default one.
  storageClassName: ""
  # -- Run without persistent storage. Only for trials with one control node. After it restarts, edges must be replaced to follow it.
  ephemeral: false
  # -- Update strategy. `OnDelete` waits until you delete the pods.
  # @enum RollingUpdate, OnDelete
  updateStrategy: RollingUpdate
  # -- Update only pods with this ordinal or higher, to canary a new version.
  # @type integer
  partition: 0
  # -- Let a pod leave the cluster before a scale-down stops it. This grants read access to its StatefulSet and that set's pods. If disabled, the node
  # is removed after 5 minutes, scaling from 3 to 1 at once loses quorum, and a replaced pod is unreachable while DNS caches its old address.
  leavesWhenScaledDown: true
  # -- Time that a terminating pod keeps serving, in seconds: what Kubernetes needs to take the pod out of its Services.
  # @type integer
  unreadySeconds: 5
  # -- Anti-affinity by host: `soft` avoids two control nodes on one host, `hard` forbids it. `hard` needs as many hosts as control nodes.
  # @enum soft, hard
  podAntiAffinity: soft
  # -- Spreading over zones. Only `hard` makes a cluster autoscaler add a host in another zone. Set it at the first install: a volume keeps its zone.
  # @enum soft, hard
  zoneSpread: soft
  # -- Requests and limits. The demo lowers the default CPU request to 100m.
  # @type object
  resources:
    requests: { cpu: 200m, memory: 512Mi }
    limits: { memory: 512Mi }

  # A Service for every pod, for control nodes that other regions reach.
  podServices:
    # -- Create a Service for each control node pod.
    enabled: false
    # -- Type of the per-pod Services.
    # @enum ClusterIP, LoadBalancer, NodePort
    type: LoadBalancer
    # -- Annotations of the per-pod Services. `$(POD_NAME)` and `$(REGION)` expand to the pod's name and the region.
    # @type map of string
    annotations: {}

  # Backups of the replicated state. Secrets in them stay encrypted.
  backup:
    # -- Create a CronJob that backs up the control plane. With `control.ephemeral`, it needs `url` or `claimName`.
    enabled: true
    # -- Backup schedule, in cron syntax.
    schedule: "17 3 * * *"
    # -- Bucket for the backups, as `s3://BUCKET/PREFIX`.
    url: ""
    # -- Your own PersistentVolumeClaim for the backups. Without it and `url`, the chart creates the claim `<fullname>-backup`, which an uninstall keeps.
    claimName: ""
    # -- Size of the claim that the chart creates. It can only grow.
    # @type string
    storageSize: 10Gi
    # -- Storage class of that claim. Empty: `control.storageClassName`.
    storageClassName: ""
    # -- Number of backups to keep.
    # @type positive integer
    keep: 14
    # -- Annotations of the ServiceAccount, for an IAM role.
    # @type map of string
    serviceAccountAnnotations: {}
    # -- The values of `pods`, for this pod: such as `extraEnvFrom` with `AWS_REGION` and the keys of the bucket.
    # @type pod
    pod: {}

  # -- Additional environment variables, as a container's `env`.
  # @type list of object
  extraEnv: []
  # -- Secrets and ConfigMaps to load as environment variables.
  # @type list of object
  extraEnvFrom: []
  # -- Additional volumes of the pod.
  # @type list of object
  extraVolumes: []
  # -- Additional volume mounts of the container.
  # @type list of object
  extraVolumeMounts: []
  # -- Sidecar containers of control node pods.
  # @type list of object
  extraContainers: []
  # -- Init containers of control node pods.
  # @type list of object
  initContainers: []
  # -- Labels of the pods.
  # @type map of string
  podLabels: {}
  # -- Annotations of the pods.
  # @type map of string
  podAnnotations: {}
  # -- Annotations of the ServiceAccount.
  # @type map of string
  serviceAccountAnnotations: {}
  # -- Node selector of the pods.
  # @type map of string
  nodeSelector: {}
  # -- Tolerations of the pods.
  # @type list of object
  tolerations: []
  # -- Affinity, in place of `control.podAntiAffinity`.
  # @type object
  affinity: {}
  # -- Topology spread constraints over zones. Replaces the chart's own when it is not empty.
  # @type list of object
  topologySpreadConstraints: []
  # -- Priority class.
  priorityClassName: ""
  # -- Runtime class.
  runtimeClassName: ""
  # -- Merged over the pod's spec, for fields without a dedicated value. Lists are replaced.
  # @type object
  podPatch: {}
  # -- Merged over the main container, such as its probes or its security context.
  # @type object
  containerPatch: {}

# == Console ==
# The web console, served by control nodes: docs/guides/console.md.
console:
  # -- Serve the web console. The demo also enables it.
  enabled: false
  # -- The address that browsers open, with a path prefix if you want one. The Ingress or HTTPRoute gets its host and path from it. The default
  # works with `kubectl port-forward`; any other host needs `https`.
  url: http://localhost:7204
  # -- The address at which clients reach your edges, for code snippets and the playground. Empty: `edge.config.public_url`, or in the demo
  # `http://127.0.0.1:8080`.
  edgeUrl: ""
  # -- More settings, merged over what the chart writes: `oidc`, `bindings`, `status_page`, `clickhouse`. Give control nodes the secrets that they
  # refer to with `control.extraEnv`.
  # @type settings of the console
  config: {}
  # -- Secret with at least 32 random characters under `session-key`. Empty: `<fullname>-console`, which only `identity.source: generated` makes.
  sessionSecretName: ""
  ingress:
    # -- Create an Ingress.
    enabled: false
    # -- Ingress class name.
    className: ""
    # -- Annotations of the Ingress.
    # @type map of string
    annotations: {}
    # -- Secret with the certificate of the Ingress.
    tlsSecretName: ""
  httpRoute:
    # -- Create an HTTPRoute of the Gateway API.
    enabled: false
    # -- Gateways, such as `[{name: internal, namespace: gateways}]`.
    # @type list of object
    parentRefs: []

# == Identity ==
# Edges and control nodes authenticate each other with mTLS. Provider keys are encrypted, and only edges can decrypt them.
identity:
  # -- Source of mesh certificates. `generated`: a Job creates them and a CronJob renews them. `cert-manager`: an issuer provides them. `secrets`:
  # your own Secrets, named `<fullname>-control-identity`, `-edge-identity` and `-admin-identity`, with `tls.crt`, `tls.key` and `ca.crt`.
  # @enum generated, cert-manager, secrets
  source: generated
  # -- Trust domain: the name of the mesh, the same in every region.
  trustDomain: tidegate.local
  # -- Issuer for `cert-manager`, such as `{kind: ClusterIssuer, name: mesh}`. All regions need the same CA.
  # @type object
  issuerRef: {}
  # -- Secret with the key-encryption key: `kek` for edges, `kek.pub` for control nodes. Empty: `<fullname>-sealing`, which only `generated` creates.
  sealingSecretName: ""
  # -- Existing Secret with the CA for `generated`: `ca.crt` and `ca.key`. Empty: `<fullname>-authority`, which is created.
  authoritySecretName: ""

# == Mesh configuration ==
# -- Providers, models, organizations, guardrails and the other sections, as `tidegate apply` takes them. In exactly one release of a mesh:
# the one of `control.cluster.founder`. Secrets are references: `env:NAME` with `declare.extraEnvFrom`, never values.
# @type declaration
mesh: {}
# How `mesh` is applied: by the Deployment `<fullname>-declare`, which is ready only while the current values and Secrets are applied.
declare:
  # -- Also delete resources that are no longer in `mesh`, and revoke keys that are no longer in `keys` instead of disabling them. What was made by other files, in the console or through the API stays.
  prune: false
  # -- Take over fields that the console or the API has set to other values than `mesh` or `keys` have. Otherwise a conflict in `mesh` fails
  # the release.
  forceConflicts: false
  # -- Field manager of `mesh`. Empty: `file`. After a move from `tidegate serve`, `serve` continues to manage the resources of its file.
  manager: ""
  # -- Reason that the audit log records for these values, such as the commit. Empty: the release, its revision and a digest of the values.
  reason: ""
  # -- Secrets with the keys of providers, as `envFrom` of a container. A change of such a Secret is applied within seconds.
  # @type list of object
  extraEnvFrom: []
  # -- Single variables, as `env` of a container. Those with a `secretKeyRef` follow their Secret too.
  # @type list of object
  extraEnv: []
  # -- The values of `pods`, for this pod: such as a volume for `file:` references.
  # @type pod
  pod: {}
# -- API keys, by name. Each is stored in the Secret `<fullname>-key-<name>`. Example: `{search: {workspace: search}}`.
# A change of `rotation` gives a key a new secret, and the old one works for `overlapSeconds` (a day) more.
# @type keys
keys: {}

# == API keys of teams ==
# Teams declare API keys in their own namespaces, as `ApiKey` resources: docs/operate/gitops.md.
teamKeys:
  # -- Run the controller of `ApiKey` resources. Any release with control nodes can, for its own Kubernetes cluster.
  enabled: false
  # -- The workspace of each namespace, such as `{search-prod: search}`. The namespaces must exist. The controller may read and write their Secrets.
  # @type map of string
  namespaces: {}
  # -- Install the CustomResourceDefinition, which stays after an uninstall. Set it in only one release of a Kubernetes cluster.
  crd: true
  # -- The values of `pods`, for the controller.
  # @type pod
  pod: {}

# == Jobs ==
# -- The values of `pods`, for the auxiliary pods that create certificates and keys, apply `mesh`, take backups and run tests.
# @type pod
jobs: {}

# == Redis ==
redis:
  # -- Run a small Redis without persistence, for trials. A Job generates its password, in the Secret `<fullname>-redis-password`.
  trial: true
  # -- Image of the trial Redis.
  image: docker.io/valkey/valkey:8.1-alpine
  # -- Let an upgrade restart or remove the trial Redis even if it may have the only copy of some usage. That is so with standalone edges, and in a
  # mesh until the upgrade to this version has rolled out. It has no effect with `control.migrate`.
  allowRestart: false
  # -- The values of `pods`, for the trial Redis and that of `storage.bundled`.
  # @type pod
  pod: {}
  # -- Your Redis or Valkey, as `quota.redis` of the configuration: `{address: "redis:6379"}`, `{sentinels: [...], primary: mymaster}` or
  # `{cluster: [...]}`, with `tls: {}` where it is encrypted. Switches `trial` off.
  # @type redis
  external: {}
  # -- Secret with the Redis `password`, and optionally the ACL user under `username`. A new password needs no restart.
  secretName: ""
  # -- Secret with the CA of the Redis certificate under `ca.crt`. Its other files are mounted too, for `tls: {cert: /etc/tidegate/redis/tls.crt, key:
  # /etc/tidegate/redis/tls.key}`.
  tlsSecretName: ""

# == Storage of responses ==
storage:
  # -- Secret with a random text under `secret`. It encrypts stored and cached responses, and keeps the placeholders of guardrails the same on all
  # edges. Use the same one in all regions.
  secretName: ""
  # -- Run a second Redis for stored and cached responses. It has no persistence, and evicts the least recently used entries when it is full.
  # It has the same generated password as the trial Redis.
  bundled: false
  # -- Memory for the entries of the bundled Redis, in MiB.
  memoryMiB: 256
  # -- Your own Redis for stored and cached responses, in the format of `redis.external`. It must be another one than that. With
  # `password: env:STORAGE_REDIS_PASSWORD`, the password comes from `password` in that Secret.
  # @type redis
  external: {}

# == Demo ==
demo:
  # -- Install a demo that needs no provider account: simulated providers, the model `tidal/harbor`, an API key and the console.
  enabled: false

# == Monitoring ==
monitoring:
  # -- Create a PodMonitor (Prometheus Operator).
  podMonitor: false
  # -- Secret with one of `admin.tokens` under `token`. A second PodMonitor then scrapes the spend and budgets of teams. Set it in one release.
  teamsTokenSecretName: ""
  # -- Annotations for a Prometheus that finds pods by `prometheus.io/scrape`.
  annotations: false
  # -- Scrape interval.
  interval: 15s
  # -- Labels that the operator looks for, such as `{release: prometheus}`.
  # @type map of string
  labels: {}
  # Alerting and recording rules. docs/operate/alerts.md has a runbook for each alert.
  rules:
    # -- Create a PrometheusRule (Prometheus Operator). Enable it in only one release per Prometheus, or alerts fire twice.
    enabled: false
    # -- Error budget, as 1 failed request in this many: 1000 means 99.9% availability.
    # @type integer
    oneFailureIn: 1000
    # -- Address of your copy of docs/operate/alerts.md, which gives alerts a `runbook_url`.
    runbooks: ""
  dashboards:
    # -- Create a ConfigMap for each dashboard of Grafana.
    enabled: false
    # -- Labels that Grafana's sidecar looks for.
    # @type map of string
    labels: { grafana_dashboard: "1" }
    # -- Annotations, such as `{grafana_folder: Tidegate}`.
    # @type map of string
    annotations: {}

# == Network ==
networkPolicy:
  # -- Create NetworkPolicies that allow only the required ingress and egress.
  enabled: false
  # -- Labels of the namespace that metrics are read from.
  # @type map of string
  monitoringNamespace: { kubernetes.io/metadata.name: monitoring }
  # -- Address ranges that may also reach the operations port of edges, such as a load balancer's for `/readyz`.
  # @type list of string
  operationsFrom: []
  # -- Additional `egress` rules for edges, such as for providers on ports other than 443. Redis and the trace collector are already allowed.
  # @type list of object
  edgeEgress: []
  # -- Ports of a Redis Cluster's shards, beside 6379 and those of its seeds. The defaults are those of Azure Managed Redis and Memorystore.
  # @type list of object
  redisShardPorts: [{ port: 8500, endPort: 8599 }, { port: 11000, endPort: 13047 }]

# == Extra objects ==
# -- Additional Kubernetes objects. Strings in them are rendered as templates.
# @type list of object
extraObjects: []
