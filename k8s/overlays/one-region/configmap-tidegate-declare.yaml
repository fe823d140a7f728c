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
  mesh.yaml: "catalog: shipped\norganisations:\n  acme:\n    limits:\n    - spend_per_month: 2000\nproviders:\n  openai:\n    credentials:\n    - env:OPENAI_API_KEY\n\
    workspaces:\n  search:\n    organisation: acme\n"
  keys.json: '{"search":{"workspace":"search"}}'
  reason: release tidegate, values c20f26e72e6385d3
  env.json: '{"env":[],"envFrom":[{"secretRef":{"name":"provider-keys"}}]}'
