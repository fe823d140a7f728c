apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: tidegate-edge-tls
  namespace: tidegate
  labels:
    app.kubernetes.io/component: edge
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  secretName: tidegate-edge-tls
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  dnsNames:
  - llm.example.org
  usages:
  - digital signature
  - server auth
  issuerRef:
    kind: ClusterIssuer
    name: public
