apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tidegate-control
  namespace: tidegate
  labels:
    app.kubernetes.io/component: control
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
rules:
- apiGroups:
  - apps
  resources:
  - statefulsets
  verbs:
  - get
  resourceNames:
  - tidegate-control
- apiGroups:
  - ''
  resources:
  - pods
  verbs:
  - get
  resourceNames:
  - tidegate-control-0
  - tidegate-control-1
  - tidegate-control-2
