{{- if (.Values.teamKeys).enabled }}
{{- $context := dict "root" . "component" "team-keys" "name" (printf "%s-team-keys" (include "tidegate.fullname" .)) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
spec:
  replicas: 1
  revisionHistoryLimit: 2
  # Never two pods with different bindings.
  strategy: { type: Recreate }
  selector:
    matchLabels:
      {{- include "tidegate.selector" $context | nindent 6 }}
  template:
    {{- $spec := include "tidegate.teamKeys.pod" $context }}
    {{- include "tidegate.pod" (dict "root" . "component" "team-keys" "spec" $spec "own" (list .Values.jobs .Values.teamKeys.pod)) | nindent 4 }}
{{- end }}
