apiVersion: v1
kind: ConfigMap
metadata:
  name: tidegate-control
  namespace: tidegate
  labels:
    app.kubernetes.io/component: control
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
data:
  control.yaml: "admin:\n  listen: 0.0.0.0:7203\ncluster:\n  founder: local-tidegate-control-0\n  id: tidegate\ndata_dir: /var/lib/tidegate\nidentity: /etc/tidegate/identity\n\
    log:\n  format: json\nname: tidegate-control\noperations:\n  address: 0.0.0.0:9090\nraft:\n  listen: 0.0.0.0:7201\n  peers:\n  - tidegate-control-0.tidegate-control-peers.tidegate.svc.cluster.local:7201\n\
    \  - tidegate-control-1.tidegate-control-peers.tidegate.svc.cluster.local:7201\n  - tidegate-control-2.tidegate-control-peers.tidegate.svc.cluster.local:7201\n\
    \  timing: local\nregion: local\nsealing:\n  key_file: /etc/tidegate/sealing/kek.pub\nsync:\n  listen: 0.0.0.0:7202\n"
