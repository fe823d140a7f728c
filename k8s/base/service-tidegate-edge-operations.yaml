apiVersion: v1
kind: Service
metadata:
  name: tidegate-edge-operations
  namespace: tidegate
  labels:
    app.kubernetes.io/component: edge
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/component: edge
  ports:
  - name: operations
    port: 9090
    targetPort: operations
    appProtocol: http
