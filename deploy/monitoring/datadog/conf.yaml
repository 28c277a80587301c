# Datadog Agent configuration for Penstock. See docs/operations/monitoring.md.
# Install it as /etc/datadog-agent/conf.d/openmetrics.d/penstock.yaml, with one instance per broker and worker.
init_config: {}

instances:
  - openmetrics_endpoint: http://127.0.0.1:7421/metrics # the broker's http.address
    namespace: penstock
    raw_metric_prefix: penstock_
    metrics:
      - .+
      # These counters survive a failover. As counts, they would report a queue's lifetime total as new tasks when
      # its series appears on the new leader.
      - tasks_enqueued: {name: tasks_enqueued.rate, type: rate}
      - tasks_finished: {name: tasks_finished.rate, type: rate}
      - attempts_failed: {name: attempts_failed.rate, type: rate}
    # Buckets are most of the series. The .sum and .count of each histogram are still collected.
    collect_histogram_buckets: false
    # The check drops everything beyond this limit, which is 2,000 by default. Allow 10,000 per partition.
    max_returned_metrics: 10000
    # Datadog reserves the version tag.
    rename_labels: {version: penstock_version}

  - openmetrics_endpoint: http://127.0.0.1:7424/metrics # the worker's --health-address
    namespace: penstock.worker
    raw_metric_prefix: penstock_worker_
    metrics: [.+]
    collect_histogram_buckets: false
