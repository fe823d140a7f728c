{{- if include "tidegate.declares" . }}
{{- $mesh := include "tidegate.mesh" . }}
{{- $keys := include "tidegate.keys" . }}
{{- $name := printf "%s-declare" (include "tidegate.fullname" .) }}
{{- $context := dict "root" . "component" "declare" "name" $name }}
{{- /* Literal values stay in the pod's spec. */}}
{{- $env := list }}
{{- range .Values.declare.extraEnv }}{{- $env = append $env (omit . "value") }}{{- end }}
{{- /* A change replaces the pod, so that its readiness is about the new values. A restored cluster has a new id. */}}
{{- $checksum := list $mesh $keys (omit .Values.declare "reason") .Values.control.cluster.id | toJson | sha256sum | trunc 16 }}
{{- $revision := dict "checksum/declared" $checksum }}
{{- /* Argo CD and `helm template` always render revision 1. */}}
{{- $release := ternary (printf "%s, revision %d" .Release.Name (int .Release.Revision)) .Release.Name (gt (int .Release.Revision) 1) }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
data:
  mesh.yaml: |
    {{- default "{}" $mesh | nindent 4 }}
  keys.json: {{ default dict (fromYaml $keys) | toJson | quote }}
  reason: {{ default (printf "release %s, values %s" $release $checksum) .Values.declare.reason | quote }}
  env.json: {{ dict "env" $env "envFrom" (default list .Values.declare.extraEnvFrom) | toJson | quote }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
spec:
  replicas: 1
  revisionHistoryLimit: 2
  # Never two pods with different values.
  strategy: { type: Recreate }
  selector:
    matchLabels:
      {{- include "tidegate.selector" $context | nindent 6 }}
  template:
    {{- $spec := include "tidegate.declare.pod" $context }}
    {{- include "tidegate.pod" (dict "root" . "component" "declare" "spec" $spec "own" (list .Values.jobs .Values.declare.pod) "labels" $revision) | nindent 4 }}
---
# For `helm test`: the pod of the current values, which says why it is not ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "tidegate.selector" $context | nindent 4 }}
    {{- toYaml $revision | nindent 4 }}
  ports:
    - { name: operations, port: 9090, targetPort: operations, appProtocol: http }
{{- end }}
