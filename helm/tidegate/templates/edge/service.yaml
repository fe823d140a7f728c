{{- if .Values.edge.enabled }}
{{- $service := .Values.edge.service }}
{{- $balanced := eq $service.type "LoadBalancer" }}
apiVersion: v1
kind: Service
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "edge" "name" (printf "%s-edge" (include "tidegate.fullname" .)) "annotations" $service.annotations) | nindent 2 }}
spec:
  type: {{ $service.type }}
  {{- if and $balanced $service.loadBalancerClass }}
  loadBalancerClass: {{ $service.loadBalancerClass }}
  {{- end }}
  {{- if and $balanced $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml $service.loadBalancerSourceRanges | nindent 4 }}
  {{- end }}
  {{- if and $service.externalTrafficPolicy (ne $service.type "ClusterIP") }}
  externalTrafficPolicy: {{ $service.externalTrafficPolicy }}
  {{- end }}
  {{- with $service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector:
    {{- include "tidegate.selector" (dict "root" . "component" "edge") | nindent 4 }}
  ports:
    {{- if ne .Values.edge.tls.source "none" }}
    - { name: https, port: {{ int $service.httpsPort }}, targetPort: https, appProtocol: https }
    {{- end }}
    {{- with int (include "tidegate.edge.httpPort" .) }}
    - { name: http, port: {{ . }}, targetPort: http, appProtocol: http }
    {{- end }}
---
# For metrics and `tidegate status`, within the cluster.
apiVersion: v1
kind: Service
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "edge" "name" (printf "%s-edge-operations" (include "tidegate.fullname" .))) | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- include "tidegate.selector" (dict "root" . "component" "edge") | nindent 4 }}
  ports:
    - { name: operations, port: 9090, targetPort: operations, appProtocol: http }
{{- end }}
