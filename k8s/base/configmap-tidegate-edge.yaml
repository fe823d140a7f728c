apiVersion: v1
kind: ConfigMap
metadata:
  name: tidegate-edge
  namespace: tidegate
  labels:
    app.kubernetes.io/component: edge
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
data:
  tidegate.yaml: "access_log: stdout\ncontrol:\n  endpoints:\n  - https://tidegate-control-sync.tidegate.svc.cluster.local:7202\n  identity:\n    ca: /etc/tidegate/identity/ca.crt\n\
    \    cert: /etc/tidegate/identity/tls.crt\n    key: /etc/tidegate/identity/tls.key\n  kek: /etc/tidegate/sealing/kek\n  state_dir: /var/lib/tidegate/state/tidegate\n\
    ledger:\n  directory: /var/lib/tidegate/ledger\nlimits:\n  drain: 300s\n  unready_before_drain: 10s\nlisteners:\n- address: 0.0.0.0:8080\n  name: http\n- address:\
    \ 0.0.0.0:8443\n  name: https\n  tls:\n    certificates:\n    - cert: /etc/tidegate/identity/tls.crt\n      key: /etc/tidegate/identity/tls.key\nlog:\n  format:\
    \ json\noperations:\n  address: 0.0.0.0:9090\nquota:\n  redis:\n    address: tidegate-redis.tidegate.svc.cluster.local:6379\nregion: local\n"
