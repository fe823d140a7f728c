{{/* The spec of an edge's pod: {root, name, follows, identity}. */}}

{{- define "tidegate.edge.pod" -}}
{{- $root := .root -}}
{{- $edge := $root.Values.edge -}}
{{- $config := include "tidegate.edge.config" $root | fromYaml -}}
{{- /* The Secrets with passwords of Redis, by section. They are mounted, so that a new password needs no restart. */ -}}
{{- $passwords := dict -}}
{{- range $section, $from := dict "quota" (list "env:REDIS_PASSWORD" $root.Values.redis) "storage" (list "env:STORAGE_REDIS_PASSWORD" $root.Values.storage) -}}
{{- $redis := (default dict (get $config $section)).redis | default dict -}}
{{- if and (eq (get $redis "password" | toString) (first $from)) (last $from).secretName (last $from).external -}}
{{- $_ := set $passwords $section (last $from).secretName -}}
{{- end -}}
{{- end -}}
{{- /* The sections that use a bundled Redis. `edge.config` may name another server, which must not get this password. */ -}}
{{- $bundled := list -}}
{{- range $component, $_ := include "tidegate.redis.bundled" $root | fromYaml -}}
{{- $section := ternary "quota" "storage" (eq $component "redis") -}}
{{- $redis := (default dict (get $config $section)).redis | default dict -}}
{{- if and (eq (get $redis "address" | toString) (include "tidegate.redis.address" (dict "root" $root "component" $component))) (not $redis.password) -}}
{{- $bundled = append $bundled $section -}}
{{- $_ := set $passwords $section (include "tidegate.redis.passwordSecret" $root) -}}
{{- end -}}
{{- end -}}
{{- $preStop := int (include "tidegate.edge.preStopSeconds" $root) -}}
serviceAccountName: {{ .name }}
automountServiceAccountToken: {{ any $edge.automountServiceAccountToken $edge.identityFederation }}
# Unready first, then running streams end, then a little for what is written last.
terminationGracePeriodSeconds: {{ add $preStop (int $edge.drainSeconds) (int $edge.unreadySeconds) 15 }}
topologySpreadConstraints:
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
containers:
  - name: edge
    args: [edge, --config, /etc/tidegate/config/tidegate.yaml]
    env:
      {{- if .follows }}
      - name: TIDEGATE__CONTROL__NAME
        valueFrom: { fieldRef: { fieldPath: metadata.name } }
      {{- end }}
      {{- /* These are not in the file, which pods of the previous version read too. */}}
      {{- if and .follows (or $root.Values.control.enabled $root.Values.control.cluster.join) }}
      - { name: TIDEGATE__CONTROL__CLUSTER_ID, value: {{ (include "tidegate.control.config" $root | fromYaml).cluster.id | quote }} }
      {{- end }}
      {{- range $section, $_ := $passwords }}
      - { name: TIDEGATE__{{ upper $section }}__REDIS__PASSWORD, value: "file:/etc/tidegate/{{ $section }}-password/password" }
      {{- end }}
      {{- /* A Redis without a password rejects `AUTH PASSWORD`, and accepts `AUTH default PASSWORD`. */}}
      {{- range $bundled }}
      - { name: TIDEGATE__{{ upper . }}__REDIS__USERNAME, value: default }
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
    ports:
      - { name: http, containerPort: 8080 }
      {{- if ne $edge.tls.source "none" }}
      - { name: https, containerPort: 8443 }
      {{- end }}
      - { name: operations, containerPort: 9090 }
    {{- with $preStop }}
    # With `externalTrafficPolicy: Local`, kube-proxy gives a terminating pod connections only while it is ready.
    lifecycle: { preStop: { sleep: { seconds: {{ . }} } } }
    {{- end }}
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
      {{- range $section, $_ := $passwords }}
      - { name: {{ $section }}-password, mountPath: /etc/tidegate/{{ $section }}-password, readOnly: true }
      {{- end }}
volumes:
  {{- range $section, $secret := $passwords }}
  - name: {{ $section }}-password
    secret: { secretName: {{ $secret }}, defaultMode: 0440, items: [{ key: password, path: password }] }
  {{- end }}
  - name: config
    configMap: { name: {{ .name }} }
  {{- if ne $edge.storage.kind "volume" }}
  - name: data
    emptyDir: { sizeLimit: {{ $edge.storage.size }} }
  {{- end }}
  {{- if .identity }}
  - name: identity
    secret: {{- include "tidegate.identityVolume" . | nindent 6 }}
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
{{- end -}}

{{/* A parallel StatefulSet may ignore `minReadySeconds`. So each pod takes that long to stop, while the one before it is registered. */}}
{{- define "tidegate.edge.preStopSeconds" -}}
{{- $edge := .Values.edge -}}
{{- if and (int $edge.preStopSeconds) (eq $edge.storage.kind "volume") -}}
{{- max (int $edge.preStopSeconds) (int $edge.minReadySeconds) -}}
{{- else -}}
{{- int $edge.preStopSeconds -}}
{{- end -}}
{{- end -}}
