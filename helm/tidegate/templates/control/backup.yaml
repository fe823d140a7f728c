{{- if include "tidegate.backup.enabled" . }}
{{- $backup := .Values.control.backup }}
{{- $name := printf "%s-backup" (include "tidegate.fullname" .) }}
{{- $place := default "/backup" $backup.url | trimSuffix "/" }}
{{- $task := dict "root" . "component" "backup" "own" $backup.pod "serviceAccount" $name }}
{{- if not $backup.url }}
{{- $_ := set $task "mounts" (list (dict "name" "backup" "mountPath" "/backup")) }}
{{- $_ := set $task "volumes" (list (dict "name" "backup" "persistentVolumeClaim" (dict "claimName" (default $name $backup.claimName)))) }}
{{- end }}
{{- if not (or $backup.url $backup.claimName) }}
{{- $claim := include "tidegate.backup.claim" . }}
{{- $keep := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Delete=false,Prune=false" }}
# It outlives the release. A new install under the same name adopts it.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "backup" "name" $name "annotations" $keep) | nindent 2 }}
spec:
  {{- $claim | nindent 2 }}
---
{{- $template := include "tidegate.taskPod" (merge (dict "args" (list "--version")) $task) }}
{{- $job := include "tidegate.jobName" (dict "name" (printf "%s-claim" $name) "template" (print $template $claim)) }}
# Most storage classes bind a claim only when a pod mounts it, and `helm install --wait` waits for that. This pod only mounts it.
# It makes no backup: after a loss of the control nodes, that of an empty cluster would become the newest one.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "tidegate.metadata" (dict "root" . "component" "backup" "name" $job) | nindent 2 }}
spec:
  template:
    {{- $template | nindent 4 }}
---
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
