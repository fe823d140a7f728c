apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tidegate-secrets
  namespace: tidegate
  labels:
    app.kubernetes.io/component: secrets
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
rules:
- apiGroups:
  - ''
  resources:
  - secrets
  verbs:
  - create
- apiGroups:
  - ''
  resources:
  - secrets
  verbs:
  - get
  - update
  resourceNames:
  - tidegate-authority
  - tidegate-control-identity
  - tidegate-edge-identity
  - tidegate-admin-identity
  - tidegate-sealing
