apiVersion: v1
kind: Service
metadata:
  name: tidegate-control
  namespace: tidegate
  labels:
    app.kubernetes.io/component: control
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  selector:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/component: control
  ports:
  - name: sync
    port: 7202
    targetPort: sync
  - name: admin
    port: 7203
    targetPort: admin
