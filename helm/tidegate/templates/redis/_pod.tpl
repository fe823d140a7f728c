{{/* {root, component}: the pod template of a bundled Redis, as the values describe it. */}}
{{- define "tidegate.redis.pod" -}}
{{- /* A new label restarts the pod, so the version stays that of the chart which last changed it. */ -}}
{{- $labels := dict "app.kubernetes.io/version" "0.2.0" -}}
{{- /* Beside the edges, on the same hosts. */ -}}
{{- $own := list (pick .root.Values.edge "nodeSelector" "tolerations") .root.Values.redis.pod -}}
{{- include "tidegate.pod" (dict "root" .root "component" .component "spec" (include "tidegate.redis.spec" .) "own" $own "labels" $labels) -}}
{{- end -}}

{{- define "tidegate.redis.spec" -}}
{{- $root := .root -}}
{{- $server := get (include "tidegate.redis.bundled" $root | fromYaml) .component -}}
{{- with $root -}}
containers:
  - name: redis
    image: {{ with .Values.global.imageRegistry }}{{ . }}/{{ $root.Values.redis.image | splitList "/" | rest | join "/" }}{{ else }}{{ .Values.redis.image }}{{ end }}
    args: [valkey-server, --save, "", --appendonly, "no", {{ with $server.entries }}--maxmemory, {{ int . }}mb, {{ end }}--maxmemory-policy, {{ $server.policy }}, --protected-mode, "no"]
    ports: [{ name: redis, containerPort: 6379 }]
    readinessProbe: { tcpSocket: { port: redis }, periodSeconds: 2 }
    livenessProbe: { tcpSocket: { port: redis }, periodSeconds: 10 }
    resources:
      requests: { cpu: 50m, memory: {{ int (default 64 $server.entries) }}Mi }
      limits: { memory: {{ int $server.limit }}Mi }
    volumeMounts: [{ name: data, mountPath: /data }]
volumes: [{ name: data, emptyDir: {} }]
{{- end -}}
{{- end -}}

{{/*
{root, component, name}: the running pod template of the trial Redis, unless it may be replaced. Any change restarts that Redis empty, and it can
have the only copy of the usage totals. Empty for a new release, and where Helm does not read the cluster.
*/}}
{{- define "tidegate.redis.kept" -}}
{{- if and (eq .component "redis") (not .root.Values.redis.allowRestart) -}}
{{- with lookup "apps/v1" "Deployment" (include "tidegate.namespace" .root) .name -}}
{{- toYaml .spec.template -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The fields of the trial Redis's pod in which the values differ from what keeps running, joined by commas. */}}
{{- define "tidegate.redis.pending" -}}
{{- $context := dict "root" . "component" "redis" "name" (printf "%s-redis" (include "tidegate.fullname" .)) -}}
{{- $running := include "tidegate.redis.kept" $context | fromYaml -}}
{{- if and $running (include "tidegate.redis.bundled" . | fromYaml).redis -}}
{{- $wanted := include "tidegate.redis.pod" $context | fromYaml -}}
{{- $fields := list -}}
{{- if ne (toJson (omit $wanted.metadata.labels "app.kubernetes.io/version")) (toJson (omit $running.metadata.labels "app.kubernetes.io/version")) -}}
{{- $fields = append $fields "labels" -}}
{{- end -}}
{{- range list "imagePullSecrets" "affinity" "nodeSelector" "priorityClassName" "runtimeClassName" "securityContext" "tolerations" -}}
{{- if ne (toJson (get $wanted.spec . | default "")) (toJson (get $running.spec . | default "")) -}}{{- $fields = append $fields . -}}{{- end -}}
{{- end -}}
{{- range list "envFrom" "image" "resources" "securityContext" "volumeMounts" -}}
{{- if ne (toJson (get (first $wanted.spec.containers) .)) (toJson (get (first $running.spec.containers) .)) -}}{{- $fields = append $fields . -}}{{- end -}}
{{- end -}}
{{- $fields | uniq | join ", " -}}
{{- end -}}
{{- end -}}
