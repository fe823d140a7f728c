{{- range $component, $server := include "tidegate.redis.bundled" . | fromYaml }}
{{- with $ }}
{{- $context := dict "root" . "component" $component "name" (printf "%s-%s" (include "tidegate.fullname" .) $component) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
spec:
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels:
      {{- include "tidegate.selector" $context | nindent 6 }}
  template:
    {{- $running := include "tidegate.redis.kept" $context | fromYaml }}
    {{- if $running }}
    {{- toYaml $running | nindent 4 }}
    {{- else }}
    {{- include "tidegate.redis.pod" $context | nindent 4 }}
    {{- end }}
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
