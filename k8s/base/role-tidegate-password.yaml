apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tidegate-password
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
  resourceNames:
  - tidegate-redis-password
