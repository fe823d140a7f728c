{{/* Whether this release makes backups. An ephemeral node is for clusters without volumes, so it gets no claim of the chart. */}}
{{- define "tidegate.backup.enabled" -}}
{{- $control := .Values.control -}}
{{- $hasPlace := or $control.backup.url $control.backup.claimName (not $control.ephemeral) -}}
{{- if and $control.enabled $control.backup.enabled $hasPlace -}}true{{- end -}}
{{- end -}}

{{/* The spec of the chart's own claim. With `--reuse-values` from 0.6.0, the values have no size. */}}
{{- define "tidegate.backup.claim" -}}
{{- $control := .Values.control -}}
accessModes: [ReadWriteOnce]
{{- with default $control.storageClassName $control.backup.storageClassName }}
storageClassName: {{ . }}
{{- end }}
resources: { requests: { storage: {{ default "10Gi" $control.backup.storageSize }} } }
{{- end -}}
