# Prometheus configuration for compose.yaml.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: penstock-broker
    static_configs:
      - targets: ["broker:7421"]
  # DNS returns every replica of `docker compose up --scale worker=N`.
  - job_name: penstock-worker
    dns_sd_configs:
      - {names: [worker], type: A, port: 7424, refresh_interval: 5s}
