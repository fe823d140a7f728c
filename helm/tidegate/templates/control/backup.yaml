{{- if and .Values.control.enabled .Values.control.backup.enabled }}
{{- $backup := .Values.control.backup }}
{{- $name := printf "%s-backup" (include "tidegate.fullname" .) }}
{{- $place := default "/backup" $backup.url | trimSuffix "/" }}
{{- $task := dict "root" . "component" "backup" "own" $backup.pod "serviceAccount" $name }}
{{- with $backup.claimName }}
{{- $_ := set $task "mounts" (list (dict "name" "backup" "mountPath" "/backup")) }}
{{- $_ := set $task "volumes" (list (dict "name" "backup" "persistentVolumeClaim" (dict "claimName" .))) }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "backup" "name" $name "annotations" $backup.serviceAccountAnnotations) | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "backup" "name" $name) | nindent 2 }}
spec:
  schedule: {{ $backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        {{- $args := list "control" "backup" "--output" (printf "%s/$(POD_NAME).backup" $place) "--keep" (int $backup.keep | toString) }}
        {{- $env := list (dict "name" "POD_NAME" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name"))) }}
        {{- include "tidegate.taskPod" (merge (dict "admin" true "args" $args "env" $env) $task) | nindent 8 }}
---
# Scale it up to run `tidegate control fetch-backup` with the CronJob's volume or credentials.
{{- $reader := dict "root" . "component" "backup-reader" "name" (printf "%s-reader" $name) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "tidegate.metadata" $reader | nindent 2 }}
spec:
  replicas: 0
  selector:
    matchLabels:
      {{- include "tidegate.selector" $reader | nindent 6 }}
  template:
    {{- $idle := dict "component" "backup-reader" "restart" "Always" "args" (list "kubernetes" "idle") "env" (list (dict "name" "TIDEGATE_BACKUPS" "value" $place)) }}
    {{- include "tidegate.taskPod" (merge $idle $task) | nindent 4 }}
{{- end }}
