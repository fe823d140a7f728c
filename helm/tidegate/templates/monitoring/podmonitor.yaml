{{- if .Values.monitoring.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "monitoring" "name" (include "tidegate.fullname" .) "labels" .Values.monitoring.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ include "tidegate.name" . }}
      app.kubernetes.io/instance: {{ .Release.Name | quote }}
    matchExpressions:
      - { key: app.kubernetes.io/component, operator: In, values: [edge, control] }
  podMetricsEndpoints:
    - port: operations
      interval: {{ .Values.monitoring.interval }}
      # The operator labels each target with its port's name as `endpoint`, which would displace Tidegate's own label.
      honorLabels: true
      relabelings:
        - { action: labeldrop, regex: endpoint }
{{- end }}
