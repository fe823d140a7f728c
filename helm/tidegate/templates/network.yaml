{{- if .Values.networkPolicy.enabled }}
{{- $fullname := include "tidegate.fullname" . }}
{{- $peers := include "tidegate.control.peers" . | fromYaml }}
{{- $metrics := dict "from" (list (dict "namespaceSelector" (dict "matchLabels" .Values.networkPolicy.monitoringNamespace))) "ports" (list (dict "port" "operations")) }}
{{- $dns := dict "ports" (list (dict "port" 53 "protocol" "UDP") (dict "port" 53 "protocol" "TCP")) }}
{{- $spansRegions := or $peers (include "tidegate.control.isReachable" .) }}
{{- $peerPorts := dict "raft" (list "7201" "7202" "7203") "sync" (list "7202") }}
{{- range $others := $peers }}
{{- range $link, $ports := $peerPorts }}
{{- range get $others $link | default list }}
{{- $_ := set $peerPorts $link (regexFind ":[0-9]+/?$" . | trimAll ":/" | append (get $peerPorts $link) | compact | uniq) }}
{{- end }}
{{- end }}
{{- end }}
{{- if .Values.edge.enabled }}
# Callers from anywhere; to control nodes, Redis, the collector of traces and providers.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "edge" "name" (printf "%s-edge" $fullname)) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "tidegate.selector" (dict "root" . "component" "edge") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{ port: http }{{ if ne .Values.edge.tls.source "none" }}, { port: https }{{ end }}]
    - {{- toYaml $metrics | nindent 6 }}
    - from:
        {{- include "tidegate.pods" (dict "root" . "components" (list "test")) | nindent 8 }}
        {{- range .Values.networkPolicy.operationsFrom }}
        - ipBlock: { cidr: {{ quote . }} }
        {{- end }}
      ports: [{ port: operations }]
  egress:
    - {{- toYaml $dns | nindent 6 }}
    - ports: [{ port: 443 }]
    {{- if .Values.edge.identityFederation }}
    # The API server, which no selector names.
    - ports: [{ port: 6443 }]
    {{- end }}
    {{- if .Values.control.enabled }}
    - to:
        {{- include "tidegate.pods" (dict "root" . "components" (list "control")) | nindent 8 }}
      ports: [{ port: 7202 }]
    {{- end }}
    {{- if $spansRegions }}
    # Control nodes of other regions, whose addresses an edge learns from the cluster.
    - ports: [{{ range $peerPorts.sync }}{ port: {{ . }} }, {{ end }}]
    {{- end }}
    {{- range $redis := compact (list .Values.redis.external .Values.storage.external) }}
    {{- /* Sentinels and clusters name further servers, which have the usual port as a rule. */}}
    {{- $ports := ternary (list "6379") list (any $redis.sentinels $redis.cluster) }}
    {{- range concat (list (default "" $redis.address)) (default list $redis.sentinels) (default list $redis.cluster) }}
    {{- with regexFind "[0-9]+$" . }}{{- $ports = append $ports . }}{{- end }}
    {{- end }}
    - ports:
        {{- range uniq $ports }}
        - { port: {{ . }} }
        {{- end }}
        {{- if $redis.cluster }}
        {{- with $.Values.networkPolicy.redisShardPorts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- end }}
    {{- end }}
    {{- with include "tidegate.redis.bundled" . | fromYaml | keys | sortAlpha }}
    - to:
        {{- include "tidegate.pods" (dict "root" $ "components" .) | nindent 8 }}
      ports: [{ port: 6379 }]
    {{- end }}
    {{- with dig "telemetry" "otlp_endpoint" "" .Values.edge.config | regexFind ":[0-9]+(/|$)" | trimAll ":/" }}
    - ports: [{ port: {{ . }} }]
    {{- end }}
    {{- if .Values.demo.enabled }}
    - to:
        {{- include "tidegate.pods" (dict "root" . "components" (list "demo")) | nindent 8 }}
    {{- end }}
    {{- with .Values.networkPolicy.edgeEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- if .Values.control.enabled }}
---
# Control nodes among themselves, edges, and this release's own Jobs; other regions where there are some.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "control" "name" (printf "%s-control" $fullname)) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "tidegate.selector" (dict "root" . "component" "control") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    {{- if $spansRegions }}
    # Every connection shows a certificate of the mesh.
    - ports: [{ port: raft }, { port: sync }, { port: admin }]
    {{- else }}
    - from:
        {{- include "tidegate.pods" (dict "root" . "components" (list "control")) | nindent 8 }}
      ports: [{ port: raft }, { port: sync }, { port: admin }]
    - from:
        {{- include "tidegate.pods" (dict "root" . "components" (list "edge")) | nindent 8 }}
      ports: [{ port: sync }]
    - from:
        {{- include "tidegate.pods" (dict "root" . "components" (concat (list "declare" "backup" "test") (ternary list (list "team-keys") (empty (.Values.teamKeys).enabled)))) | nindent 8 }}
      ports: [{ port: admin }]
    {{- end }}
    - {{- toYaml $metrics | nindent 6 }}
    {{- if include "tidegate.console.enabled" . }}
    # From an ingress controller in any namespace. The console requires sign-in.
    - ports: [{ port: console }]
    {{- end }}
  egress:
    - {{- toYaml $dns | nindent 6 }}
    - ports: [{{ range $peerPorts.raft }}{ port: {{ . }} }, {{ end }}]
    {{- with and (include "tidegate.console.enabled" .) (include "tidegate.console.egressPorts" . | fromYamlArray) }}
    # The identity provider and ClickHouse.
    - ports: {{- toYaml (uniq .) | nindent 8 }}
    {{- end }}
    {{- with dig "telemetry" "otlp_endpoint" "" .Values.control.config }}
    - ports: [{ port: {{ regexFind ":[0-9]+(/|$)" . | trimAll ":/" | default (hasPrefix "https:" . | ternary 443 80) }} }]
    {{- end }}
    {{- if .Values.control.leavesWhenScaledDown }}
    # The API server, which no selector names.
    - ports: [{ port: 443 }, { port: 6443 }]
    {{- end }}
{{- end }}
{{- range $component, $_ := include "tidegate.redis.bundled" . | fromYaml }}
---
# Edges only.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "tidegate.metadata" (dict "root" $ "component" $component "name" (printf "%s-%s" $fullname $component)) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "tidegate.selector" (dict "root" $ "component" $component) | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        {{- include "tidegate.pods" (dict "root" $ "components" (list "edge")) | nindent 8 }}
      ports: [{ port: redis }]
{{- end }}
{{- end }}
