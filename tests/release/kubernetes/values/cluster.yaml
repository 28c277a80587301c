cluster:
  enabled: true
  minReadySeconds: 1
broker:
  config:
    cluster: {failover_after: 10s}
backup:
  persistence: {storageClass: shared}
