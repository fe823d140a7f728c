{{/* The Redis servers that this release runs, by component: what each does when it is full, and its memory limit. */}}
{{- define "tidegate.redis.bundled" -}}
{{- if .Values.edge.enabled }}
{{- if and .Values.redis.trial (not .Values.redis.external) }}
{{- /* Counters only: edges raise them again to what the ledger knows. */}}
redis: { policy: noeviction, limit: 256 }
{{- end }}
{{- if and .Values.storage.bundled (not .Values.storage.external) }}
storage: { policy: allkeys-lru, entries: {{ int .Values.storage.memoryMiB }}, limit: {{ div (mul (int .Values.storage.memoryMiB) 3) 2 | add 32 }} }
{{- end }}
{{- end }}
{{- end -}}

{{/* {root, component} */}}
{{- define "tidegate.redis.address" -}}
{{- printf "%s:6379" (include "tidegate.host" (dict "root" .root "name" (printf "%s-%s" (include "tidegate.fullname" .root) .component))) -}}
{{- end -}}
