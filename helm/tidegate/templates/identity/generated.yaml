{{- if eq .Values.identity.source "generated" }}
{{- $name := printf "%s-secrets" (include "tidegate.fullname" .) }}
{{- $context := dict "root" . "component" "secrets" "name" $name }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
automountServiceAccountToken: false
---
# Makes Secrets, and changes only those that it has made.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, update]
    resourceNames:
      {{- range list "authority" "control-identity" "edge-identity" "admin-identity" "sealing" }}
      - {{ include "tidegate.fullname" $ }}-{{ . }}
      {{- end }}
      {{- if include "tidegate.console.generatesKey" . }}
      - {{ include "tidegate.fullname" . }}-console
      {{- end }}
  {{- with .Values.identity.authoritySecretName }}
  - { apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [{{ . }}] }
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}, namespace: {{ include "tidegate.namespace" . }} }]
{{- $template := include "tidegate.secretsTemplate" . }}
---
# Once for each set of arguments: pods wait for the Secrets, so nothing depends on the order in which objects are made.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "tidegate.metadata" (merge (dict "name" (include "tidegate.jobName" (dict "name" $name "template" $template))) $context) | nindent 2 }}
spec:
  backoffLimit: 10
  template:
    {{- $template | nindent 4 }}
---
# Certificates last 90 days and are renewed when a third of that is left. Running pods take the new ones over.
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
spec:
  schedule: "41 4 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        {{- $template | nindent 8 }}
{{- end }}
