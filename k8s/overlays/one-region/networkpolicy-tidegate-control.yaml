apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tidegate-control
  namespace: tidegate
  labels:
    app.kubernetes.io/component: control
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: tidegate
      app.kubernetes.io/instance: tidegate
      app.kubernetes.io/component: control
  policyTypes:
  - Ingress
  - Egress
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: tidegate
          app.kubernetes.io/instance: tidegate
        matchExpressions:
        - key: app.kubernetes.io/component
          operator: In
          values:
          - control
    ports:
    - port: raft
    - port: sync
    - port: admin
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: tidegate
          app.kubernetes.io/instance: tidegate
        matchExpressions:
        - key: app.kubernetes.io/component
          operator: In
          values:
          - edge
    ports:
    - port: sync
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: tidegate
          app.kubernetes.io/instance: tidegate
        matchExpressions:
        - key: app.kubernetes.io/component
          operator: In
          values:
          - declare
          - backup
          - test
    ports:
    - port: admin
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
    ports:
    - port: operations
  egress:
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
  - ports:
    - port: 7201
    - port: 7202
    - port: 7203
  - ports:
    - port: 443
    - port: 6443
