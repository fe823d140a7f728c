apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tidegate-declare
  namespace: tidegate
  labels:
    app.kubernetes.io/component: declare
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tidegate-declare
subjects:
- kind: ServiceAccount
  name: tidegate-declare
  namespace: tidegate
