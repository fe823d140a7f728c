{{/* The spec of a control node's pod: {root, name}. */}}

{{- define "tidegate.control.pod" -}}
{{- $root := .root -}}
{{- $control := $root.Values.control -}}
{{- $reached := include "tidegate.control.host" $root -}}
{{- $console := include "tidegate.console.enabled" $root -}}
serviceAccountName: {{ .name }}
automountServiceAccountToken: {{ $control.leavesWhenScaledDown }}
# Leadership is handed over first, which takes less than a second where a voter answers. One that does not come back leaves the cluster.
terminationGracePeriodSeconds: {{ add (int $control.unreadySeconds) 60 }}
affinity:
  # Two control nodes on one host are lost together.
  podAntiAffinity:
    {{- if eq $control.podAntiAffinity "hard" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            {{- include "tidegate.selector" (dict "root" $root "component" "control") | nindent 12 }}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              {{- include "tidegate.selector" (dict "root" $root "component" "control") | nindent 14 }}
    {{- end }}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" (eq $control.zoneSpread "hard") }}
    labelSelector:
      matchLabels:
        {{- include "tidegate.selector" (dict "root" $root "component" "control") | nindent 8 }}
containers:
  - name: control
    args: [control, --config, /etc/tidegate/config/control.yaml{{ if $control.migrate }}, --migrate{{ end }}]
    env:
      - name: POD_NAME
        valueFrom: { fieldRef: { fieldPath: metadata.name } }
      - { name: TIDEGATE__NAME, value: {{ $root.Values.region }}-$(POD_NAME) }
      {{- range $listener, $port := dict "RAFT" 7201 "SYNC" 7202 "ADMIN" 7203 }}
      - { name: TIDEGATE__{{ $listener }}__ADVERTISE, value: "{{ $reached }}:{{ $port }}" }
      {{- end }}
      {{- if $control.cluster.advertise }}
      # The nodes of this cluster call each other inside it, and not through their load balancers.
      - { name: TIDEGATE_POD_DOMAIN, value: {{ include "tidegate.host" (dict "root" $root "name" (printf "%s-peers" .name)) }} }
      {{- end }}
      {{- if and (include "tidegate.backup.enabled" $root) (not $control.config.backup_interval) }}
      - { name: TIDEGATE__BACKUP_INTERVAL, value: {{ include "tidegate.control.backupInterval" $root }} }
      {{- end }}
      {{- if $console }}
      # For `tidegate console link`.
      - { name: TIDEGATE_CONTROL_CONFIG, value: /etc/tidegate/config/control.yaml }
      {{- end }}
    ports:
      - { name: raft, containerPort: 7201 }
      - { name: sync, containerPort: 7202 }
      - { name: admin, containerPort: 7203 }
      - { name: operations, containerPort: 9090 }
      {{- if $console }}
      - { name: console, containerPort: 7204 }
      {{- end }}
    {{- with int $control.unreadySeconds }}
    # The node serves on until Kubernetes has taken it out of its Service.
    lifecycle: { preStop: { sleep: { seconds: {{ . }} } } }
    {{- end }}
    # Has read its log, which takes long after much has happened.
    startupProbe:
      httpGet: { path: /livez, port: operations }
      periodSeconds: 2
      failureThreshold: 150
    # Belongs to the cluster and has caught up once since its start. Losing the leader later changes nothing: edges are still served.
    readinessProbe:
      httpGet: { path: /readyz, port: operations }
      periodSeconds: 2
      # With the default of 1 s, a busy host takes healthy pods out of their Service.
      timeoutSeconds: 5
      failureThreshold: 2
    livenessProbe:
      httpGet: { path: /livez, port: operations }
      periodSeconds: 10
      failureThreshold: 6
    volumeMounts:
      - { name: config, mountPath: /etc/tidegate/config, readOnly: true }
      - { name: identity, mountPath: /etc/tidegate/identity, readOnly: true }
      - { name: sealing, mountPath: /etc/tidegate/sealing, readOnly: true }
      - { name: data, mountPath: /var/lib/tidegate }
      {{- if $console }}
      - { name: console, mountPath: /etc/tidegate/console, readOnly: true }
      {{- end }}
volumes:
  - name: config
    configMap: { name: {{ .name }} }
  - name: identity
    secret: {{- include "tidegate.identityVolume" . | nindent 6 }}
  # The public half only: a control node that is taken over opens no provider's key.
  - name: sealing
    secret: { secretName: {{ include "tidegate.sealingSecret" $root }}, defaultMode: 0440, items: [{ key: kek.pub, path: kek.pub }] }
  {{- if $console }}
  - name: console
    secret:
      secretName: {{ default (printf "%s-console" (include "tidegate.fullname" $root)) $root.Values.console.sessionSecretName }}
      defaultMode: 0440
  {{- end }}
  {{- if $control.ephemeral }}
  - name: data
    emptyDir: {}
  {{- end }}
{{- end -}}
