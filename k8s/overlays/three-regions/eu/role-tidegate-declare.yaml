apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tidegate-declare
  namespace: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/component: declare
    app.kubernetes.io/version: 0.5.0
    app.kubernetes.io/part-of: tidegate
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
  - tidegate-applied
- apiGroups:
  - ''
  resources:
  - secrets
  verbs:
  - get
  resourceNames:
  - tidegate-key-search
  - provider-keys
