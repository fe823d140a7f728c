{{/* The spec of the pod that keeps the keys of `ApiKey` resources: {root, name}. */}}
{{- define "tidegate.teamKeys.pod" -}}
{{- $root := .root -}}
{{- $fullname := include "tidegate.fullname" $root -}}
serviceAccountName: {{ .name }}
automountServiceAccountToken: true
containers:
  - name: team-keys
    args:
      - kubernetes
      - team-keys
      - --namespace={{ include "tidegate.namespace" $root }}
      - --name={{ $fullname }}
      - --region={{ $root.Values.region }}
      - --operations={{ $root.Values.listen }}:9090
      {{- range $namespace, $workspace := $root.Values.teamKeys.namespaces }}
      - {{ printf "--bind=%s=%s" $namespace $workspace | quote }}
      {{- end }}
    env:
      - { name: TIDEGATE_CONTROL, value: "https://{{ include "tidegate.host" (dict "root" $root "name" (printf "%s-control" $fullname)) }}:7203" }
      - { name: TIDEGATE_IDENTITY, value: /etc/tidegate/identity }
    ports:
      - { name: operations, containerPort: 9090 }
    # It reaches the API server and the control plane. A team's mistake shows only in the status of its resource.
    readinessProbe:
      httpGet: { path: /readyz, port: operations }
      periodSeconds: 2
      timeoutSeconds: 5
    livenessProbe:
      httpGet: { path: /livez, port: operations }
      periodSeconds: 10
      failureThreshold: 6
    terminationMessagePolicy: FallbackToLogsOnError
    resources:
      requests: { cpu: 20m, memory: 64Mi }
      limits: { memory: 256Mi }
    volumeMounts:
      - { name: identity, mountPath: /etc/tidegate/identity, readOnly: true }
volumes:
  - { name: identity, secret: { secretName: {{ $fullname }}-admin-identity, defaultMode: 0440 } }
{{- end -}}
