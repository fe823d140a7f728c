apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: tidegate-control-identity
  namespace: tidegate
  labels:
    app.kubernetes.io/component: control
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  secretName: tidegate-control-identity
  duration: 24h
  renewBefore: 8h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  uris:
  - spiffe://mesh.example.org/region/eu/control/tidegate-control
  usages:
  - digital signature
  - server auth
  - client auth
  issuerRef:
    kind: ClusterIssuer
    name: mesh
