{{- with .Values.monitoring.dashboards }}
{{- if .enabled }}
{{- range $path, $_ := $.Files.Glob "dashboards/*.json" }}
{{- $file := base $path }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- $name := printf "%s-dashboard-%s" (include "tidegate.fullname" $) ($file | trimPrefix "tidegate-" | trimSuffix ".json") }}
  {{- $settings := $.Values.monitoring.dashboards }}
  {{- $context := dict "root" $ "component" "monitoring" "name" $name "labels" $settings.labels "annotations" $settings.annotations }}
  {{- include "tidegate.metadata" $context | nindent 2 }}
data:
  {{ $file }}: |-
    {{- $.Files.Get $path | trim | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
