{{/* The spec of an edge's pod: {root, name, follows, identity}. */}}

{{- define "tidegate.edge.pod" -}}
{{- $root := .root -}}
{{- $edge := $root.Values.edge -}}
serviceAccountName: {{ .name }}
automountServiceAccountToken: {{ $edge.automountServiceAccountToken }}
enableServiceLinks: false
# Unready first, then running streams end, then a little for what is written last.
terminationGracePeriodSeconds: {{ add (int $edge.drainSeconds) (int $edge.unreadySeconds) 15 }}
securityContext:
  {{- include "tidegate.podSecurity" . | nindent 2 }}
{{- include "tidegate.placement" (dict "root" $root "role" $edge) }}
{{- with $edge.affinity }}
affinity: {{- toYaml . | nindent 2 }}
{{- end }}
topologySpreadConstraints:
  {{- if $edge.topologySpreadConstraints }}
  {{- toYaml $edge.topologySpreadConstraints | nindent 2 }}
  {{- else }}
  {{- range $key := list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
  - topologyKey: {{ $key }}
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    # Old pods do not count while new ones are spread.
    matchLabelKeys: [{{ ternary "controller-revision-hash" "pod-template-hash" (eq $edge.storage.kind "volume") }}]
    labelSelector:
      matchLabels:
        {{- include "tidegate.selector" (dict "root" $root "component" "edge") | nindent 8 }}
  {{- end }}
  {{- end }}
{{- with $edge.initContainers }}
initContainers: {{- toYaml . | nindent 2 }}
{{- end }}
containers:
  - name: edge
    image: {{ include "tidegate.image" $root }}
    imagePullPolicy: {{ $root.Values.image.pullPolicy }}
    args: [edge, --config, /etc/tidegate/config/tidegate.yaml]
    env:
      {{- if .follows }}
      - name: TIDEGATE__CONTROL__NAME
        valueFrom: { fieldRef: { fieldPath: metadata.name } }
      {{- end }}
      {{- if and $root.Values.redis.external $root.Values.redis.secretName }}
      - name: REDIS_PASSWORD
        valueFrom: { secretKeyRef: { name: {{ $root.Values.redis.secretName }}, key: password } }
      - name: TIDEGATE__QUOTA__REDIS__USERNAME
        valueFrom: { secretKeyRef: { name: {{ $root.Values.redis.secretName }}, key: username, optional: true } }
      {{- end }}
      {{- with $root.Values.storage.secretName }}
      - name: STORAGE_SECRET
        valueFrom: { secretKeyRef: { name: {{ . }}, key: secret } }
      {{- if $root.Values.storage.external }}
      - name: STORAGE_REDIS_PASSWORD
        valueFrom: { secretKeyRef: { name: {{ . }}, key: password, optional: true } }
      {{- end }}
      {{- end }}
      {{- with $edge.extraEnv }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    {{- with $edge.extraEnvFrom }}
    envFrom: {{- toYaml . | nindent 6 }}
    {{- end }}
    ports:
      - { name: http, containerPort: 8080 }
      {{- if ne $edge.tls.source "none" }}
      - { name: https, containerPort: 8443 }
      {{- end }}
      - { name: operations, containerPort: 9090 }
    # Has a configuration once, which may take a while where a new mesh is being founded.
    startupProbe:
      httpGet: { path: /readyz, port: operations }
      periodSeconds: 2
      failureThreshold: 150
    # May take traffic. The control plane and Redis are no part of it: an edge serves on without them.
    readinessProbe:
      httpGet: { path: /readyz, port: operations }
      periodSeconds: 2
      # With the default of 1 s, a busy host takes healthy pods out of their Service.
      timeoutSeconds: 5
      failureThreshold: 2
    # Its threads run.
    livenessProbe:
      httpGet: { path: /livez, port: operations }
      periodSeconds: 10
      failureThreshold: 6
    securityContext:
      {{- include "tidegate.containerSecurity" . | nindent 6 }}
    resources: {{- include "tidegate.resources" (dict "root" $root "role" $edge "defaultCpu" "500m") | nindent 6 }}
    volumeMounts:
      - { name: config, mountPath: /etc/tidegate/config, readOnly: true }
      - { name: data, mountPath: /var/lib/tidegate }
      {{- if .identity }}
      - { name: identity, mountPath: /etc/tidegate/identity, readOnly: true }
      {{- end }}
      {{- if .follows }}
      - { name: sealing, mountPath: /etc/tidegate/sealing, readOnly: true }
      {{- end }}
      {{- if has $edge.tls.source (list "secret" "cert-manager") }}
      - { name: tls, mountPath: /etc/tidegate/tls, readOnly: true }
      {{- end }}
      {{- if and $root.Values.redis.external $root.Values.redis.tlsSecretName }}
      - { name: redis, mountPath: /etc/tidegate/redis, readOnly: true }
      {{- end }}
      {{- with $edge.extraVolumeMounts }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
  {{- with $edge.extraContainers }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
volumes:
  - name: config
    configMap: { name: {{ .name }} }
  {{- if ne $edge.storage.kind "volume" }}
  - name: data
    emptyDir: { sizeLimit: {{ $edge.storage.size }} }
  {{- end }}
  {{- if .identity }}
  - name: identity
    secret: { secretName: {{ .name }}-identity, defaultMode: 0440 }
  {{- end }}
  {{- if .follows }}
  - name: sealing
    secret: { secretName: {{ include "tidegate.sealingSecret" $root }}, defaultMode: 0440, items: [{ key: kek, path: kek }] }
  {{- end }}
  {{- if has $edge.tls.source (list "secret" "cert-manager") }}
  - name: tls
    secret: { secretName: {{ ternary $edge.tls.secretName (printf "%s-tls" .name) (eq $edge.tls.source "secret") }}, defaultMode: 0440 }
  {{- end }}
  {{- if and $root.Values.redis.external $root.Values.redis.tlsSecretName }}
  - name: redis
    secret: { secretName: {{ $root.Values.redis.tlsSecretName }}, defaultMode: 0440 }
  {{- end }}
  {{- with $edge.extraVolumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}
