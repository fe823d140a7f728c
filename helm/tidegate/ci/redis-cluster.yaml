# A cluster of Redis that asks for a certificate, and identities of the mesh that somebody else makes.
redis:
  external:
    cluster: ["redis-0.redis:6380", "redis-1.redis:6380", "redis-2.redis:6380"]
    tls: { cert: /etc/tidegate/redis/tls.crt, key: /etc/tidegate/redis/tls.key }
  tlsSecretName: redis-authority
identity: { source: secrets, sealingSecretName: sealing }
edge:
  tls: { source: secret, secretName: public }
  gateway: { route: HTTPRoute, parentRefs: [{ name: public }], hosts: [llm.example.org] }
networkPolicy: { enabled: true }
storage:
  secretName: tidegate-storage
  external: { address: "responses.data:6390", password: "env:STORAGE_REDIS_PASSWORD" }
