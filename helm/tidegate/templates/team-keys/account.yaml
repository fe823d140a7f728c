{{- if (.Values.teamKeys).enabled }}
{{- $name := printf "%s-team-keys" (include "tidegate.fullname" .) }}
{{- $metadata := include "tidegate.metadata" (dict "root" . "component" "team-keys" "name" $name) | fromYaml }}
{{- $subject := dict "kind" "ServiceAccount" "name" $name "namespace" (include "tidegate.namespace" .) }}
{{- /* Outside of the release's namespace, other releases may have the same name. */}}
{{- $unique := printf "%s-%s" $name $subject.namespace | trimSuffix "-" }}
{{- $outside := set (omit $metadata "namespace") "name" $unique }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- toYaml $metadata | nindent 2 }}
automountServiceAccountToken: false
---
# In all namespaces, so that a resource in an unbound one says why it gets no key.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{- toYaml $outside | nindent 2 }}
rules:
  - { apiGroups: [tidegate.dev], resources: [apikeys], verbs: [list] }
  - { apiGroups: [tidegate.dev], resources: [apikeys/status], verbs: [update] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{- toYaml $outside | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $unique }} }
subjects: [{{ toJson $subject }}]
{{- range $role, $verbs := dict "edit" (list "create" "update" "patch" "delete" "deletecollection") "view" (list "get" "list" "watch") }}
---
# Adds the resources, but not their status, to the built-in role of that name and to those above it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  {{- $label := dict (printf "rbac.authorization.k8s.io/aggregate-to-%s" $role) "true" }}
  {{- merge (dict "name" (printf "%s-%s" $unique $role) "labels" $label) $outside | toYaml | nindent 2 }}
rules:
  - { apiGroups: [tidegate.dev], resources: [apikeys], verbs: {{ toJson $verbs }} }
{{- end }}
{{- range $namespace, $_ := .Values.teamKeys.namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- merge (dict "namespace" $namespace) $outside | toYaml | nindent 2 }}
rules:
  - { apiGroups: [""], resources: [secrets], verbs: [get, create, update] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- merge (dict "namespace" $namespace) $outside | toYaml | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $unique }} }
subjects: [{{ toJson $subject }}]
{{- end }}
{{- end }}
