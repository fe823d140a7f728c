{{- range $component, $server := include "tidegate.redis.bundled" . | fromYaml }}
{{- with $ }}
{{- $context := dict "root" . "component" $component "name" (printf "%s-%s" (include "tidegate.fullname" .) $component) }}
{{- $kept := and (eq $component "redis") (include "tidegate.redis.kept" .) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- $annotations := ternary dict (dict "tidegate/kept" "may have the only copy of some usage") (empty $kept) }}
  {{- include "tidegate.metadata" (merge (dict "annotations" $annotations) $context) | nindent 2 }}
spec:
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels:
      {{- include "tidegate.selector" $context | nindent 6 }}
  template:
    {{- $kept | default (include "tidegate.redis.pod" $context) | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
spec:
  selector:
    {{- include "tidegate.selector" $context | nindent 4 }}
  ports: [{ name: redis, port: 6379, targetPort: redis }]
{{- end }}
{{- end }}
