apiVersion: v1
kind: Service
metadata:
  name: tidegate-edge
  namespace: tidegate
  labels:
    app.kubernetes.io/component: edge
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/component: edge
  ports:
  - name: https
    port: 443
    targetPort: https
    appProtocol: https
  - name: http
    port: 80
    targetPort: http
    appProtocol: http
