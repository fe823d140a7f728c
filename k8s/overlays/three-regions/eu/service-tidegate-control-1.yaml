apiVersion: v1
kind: Service
metadata:
  name: tidegate-control-1
  namespace: tidegate
  labels:
    app.kubernetes.io/component: control
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
  annotations:
    external-dns.alpha.kubernetes.io/hostname: tidegate-control-1.eu.mesh.example.org
    external-dns.kubernetes.io/hostname: tidegate-control-1.eu.mesh.example.org
    networking.gke.io/internal-load-balancer-allow-global-access: 'true'
    networking.gke.io/load-balancer-type: Internal
    service.beta.kubernetes.io/aws-load-balancer-internal: 'true'
    service.beta.kubernetes.io/aws-load-balancer-scheme: internal
    service.beta.kubernetes.io/azure-load-balancer-internal: 'true'
spec:
  type: LoadBalancer
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/component: control
    statefulset.kubernetes.io/pod-name: tidegate-control-1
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
