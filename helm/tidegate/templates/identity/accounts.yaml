{{- range $component := list "edge" "control" }}
{{- $role := get $.Values $component }}
{{- if $role.enabled }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "tidegate.metadata" (dict "root" $ "component" $component "name" (printf "%s-%s" (include "tidegate.fullname" $) $component) "annotations" $role.serviceAccountAnnotations) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
{{- end }}
{{- if and .Values.edge.enabled .Values.edge.identityFederation }}
{{- $name := printf "%s-edge" (include "tidegate.fullname" .) }}
{{- $context := dict "root" . "component" "edge" "name" $name }}
---
# Anthropic accepts each token once, so an edge requests a new one for each exchange.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
rules:
  - { apiGroups: [""], resources: [serviceaccounts/token], verbs: [create], resourceNames: [{{ $name }}] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}, namespace: {{ include "tidegate.namespace" . }} }]
{{- end }}
{{- if and .Values.control.enabled .Values.control.leavesWhenScaledDown }}
{{- $name := printf "%s-control" (include "tidegate.fullname" .) }}
{{- $context := dict "root" . "component" "control" "name" $name }}
---
# A pod that is told to stop looks whether it comes back. And it looks up the address of a replaced pod, for which DNS has the old one for a while.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ $name }}] }
  - apiGroups: [""]
    resources: [pods]
    verbs: [get]
    resourceNames:
      {{- range until (int (include "tidegate.control.replicas" .)) }}
      - {{ $name }}-{{ . }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}, namespace: {{ include "tidegate.namespace" . }} }]
{{- end }}
