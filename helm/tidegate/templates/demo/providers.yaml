{{- if .Values.demo.enabled }}
{{- $name := printf "%s-demo" (include "tidegate.fullname" .) }}
{{- $context := dict "root" . "component" "demo" "name" $name }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
spec:
  replicas: 1
  selector:
    matchLabels:
      {{- include "tidegate.selector" $context | nindent 6 }}
  template:
    {{- /* Beside the edges, on the same hosts. */}}
    {{- $own := list (pick .Values.edge "nodeSelector" "tolerations") }}
    {{- include "tidegate.pod" (dict "root" . "component" "demo" "spec" (include "tidegate.demo.pod" .) "own" $own) | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
spec:
  selector:
    {{- include "tidegate.selector" $context | nindent 4 }}
  ports:
    - { name: control, port: 7400, targetPort: control }
    - { name: brightwater, port: 7410, targetPort: brightwater }
    - { name: kelpforge, port: 7411, targetPort: kelpforge }
    - { name: saltmarsh, port: 7412, targetPort: saltmarsh }
{{- end }}
