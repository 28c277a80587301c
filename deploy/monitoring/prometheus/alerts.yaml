# Prometheus alert rules for Penstock. See docs/operations/monitoring.md.
#
# Brokers with the same cluster, namespace and job labels form one installation; cluster and namespace are optional.
# Only a leader reports findings, queues and lag. Those rules drop the instance label and look back 2 minutes, so
# that a failover neither resolves an alert nor restarts its timer.
groups:
  - name: penstock-broker
    rules:
      # Any problem that `penstock status` reports, except those that have their own alert below.
      - alert: PenstockProblem
        expr: |
          max by (cluster, namespace, job, code, kind, subject) (last_over_time(penstock_finding{
            severity="problem",
            code!~"failing|no-worker|dead-letters|schedule-failing|stuck-handler|source-unhealthy|source-gap|quota-exceeded",
            code!~"disk-full|disk-slow|not-responding|access-file-invalid|backup-failed|offsite-copy|cluster|partition-unavailable"
          }[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} reports {{ $labels.code }}{{ with $labels.subject }} for {{ $labels.kind }} {{ . }}{{ end }}. Run penstock status."
          runbook_url: docs/operations/troubleshooting.md#penstock-status-reports-a-problem

      # Under another job name, a target counts as a broker for a day after its last successful scrape.
      - alert: PenstockBrokerDown
        expr: |
          up{job=~"penstock|.*penstock-broker"} == 0
          or (up == 0 and on (cluster, namespace, job, instance) last_over_time(penstock_build_info[1d]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape broker {{ $labels.instance }}."
          runbook_url: docs/operations/troubleshooting.md#cannot-reach-the-broker-unavailable

      - alert: PenstockBrokersMissing
        expr: |
          group by (cluster, namespace, job) (last_over_time(penstock_build_info[1d]))
          unless group by (cluster, namespace, job) (up)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "All brokers of {{ $labels.job }} have disappeared from service discovery."
          runbook_url: docs/operations/troubleshooting.md#cannot-reach-the-broker-unavailable

      - alert: PenstockBrokerUnresponsive
        expr: penstock_self_probe_failing > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Broker {{ $labels.instance }} does not respond on its own port."
          runbook_url: docs/operations/troubleshooting.md#the-broker-does-not-respond-on-its-own-port

      - alert: PenstockMetricsIncomplete
        expr: max without (partition) (avg_over_time(penstock_scrape_incomplete[5m])) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} is too slow to report its queues, so queue alerts may not fire."
          runbook_url: docs/operations/troubleshooting.md#queue-metrics-are-missing

      # The second operand finds a counter whose first sample is above 0, which increase() misses.
      - alert: PenstockConnectionsRejected
        expr: |
          sum by (cluster, namespace, job, instance) (
            increase(penstock_connections_refused_total[10m]) > 0
            or (
              penstock_connections_refused_total unless last_over_time(penstock_connections_refused_total[5m] offset 10m)
              and on (cluster, namespace, job, instance) penstock_build_info offset 10m
            )
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} rejected connections in the last 10 minutes."
          runbook_url: docs/operations/troubleshooting.md#the-broker-rejects-or-closes-connections

      - alert: PenstockCertificateExpiring
        expr: penstock_tls_certificate_left_seconds < 7 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The TLS certificate of broker {{ $labels.instance }} has expired or expires within 7 days."
          runbook_url: docs/operations/troubleshooting.md#the-tls-certificate-is-about-to-expire

      # Resolves a day after the expiry, because a token may have been left to expire on purpose.
      - alert: PenstockTokenExpiring
        expr: min by (cluster, namespace, job, principal) (penstock_access_token_left_seconds) < 7 * 86400 > -86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last token of {{ $labels.principal }} has expired or expires within 7 days."
          runbook_url: docs/operations/troubleshooting.md#an-access-token-is-about-to-expire

      - alert: PenstockAccessFileInvalid
        expr: penstock_access_file_valid == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The access file of broker {{ $labels.instance }} is invalid."
          runbook_url: docs/operations/troubleshooting.md#changes-to-the-access-file-have-no-effect

      - alert: PenstockIssuerUnreachable
        expr: penstock_access_issuer_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} cannot fetch the keys of issuer {{ $labels.issuer }}."
          runbook_url: docs/operations/troubleshooting.md#an-openid-connect-issuer-is-unreachable

  - name: penstock-storage
    rules:
      - alert: PenstockDiskFull
        expr: max without (partition) (penstock_enqueues_refused) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Broker {{ $labels.instance }} rejects enqueues for lack of disk space."
          runbook_url: docs/operations/troubleshooting.md#the-disk-is-almost-full

      - alert: PenstockDiskSpaceLow
        expr: min without (partition) (penstock_disk_free_bytes < 2 * penstock_disk_watermark_bytes)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space."
          runbook_url: docs/operations/troubleshooting.md#the-disk-is-almost-full

      - alert: PenstockCommitsSlow
        expr: max without (partition) (histogram_quantile(0.99, rate(penstock_commit_seconds_bucket[5m])) > 0.1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Over 1% of the commits of broker {{ $labels.instance }} take more than 100 ms."
          runbook_url: docs/operations/troubleshooting.md#tasks-start-late-although-workers-are-idle

      - alert: PenstockWritesStalled
        expr: max without (partition) (avg_over_time(penstock_storage_write_stalled[5m])) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Writes of broker {{ $labels.instance }} are waiting for compaction."
          runbook_url: docs/operations/troubleshooting.md#tasks-start-late-although-workers-are-idle

      - alert: PenstockDataCorrupt
        expr: max without (partition) (penstock_scrub_damaged_files) > 0
        labels: {severity: critical}
        annotations:
          summary: "Broker {{ $labels.instance }} has corrupt files."
          runbook_url: docs/operations/troubleshooting.md#the-broker-reports-corruption-or-data_loss

      - alert: PenstockBackupFailed
        expr: max without (partition) (penstock_backup_failed) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last backup on broker {{ $labels.instance }} failed, or its backup directory is unusable."
          runbook_url: docs/operations/troubleshooting.md#backups-fail-or-are-too-old

      - alert: PenstockBackupTooOld
        expr: min by (cluster, namespace, job, partition) (penstock_backup_age_seconds) > 2 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The newest backup of {{ $labels.job }}{{ with $labels.partition }} (partition {{ . }}){{ end }} is over 2 days old."
          runbook_url: docs/operations/troubleshooting.md#backups-fail-or-are-too-old

      - alert: PenstockBackupMissing
        expr: |
          group by (cluster, namespace, job, partition) (last_over_time(penstock_backup_failed[10m]))
          unless group by (cluster, namespace, job, partition) (penstock_backup_age_seconds)
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}{{ with $labels.partition }} (partition {{ . }}){{ end }} has a backup directory but no backup."
          runbook_url: docs/operations/troubleshooting.md#backups-fail-or-are-too-old

      - alert: PenstockOffsiteCopyStale
        expr: min by (cluster, namespace, job) (last_over_time(penstock_backup_offsite_stale[10m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The off-site copy of the backups of {{ $labels.job }} is missing or too old."
          runbook_url: docs/operations/troubleshooting.md#backups-fail-or-are-too-old

  - name: penstock-cluster
    rules:
      - alert: PenstockNoLeader
        expr: sum by (cluster, namespace, job, partition) (penstock_cluster_role{role="leads"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}{{ with $labels.partition }} (partition {{ . }}){{ end }} has no leader."
          runbook_url: docs/operations/troubleshooting.md#the-cluster-has-no-leader-or-a-broker-is-down

      - alert: PenstockClusterDegraded
        expr: max by (cluster, namespace, job) (penstock_cluster_problems) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} is degraded. Run penstock cluster status."
          runbook_url: docs/operations/troubleshooting.md#the-cluster-has-no-leader-or-a-broker-is-down

      - alert: PenstockReplicaCorrupt
        expr: max by (cluster, namespace, job, broker) (penstock_cluster_corrupt) > 0
        labels: {severity: warning}
        annotations:
          summary: "The replica on broker {{ $labels.broker }} is corrupt."
          runbook_url: docs/operations/troubleshooting.md#the-broker-reports-corruption-or-data_loss

      - alert: PenstockReplicationLag
        expr: max by (cluster, namespace, job, broker) (last_over_time(penstock_cluster_behind_seconds[2m])) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Follower {{ $labels.broker }} is over 10 s behind its leader."
          runbook_url: docs/operations/troubleshooting.md#a-follower-lags-or-the-leader-keeps-changing

      # A rolling restart of three brokers, with rebalancing, stays below the threshold.
      - alert: PenstockFrequentFailovers
        expr: sum by (cluster, namespace, job, partition) (increase(penstock_cluster_takeovers_total[15m])) > 8
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }}{{ with $labels.partition }} (partition {{ . }}){{ end }} keeps changing."
          runbook_url: docs/operations/troubleshooting.md#a-follower-lags-or-the-leader-keeps-changing

  - name: penstock-tasks
    rules:
      - alert: PenstockNoWorker
        expr: |
          max by (cluster, namespace, job, queue) (
            label_replace(last_over_time(penstock_finding{code="no-worker", severity="problem"}[2m]), "queue", "$1", "subject", "(.*)")
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} has tasks that no connected worker handles."
          runbook_url: docs/operations/troubleshooting.md#a-task-stays-pending-and-never-starts

      - alert: PenstockBacklog
        expr: |
          max by (cluster, namespace, job, queue) (last_over_time(penstock_queue_oldest_age_seconds[2m])) > 300
          unless max by (cluster, namespace, job, queue) (last_over_time(penstock_queue_dead_lettered[2m]))
            >= max by (cluster, namespace, job, queue) (last_over_time(penstock_queue_tasks{state="available"}[2m]))
          unless max by (cluster, namespace, job, queue) (last_over_time(penstock_queue_paused{queue!="_other"}[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The oldest task in queue {{ $labels.queue }} has waited {{ $value | humanizeDuration }}."
          runbook_url: docs/operations/troubleshooting.md#the-backlog-keeps-growing

      - alert: PenstockDeadLetters
        expr: |
          max by (cluster, namespace, job, queue) (
            label_replace(last_over_time(penstock_finding{code="dead-letters"}[2m]), "queue", "$1", "subject", "(.*)")
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Dead-lettered tasks are waiting in queue {{ $labels.queue }}."
          runbook_url: docs/operations/troubleshooting.md#tasks-are-in-the-dead-letter-queue

      - alert: PenstockQueuePaused
        expr: max by (cluster, namespace, job, queue) (last_over_time(penstock_queue_paused[2m])) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} has been paused for over an hour."
          runbook_url: docs/operations/troubleshooting.md#a-queue-is-paused-or-draining

      - alert: PenstockCircuitOpen
        expr: |
          max by (cluster, namespace, job, throttle) (
            label_replace(last_over_time(penstock_finding{code="circuit-open"}[2m]), "throttle", "$1", "subject", "(.*)")
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Throttle {{ $labels.throttle }} has had open circuits for 10 minutes."
          runbook_url: docs/operations/troubleshooting.md#a-circuit-breaker-is-open

      - alert: PenstockQueueFull
        expr: |
          sum by (cluster, namespace, job, queue) (
            increase(penstock_tasks_refused_total[10m]) > 0
            or (
              penstock_tasks_refused_total unless last_over_time(penstock_tasks_refused_total[5m] offset 10m)
              and on (cluster, namespace, job, instance) penstock_build_info offset 10m
            )
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} was full and rejected tasks in the last 10 minutes."
          runbook_url: docs/operations/troubleshooting.md#enqueues-fail-with-resource_exhausted

      - alert: PenstockQuotaExceeded
        expr: sum by (cluster, namespace, job, quota) (increase(penstock_quota_rejected_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Quota {{ $labels.quota }} rejected tasks in the last 10 minutes."
          runbook_url: docs/operations/troubleshooting.md#enqueues-fail-with-resource_exhausted

      - alert: PenstockHighFailureRate
        expr: |
          max by (cluster, namespace, job, queue) (
            label_replace(last_over_time(penstock_finding{code="failing"}[2m]), "queue", "$1", "subject", "(.*)")
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Attempts in queue {{ $labels.queue }} keep failing. Run penstock status."
          runbook_url: docs/operations/troubleshooting.md#tasks-keep-failing-and-retrying

      - alert: PenstockDeadTasks
        expr: |
          max by (cluster, namespace, job, queue) (
            label_replace(last_over_time(penstock_finding{code="dead-tasks"}[2m]), "queue", "$1", "subject", "(.*)")
          )
        labels: {severity: warning}
        annotations:
          summary: "Tasks in queue {{ $labels.queue }} became dead in the last hour."
          runbook_url: docs/operations/troubleshooting.md#tasks-are-in-the-dead-letter-queue

      - alert: PenstockTaskQuarantined
        expr: |
          sum by (cluster, namespace, job, queue) (
            increase(penstock_tasks_quarantined_total[10m]) > 0
            or (
              penstock_tasks_quarantined_total unless last_over_time(penstock_tasks_quarantined_total[5m] offset 10m)
              and on (cluster, namespace, job, instance) penstock_build_info offset 10m
            )
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: "A task in queue {{ $labels.queue }} was quarantined for crashing workers."
          runbook_url: docs/operations/troubleshooting.md#workers-keep-crashing

      - alert: PenstockScheduleLate
        expr: max by (cluster, namespace, job, schedule) (last_over_time(penstock_schedule_late_seconds[2m])) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Schedule {{ $labels.schedule }} is overdue."
          runbook_url: docs/operations/troubleshooting.md#a-schedule-is-late-or-failing

      - alert: PenstockScheduleFailing
        expr: |
          max by (cluster, namespace, job, schedule) (
            label_replace(last_over_time(penstock_finding{code="schedule-failing"}[2m]), "schedule", "$1", "subject", "(.*)")
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The runs of schedule {{ $labels.schedule }} fail, or cannot be enqueued."
          runbook_url: docs/operations/troubleshooting.md#a-schedule-is-late-or-failing

      - alert: PenstockBulkJobFailed
        expr: sum by (cluster, namespace, job) (increase(penstock_bulk_jobs_ended_total{outcome="failed"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A bulk job of {{ $labels.job }} failed in the last hour."
          runbook_url: docs/operations/troubleshooting.md#a-bulk-job-failed

  - name: penstock-workers
    rules:
      - alert: PenstockWorkerDisconnected
        expr: penstock_worker_connected == 0 unless penstock_worker_draining == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Worker {{ $labels.instance }} is not connected to a broker."
          runbook_url: docs/operations/troubleshooting.md#cannot-reach-the-broker-unavailable

      - alert: PenstockHandlerStuck
        expr: |
          max by (cluster, namespace, job, worker) (
            label_replace(last_over_time(penstock_finding{code="stuck-handler"}[2m]), "worker", "$1", "subject", "(.*)")
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Worker {{ $labels.worker }} has handlers that ignore their run timeout."
          runbook_url: docs/operations/troubleshooting.md#a-task-hangs-or-is-stuck

  - name: penstock-relays
    rules:
      - alert: PenstockRelayDown
        expr: up{job=~".*penstock-relay"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Relay {{ $labels.instance }} cannot be scraped."
          runbook_url: docs/operations/troubleshooting.md#a-relay-or-its-source-is-down

      - alert: PenstockSourceDown
        expr: max by (cluster, namespace, job, source) (penstock_relay_up) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No relay can process source {{ $labels.source }}."
          runbook_url: docs/operations/troubleshooting.md#a-relay-or-its-source-is-down

      - alert: PenstockSourceLagging
        expr: |
          max by (cluster, namespace, job, source) (penstock_relay_oldest_age_seconds) > 300
          or max by (cluster, namespace, job, source) (penstock_relay_paused) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Source {{ $labels.source }} is paused or over 5 minutes behind."
          runbook_url: docs/operations/troubleshooting.md#a-source-is-lagging

      - alert: PenstockSourceRejects
        expr: |
          max by (cluster, namespace, job, source) (penstock_relay_failed_rows) > 0
          or sum by (cluster, namespace, job, source) (increase(penstock_relay_rejected_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Source {{ $labels.source }} has messages that cannot become tasks."
          runbook_url: docs/operations/troubleshooting.md#a-source-rejects-or-skips-messages

      # A relay usually finds a gap as it starts, so its first sample can already be above zero.
      - alert: PenstockSourceGap
        expr: |
          sum by (cluster, namespace, job, source) (increase(penstock_relay_gaps_total[1h])) > 0
          or sum by (cluster, namespace, job, source) (penstock_relay_gaps_total unless last_over_time(penstock_relay_gaps_total[1h] offset 1h)) > 0
        labels: {severity: critical}
        annotations:
          summary: "Source {{ $labels.source }} deleted messages before they were relayed."
          runbook_url: docs/operations/troubleshooting.md#a-source-has-a-gap

      # The broker reports these two, so they also fire if no relay is running or scraped.
      - alert: PenstockSourceUnhealthy
        expr: |
          max by (cluster, namespace, job, source) (
            label_replace(last_over_time(penstock_finding{code="source-unhealthy", severity="problem"}[2m]), "source", "$1", "subject", "(.*)")
          )
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Source {{ $labels.source }} is down, blind or contested. Run penstock source get {{ $labels.source }}."
          runbook_url: docs/operations/troubleshooting.md#a-source-is-down-blind-or-contested

      - alert: PenstockSourceGapUnacknowledged
        expr: |
          max by (cluster, namespace, job, source) (
            label_replace(last_over_time(penstock_finding{code="source-gap"}[2m]), "source", "$1", "subject", "(.*)")
          )
        labels: {severity: critical}
        annotations:
          summary: "Source {{ $labels.source }} may have lost messages. Run penstock source get {{ $labels.source }}."
          runbook_url: docs/operations/troubleshooting.md#a-source-has-a-gap
