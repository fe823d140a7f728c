apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: tidegate
  namespace: tidegate
  labels:
    app.kubernetes.io/component: monitoring
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
    release: prometheus
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: tidegate
      app.kubernetes.io/instance: tidegate
    matchExpressions:
    - key: app.kubernetes.io/component
      operator: In
      values:
      - edge
      - control
  podMetricsEndpoints:
  - port: operations
    interval: 15s
    honorLabels: true
    relabelings:
    - action: labeldrop
      regex: endpoint
