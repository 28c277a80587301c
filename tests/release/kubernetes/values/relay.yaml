relay:
  enabled: true
  secretName: sources
  tokenSecretName: relay-token
  config:
    sources:
      - {name: shop, sqlite: {path: /data/shop.db}}
    queues: [mail.events]
    handlers:
      - {type: penstock.task.dead, kafka: {brokers: "127.0.0.1:9092", topic: task-events}}
