{{- if include "tidegate.declares" . }}
{{- $host := include "tidegate.host" (dict "root" . "name" (printf "%s-declare" (include "tidegate.fullname" .))) }}
# `helm test`: `mesh` and `keys` are applied. It runs first, because the other tests would fail without the reason.
{{ include "tidegate.testPod" (dict
  "root" . "name" "mesh" "weight" "-1"
  "args" (list "kubernetes" "wait" "--url" (printf "http://%s:9090" $host))
) }}
{{- end }}
