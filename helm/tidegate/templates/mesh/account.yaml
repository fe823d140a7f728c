{{- if include "tidegate.declares" . }}
{{- $fullname := include "tidegate.fullname" . }}
{{- $name := printf "%s-declare" $fullname }}
{{- $context := dict "root" . "component" "declare" "name" $name }}
{{- $readable := list }}
{{- $own := list (printf "%s-applied" $fullname) (printf "%s-applied-keys" $fullname) }}
{{- range $key, $_ := include "tidegate.keys" . | fromYaml }}{{- $own = append $own (printf "%s-key-%s" $fullname $key) }}{{- end }}
{{- range .Values.declare.extraEnvFrom }}{{- $readable = append $readable (dig "secretRef" "name" "" .) }}{{- end }}
{{- range .Values.declare.extraEnv }}{{- $readable = append $readable (dig "valueFrom" "secretKeyRef" "name" "" .) }}{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
automountServiceAccountToken: false
---
# Stores API keys and a record of what it has applied, and follows the Secrets of its environment.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
rules:
  - { apiGroups: [""], resources: [secrets], verbs: [create] }
  - { apiGroups: [""], resources: [secrets], verbs: [get, update], resourceNames: {{ toJson $own }} }
  {{- with compact $readable | uniq }}
  - { apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: {{ toJson . }} }
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}, namespace: {{ include "tidegate.namespace" . }} }]
{{- end }}
