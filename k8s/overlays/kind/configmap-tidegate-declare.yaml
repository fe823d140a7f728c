apiVersion: v1
kind: ConfigMap
metadata:
  name: tidegate-declare
  namespace: tidegate
  labels:
    app.kubernetes.io/component: declare
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/part-of: tidegate
    app.kubernetes.io/version: 0.7.0
data:
  mesh.yaml: "endpoints:\n- context_length: 128000\n  model: tidal/harbor\n  prices:\n    completion: 8\n    prompt: 2\n  provider: brightwater\n  upstream_model:\
    \ harbor\n- context_length: 128000\n  model: tidal/harbor\n  prices:\n    completion: 4\n    prompt: 1\n  provider: kelpforge\n  upstream_model: harbor\n- context_length:\
    \ 128000\n  model: tidal/harbor\n  prices:\n    completion: 11.2\n    prompt: 2.8\n  provider: saltmarsh\n  upstream_model: harbor\nmodels:\n  tidal/harbor:\n\
    \    name: Harbor\nproviders:\n  brightwater:\n    allow_plain_http: true\n    allow_private_addresses: true\n    base_url: http://tidegate-demo.tidegate.svc.cluster.local:7410/v1\n\
    \    credentials:\n    - env:SIMULATED_KEY\n    name: Brightwater\n  kelpforge:\n    allow_plain_http: true\n    allow_private_addresses: true\n    base_url:\
    \ http://tidegate-demo.tidegate.svc.cluster.local:7411/v1\n    credentials:\n    - env:SIMULATED_KEY\n    name: Kelpforge\n  saltmarsh:\n    allow_plain_http:\
    \ true\n    allow_private_addresses: true\n    auth: header:x-api-key\n    base_url: http://tidegate-demo.tidegate.svc.cluster.local:7412\n    credentials:\n\
    \    - env:SIMULATED_KEY\n    dialect: anthropic-messages\n    name: Saltmarsh\n"
  keys.json: '{"demo":{}}'
  reason: release tidegate, values bd166afe705ea649
  env.json: '{"env":[],"envFrom":[]}'
