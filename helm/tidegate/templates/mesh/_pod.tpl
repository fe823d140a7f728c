{{/* The spec of the pod that applies `mesh` and creates `keys`: {root, name}. */}}
{{- define "tidegate.declare.pod" -}}
{{- $root := .root -}}
{{- $fullname := include "tidegate.fullname" $root -}}
serviceAccountName: {{ .name }}
automountServiceAccountToken: true
containers:
  - name: declare
    args:
      - kubernetes
      - reconcile
      - --namespace={{ include "tidegate.namespace" $root }}
      - --name={{ $fullname }}
      - --reason-file=/etc/tidegate/declared/reason
      - --operations={{ $root.Values.listen }}:9090
      - --keys=/etc/tidegate/declared/keys.json
      - --env=/etc/tidegate/declared/env.json
      {{- if $root.Values.declare.prune }}
      - --prune
      {{- end }}
      {{- if $root.Values.declare.forceConflicts }}
      - --force-conflicts
      {{- end }}
      {{- if include "tidegate.mesh" $root }}
      - --file=/etc/tidegate/declared/mesh.yaml
      {{- with $root.Values.declare.manager }}
      - {{ printf "--manager=%s" . | quote }}
      {{- end }}
      {{- end }}
    env:
      - { name: TIDEGATE_CONTROL, value: "https://{{ include "tidegate.host" (dict "root" $root "name" (printf "%s-control" $fullname)) }}:7203" }
      - { name: TIDEGATE_IDENTITY, value: /etc/tidegate/identity }
      {{- if $root.Values.demo.enabled }}
      - { name: SIMULATED_KEY, value: simulated-provider-key }
      {{- end }}
      {{- with $root.Values.declare.extraEnv }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    {{- with $root.Values.declare.extraEnvFrom }}
    envFrom: {{- toYaml . | nindent 6 }}
    {{- end }}
    ports:
      - { name: operations, containerPort: 9090 }
    # The current values and Secrets are applied.
    readinessProbe:
      httpGet: { path: /readyz, port: operations }
      periodSeconds: 2
      timeoutSeconds: 5
      failureThreshold: 2
    livenessProbe:
      httpGet: { path: /livez, port: operations }
      periodSeconds: 10
      failureThreshold: 6
    terminationMessagePolicy: FallbackToLogsOnError
    resources:
      requests: { cpu: 50m, memory: 64Mi }
      limits: { memory: 256Mi }
    volumeMounts:
      - { name: declared, mountPath: /etc/tidegate/declared, readOnly: true }
      - { name: identity, mountPath: /etc/tidegate/identity, readOnly: true }
volumes:
  - { name: declared, configMap: { name: {{ .name }} } }
  - { name: identity, secret: { secretName: {{ $fullname }}-admin-identity, defaultMode: 0440 } }
{{- end -}}
