apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tidegate-password
  namespace: tidegate
  labels:
    app.kubernetes.io/component: secrets
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tidegate-password
subjects:
- kind: ServiceAccount
  name: tidegate-password
  namespace: tidegate
