# OpenTelemetry Collector configuration that scrapes Penstock and exports OTLP. See docs/operations/monitoring.md.
receivers:
  prometheus:
    config:
      global:
        scrape_interval: 15s
      scrape_configs:
        - job_name: penstock-broker
          static_configs:
            - targets: ["127.0.0.1:7421"] # http.address of every broker of the cluster
        - job_name: penstock-worker
          static_configs:
            - targets: ["127.0.0.1:7424"] # --health-address of every worker

processors:
  memory_limiter:
    check_interval: 1s
    limit_mib: 512

exporters:
  otlp_http: # named otlphttp in older Collectors
    endpoint: ${env:OTEL_EXPORTER_OTLP_ENDPOINT}

service:
  pipelines:
    metrics:
      receivers: [prometheus]
      processors: [memory_limiter]
      exporters: [otlp_http]
