apiVersion: v1
kind: ServiceAccount
metadata:
  name: tidegate-password
  namespace: tidegate
  labels:
    app.kubernetes.io/component: secrets
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
automountServiceAccountToken: false
