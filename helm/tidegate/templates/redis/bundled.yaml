{{- range $component, $server := include "tidegate.redis.bundled" . | fromYaml }}
{{- with $ }}
{{- $context := dict "root" . "component" $component "name" (printf "%s-%s" (include "tidegate.fullname" .) $component) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
spec:
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels:
      {{- include "tidegate.selector" $context | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "tidegate.podLabels" $context | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        {{- include "tidegate.podSecurity" . | nindent 8 }}
      {{- /* Beside the edges, on the same hosts. */}}
      {{- include "tidegate.placement" (dict "root" . "role" (pick .Values.edge "nodeSelector" "tolerations")) | nindent 6 }}
      containers:
        - name: redis
          image: {{ with .Values.global.imageRegistry }}{{ . }}/{{ $.Values.redis.image | splitList "/" | rest | join "/" }}{{ else }}{{ .Values.redis.image }}{{ end }}
          args: [valkey-server, --save, "", --appendonly, "no", {{ with $server.entries }}--maxmemory, {{ int . }}mb, {{ end }}--maxmemory-policy, {{ $server.policy }}, --protected-mode, "no"]
          ports: [{ name: redis, containerPort: 6379 }]
          readinessProbe: { tcpSocket: { port: redis }, periodSeconds: 2 }
          livenessProbe: { tcpSocket: { port: redis }, periodSeconds: 10 }
          securityContext:
            {{- include "tidegate.containerSecurity" . | nindent 12 }}
          resources:
            requests: { cpu: 50m, memory: {{ int (default 64 $server.entries) }}Mi }
            limits: { memory: {{ int $server.limit }}Mi }
          volumeMounts: [{ name: data, mountPath: /data }]
      volumes: [{ name: data, emptyDir: {} }]
---
apiVersion: v1
kind: Service
metadata:
  {{- include "tidegate.metadata" $context | nindent 2 }}
spec:
  selector:
    {{- include "tidegate.selector" $context | nindent 4 }}
  ports: [{ name: redis, port: 6379, targetPort: redis }]
{{- end }}
{{- end }}
