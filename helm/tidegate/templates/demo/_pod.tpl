{{/* The spec of the pod with the simulated providers. */}}
{{- define "tidegate.demo.pod" -}}
containers:
  - name: providers
    args: [dev, providers, --address, "{{ .Values.listen }}:7400"]
    ports:
      - { name: control, containerPort: 7400 }
      - { name: brightwater, containerPort: 7410 }
      - { name: kelpforge, containerPort: 7411 }
      - { name: saltmarsh, containerPort: 7412 }
    readinessProbe: { httpGet: { path: /readyz, port: control }, periodSeconds: 2 }
    livenessProbe: { httpGet: { path: /livez, port: control }, periodSeconds: 10 }
    resources:
      requests: { cpu: 50m, memory: 64Mi }
      limits: { memory: 256Mi }
{{- end -}}
