apiVersion: v1
kind: Service
metadata:
  name: tidegate-control-peers
  namespace: tidegate
  labels:
    app.kubernetes.io/component: control
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/component: control
  ports:
  - name: raft
    port: 7201
    targetPort: raft
  - name: sync
    port: 7202
    targetPort: sync
  - name: admin
    port: 7203
    targetPort: admin
  - name: operations
    port: 9090
    targetPort: operations
