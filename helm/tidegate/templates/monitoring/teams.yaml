{{- with .Values.monitoring.teamsTokenSecretName }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "tidegate.metadata" (dict "root" $ "component" "monitoring" "name" (printf "%s-teams" (include "tidegate.fullname" $)) "labels" $.Values.monitoring.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "tidegate.selector" (dict "root" $ "component" (ternary "control" "edge" $.Values.control.enabled)) | nindent 6 }}
  podMetricsEndpoints:
    - port: operations
      path: /metrics/teams
      # Each scrape reads every team's counters from Redis.
      interval: 60s
      authorization: { credentials: { name: {{ quote . }}, key: token } }
{{- end }}
