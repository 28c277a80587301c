# Prometheus configuration for a broker and a worker on this machine. See docs/operations/monitoring.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: penstock-broker
    static_configs:
      - targets: ["127.0.0.1:7421"] # http.address of every broker of the cluster
  - job_name: penstock-worker
    static_configs:
      - targets: ["127.0.0.1:7424"] # --health-address of every worker
