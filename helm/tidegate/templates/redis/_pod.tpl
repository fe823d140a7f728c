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
{{- $hasPassword := not (include "tidegate.redis.staysOpen" .) -}}
{{- with $root -}}
containers:
  - name: redis
    image: {{ with .Values.global.imageRegistry }}{{ . }}/{{ $root.Values.redis.image | splitList "/" | rest | join "/" }}{{ else }}{{ .Values.redis.image }}{{ end }}
    args: [valkey-server, --save, "", --appendonly, "no", {{ with $server.entries }}--maxmemory, {{ int . }}mb, {{ end }}--maxmemory-policy, {{ $server.policy }}, --protected-mode, "no"
      {{- if $hasPassword }}, --requirepass, $(BUNDLED_REDIS_PASSWORD){{ end }}]
    {{- if $hasPassword }}
    env:
      - name: BUNDLED_REDIS_PASSWORD
        valueFrom: { secretKeyRef: { name: {{ include "tidegate.redis.passwordSecret" . }}, key: password } }
    {{- end }}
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
