# A Redis that sentinels watch, with TLS, an ACL user and an authority of its own. A second one for responses.
storage: { secretName: tidegate-storage, bundled: true }
redis:
  external: { sentinels: ["sentinel-0.redis:26379", "sentinel-1.redis:26379", "sentinel-2.redis:26379"], primary: tidegate }
  secretName: tidegate-redis
  tlsSecretName: redis-authority
networkPolicy: { enabled: true }
