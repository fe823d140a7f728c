{{/* The file of an edge: what the chart knows, with `edge.config` over it. */}}

{{- define "tidegate.edge.config" -}}
{{- $edge := .Values.edge -}}
{{- $listeners := list (dict "name" "http" "address" (printf "%s:8080" .Values.listen)) -}}
{{- if ne $edge.tls.source "none" -}}
{{- $folder := ternary "/etc/tidegate/identity" "/etc/tidegate/tls" (eq $edge.tls.source "identity") -}}
{{- $certificate := dict "cert" (printf "%s/tls.crt" $folder) "key" (printf "%s/tls.key" $folder) -}}
{{- $tls := dict "certificates" (list $certificate) -}}
{{- if $edge.tls.tls12 -}}{{- $_ := set $tls "tls12" true -}}{{- end -}}
{{- $listeners = append $listeners (dict "name" "https" "address" (printf "%s:8443" .Values.listen) "tls" $tls) -}}
{{- end -}}
{{- if $edge.proxyProtocol -}}
{{- if not $edge.config.trusted_proxies -}}{{- fail "edge.proxyProtocol needs the addresses of the load balancer in edge.config.trusted_proxies" -}}{{- end -}}
{{- range $listeners -}}{{- $_ := set . "proxy_protocol" true -}}{{- end -}}
{{- end -}}
{{- $config := dict
  "region" .Values.region
  "listeners" $listeners
  "operations" (dict "address" (printf "%s:9090" .Values.listen))
  "limits" (dict "drain" (printf "%ds" (int $edge.drainSeconds)) "unready_before_drain" (printf "%ds" (int $edge.unreadySeconds)))
  "ledger" (dict "directory" "/var/lib/tidegate/ledger")
  "access_log" "stdout"
  "log" (dict "format" "json")
-}}
{{- $elsewhere := dict -}}
{{- range $region, $peers := include "tidegate.control.peers" . | fromYaml -}}
{{- with $peers.sync -}}{{- $_ := set $elsewhere $region . -}}{{- end -}}
{{- end -}}
{{- $near := list -}}
{{- if .Values.control.enabled -}}
{{- /* With other regions, an edge tries a ready node too before it leaves its own region. */ -}}
{{- $services := ternary (list "control-sync") (list "control" "control-sync") (empty $elsewhere) -}}
{{- /* An ephemeral node is meant to bootstrap again after each restart, so edges must not reach it before that. */ -}}
{{- if .Values.control.ephemeral -}}{{- $services = list "control" -}}{{- end -}}
{{- range $services -}}
{{- $host := include "tidegate.host" (dict "root" $ "name" (printf "%s-%s" (include "tidegate.fullname" $) .)) -}}
{{- $near = append $near (printf "https://%s:7202" $host) -}}
{{- end -}}
{{- end -}}
{{- if or $near $elsewhere -}}
{{- $identity := dict "cert" "/etc/tidegate/identity/tls.crt" "key" "/etc/tidegate/identity/tls.key" "ca" "/etc/tidegate/identity/ca.crt" -}}
{{- /* With a new name, an edge begins anew. That also works for a cluster that has no predecessor. */ -}}
{{- $control := dict "endpoints" $near "identity" $identity "state_dir" (printf "/var/lib/tidegate/state/%s" .Values.control.cluster.id) "kek" "/etc/tidegate/sealing/kek" -}}
{{- if $elsewhere -}}{{- $_ := set $control "elsewhere" $elsewhere -}}{{- end -}}
{{- $_ := set $config "control" $control -}}
{{- end -}}
{{- if .Values.redis.external -}}
{{- $redis := deepCopy .Values.redis.external -}}
{{- if .Values.redis.secretName -}}{{- $_ := set $redis "password" "env:REDIS_PASSWORD" -}}{{- end -}}
{{- if .Values.redis.tlsSecretName -}}{{- $_ := set $redis "tls" (merge (default dict $redis.tls) (dict "ca" "/etc/tidegate/redis/ca.crt")) -}}{{- end -}}
{{- $_ := set $config "quota" (dict "redis" $redis) -}}
{{- else if .Values.redis.trial -}}
{{- $address := include "tidegate.redis.address" (dict "root" . "component" "redis") -}}
{{- $_ := set $config "quota" (dict "redis" (dict "address" $address)) -}}
{{- end -}}
{{- if .Values.storage.secretName -}}
{{- $storage := dict "secret" "env:STORAGE_SECRET" -}}
{{- if .Values.storage.external -}}
{{- $_ := set $storage "redis" .Values.storage.external -}}
{{- else if .Values.storage.bundled -}}
{{- $address := include "tidegate.redis.address" (dict "root" . "component" "storage") -}}
{{- $_ := set $storage "redis" (dict "address" $address) -}}
{{- end -}}
{{- $_ := set $config "storage" (deepCopy $storage) -}}
{{- end -}}
{{- toYaml (mergeOverwrite $config (deepCopy $edge.config)) -}}
{{- end -}}
