apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: tidegate-admin-identity
  namespace: tidegate
  labels:
    app.kubernetes.io/component: admin
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  secretName: tidegate-admin-identity
  duration: 24h
  renewBefore: 8h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  uris:
  - spiffe://mesh.example.org/region/eu/admin/tidegate-admin
  usages:
  - digital signature
  - server auth
  - client auth
  issuerRef:
    kind: ClusterIssuer
    name: mesh
