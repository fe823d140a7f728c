# Values of the Tidegate chart. One release is one region; no value is needed for a first install.
#
# Comments that begin with `--` are the manual: README.md and values.schema.json are made from them by `python3 helm/manual.py`.
# `@type` names a type where the default does not tell it, `@enum` the words that are allowed.

# -- Region of this release: a label of every metric, and what data policies and limits are judged by.
region: local

# == Image ==
image:
  # -- Registry, without a slash at its end. Empty: the default of Kubernetes. `global.imageRegistry` wins.
  registry: ""
  # -- Name of the image.
  repository: tidegate
  # -- Tag. Empty: the chart's `appVersion`.
  tag: ""
  # -- Digest such as `sha256:…`; wins over the tag.
  digest: ""
  # -- When to pull.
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
# -- Replaces the whole beginning of the names of objects.
fullnameOverride: ""
# -- Namespace of all objects. Empty: that of the release.
namespaceOverride: ""
# -- Addresses that pods listen on: `[::]` where they have IPv6, alone or beside IPv4.
# @enum 0.0.0.0, [::]
listen: "0.0.0.0"
# -- Domain of Kubernetes' DNS names.
clusterDomain: cluster.local
# -- Labels of every object.
# @type map of string
commonLabels: {}
# -- Annotations of every object.
# @type map of string
commonAnnotations: {}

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
  # -- Longest time that running requests get when a pod is stopped, in seconds. Streams that take longer are cut.
  # @type integer
  drainSeconds: 300
  # -- Time between turning unready and closing the listeners, in seconds: what Kubernetes needs to take the pod out of its Services.
  # @type integer
  unreadySeconds: 10

  # The certificate that callers see.
  tls:
    # -- Where it comes from: `identity` is the edge's own certificate of the mesh (callers then trust its authority), `secret` one of yours,
    # `cert-manager` one that this chart asks for, `none` leaves TLS to whatever stands before the edges.
    # @enum identity, secret, cert-manager, none
    source: identity
    # -- Name of the Secret with `tls.crt` and `tls.key`.
    secretName: ""
    # -- Host names for `identity` and `cert-manager`; the names of the Service are added.
    # @type list of string
    hosts: []
    # -- Issuer for `cert-manager`, such as `{kind: ClusterIssuer, name: letsencrypt}`.
    # @type object
    issuerRef: {}

  service:
    # -- Type of the Service that callers reach.
    # @enum ClusterIP, LoadBalancer, NodePort
    type: ClusterIP
    # -- Port for HTTPS.
    # @type integer
    httpsPort: 443
    # -- Port for plain HTTP; 0 leaves it out. `null`: 80 for a `ClusterIP` or without TLS, else none, as keys could be read on the way.
    # @type port or null
    httpPort: null
    # -- Annotations, such as those that ask a cloud for an internal load balancer or a longer idle time.
    # @type map of string
    annotations: {}
    # -- Class of the load balancer.
    loadBalancerClass: ""
    # -- Addresses that may reach a load balancer.
    # @type list of string
    loadBalancerSourceRanges: []
    # -- `Local` keeps the caller's address, and sends traffic only to nodes with an edge.
    # @enum "", Cluster, Local
    externalTrafficPolicy: ""
    # -- IP families, such as `PreferDualStack`.
    # @enum "", SingleStack, PreferDualStack, RequireDualStack
    ipFamilyPolicy: ""

  # Scales on open streams, which is what an edge is full of; CPU says little about a process that waits.
  autoscaling:
    # -- Who scales: `none`, `hpa` (needs an adapter that offers Prometheus metrics of pods) or `keda`.
    # @enum none, hpa, keda
    kind: none
    # -- Fewest edges.
    # @type integer
    min: 2
    # -- Most edges.
    # @type integer
    max: 20
    # -- Open streams for each edge.
    # @type integer
    streamsPerEdge: 1000
    # -- Seconds that demand has to be lower before an edge is taken away. Streams last minutes.
    # @type integer
    scaleDownSeconds: 900
    # -- Address of Prometheus, for `keda`.
    prometheus: http://prometheus-operated.monitoring:9090

  # Needs an ingress controller. Streams need long idle times and no buffering there.
  ingress:
    # -- Make an Ingress.
    enabled: false
    # -- Class of the controller.
    className: ""
    # -- Annotations, such as the controller's timeouts.
    # @type map of string
    annotations: {}
    # -- Host names.
    # @type list of string
    hosts: []
    # -- Secret with the certificate of the Ingress.
    tlsSecretName: ""
  # Gateway API. `TLSRoute` passes TLS through to the edges, `HTTPRoute` ends it at the gateway.
  gateway:
    # -- Make a route.
    # @enum none, HTTPRoute, TLSRoute
    route: none
    # -- Gateways, such as `[{name: public, namespace: gateways}]`.
    # @type list of object
    parentRefs: []
    # -- Host names.
    # @type list of string
    hosts: []

  # What an edge keeps: the last good state, so that it starts without a control node, and the journal of what was used.
  storage:
    # -- `emptyDir` outlives the container but not the pod: a deleted pod loses nothing after a drain, and after a kill what it had not passed
    # on, at most the last seconds. `volume` gives each pod a volume of its own, which outlives it until the pod's end is final.
    # @enum emptyDir, volume
    kind: emptyDir
    # -- Size.
    size: 10Gi
    # -- Storage class for `volume`. Empty: the default one.
    className: ""

  # -- Requests and limits. Memory has a limit, CPU has none: a throttled edge is a slow edge. The demo lowers the default CPU request
  # to 100m.
  # @type object
  resources:
    requests: { cpu: 500m, memory: 512Mi }
    limits: { memory: 512Mi }
  # -- Environment, as in a container.
  # @type list of object
  extraEnv: []
  # -- Secrets and ConfigMaps that become environment, such as the keys of providers for an edge without a control plane.
  # @type list of object
  extraEnvFrom: []
  # -- Volumes of the pod.
  # @type list of object
  extraVolumes: []
  # -- Mounts of the container.
  # @type list of object
  extraVolumeMounts: []
  # -- Containers beside the edge.
  # @type list of object
  extraContainers: []
  # -- Containers before the edge.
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
  # -- Where pods may run.
  # @type map of string
  nodeSelector: {}
  # -- Taints that pods accept.
  # @type list of object
  tolerations: []
  # -- Affinity, in place of none.
  # @type object
  affinity: {}
  # -- Spread over zones and hosts. Replaces the chart's own when it is not empty.
  # @type list of object
  topologySpreadConstraints: []
  # -- Priority class.
  priorityClassName: ""
  # -- Runtime class.
  runtimeClassName: ""
  # -- Merged over the pod's spec, for whatever has no value of its own. Lists are replaced.
  # @type object
  podPatch: {}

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
  # to the previous version no longer works. `null`: the level stays. A new cluster starts at the newest level.
  # @type integer or null
  finalizeFeatureLevel: null

  # The cluster that all regions form together. One region needs none of it.
  cluster:
    # -- Name of the cluster. Never to be used for another one.
    id: tidegate
    # -- Region whose first control node founds the cluster, and whose release has `mesh` and `keys`. Empty: this one.
    founder: ""
    # -- Found no cluster: control nodes wait until `tidegate control restore` has filled the first one from a backup.
    fromBackup: false
    # -- Voters of each region, the same in every release: `{eu: 2, us: 2, ap: 1}`. Empty: this region's `control.replicas` vote.
    # @type map of integer
    voters: {}
    # -- Host name under which other regions reach a pod, such as `$(POD_NAME).$(REGION).mesh.example.org`. Empty: its name within Kubernetes.
    advertise: ""
    # -- Control nodes of other regions, where `$(REGION)` in `advertise` does not tell them: `raft` addresses to ask for a place in the cluster,
    # and `sync` addresses for edges that find no control node of their own.
    # Example: `{us: {raft: ["control-0.us.example.org:7201"], sync: ["https://control.us.example.org:7202"]}}`
    # @type map of object
    peers: {}
    # -- Round trips between voters: `local` in one region, `continental`, `global`. Empty: `local` for one region, else `continental`.
    # @enum "", local, continental, global
    timing: ""

  # -- Size of each node's volume.
  # @type string
  storageSize: 10Gi
  # -- Storage class. Empty: the default one.
  storageClassName: ""
  # -- Keep nothing over a restart. Only for one control node, to try things out. After a restart, edges follow it only once they are replaced.
  ephemeral: false
  # -- How pods are replaced: `OnDelete` waits until you delete them.
  # @enum RollingUpdate, OnDelete
  updateStrategy: RollingUpdate
  # -- Only pods with this number or a higher one are replaced, to try a new version on the last ones first.
  # @type integer
  partition: 0
  # -- Let a pod that is scaled away leave the cluster before it stops, for which it may read its StatefulSet and that set's pods. Without it,
  # others take it out after five minutes, going from three to one at once would leave no majority, and a replaced pod is unreachable for as long as
  # DNS caches its old address.
  leavesWhenScaledDown: true
  # -- Time that a terminating pod keeps serving, in seconds: what Kubernetes needs to take the pod out of its Services.
  # @type integer
  unreadySeconds: 5
  # -- Two control nodes on one host: `soft` avoids it, `hard` never allows it. `hard` needs as many hosts as control nodes.
  # @enum soft, hard
  podAntiAffinity: soft
  # -- Requests and limits. The demo lowers the default CPU request to 100m.
  # @type object
  resources:
    requests: { cpu: 200m, memory: 512Mi }
    limits: { memory: 512Mi }

  # A Service for every pod, for control nodes that other regions reach.
  podServices:
    # -- Make them.
    enabled: false
    # -- Their type.
    # @enum ClusterIP, LoadBalancer, NodePort
    type: LoadBalancer
    # -- Their annotations; `$(POD_NAME)` and `$(REGION)` stand for the pod's name and the region.
    # @type map of string
    annotations: {}

  # Copies of the agreed state. Secrets in them stay sealed.
  backup:
    # -- Make them.
    enabled: false
    # -- When, as in cron.
    schedule: "17 3 * * *"
    # -- PersistentVolumeClaim that holds them; a CSI driver can make one of a bucket.
    claimName: ""
    # -- How many are kept.
    # @type positive integer
    keep: 14

  # -- Environment, as in a container.
  # @type list of object
  extraEnv: []
  # -- Secrets and ConfigMaps that become environment.
  # @type list of object
  extraEnvFrom: []
  # -- Volumes of the pod.
  # @type list of object
  extraVolumes: []
  # -- Mounts of the container.
  # @type list of object
  extraVolumeMounts: []
  # -- Containers beside the control node.
  # @type list of object
  extraContainers: []
  # -- Containers before the control node.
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
  # -- Where pods may run.
  # @type map of string
  nodeSelector: {}
  # -- Taints that pods accept.
  # @type list of object
  tolerations: []
  # -- Affinity, in place of `control.podAntiAffinity`.
  # @type object
  affinity: {}
  # -- Spread over zones. Replaces the chart's own when it is not empty.
  # @type list of object
  topologySpreadConstraints: []
  # -- Priority class.
  priorityClassName: ""
  # -- Runtime class.
  runtimeClassName: ""
  # -- Merged over the pod's spec, for whatever has no value of its own. Lists are replaced.
  # @type object
  podPatch: {}

# == Console ==
# The web console, served by control nodes: docs/console.md.
console:
  # -- Serve the console. The demo does, too.
  enabled: false
  # -- The address that browsers open, with a path prefix if you want one. The Ingress or HTTPRoute gets its host and path from it. The default
  # works with `kubectl port-forward`; any other host needs `https`.
  url: http://localhost:7204
  # -- The address at which clients reach your edges, for code snippets and the playground. The demo uses `http://127.0.0.1:8080`.
  edgeUrl: ""
  # -- More settings, merged over what the chart writes: `oidc`, `bindings`, `status_page`, `clickhouse`. Give control nodes the secrets that they
  # refer to with `control.extraEnv`.
  # @type settings of the console
  config: {}
  # -- Secret with at least 32 random characters under `session-key`. Empty: `<fullname>-console`, which only `identity.source: generated` makes.
  sessionSecretName: ""
  ingress:
    # -- Make an Ingress.
    enabled: false
    # -- Class of the controller.
    className: ""
    # -- Annotations of the Ingress.
    # @type map of string
    annotations: {}
    # -- Secret with the certificate of the Ingress.
    tlsSecretName: ""
  httpRoute:
    # -- Make an HTTPRoute of the Gateway API.
    enabled: false
    # -- Gateways, such as `[{name: internal, namespace: gateways}]`.
    # @type list of object
    parentRefs: []

# == Identity ==
# Members of the mesh know each other by certificates, and providers' keys are sealed: only edges can open them.
identity:
  # -- Where certificates come from: `generated` has a Job make them once and a CronJob renew them, `cert-manager` asks an issuer, `secrets` uses
  # yours, named `<fullname>-control-identity`, `-edge-identity` and `-admin-identity`, with `tls.crt`, `tls.key` and `ca.crt`.
  # @enum generated, cert-manager, secrets
  source: generated
  # -- Trust domain: the name of the mesh, the same in every region.
  trustDomain: tidegate.local
  # -- Issuer for `cert-manager`, such as `{kind: ClusterIssuer, name: mesh}`. All regions need the same authority.
  # @type object
  issuerRef: {}
  # -- Secret with the sealing key: `kek` for edges, `kek.pub` for control nodes. Empty: `<fullname>-sealing`, which only `generated` makes.
  sealingSecretName: ""

# == What the mesh is ==
# -- Providers, models, endpoints, organisations, workspaces and presets, as `tidegate apply` takes them. In exactly one release of a mesh:
# the one of `control.cluster.founder`. Secrets are references: `env:NAME` with `declare.extraEnvFrom`, never values.
# @type declaration
mesh: {}
# How `mesh` is applied: by the Deployment `<fullname>-declare`, which is ready only while the current values and Secrets are applied.
declare:
  # -- Also remove what `mesh` does not name any more.
  prune: false
  # -- Secrets with the keys of providers, as `envFrom` of a container. A change of such a Secret is applied within seconds.
  # @type list of object
  extraEnvFrom: []
  # -- Single variables, as `env` of a container. Those with a `secretKeyRef` follow their Secret too.
  # @type list of object
  extraEnv: []
# -- Callers' keys to make, by name. Each is kept in the Secret `<fullname>-key-<name>`. Example: `{search: {workspace: search}}`
# @type keys
keys: {}

# == Jobs ==
# Pods beside edges and control nodes: they make certificates and keys, apply `mesh`, back up, and test.
jobs:
  # -- Labels of the pods, such as one that keeps a service mesh from adding a container that never ends.
  # @type map of string
  podLabels: {}
  # -- Annotations of the pods.
  # @type map of string
  podAnnotations: {}
  # -- Where pods may run.
  # @type map of string
  nodeSelector: {}
  # -- Taints that pods accept.
  # @type list of object
  tolerations: []

# == Redis ==
redis:
  # -- Run a small Redis beside the edges, to try things out. It keeps nothing.
  trial: true
  # -- Image of it.
  image: docker.io/valkey/valkey:8.1-alpine
  # -- Your Redis or Valkey, as `quota.redis` of the configuration: `{address: "redis:6379"}`, `{sentinels: [...], primary: mymaster}` or
  # `{cluster: [...]}`, with `tls: {}` where it is encrypted. Switches `trial` off.
  # @type redis
  external: {}
  # -- Secret with its `password`, and its ACL user under `username` where it has one.
  secretName: ""
  # -- Secret with the authority of its certificate under `ca.crt`. Its other files lie beside it, for `tls: {cert: /etc/tidegate/redis/tls.crt,
  # key: /etc/tidegate/redis/tls.key}`.
  tlsSecretName: ""

# == Demo ==
demo:
  # -- Simulated providers, a model `tidal/harbor`, a key and the console: the first answer without any account.
  enabled: false

# == Monitoring ==
monitoring:
  # -- Make a PodMonitor (Prometheus Operator).
  podMonitor: false
  # -- Annotations for a Prometheus that finds pods by `prometheus.io/scrape`.
  annotations: false
  # -- How often metrics are read.
  interval: 15s
  # -- Labels that the operator looks for, such as `{release: prometheus}`.
  # @type map of string
  labels: {}
  # Alerts, and what they are computed from. docs/alerts.md says what to do about each.
  rules:
    # -- Make a PrometheusRule (Prometheus Operator). In one release for each Prometheus, or everybody hears of everything twice.
    enabled: false
    # -- One request in so many may fail: 1000 stands for an availability of 99.9 %.
    # @type integer
    oneFailureIn: 1000
    # -- Address of your copy of docs/alerts.md, for the links in alerts.
    runbooks: ""
  dashboards:
    # -- Make a ConfigMap for each dashboard of Grafana.
    enabled: false
    # -- Labels that Grafana's sidecar looks for.
    # @type map of string
    labels: { grafana_dashboard: "1" }
    # -- Annotations, such as `{grafana_folder: Tidegate}`.
    # @type map of string
    annotations: {}

# == Network ==
networkPolicy:
  # -- Let pods be reached, and reach, only what they need.
  enabled: false
  # -- Labels of the namespace that metrics are read from.
  # @type map of string
  monitoringNamespace: { kubernetes.io/metadata.name: monitoring }
  # -- Further destinations of edges, as rules of `egress`, such as providers at other ports than 443. Redis and the collector of traces are known.
  # @type list of object
  edgeEgress: []

# == Anything else ==
# -- Objects of your own; strings in them are templates.
# @type list of object
extraObjects: []
