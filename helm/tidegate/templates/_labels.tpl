{{/* Labels and annotations. Selectors have no version in them: they never change. */}}

{{/* {root, component} */}}
{{- define "tidegate.selector" -}}
app.kubernetes.io/name: {{ include "tidegate.name" .root }}
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- end -}}

{{/* {root, components}: pods of this release, as peers of a NetworkPolicy. */}}
{{- define "tidegate.pods" -}}
- podSelector:
    matchLabels:
      app.kubernetes.io/name: {{ include "tidegate.name" .root }}
      app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
    matchExpressions:
      - { key: app.kubernetes.io/component, operator: In, values: [{{ join ", " .components }}] }
{{- end -}}

{{/* Of pods. The chart's version is not among them: a new chart alone restarts nothing. */}}
{{- define "tidegate.podLabels" -}}
{{- $own := dict "app.kubernetes.io/version" .root.Chart.AppVersion "app.kubernetes.io/part-of" "tidegate" -}}
{{- toYaml (mergeOverwrite $own (default dict .root.Values.commonLabels) (include "tidegate.selector" . | fromYaml)) -}}
{{- end -}}

{{/* Of every other object. */}}
{{- define "tidegate.labels" -}}
{{- $helm := dict "app.kubernetes.io/managed-by" .root.Release.Service "helm.sh/chart" (printf "%s-%s" .root.Chart.Name .root.Chart.Version | replace "+" "_") -}}
{{- toYaml (mergeOverwrite (include "tidegate.podLabels" . | fromYaml) $helm (default dict .labels)) -}}
{{- end -}}

{{/* {root, component, name, labels?, annotations?}: what every object begins with. */}}
{{- define "tidegate.metadata" -}}
name: {{ .name }}
namespace: {{ include "tidegate.namespace" .root }}
labels:
  {{- include "tidegate.labels" . | nindent 2 }}
{{- with merge (dict) (default dict .annotations) .root.Values.commonAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}
