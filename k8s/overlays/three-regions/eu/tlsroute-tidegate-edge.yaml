apiVersion: gateway.networking.k8s.io/v1alpha2
kind: TLSRoute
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
  parentRefs:
  - name: public
    namespace: gateways
  hostnames:
  - llm.example.org
  rules:
  - backendRefs:
    - name: tidegate-edge
      port: 443
