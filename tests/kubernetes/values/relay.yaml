relay:
  enabled: true
  secretName: sources
  tokenSecretName: relay-token
  config:
    sources:
      - {name: shop, sqlite: {path: /data/shop.db}}
