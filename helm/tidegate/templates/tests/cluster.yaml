{{- if .Values.control.enabled }}
{{- $name := include "tidegate.fullname" . }}
{{- $args := list "edges" "--timeout=240" "--wait=240" }}
{{- $env := list }}
{{- if include "tidegate.mesh" . }}
{{- /* The test `mesh` has passed, so this Secret has the revision of the current values. */}}
{{- $args = append $args "--revision=$(REVISION)" }}
{{- $env = append $env (dict "name" "REVISION" "valueFrom" (dict "secretKeyRef" (dict "name" (printf "%s-applied" $name) "key" "revision"))) }}
{{- end }}
# `helm test`: the cluster has a leader, the rollout has succeeded, and every connected edge uses the configuration.
{{ include "tidegate.testPod" (dict "root" . "name" "cluster" "admin" true "args" $args "env" $env) }}
---
# `helm test`: the cluster has a quorum and is not split. Its log says how many nodes and regions may still fail.
{{ include "tidegate.testPod" (dict "root" . "name" "quorum" "weight" "1" "admin" true "args" (list "control" "status" "--timeout=60")) }}
{{- end }}
