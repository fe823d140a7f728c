{{- $own := eq .Values.edge.tls.source "identity" }}
{{- $httpPort := int (include "tidegate.edge.httpPort" .) }}
{{- /* A certificate of yours is for names outside the cluster: then the way within it is plain. */}}
{{- if and .Values.edge.enabled .Values.demo.enabled (or $own $httpPort) }}
{{- $name := include "tidegate.fullname" . }}
{{- $host := include "tidegate.host" (dict "root" . "name" (printf "%s-edge" $name)) }}
{{- $url := ternary (printf "https://%s:%d/v1" $host (int .Values.edge.service.httpsPort)) (printf "http://%s:%d/v1" $host $httpPort) $own }}
# `helm test`: a request, through TLS where the edges' certificate is that of the mesh, and its answer.
{{ include "tidegate.testPod" (dict
  "root" . "name" "answer"
  "args" (concat (list "ask" "--model" "tidal/harbor" "--url" $url "--timeout" "120") (ternary (list "--ca" "/etc/tidegate/identity/ca.crt") list $own) (list "Hello"))
  "env" (list (dict "name" "TIDEGATE_KEY" "valueFrom" (dict "secretKeyRef" (dict "name" (printf "%s-key-demo" $name) "key" "key"))))
  "mounts" (ternary (list (dict "name" "identity" "mountPath" "/etc/tidegate/identity" "readOnly" true)) list $own)
  "volumes" (ternary (list (dict "name" "identity" "secret" (dict "secretName" (printf "%s-edge-identity" $name) "defaultMode" 288 "items" (list (dict "key" "ca.crt" "path" "ca.crt"))))) list $own)
) }}
{{- end }}
