{{/* What the release declares: `mesh`, with the simulated providers of the demo. */}}
{{- define "tidegate.mesh" -}}
{{- $mesh := deepCopy .Values.mesh -}}
{{- if .Values.demo.enabled -}}
{{- $host := (include "tidegate.host" (dict "root" . "name" (printf "%s-demo" (include "tidegate.fullname" .)))) -}}
{{- $mesh = mergeOverwrite (include "tidegate.demoMesh" (dict "host" $host) | fromYaml) $mesh -}}
{{- end -}}
{{- if $mesh -}}{{- toYaml $mesh -}}{{- end -}}
{{- end -}}

{{/* Callers' keys to make. */}}
{{- define "tidegate.keys" -}}
{{- $keys := deepCopy .Values.keys -}}
{{- if .Values.demo.enabled -}}{{- $_ := set $keys "demo" (default dict $keys.demo) -}}{{- end -}}
{{- if $keys -}}{{- toYaml $keys -}}{{- end -}}
{{- end -}}

{{/* `mesh` and `keys` of the running release. Empty for a new one, and where Helm does not read the cluster. */}}
{{- define "tidegate.declaredBefore" -}}
{{- with lookup "v1" "ConfigMap" (include "tidegate.namespace" .) (printf "%s-declare" (include "tidegate.fullname" .)) -}}
{{- toYaml (set (get .data "mesh.yaml" | fromYaml) "keys" (get .data "keys.json" | fromJson)) -}}
{{- end -}}
{{- end -}}

{{/* The named entries that this upgrade takes out of them, joined by commas. */}}
{{- define "tidegate.undeclared" -}}
{{- $now := set (include "tidegate.mesh" . | fromYaml) "keys" (include "tidegate.keys" . | fromYaml) -}}
{{- $gone := list -}}
{{- range $section, $entries := omit (include "tidegate.declaredBefore" . | fromYaml) "catalog" "defaults" "routing" -}}
{{- range $name, $_ := ternary $entries dict (kindIs "map" $entries) -}}
{{- if not (hasKey (default dict (get $now $section)) $name) -}}{{- $gone = append $gone (printf "%s.%s" $section $name) -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- join ", " $gone -}}
{{- end -}}

{{/* Whether the release has anything to apply, or may have something to remove. */}}
{{- define "tidegate.declares" -}}
{{- $removes := and .Values.control.enabled (include "tidegate.isFounder" .) (or .Values.declare.prune (include "tidegate.declaredBefore" .)) -}}
{{- if or .Values.mesh .Values.keys .Values.demo.enabled $removes -}}true{{- end -}}
{{- end -}}
