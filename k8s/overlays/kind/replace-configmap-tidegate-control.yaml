- op: add
  path: /data
  value:
    control.yaml: "admin:\n  listen: 0.0.0.0:7203\ncluster:\n  founder: local-tidegate-control-0\n  id: tidegate\nconsole:\n  demo: true\n  edge_url: http://127.0.0.1:8080\n\
      \  listen: 0.0.0.0:7204\n  session_key: file:/etc/tidegate/console/session-key\n  url: http://localhost:7204\ndata_dir: /var/lib/tidegate\nidentity: /etc/tidegate/identity\n\
      log:\n  format: json\nname: tidegate-control\noperations:\n  address: 0.0.0.0:9090\nraft:\n  listen: 0.0.0.0:7201\n  peers:\n  - tidegate-control-0.tidegate-control-peers.tidegate.svc.cluster.local:7201\n\
      \  - tidegate-control-1.tidegate-control-peers.tidegate.svc.cluster.local:7201\n  - tidegate-control-2.tidegate-control-peers.tidegate.svc.cluster.local:7201\n\
      \  timing: local\nregion: local\nsealing:\n  key_file: /etc/tidegate/sealing/kek.pub\nsync:\n  listen: 0.0.0.0:7202\n"
