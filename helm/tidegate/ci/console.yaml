console:
  enabled: true
  url: https://llm.example.org/console
  edgeUrl: https://llm.example.org
  config:
    oidc: { issuer: "https://login.example.org", client_id: tidegate, client_secret: "env:OIDC_CLIENT_SECRET" }
    bindings: [{ role: operator, groups: [sre] }]
    clickhouse: { url: "http://clickhouse.analytics:8123" }
  ingress: { enabled: true, className: nginx, tlsSecretName: public }
  httpRoute: { enabled: true, parentRefs: [{ name: internal, namespace: gateways }] }
control:
  extraEnv: [{ name: OIDC_CLIENT_SECRET, valueFrom: { secretKeyRef: { name: oidc, key: client-secret } } }]
networkPolicy: { enabled: true }
