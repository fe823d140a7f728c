{{- if .Values.control.enabled }}
{{- $name := include "tidegate.fullname" . }}
{{- $args := list "edges" "--timeout=240" "--wait=240" }}
{{- $env := list
  (dict "name" "TIDEGATE_CONTROL" "value" (printf "https://%s:7203" (include "tidegate.host" (dict "root" . "name" (printf "%s-control" $name)))))
  (dict "name" "TIDEGATE_IDENTITY" "value" "/etc/tidegate/identity") }}
{{- if include "tidegate.mesh" . }}
{{- /* The test `mesh` has passed, so this Secret has the revision of the current values. */}}
{{- $args = append $args "--revision=$(REVISION)" }}
{{- $env = append $env (dict "name" "REVISION" "valueFrom" (dict "secretKeyRef" (dict "name" (printf "%s-applied" $name) "key" "revision"))) }}
{{- end }}
# `helm test`: the cluster has a leader, the rollout has succeeded, and every connected edge uses the configuration.
apiVersion: v1
kind: Pod
metadata:
  {{- include "tidegate.testMetadata" (dict "root" . "name" "cluster") | nindent 2 }}
spec:
  {{- include "tidegate.taskPod" (dict
    "root" . "component" "cluster" "restart" "Never"
    "args" $args "env" $env
    "mounts" (list (dict "name" "identity" "mountPath" "/etc/tidegate/identity" "readOnly" true))
    "volumes" (list (dict "name" "identity" "secret" (dict "secretName" (printf "%s-admin-identity" $name) "defaultMode" 288)))
  ) | nindent 2 }}
{{- end }}
