{{/*
The password of the bundled Redis servers. Edges sign in as the user `default`, which a Redis without a password accepts too.
So edges get the password first, and a running Redis requires it only when no edge is left without it.
*/}}

{{- define "tidegate.redis.passwordSecret" -}}
{{- printf "%s-redis-password" (include "tidegate.fullname" .) -}}
{{- end -}}

{{/* Of the pods of edges. They tell a later upgrade which pods have the password. */}}
{{- define "tidegate.redis.edgeAnnotations" -}}
{{- if include "tidegate.redis.bundled" . | fromYaml -}}tidegate/redis-password: "true"{{- end -}}
{{- end -}}

{{/* {root, component}: whether a running Redis stays without a password in this upgrade. Empty where Helm does not read the cluster. */}}
{{- define "tidegate.redis.staysOpen" -}}
{{- $root := .root -}}
{{- $namespace := include "tidegate.namespace" $root -}}
{{- $running := lookup "apps/v1" "Deployment" $namespace (printf "%s-%s" (include "tidegate.fullname" $root) .component) -}}
{{- if and $running (not (dig "spec" "template" dict $running | toJson | contains (include "tidegate.redis.passwordSecret" $root))) -}}
  {{- $staysOpen := and (eq .component "redis") (include "tidegate.redis.kept" $root) -}}
  {{- $selector := include "tidegate.selector" (dict "root" $root "component" "edge") | fromYaml -}}
  {{- /* Pods and not their workload, whose status leaves out those that still drain. */ -}}
  {{- range (lookup "v1" "Pod" $namespace "").items -}}
    {{- $labels := pick (default dict .metadata.labels) "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component" -}}
    {{- $hasExited := has (dig "status" "phase" "" .) (list "Failed" "Succeeded") -}}
    {{- if and (deepEqual $labels $selector) (not $hasExited) (not (dig "annotations" "tidegate/redis-password" "" .metadata)) -}}
    {{- $staysOpen = true -}}
    {{- end -}}
  {{- end -}}
  {{- if $staysOpen -}}true{{- end -}}
{{- end -}}
{{- end -}}
