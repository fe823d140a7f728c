{{- include "tidegate.checks" . -}}
{{- include "tidegate.migration.checks" . -}}
