apiVersion: v1
kind: Service
metadata:
  name: tidegate-demo
  namespace: tidegate
  labels:
    app.kubernetes.io/component: demo
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  selector:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/component: demo
  ports:
  - name: control
    port: 7400
    targetPort: control
  - name: brightwater
    port: 7410
    targetPort: brightwater
  - name: kelpforge
    port: 7411
    targetPort: kelpforge
  - name: saltmarsh
    port: 7412
    targetPort: saltmarsh
