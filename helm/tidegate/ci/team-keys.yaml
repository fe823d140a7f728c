# Teams declare their own API keys, and Prometheus reads what they spend.
teamKeys:
  enabled: true
  namespaces: { search-prod: search, shop: shop }
monitoring: { teamsTokenSecretName: teams-token }
networkPolicy: { enabled: true }
