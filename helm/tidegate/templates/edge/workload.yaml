{{- if .Values.edge.enabled }}
{{- $edge := .Values.edge }}
{{- $name := printf "%s-edge" (include "tidegate.fullname" .) }}
{{- $config := include "tidegate.edge.config" . | fromYaml }}
{{- $follows := hasKey $config "control" }}
{{- $identity := or $follows (eq $edge.tls.source "identity") }}
{{- $keepsVolume := eq $edge.storage.kind "volume" }}
{{- /* An edge takes these over while it serves; a change of anything else needs new pods. */}}
{{- $fixed := omit $config "catalog" "providers" "models" "names" "endpoints" "organisations" "organizations" "workspaces" "role_bindings" "exchange_rates" "keys" "keys_pepper" "presets" "guardrails" "classes" "experiments" "pools" "issuers" "defaults" "routing" }}
apiVersion: apps/v1
# A volume that outlives its pod needs the pod's name to stay.
kind: {{ ternary "StatefulSet" "Deployment" $keepsVolume }}
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "edge" "name" $name) | nindent 2 }}
spec:
  {{- if eq $edge.autoscaling.kind "none" }}
  replicas: {{ int $edge.replicas }}
  {{- end }}
  revisionHistoryLimit: 5
  minReadySeconds: {{ int $edge.minReadySeconds }}
  {{- if $keepsVolume }}
  serviceName: {{ $name }}
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $edge.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ $edge.storage.size }} } }
  {{- else }}
  progressDeadlineSeconds: {{ add (int $edge.minReadySeconds) 600 }}
  strategy:
    type: RollingUpdate
    rollingUpdate: { maxUnavailable: 0, maxSurge: 25% }
  {{- end }}
  selector:
    matchLabels:
      {{- include "tidegate.selector" (dict "root" . "component" "edge") | nindent 6 }}
  template:
    {{- $spec := include "tidegate.edge.pod" (dict "root" . "name" $name "follows" $follows "identity" $identity) }}
    {{- $demo := include "tidegate.demoResources" (dict "root" . "role" $edge "defaultCpu" "500m") | fromYaml }}
    {{- $checksum := dict "checksum/config" (toJson $fixed | sha256sum) }}
    {{- $annotations := merge (include "tidegate.migration.annotations" . | fromYaml) (include "tidegate.redis.edgeAnnotations" . | fromYaml) $checksum }}
    {{- $pod := include "tidegate.pod" (dict "root" . "component" "edge" "spec" $spec "own" (list $edge $demo) "annotations" $annotations) }}
    {{- if and .Values.control.migrate $follows (default dict $config.quota).redis }}
    {{- $pod = include "tidegate.migration.withImport" $pod }}
    {{- end }}
    {{- $pod | nindent 4 }}
{{- end }}
