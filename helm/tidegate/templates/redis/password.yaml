{{- if include "tidegate.redis.bundled" . | fromYaml }}
{{- $fullname := include "tidegate.fullname" . }}
{{- $name := printf "%s-password" $fullname }}
{{- $context := dict "root" . "component" "secrets" "name" $name }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
rules:
  - { apiGroups: [""], resources: [secrets], verbs: [create] }
  - { apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [{{ include "tidegate.redis.passwordSecret" . }}] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}, namespace: {{ include "tidegate.namespace" . }} }]
{{- $args := list "kubernetes" "redis-password" (printf "--namespace=%s" (include "tidegate.namespace" .)) (printf "--name=%s" $fullname) }}
{{- $template := include "tidegate.taskPod" (dict "root" . "component" "secrets" "serviceAccount" $name "args" $args) }}
---
# Creates the password unless it exists. A template's random text would change with every `helm template`.
# The Job of the other Secrets cannot do it, because it runs only with `identity.source: generated`.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "tidegate.metadata" (merge (dict "name" (include "tidegate.jobName" (dict "name" $name "template" $template))) $context) | nindent 2 }}
spec:
  backoffLimit: 10
  template:
    {{- $template | nindent 4 }}
{{- end }}
