# promtool test rules alerts_test.yaml
# Samples are one minute apart. Each `firing` check lists all alerts that fire at that time.
rule_files: [alerts.yaml]

tests:
  - name: a standalone broker within every threshold
    interval: 1m
    input_series:
      - {series: 'up{job="penstock", instance="a"}', values: 1x70}
      - {series: 'penstock_build_info{job="penstock", instance="a"}', values: 1x70}
      - {series: 'penstock_self_probe_failing{job="penstock", instance="a"}', values: 0x70}
      - {series: 'penstock_scrape_incomplete{job="penstock", instance="a"}', values: 0x5 1 0x63}
      - {series: 'penstock_connections_refused_total{job="penstock", instance="a", reason="resets"}', values: 3x70}
      - {series: 'penstock_tls_certificate_left_seconds{job="penstock", instance="a"}', values: 604800x70}
      - {series: 'penstock_access_token_left_seconds{job="penstock", instance="a", principal="shop"}', values: 604800x70}
      - {series: 'penstock_access_token_left_seconds{job="penstock", instance="a", principal="retired"}', values: -90000x70}
      - {series: 'penstock_access_file_valid{job="penstock", instance="a"}', values: 1x70}
      - {series: 'penstock_access_issuer_up{job="penstock", instance="a", issuer="corp"}', values: 1x70}
      - {series: 'penstock_enqueues_refused{job="penstock", instance="a"}', values: 0x70}
      - {series: 'penstock_disk_free_bytes{job="penstock", instance="a"}', values: 2000x70}
      - {series: 'penstock_disk_watermark_bytes{job="penstock", instance="a"}', values: 1000x70}
      - {series: 'penstock_commit_seconds_bucket{job="penstock", instance="a", le="0.1"}', values: 0+995x70}
      - {series: 'penstock_commit_seconds_bucket{job="penstock", instance="a", le="1"}', values: 0+1000x70}
      - {series: 'penstock_commit_seconds_bucket{job="penstock", instance="a", le="+Inf"}', values: 0+1000x70}
      - {series: 'penstock_storage_write_stalled{job="penstock", instance="a"}', values: 0x5 1 0x63}
      - {series: 'penstock_scrub_damaged_files{job="penstock", instance="a"}', values: 0x70}
      - {series: 'penstock_backup_failed{job="penstock", instance="a"}', values: 0x70}
      - {series: 'penstock_backup_age_seconds{job="penstock", instance="a"}', values: 172800x70}
      - {series: 'penstock_finding{job="penstock", instance="a", code="late", severity="notice", kind="queue", subject="q"}', values: 1x70}
      - {series: 'penstock_queue_oldest_age_seconds{job="penstock", instance="a", queue="q"}', values: 300x70}
      - {series: 'penstock_queue_paused{job="penstock", instance="a", queue="q"}', values: 0x70}
      - {series: 'penstock_queue_tasks{job="penstock", instance="a", queue="q", state="dead"}', values: 0x70}
      - {series: 'penstock_queue_tasks{job="penstock", instance="a", queue="q", state="available"}', values: 9x70}
      - {series: 'penstock_tasks_refused_total{job="penstock", instance="a", queue="q"}', values: 7x70}
      - {series: 'penstock_tasks_quarantined_total{job="penstock", instance="a", queue="q"}', values: 1x70}
      - {series: 'penstock_schedule_late_seconds{job="penstock", instance="a", schedule="s"}', values: 60x70}
      - {series: 'penstock_bulk_jobs_ended_total{job="penstock", instance="a", outcome="failed"}', values: 1x70}
      - {series: 'penstock_bulk_jobs_ended_total{job="penstock", instance="a", outcome="done"}', values: 0+1x70}
    promql_expr_test:
      - expr: &firing group without (alertstate, severity, job) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - {expr: *firing, eval_time: 11m, exp_samples: []}
      - {expr: *firing, eval_time: 70m, exp_samples: []}

  - name: a broker is down under any job name, and other targets are ignored
    interval: 1m
    input_series:
      - {series: 'up{job="penstock", instance="a"}', values: 0x4 1x5}
      - {series: 'up{instance="b", job="queue"}', values: 1 0x3 1x5}
      - {series: 'penstock_build_info{instance="b", job="queue"}', values: 1 stale}
      - {series: 'up{instance="w", job="penstock-worker"}', values: 0x10}
      - {series: 'up{instance="db", job="postgres"}', values: 0x10}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="PenstockBrokerDown", instance="a"}', value: 1}
          - {labels: '{alertname="PenstockBrokerDown", instance="b"}', value: 1}
      - {expr: *firing, eval_time: 5m, exp_samples: []}

  - name: one installation disappears, and another only changes its address
    interval: 1m
    input_series:
      - {series: 'up{job="penstock", instance="a", namespace="prod"}', values: 1 stale}
      - {series: 'penstock_build_info{job="penstock", instance="a", namespace="prod"}', values: 1 stale}
      - {series: 'up{job="penstock", instance="b", namespace="test"}', values: 1 stale}
      - {series: 'penstock_build_info{job="penstock", instance="b", namespace="test"}', values: 1 stale}
      - {series: 'up{job="penstock", instance="c", namespace="test"}', values: _ _ 1x10}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="PenstockBrokersMissing", namespace="prod"}', value: 1}

  - name: broker faults
    interval: 1m
    input_series:
      - {series: 'penstock_self_probe_failing{job="penstock", instance="a"}', values: 1x10}
      - {series: 'penstock_scrape_incomplete{job="penstock", instance="a"}', values: 1 1 1 0 1 1 1 0 1 1 1}
      - {series: 'penstock_tls_certificate_left_seconds{job="penstock", instance="a"}', values: 604799x10}
      - {series: 'penstock_access_file_valid{job="penstock", instance="a"}', values: 0x10}
      - {series: 'penstock_access_issuer_up{job="penstock", instance="a", issuer="corp"}', values: 0x10}
      - {series: 'penstock_access_token_left_seconds{job="penstock", instance="a", principal="shop"}', values: 60-60x10}
      - {series: 'penstock_access_token_left_seconds{job="penstock", instance="b", principal="shop"}', values: 60-60x10}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="PenstockBrokerUnresponsive", instance="a"}', value: 1}
          - {labels: '{alertname="PenstockMetricsIncomplete", instance="a"}', value: 1}
          - {labels: '{alertname="PenstockCertificateExpiring", instance="a"}', value: 1}
          - {labels: '{alertname="PenstockAccessFileInvalid", instance="a"}', value: 1}
          - {labels: '{alertname="PenstockIssuerUnreachable", instance="a", issuer="corp"}', value: 1}
          - {labels: '{alertname="PenstockTokenExpiring", principal="shop"}', value: 1}

  - name: storage faults fire once per broker, however many partitions it has
    interval: 1m
    input_series:
      - {series: 'penstock_enqueues_refused{job="penstock", instance="a", partition="0"}', values: 1x12}
      - {series: 'penstock_enqueues_refused{job="penstock", instance="a", partition="1"}', values: 1x12}
      - {series: 'penstock_disk_free_bytes{job="penstock", instance="b", partition="0"}', values: 1536x12}
      - {series: 'penstock_disk_free_bytes{job="penstock", instance="b", partition="1"}', values: 1536x12}
      - {series: 'penstock_disk_watermark_bytes{job="penstock", instance="b", partition="0"}', values: 1000x12}
      - {series: 'penstock_disk_watermark_bytes{job="penstock", instance="b", partition="1"}', values: 1000x12}
      - {series: 'penstock_commit_seconds_bucket{job="penstock", instance="a", partition="1", le="0.1"}', values: 0+980x12}
      - {series: 'penstock_commit_seconds_bucket{job="penstock", instance="a", partition="1", le="1"}', values: 0+1000x12}
      - {series: 'penstock_commit_seconds_bucket{job="penstock", instance="a", partition="1", le="+Inf"}', values: 0+1000x12}
      - {series: 'penstock_storage_write_stalled{job="penstock", instance="a", partition="1"}', values: 1x12}
      - {series: 'penstock_scrub_damaged_files{job="penstock", instance="a", partition="0"}', values: 0x12}
      - {series: 'penstock_scrub_damaged_files{job="penstock", instance="a", partition="1"}', values: 0 2x11}
      - {series: 'penstock_backup_failed{job="penstock", instance="a", partition="1"}', values: 1x12}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m, exp_samples: []}
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="PenstockDiskFull", instance="a"}', value: 1}
          - {labels: '{alertname="PenstockDiskSpaceLow", instance="b"}', value: 1}
          - {labels: '{alertname="PenstockCommitsSlow", instance="a"}', value: 1}
          - {labels: '{alertname="PenstockWritesStalled", instance="a"}', value: 1}
          - {labels: '{alertname="PenstockDataCorrupt", instance="a"}', value: 1}
          - {labels: '{alertname="PenstockBackupFailed", instance="a"}', value: 1}
    alert_rule_test:
      - alertname: PenstockDiskSpaceLow
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: penstock, instance: b, severity: warning}
            exp_annotations:
              summary: Broker b has 1.5kiB of free disk space.
              runbook_url: docs/operations/troubleshooting.md#the-disk-is-almost-full

  - name: each partition needs a recent backup on any broker
    interval: 1m
    input_series:
      - {series: 'penstock_backup_failed{job="penstock", instance="a", partition="0"}', values: 0x1440}
      - {series: 'penstock_backup_age_seconds{job="penstock", instance="a", partition="0"}', values: 200000x1440}
      - {series: 'penstock_backup_age_seconds{job="penstock", instance="b", partition="0"}', values: 60x1440}
      - {series: 'penstock_backup_age_seconds{job="penstock", instance="a", partition="1"}', values: 200000x1440}
      - {series: 'penstock_backup_failed{job="penstock", instance="a", partition="2"}', values: 0x600 stale _ 0x840}
    promql_expr_test:
      - expr: *firing
        eval_time: 23h
        exp_samples:
          - {labels: '{alertname="PenstockBackupTooOld", partition="1"}', value: 1}
      - expr: *firing
        eval_time: 24h
        exp_samples:
          - {labels: '{alertname="PenstockBackupTooOld", partition="1"}', value: 1}
          - {labels: '{alertname="PenstockBackupMissing", partition="2"}', value: 1}

  - name: the off-site copy is stale once no broker knows of a recent one
    interval: 1m
    input_series:
      - {series: 'up{job="penstock", instance="a"}', values: 1x90}
      - {series: 'penstock_build_info{job="penstock", instance="a"}', values: 1x90}
      - {series: 'penstock_backup_offsite_stale{job="penstock", instance="a"}', values: 1x90}
      - {series: 'penstock_backup_offsite_stale{job="penstock", instance="b"}', values: 0x40 1x49}
    promql_expr_test:
      - expr: *firing
        eval_time: 60m
        exp_samples: []
      - expr: *firing
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="PenstockOffsiteCopyStale"}', value: 1}

  - name: a failover is silent, although lifetime counters appear on the new leader
    interval: 1m
    input_series:
      - {series: 'up{job="penstock", instance="a"}', values: 1x11 0 1x17}
      - {series: 'up{job="penstock", instance="b"}', values: 1x30}
      - {series: 'penstock_build_info{job="penstock", instance="b"}', values: 1x30}
      - {series: 'penstock_cluster_role{job="penstock", instance="a", role="leads"}', values: 1x11 stale 0x17}
      - {series: 'penstock_cluster_role{job="penstock", instance="b", role="leads"}', values: 0x12 1x17}
      - {series: 'penstock_cluster_problems{job="penstock", instance="b"}', values: 0x11 1 1 0x16}
      - {series: 'penstock_cluster_corrupt{job="penstock", instance="b", broker="b"}', values: 0x30}
      - {series: 'penstock_cluster_takeovers_total{job="penstock", instance="b"}', values: 0x12 1x17}
      - {series: 'penstock_cluster_behind_seconds{job="penstock", instance="b", broker="a"}', values: _x13 60 0x16}
      - {series: 'penstock_tasks_refused_total{job="penstock", instance="a", queue="q"}', values: 5x11 stale}
      - {series: 'penstock_tasks_refused_total{job="penstock", instance="b", queue="q"}', values: _x13 0x17}
    promql_expr_test:
      - {expr: *firing, eval_time: 12m, exp_samples: []}
      - {expr: *firing, eval_time: 13m, exp_samples: []}
      - {expr: *firing, eval_time: 19m, exp_samples: []}
      - {expr: *firing, eval_time: 30m, exp_samples: []}

  - name: dead letters are no backlog
    interval: 1m
    input_series:
      - {series: 'penstock_queue_oldest_age_seconds{job="penstock", instance="a", queue="dlq"}', values: 600x6}
      - {series: 'penstock_queue_dead_lettered{job="penstock", instance="a", queue="dlq"}', values: 6x6}
      - {series: 'penstock_queue_tasks{job="penstock", instance="a", queue="dlq", state="available"}', values: 6x6}
      - {series: 'penstock_finding{job="penstock", instance="a", code="dead-letters", severity="problem", kind="queue", subject="dlq"}', values: 1x6}
      - {series: 'penstock_queue_oldest_age_seconds{job="penstock", instance="a", queue="mixed"}', values: 600x6}
      - {series: 'penstock_queue_dead_lettered{job="penstock", instance="a", queue="mixed"}', values: 6x6}
      - {series: 'penstock_queue_tasks{job="penstock", instance="a", queue="mixed", state="available"}', values: 7x6}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="PenstockDeadLetters", queue="dlq"}', value: 1}
          - {labels: '{alertname="PenstockBacklog", queue="mixed"}', value: 1}

  - name: queue alerts continue through a failover, and resolve afterwards
    interval: 1m
    input_series:
      - {series: 'penstock_queue_oldest_age_seconds{job="penstock", instance="a", queue="q"}', values: 600x6 stale}
      - {series: 'penstock_queue_oldest_age_seconds{job="penstock", instance="b", queue="q"}', values: _x8 600 600 0x5}
      - {series: 'penstock_finding{job="penstock", instance="a", code="no-worker", severity="problem", kind="queue", subject="q"}', values: 1x6 stale}
      - {series: 'penstock_finding{job="penstock", instance="b", code="no-worker", severity="problem", kind="queue", subject="q"}', values: _x8 1 1 stale}
      - {series: 'penstock_finding{job="penstock", instance="a", code="dead-tasks", severity="notice", kind="queue", subject="q"}', values: 1x6 stale}
      - {series: 'penstock_finding{job="penstock", instance="b", code="dead-tasks", severity="notice", kind="queue", subject="q"}', values: _x8 1 1 stale}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="PenstockDeadTasks", queue="q"}', value: 1}
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="PenstockDeadTasks", queue="q"}', value: 1}
          - {labels: '{alertname="PenstockBacklog", queue="q"}', value: 1}
          - {labels: '{alertname="PenstockNoWorker", queue="q"}', value: 1}
      - expr: *firing
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="PenstockDeadTasks", queue="q"}', value: 1}
          - {labels: '{alertname="PenstockBacklog", queue="q"}', value: 1}
          - {labels: '{alertname="PenstockNoWorker", queue="q"}', value: 1}
      - {expr: *firing, eval_time: 12m, exp_samples: []}
    alert_rule_test:
      - alertname: PenstockBacklog
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: penstock, queue: q, severity: warning}
            exp_annotations:
              summary: The oldest task in queue q has waited 10m 0s.
              runbook_url: docs/operations/troubleshooting.md#the-backlog-keeps-growing

  - name: leaders of other partitions and installations do not hide a missing leader
    interval: 1m
    input_series:
      - {series: 'penstock_cluster_role{job="penstock", instance="a", namespace="prod", role="leads", partition="0"}', values: 1x5}
      - {series: 'penstock_cluster_role{job="penstock", instance="b", namespace="prod", role="leads", partition="0"}', values: 0x5}
      - {series: 'penstock_cluster_role{job="penstock", instance="a", namespace="prod", role="leads", partition="1"}', values: 0x5}
      - {series: 'penstock_cluster_role{job="penstock", instance="a", namespace="prod", role="waits", partition="1"}', values: 1x5}
      - {series: 'penstock_cluster_role{job="penstock", instance="b", namespace="prod", role="leads", partition="1"}', values: 0x2 1x2}
      - {series: 'penstock_cluster_role{job="penstock", instance="c", namespace="test", role="leads", partition="1"}', values: 1x5}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m, exp_samples: []}
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="PenstockNoLeader", namespace="prod", partition="1"}', value: 1}
      - {expr: *firing, eval_time: 3m, exp_samples: []}
    alert_rule_test:
      - alertname: PenstockNoLeader
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: penstock, namespace: prod, partition: "1", severity: critical}
            exp_annotations:
              summary: penstock (partition 1) has no leader.
              runbook_url: docs/operations/troubleshooting.md#the-cluster-has-no-leader-or-a-broker-is-down

  - name: cluster faults fire once, although leader and followers report them
    interval: 1m
    input_series:
      - {series: 'penstock_cluster_problems{job="penstock", instance="a"}', values: 2x10}
      - {series: 'penstock_cluster_problems{job="penstock", instance="b"}', values: 1x10}
      - {series: 'penstock_cluster_corrupt{job="penstock", instance="a", broker="b"}', values: 0 1x9}
      - {series: 'penstock_cluster_corrupt{job="penstock", instance="b", broker="b"}', values: 0 1x9}
      - {series: 'penstock_cluster_behind_seconds{job="penstock", instance="a", broker="b"}', values: 10x10}
      - {series: 'penstock_cluster_behind_seconds{job="penstock", instance="a", broker="c"}', values: 11x10}
      - {series: 'penstock_cluster_takeovers_total{job="penstock", instance="a"}', values: 0+1x10}
      - {series: 'penstock_cluster_takeovers_total{job="penstock", instance="b"}', values: 0+1x10}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="PenstockClusterDegraded"}', value: 1}
          - {labels: '{alertname="PenstockReplicaCorrupt", broker="b"}', value: 1}
          - {labels: '{alertname="PenstockReplicationLag", broker="c"}', value: 1}
          - {labels: '{alertname="PenstockFrequentFailovers"}', value: 1}

  - name: a paused queue has its own alert
    interval: 1m
    input_series:
      - {series: 'penstock_queue_paused{job="penstock", instance="a", queue="q"}', values: 1x60}
      - {series: 'penstock_queue_oldest_age_seconds{job="penstock", instance="a", queue="q"}', values: 600x60}
      - {series: 'penstock_finding{job="penstock", instance="a", code="no-worker", severity="notice", kind="queue", subject="q"}', values: 1x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 59m, exp_samples: []}
      - expr: *firing
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="PenstockQueuePaused", queue="q"}', value: 1}

  - name: a paused queue does not silence the rest of _other
    interval: 1m
    input_series:
      - {series: 'penstock_queue_paused{job="penstock", instance="a", queue="_other"}', values: 1x5}
      - {series: 'penstock_queue_oldest_age_seconds{job="penstock", instance="a", queue="_other"}', values: 600x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="PenstockBacklog", queue="_other"}', value: 1}

  - name: single events fire, also if they create their series
    interval: 1m
    input_series:
      - {series: 'up{job="penstock", instance="a"}', values: 1x80}
      - {series: 'penstock_build_info{job="penstock", instance="a"}', values: 1x80}
      - {series: 'penstock_connections_refused_total{job="penstock", instance="a", reason="resets"}', values: _x15 1x65}
      - {series: 'penstock_connections_refused_total{job="penstock", instance="b", reason="resets"}', values: 1x14 2x65}
      - {series: 'penstock_tasks_refused_total{job="penstock", instance="a", queue="new"}', values: _x15 1x65}
      - {series: 'penstock_tasks_refused_total{job="penstock", instance="a", queue="q"}', values: 0x14 1x65}
      - {series: 'penstock_tasks_refused_total{job="penstock", instance="a", queue="missed-scrape"}', values: 4x4 stale 4x74}
      - {series: 'penstock_quota_rejected_total{job="penstock", instance="a", quota="mail"}', values: 0x14 1x65}
      - {series: 'penstock_tasks_quarantined_total{job="penstock", instance="a", queue="q"}', values: 0x14 1x65}
      - {series: 'penstock_bulk_jobs_ended_total{job="penstock", instance="a", outcome="failed"}', values: 0x14 1x65}
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PenstockConnectionsRejected", instance="a"}', value: 1}
          - {labels: '{alertname="PenstockConnectionsRejected", instance="b"}', value: 1}
          - {labels: '{alertname="PenstockQueueFull", queue="new"}', value: 1}
          - {labels: '{alertname="PenstockQuotaExceeded", quota="mail"}', value: 1}
          - {labels: '{alertname="PenstockQueueFull", queue="q"}', value: 1}
          - {labels: '{alertname="PenstockTaskQuarantined", queue="q"}', value: 1}
          - {labels: '{alertname="PenstockBulkJobFailed"}', value: 1}
      - expr: *firing
        eval_time: 26m
        exp_samples:
          - {labels: '{alertname="PenstockBulkJobFailed"}', value: 1}
      - {expr: *firing, eval_time: 80m, exp_samples: []}

  - name: a circuit that stays open across a failover
    interval: 1m
    input_series:
      - {series: 'penstock_finding{job="penstock", instance="a", code="circuit-open", severity="notice", kind="throttle", subject="crm"}', values: 1x4 stale}
      - {series: 'penstock_finding{job="penstock", instance="b", code="circuit-open", severity="notice", kind="throttle", subject="crm"}', values: _x6 1x6 stale}
      - {series: 'penstock_finding{job="penstock", instance="a", code="circuit-open", severity="notice", kind="throttle", subject="brief"}', values: 1x3 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="PenstockCircuitOpen", throttle="crm"}', value: 1}
      - {expr: *firing, eval_time: 15m, exp_samples: []}

  - name: failing tasks and schedules
    interval: 1m
    input_series:
      - {series: 'penstock_schedule_late_seconds{job="penstock", instance="a", schedule="s"}', values: 61x12}
      - {series: 'penstock_finding{job="penstock", instance="a", code="schedule-failing", severity="problem", kind="schedule", subject="s"}', values: 1x12}
      - {series: 'penstock_finding{job="penstock", instance="a", code="failing", severity="problem", kind="queue", subject="q"}', values: 1x12}
      - {series: 'penstock_finding{job="penstock", instance="a", code="failing", severity="problem", kind="queue", subject="brief"}', values: 1x3 stale}
      - {series: 'penstock_finding{job="penstock", instance="a", code="stopped-workflows", severity="problem", kind="queue", subject="orders"}', values: 1x12}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="PenstockHighFailureRate", queue="q"}', value: 1}
          - {labels: '{alertname="PenstockProblem", code="stopped-workflows", kind="queue", subject="orders"}', value: 1}
          - {labels: '{alertname="PenstockScheduleLate", schedule="s"}', value: 1}
          - {labels: '{alertname="PenstockScheduleFailing", schedule="s"}', value: 1}

  - name: a broker that is scraped twice causes no matching errors
    interval: 1m
    input_series:
      - {series: 'up{job="penstock", instance="a", endpoint="one"}', values: 1x15}
      - {series: 'up{job="penstock", instance="a", endpoint="two"}', values: 1x15}
      - {series: 'penstock_build_info{job="penstock", instance="a", endpoint="one"}', values: 1x15}
      - {series: 'penstock_build_info{job="penstock", instance="a", endpoint="two"}', values: 1x15}
      - {series: 'penstock_tasks_refused_total{job="penstock", instance="a", endpoint="one", queue="q"}', values: _x15 1}
      - {series: 'penstock_tasks_refused_total{job="penstock", instance="a", endpoint="two", queue="q"}', values: _x15 1}
      - {series: 'penstock_disk_free_bytes{job="penstock", instance="a", endpoint="one"}', values: 5000x15}
      - {series: 'penstock_disk_free_bytes{job="penstock", instance="a", endpoint="two"}', values: 5000x15}
      - {series: 'penstock_disk_watermark_bytes{job="penstock", instance="a", endpoint="one"}', values: 1000x15}
      - {series: 'penstock_disk_watermark_bytes{job="penstock", instance="a", endpoint="two"}', values: 1000x15}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PenstockQueueFull", queue="q"}', value: 1}

  - name: workers
    interval: 1m
    input_series:
      - {series: 'penstock_worker_connected{instance="lost", job="app"}', values: 0x5}
      - {series: 'penstock_worker_draining{instance="lost", job="app"}', values: 0x5}
      - {series: 'penstock_worker_connected{instance="stopping", job="app"}', values: 0x5}
      - {series: 'penstock_worker_draining{instance="stopping", job="app"}', values: 1x5}
      - {series: 'penstock_worker_connected{instance="healthy", job="app"}', values: 1 0 1x3}
      - {series: 'penstock_finding{job="penstock", instance="a", code="stuck-handler", severity="problem", kind="worker", subject="stuck"}', values: 1x5}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="PenstockWorkerDisconnected", instance="lost"}', value: 1}
          - {labels: '{alertname="PenstockHandlerStuck", worker="stuck"}', value: 1}

  - name: relays
    interval: 1m
    input_series:
      - {series: 'up{job="penstock-relay", instance="c"}', values: 0x10}
      - {series: 'penstock_relay_up{instance="a", source="down"}', values: 0x10}
      - {series: 'penstock_relay_up{instance="a", source="healthy"}', values: 0x10}
      - {series: 'penstock_relay_up{instance="b", source="healthy"}', values: 1x10}
      - {series: 'penstock_relay_oldest_age_seconds{source="healthy"}', values: 300x10}
      - {series: 'penstock_relay_oldest_age_seconds{source="slow"}', values: 301x10}
      - {series: 'penstock_relay_paused{source="full"}', values: 1x10}
      - {series: 'penstock_relay_failed_rows{source="outbox"}', values: 0x5 1x4}
      - {series: 'penstock_relay_rejected_total{source="topic"}', values: 2x5 3x4}
      - {series: 'penstock_relay_gaps_total{source="healthy"}', values: 0x80}
      - {series: 'penstock_relay_gaps_total{source="started"}', values: _x6 1x74}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: count by (alertname, source) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="PenstockRelayDown"}', value: 1}
          - {labels: '{alertname="PenstockSourceDown", source="down"}', value: 1}
          - {labels: '{alertname="PenstockSourceLagging", source="slow"}', value: 1}
          - {labels: '{alertname="PenstockSourceLagging", source="full"}', value: 1}
          - {labels: '{alertname="PenstockSourceRejects", source="outbox"}', value: 1}
          - {labels: '{alertname="PenstockSourceRejects", source="topic"}', value: 1}
          - {labels: '{alertname="PenstockSourceGap", source="started"}', value: 1}
      - {expr: *firing, eval_time: 80m, exp_samples: []}

  - name: sources across a failover
    interval: 1m
    input_series:
      - {series: 'penstock_finding{job="penstock", instance="a", code="source-unhealthy", severity="problem", kind="source", subject="blind"}', values: 1x3 stale}
      - {series: 'penstock_finding{job="penstock", instance="b", code="source-unhealthy", severity="problem", kind="source", subject="blind"}', values: _x5 1x3 stale}
      - {series: 'penstock_finding{job="penstock", instance="a", code="source-unhealthy", severity="problem", kind="source", subject="restarted"}', values: _ _ 1 stale}
      - {series: 'penstock_finding{job="penstock", instance="a", code="source-unhealthy", severity="problem", kind="source", subject="flapping"}', values: 1 stale 1 stale 1 stale 1 stale}
      - {series: 'penstock_finding{job="penstock", instance="a", code="source-gap", severity="problem", kind="source", subject="trimmed"}', values: 1x90 stale}
    promql_expr_test:
      - expr: count by (alertname, source) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="PenstockSourceUnhealthy", source="blind"}', value: 1}
          - {labels: '{alertname="PenstockSourceUnhealthy", source="flapping"}', value: 1}
          - {labels: '{alertname="PenstockSourceGapUnacknowledged", source="trimmed"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="PenstockSourceGapUnacknowledged"}', value: 1}
      - {expr: *firing, eval_time: 95m, exp_samples: []}
