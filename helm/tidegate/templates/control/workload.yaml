{{- if .Values.control.enabled }}
{{- $control := .Values.control }}
{{- $name := printf "%s-control" (include "tidegate.fullname" .) }}
{{- /* A node reloads its peers, which depend on the number of replicas. A restart while others leave could cost the quorum. */}}
{{- $fixed := include "tidegate.control.config" . | fromYaml }}
{{- $_ := unset $fixed.raft "peers" }}
{{- $checksum := dict "checksum/config" (toJson $fixed | sha256sum) }}
{{- with lookup "apps/v1" "StatefulSet" (include "tidegate.namespace" .) $name }}
{{- if and (gt (int .spec.replicas) (int (include "tidegate.control.replicas" $))) (ne (dig "annotations" "checksum/config" "" .spec.template.metadata) (get $checksum "checksum/config")) }}
{{- fail (printf "this upgrade removes control nodes and restarts the others with new settings, which can cost the quorum: upgrade with %d nodes first, and lower their number afterwards" (int .spec.replicas)) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "control" "name" $name) | nindent 2 }}
spec:
  replicas: {{ include "tidegate.control.replicas" . }}
  serviceName: {{ $name }}-peers
  # All at once: a cluster is founded when every voter answers.
  podManagementPolicy: Parallel
  revisionHistoryLimit: 5
  updateStrategy:
    type: {{ $control.updateStrategy }}
    {{- if and $control.partition (eq $control.updateStrategy "RollingUpdate") }}
    rollingUpdate: { partition: {{ int $control.partition }} }
    {{- end }}
  selector:
    matchLabels:
      {{- include "tidegate.selector" (dict "root" . "component" "control") | nindent 6 }}
  {{- if not $control.ephemeral }}
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $control.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ $control.storageSize }} } }
  {{- end }}
  template:
    {{- $spec := include "tidegate.control.pod" (dict "root" . "name" $name) }}
    {{- $annotations := merge (include "tidegate.migration.annotations" . | fromYaml) $checksum }}
    {{- $demo := include "tidegate.demoResources" (dict "root" . "role" $control "defaultCpu" "200m") | fromYaml }}
    {{- include "tidegate.pod" (dict "root" . "component" "control" "spec" $spec "own" (list $control $demo) "annotations" $annotations) | nindent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "control" "name" $name) | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels:
      {{- include "tidegate.selector" (dict "root" . "component" "control") | nindent 6 }}
{{- end }}
