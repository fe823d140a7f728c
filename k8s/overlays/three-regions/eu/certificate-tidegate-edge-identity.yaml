apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: tidegate-edge-identity
  namespace: tidegate
  labels:
    app.kubernetes.io/component: edge
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  secretName: tidegate-edge-identity
  duration: 24h
  renewBefore: 8h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  uris:
  - spiffe://mesh.example.org/region/eu/edge/tidegate-edge
  dnsNames:
  - tidegate-edge.tidegate.svc.cluster.local
  - llm.example.org
  usages:
  - digital signature
  - server auth
  - client auth
  issuerRef:
    kind: ClusterIssuer
    name: mesh
