apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tidegate-edge
  namespace: tidegate
  labels:
    app.kubernetes.io/component: edge
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: tidegate
      app.kubernetes.io/instance: tidegate
      app.kubernetes.io/component: edge
  policyTypes:
  - Ingress
  - Egress
  ingress:
  - ports:
    - port: http
    - port: https
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
    ports:
    - port: operations
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: tidegate
          app.kubernetes.io/instance: tidegate
        matchExpressions:
        - key: app.kubernetes.io/component
          operator: In
          values:
          - test
    ports:
    - port: operations
  egress:
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
  - ports:
    - port: 443
  - to:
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
    - port: 7202
  - ports:
    - port: 6379
  - ports:
    - port: 4317
