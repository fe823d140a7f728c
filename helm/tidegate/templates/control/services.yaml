{{- if .Values.control.enabled }}
{{- $control := .Values.control }}
{{- $name := printf "%s-control" (include "tidegate.fullname" .) }}
# Any node that is ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "control" "name" $name) | nindent 2 }}
spec:
  selector:
    {{- include "tidegate.selector" (dict "root" . "component" "control") | nindent 4 }}
  ports:
    - { name: sync, port: 7202, targetPort: sync }
    - { name: admin, port: 7203, targetPort: admin }
---
# For edges: also nodes that are not ready. A node that has lost its volume is not ready, and must hear from the edges that a cluster exists, or
# it would bootstrap an empty one.
apiVersion: v1
kind: Service
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "control" "name" (printf "%s-sync" $name)) | nindent 2 }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "tidegate.selector" (dict "root" . "component" "control") | nindent 4 }}
  ports:
    - { name: sync, port: 7202, targetPort: sync }
---
# For control nodes: each by its name, also before it is ready, as they find each other this way.
apiVersion: v1
kind: Service
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "control" "name" (printf "%s-peers" $name)) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "tidegate.selector" (dict "root" . "component" "control") | nindent 4 }}
  ports:
    - { name: raft, port: 7201, targetPort: raft }
    - { name: sync, port: 7202, targetPort: sync }
    - { name: admin, port: 7203, targetPort: admin }
    - { name: operations, port: 9090, targetPort: operations }
{{- if $control.podServices.enabled }}
{{- /* A surplus node needs its address to leave the cluster. The next upgrade removes it. */}}
{{- $running := lookup "apps/v1" "StatefulSet" (include "tidegate.namespace" .) $name | dig "status" "replicas" 0 }}
{{- range $index := until (int (max $running (include "tidegate.control.replicas" .))) }}
{{- $pod := printf "%s-%d" $name $index }}
{{- $annotations := dict }}
{{- range $key, $value := $control.podServices.annotations }}
{{- $_ := set $annotations $key (include "tidegate.control.named" (dict "text" $value "region" $.Values.region "pod" $pod)) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "tidegate.metadata" (dict "root" $ "component" "control" "name" $pod "annotations" $annotations) | nindent 2 }}
spec:
  type: {{ $control.podServices.type }}
  publishNotReadyAddresses: true
  selector:
    {{- include "tidegate.selector" (dict "root" $ "component" "control") | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - { name: raft, port: 7201, targetPort: raft }
    - { name: sync, port: 7202, targetPort: sync }
    - { name: admin, port: 7203, targetPort: admin }
{{- end }}
{{- end }}
{{- end }}
