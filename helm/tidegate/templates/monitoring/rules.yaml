{{- with .Values.monitoring.rules }}
{{- if .enabled }}
{{- if lt (int .oneFailureIn) 2 }}
{{- fail (printf "monitoring.rules.oneFailureIn is %v: say in how many requests one may fail, such as 1000 for 99.9 %%" .oneFailureIn) }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "tidegate.metadata" (dict "root" $ "component" "monitoring" "name" (include "tidegate.fullname" $) "labels" $.Values.monitoring.labels) | nindent 2 }}
spec:
  {{- $rules := $.Files.Get "monitoring/rules.yaml" | replace "vector(1 - 1 / 1000)" (printf "vector(1 - 1 / %d)" (int .oneFailureIn)) }}
  {{- with .runbooks }}
  {{- $rules = replace "runbook: docs/operate/alerts.md" (printf "runbook_url: %s" .) $rules }}
  {{- end }}
  {{- $rules | nindent 2 }}
{{- end }}
{{- end }}
