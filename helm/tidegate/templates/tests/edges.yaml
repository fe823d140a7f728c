{{- if .Values.edge.enabled }}
{{- $name := include "tidegate.fullname" . }}
{{- $replicas := ternary .Values.edge.replicas .Values.edge.autoscaling.min (eq .Values.edge.autoscaling.kind "none") }}
# `helm test`: all edges are ready, follow the control plane, accept its configuration, and reach what they depend on.
{{ include "tidegate.testPod" (dict
  "root" . "name" "edges"
  "args" (list "status" "--timeout=120" (printf "--replicas=%d" (int $replicas)) "--url" (printf "http://%s:9090" (include "tidegate.host" (dict "root" . "name" (printf "%s-edge-operations" $name)))))
) }}
{{- end }}
