apiVersion: v1
kind: Service
metadata:
  name: tidegate-declare
  namespace: tidegate
  labels:
    app.kubernetes.io/component: declare
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/component: declare
    checksum/declared: c20f26e72e6385d3
  ports:
  - name: operations
    port: 9090
    targetPort: operations
    appProtocol: http
