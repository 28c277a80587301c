// What every option of the broker does, why one would change it, and its bounds.

#include "broker/options/options.h"

namespace penstock::broker {
namespace {

constexpr uint64_t kKiB = 1 << 10;
constexpr uint64_t kMiB = 1 << 20;
constexpr uint64_t kGiB = 1 << 30;
constexpr uint64_t kTiB = uint64_t{1} << 40;

absl::Duration Days(int count) { return absl::Hours(24 * count); }

void DeclareServing(BrokerOptions* o, OptionSet* set) {
  set->Text({"data_dir",
             "Directory that stores the tasks. It is created if missing, and only one broker can use it at a time.",
             "Use a local disk with fast fsync, not a network share. The systemd unit sets /var/lib/penstock."},
            &o->data_dir);
  set->Bool(
      {"insecure_allow_plaintext", "Allow listening on non-loopback addresses without TLS, even without access.file.",
       "Use this only if everyone on the network may read, change and run every task."},
      &o->insecure_allow_plaintext);
  set->Bool({"insecure_allow_unauthenticated",
             "Allow TLS on non-loopback addresses without access.file or tls.client_ca, and allow starting without "
             "access.file on data that was last served with one.",
             "Use this only if everyone who can connect may read, change and run every task."},
            &o->insecure_allow_unauthenticated);
  set->Duration(
      {"shutdown_grace",
       "Graceful shutdown timeout: how long in-flight calls may continue after SIGTERM before they are cancelled.",
       "Raise it for clients on slow links; keep it below the service manager's stop timeout."},
      &o->shutdown_grace, absl::ZeroDuration(), absl::Minutes(10));

  set->Section("grpc", "The gRPC API for producers, workers and operators.");
  set->Text({"grpc.address", "Listen address of the API, as host:port; port 0 selects a free port.",
             "A non-loopback address requires TLS, and access.file or tls.client_ca."},
            &o->grpc.address);
  set->Choice({"grpc.reflection", "Enable gRPC server reflection; auto: only on a loopback address.",
               "Turn it on to debug remotely with tools such as grpcurl, or off to hide the API schema."},
              &o->grpc_reflection, {{std::nullopt, "auto"}, {true, "on"}, {false, "off"}});

  set->Section("http", "Prometheus metrics (/metrics) and health checks (/healthz, /readyz), served without TLS.");
  set->Text({"http.address", "Listen address of the HTTP server, as host:port; empty: disabled.",
             "A non-loopback address, for example for a remote scraper, requires http.allow_remote."},
            &o->http.address);
  set->Bool({"http.allow_remote", "Allow an http.address that other machines can reach. Other ports still require TLS.",
             "Set it for remote probes and scrapers. Metrics reveal queue names and counts, but no payloads."},
            &o->http.allow_remote);
  set->Bool({"http.profiling", "Serve CPU and heap profiles at /debug/pprof/, without authentication.",
             "Set it for penstock debug profile, pprof or Pyroscope."},
            &o->http.profiling);

  set->Section("web", "The dashboard, the HTTP API and result downloads. The port uses TLS if gRPC does.");
  set->Text(
      {"web.address",
       "Listen address of the web port, as host:port. Empty disables it. auto uses 127.0.0.1:7423 if that is free "
       "and gRPC uses port 7420, and otherwise disables it.",
       "A non-loopback address requires TLS, and access.file or tls.client_ca."},
      &o->web.address);
  set->Text({"web.url", "Public URL of the web port, also used in signed URLs. Empty uses the Host of each request.",
             "Set it behind a reverse proxy, including the path prefix."},
            &o->web.url);
  set->List({"web.hosts",
             "Host names to accept besides IP addresses, localhost and the host in web.url; *.example.com and * are "
             "wildcards.",
             "To prevent DNS rebinding, requests for other names need a valid token."},
            &o->web.hosts);
  set->List(
      {"web.origins", "Origins of web applications that may call the API (CORS), such as https://app.example.com.",
       "List only applications that you trust with the permissions of their users."},
      &o->web.origins);
  set->List({"web.trusted_proxies",
             "IP addresses or CIDR ranges of reverse proxies whose X-Forwarded-For, X-Forwarded-Proto and "
             "web.user_header are trusted.",
             "Set it to record client addresses in the audit log."},
            &o->web.trusted_proxies);
  set->Text(
      {"web.user_header", "Header in which a trusted proxy sends the authenticated user, such as X-Forwarded-User.",
       "Set it for single sign-on. The proxy must overwrite this header in every request."},
      &o->web.user_header);
  set->Text({"web.environment", "Environment name that the dashboard shows, also before sign-in.",
             "Set it to tell production from staging."},
            &o->web.environment);
  set->Text({"web.environment_color",
             "Color of the environment name: red, orange, yellow, green, blue, purple, gray or \"#rrggbb\".",
             "Use a warning color for production."},
            &o->web.environment_color);
  set->Text({"web.task_link",
             "URL of a task's logs or trace, with {task_id}, {trace_id}, {queue}, {type}, {start_ms} or {end_ms}.",
             "Set it to link the dashboard to your tools. It is visible before sign-in."},
            &o->web.task_link);
  set->Bool({"web.read_only", "Reject all changes on the web port.", "Enable it for a view-only dashboard."},
            &o->web.read_only);
  set->Text({"web.dashboard_dir", "Directory with the dashboard's files. Empty uses the built-in files.",
             "Set it to develop the dashboard, or if the broker was built without it."},
            &o->web.dashboard_dir);

  set->Section("access", "Access control: authentication and permissions.");
  set->Text(
      {"access.file", "File with access rules and token hashes, reloaded when it changes; empty: no access control.",
       "Set it before anyone else can reach the broker."},
      &o->access_file);

  set->Section("audit", "The audit log records who changed or deleted what. Read it with penstock audit.");
  set->Duration({"audit.retention",
                 "How long audit log entries are retained; 0 disables the audit log and deletes existing entries.",
                 "An audited call waits for one additional commit."},
                &o->audit.retention, absl::ZeroDuration(), Days(3'650));
  set->Integer({"audit.entries", "Maximum number of audit log entries; the oldest are deleted first.",
                "Each uses about 200 bytes of disk space. Raise it if producers cancel or update many tasks."},
               &o->audit.entries_max, 100, 1'000'000'000);

  set->Section("tls", "TLS encryption for the API. All files are in PEM format.");
  set->Text({"tls.cert", "The broker's certificate, with its chain.",
             "Set this and tls.key to accept connections from other machines."},
            &o->tls.certificate_file);
  set->Text({"tls.key", "The certificate's private key.",
             "Required with tls.cert. Make it readable only by the broker's user."},
            &o->tls.key_file);
  set->Text(
      {"tls.client_ca", "CA certificates for verifying clients (mutual TLS); empty: no client certificate is required.",
       "Set it to accept only known machines; otherwise anyone who can reach the port can connect."},
      &o->tls.client_ca_file);

  set->Section("log", "Logging. Payloads are never logged.");
  set->Text(
      {"log.level",
       "Log level: trace, debug, info, warn, error or off. Override it per component as in \"info,engine=debug\".",
       "Use debug or trace for troubleshooting."},
      &o->log.level);
  set->Choice({"log.format", "Log format: text, or json (one object per line).", "Use json with a log collector."},
              &o->log.format, {"text", "json"});
  set->Text({"log.file", "Append logs to this file; empty: standard error.",
             "Leave it empty under systemd and in containers, which capture standard error."},
            &o->log.file);
}

void DeclareSqs(sqs::Options* o, OptionSet* set) {
  set->Section("sqs", "The Amazon SQS-compatible endpoint. The port uses TLS if gRPC does.");
  set->Text({"sqs.address",
             "Listen address of the SQS port, as host:port, such as 127.0.0.1:9324. Empty disables it; --dev uses a "
             "free port.",
             "A non-loopback address requires TLS, and access.file or tls.client_ca."},
            &o->address);
  set->Text({"sqs.url", "Base of the queue URLs in responses. Empty uses the Host of each request.",
             "Set it behind a proxy that terminates TLS."},
            &o->url);
  set->Text({"sqs.account", "The 12-digit account ID in queue URLs and ARNs.",
             "Set it if applications compare these with their configuration."},
            &o->account);
  set->Text({"sqs.region", "The region in ARNs if a request is not signed.",
             "Signed requests use the region of their signature."},
            &o->region);
  set->Bool({"sqs.auto_create", "Create a queue on first use instead of returning QueueDoesNotExist.",
             "Enable it for development and tests."},
            &o->auto_create);
  set->Text({"sqs.key_file", "File with the master key from which secret access keys are derived, read at startup.",
             "Set it with access.file to verify signatures. Use the same key on all brokers, and keep it secret."},
            &o->key_file);
  set->Integer({"sqs.connections",
                "Maximum number of concurrent connections to the SQS port; additional ones are closed immediately.",
                "Each long poll uses one. The open file limit (LimitNOFILE) also caps it."},
               &o->connections_max, 4, 1'000'000);
  set->Duration({"sqs.failover_timeout",
                 "How long a request waits for a cluster to elect a leader before it fails with HTTP 503.",
                 "Keep it above cluster.failover_after and below the SDK's read timeout."},
                &o->failover_timeout, absl::ZeroDuration(), absl::Minutes(5));
}

void DeclareTasks(BrokerOptions* o, OptionSet* set) {
  QueueSettings& queues = o->core.queue_defaults;
  set->Section("sessions", "Leases (visibility timeouts): how long an unresponsive worker keeps its tasks.");
  set->Duration(
      {"sessions.lease_default",
       "Reassign a worker's tasks after this long without a heartbeat, unless the worker requests a different lease.",
       "A shorter lease recovers tasks from a failed machine sooner. A longer one needs fewer heartbeats and tolerates "
       "longer pauses."},
      &o->core.lease, absl::Seconds(2), absl::Hours(12));
  set->Duration({"sessions.lease_max", "Maximum lease that a worker may request.",
                 "Lower it so that a crashed worker cannot hold tasks for hours."},
                &o->api.lease_max, absl::Seconds(2), absl::Hours(12));
  set->Duration(
      {"sessions.grace", "How long a disconnected worker has to resume its session before its tasks are reassigned.",
       "0 reassigns them immediately. Raise it on unreliable networks."},
      &o->core.session_grace, absl::ZeroDuration(), absl::Hours(1));
  set->Duration({"sessions.reclaim_window",
                 "How long to wait for workers to reconnect after a broker restart before their tasks are reassigned.",
                 "Raise it if workers need longer to reconnect; lower it if running a task twice is harmless."},
                &o->core.reclaim_window, absl::ZeroDuration(), absl::Hours(1));

  set->Section("retry", "Default retry policy, for tasks and queues that do not set their own.");
  set->Integer(
      {"retry.max_attempts", "Maximum attempts per task, including the first, before it becomes dead.",
       "With the default backoff, 20 attempts take about 4 hours (at most 8), which leaves time to fix the cause."},
      &queues.retry_policy.max_attempts, 1, 1'000);
  set->Choice(
      {"retry.backoff",
       "Backoff strategy: exponential (multiplies the delay by retry.multiplier), linear (adds retry.initial_backoff), "
       "or fixed.",
       "Linear and fixed backoff retry sooner, which suits short outages but adds load to an overloaded service."},
      &queues.retry_policy.backoff,
      {{Backoff::kExponential, "exponential"}, {Backoff::kLinear, "linear"}, {Backoff::kFixed, "fixed"}});
  set->Duration({"retry.initial_backoff", "Delay before the first retry, excluding jitter.",
                 "Raise it if failing services need longer to recover."},
                &queues.retry_policy.initial_backoff, absl::Milliseconds(1), Days(30));
  set->Number(
      {"retry.multiplier", "Factor by which the delay grows after each attempt, with retry.backoff=exponential.",
       "Lower it to retry more often during a long outage."},
      &queues.retry_policy.multiplier, 1, 100);
  set->Duration({"retry.max_backoff", "Maximum delay between attempts.",
                 "Lower it so that tasks are retried sooner after a long outage."},
                &queues.retry_policy.max_backoff, absl::Milliseconds(1), Days(365));
  set->Number({"retry.jitter", "Fraction of the delay that is randomized, from 0 to 1.",
               "1 spreads out the retries of tasks that failed together; 0 makes delays predictable."},
              &queues.retry_policy.jitter, 0, 1);
  set->Duration(
      {"run_timeout",
       "Default timeout per attempt, enforced by the worker, or by the broker after a grace period. Queues and "
       "tasks can override it.",
       "Lower it to detect hung handlers sooner; raise it for long-running tasks."},
      &queues.run_timeout, absl::Milliseconds(1), Days(30));

  set->Section("retention", "How long finished tasks are retained. Queues and tasks can override these defaults.");
  set->Duration({"retention.completed", "Retention period for completed and cancelled tasks and their results.",
                 "A shorter period saves disk space, but results that are not fetched in time are lost."},
                &queues.result_retention, absl::ZeroDuration(), Days(365));
  set->Duration({"retention.dead", "Retention period for dead tasks, including their payloads and errors.",
                 "Allow enough time to investigate and redrive them."},
                &queues.dead_retention, absl::ZeroDuration(), Days(3'650));
  set->Duration({"retention.max",
                 "Maximum retention period for completed and cancelled tasks and cached results; 0s means no limit. It "
                 "applies to all queues without max_retention, including existing ones, and tasks cannot override it.",
                 "Set it so that producers cannot keep results for up to 365 days."},
                &o->core.max_retention, absl::ZeroDuration(), Days(365));
}

void DeclareLimits(BrokerOptions* o, OptionSet* set) {
  set->Section("limits",
               "Resource limits. Exceeding one returns RESOURCE_EXHAUSTED (or INVALID_ARGUMENT for a field) with the "
               "name of the limit.");
  const auto size = [set](std::string name, uint64_t* value, uint64_t min, uint64_t max, std::string what,
                          std::string why) {
    set->Size({"limits." + name, std::move(what), std::move(why)}, value, min, max);
  };
  const auto count = [set](std::string name, auto* value, int64_t min, int64_t max, std::string what, std::string why) {
    set->Integer({"limits." + name, std::move(what), std::move(why)}, value, min, max);
  };
  size("payload", &o->api.payload, 1, 16 * kMiB, "Maximum size of a task's payload.",
       "Pass large data in the task's files. If you raise it, also raise limits.message.");
  size("result", &o->api.result, 1, 16 * kMiB, "Maximum size of a task's result.",
       "Results are stored for the retention period. If you raise it, also raise limits.message.");
  size("file", &o->api.file, 1, 4096 * kMiB, "Maximum size of an input or output file of a task.",
       "Files are stored, replicated and backed up like tasks.");
  size("stored_bytes_per_queue", &o->core.max_stored_bytes, 0, kMiB << 30,
       "Stored bytes at which a queue without max_stored_bytes rejects enqueues; 0 means no limit.",
       "Set it so that one queue cannot fill the disk.");
  size("headers", &o->api.headers, 0, kMiB, "Maximum total size of a task's header keys and values.",
       "Every worker that receives the task reads its headers; put large values in the payload.");
  size("name", &o->api.name, 8, 256, "Maximum length of a queue or type name.",
       "Lower it if other systems require shorter names; the API supports at most 256 B.");
  size("key", &o->api.key, 8, 256, "Maximum length of a unique key or header key.",
       "Lower it if other systems require shorter keys; the API supports at most 256 B.");
  size("error_text", &o->api.error_text, 256, kMiB,
       "Maximum size of an attempt's error message and detail; longer text is truncated.",
       "A dead task stores one error per attempt.");
  size("log_line", &o->api.log_line, 64, 64 * kKiB, "Maximum length of a task's log line; longer lines are truncated.",
       "Raise it for handlers that write long lines.");
  size("log_bytes_per_task", &o->core.max_log_bytes_per_task, 0, 16 * kMiB,
       "Maximum log size per task; further lines are dropped, and the log is marked as truncated.",
       "Raise it if handler logs are not stored anywhere else.");
  size("output_bytes_per_task", &o->core.max_output_bytes_per_task, kKiB, 1024 * kMiB,
       "Maximum size of a task's output stream, over all attempts; further items are rejected.",
       "Each item counts its JSON, its step name and 16 bytes.");
  size("checkpoint", &o->api.checkpoint, 1, kMiB,
       "Maximum size of the checkpoint that a handler saves for the next attempt; larger ones are rejected.",
       "Every checkpoint is written to disk, so save only the position to resume from and store large data elsewhere.");
  size("message", &o->grpc.receive_message_bytes_max, 128 * kKiB, 64 * kMiB,
       "Maximum size of an incoming gRPC message.",
       "A batch of tasks is one message. It must be at least limits.payload plus the headers plus 64 KiB.");
  count("tasks_per_call", &o->api.tasks_per_call, 1, 10'000,
        "Maximum number of tasks per enqueue call. The tasks of a call are stored atomically.",
        "Lower it to keep individual commits short.");
  count("tasks_per_worker", &o->core.max_tasks_per_worker, 1, 10'000,
        "Maximum number of running and prefetched tasks per worker.",
        "Raise it for workers that process many small tasks. If a worker crashes, all of its tasks are redelivered.");
  count("queues", &o->core.max_queues, 1, 1'000'000,
        "Maximum number of queues. Queues are created on first use, so a typo in a name creates one.",
        "Raise it if you use one queue per customer; each uses memory. Metrics cover the 200 busiest.");
  count("types", &o->core.max_types, 1, 1'000'000, "Maximum number of task types across all queues.",
        "A type identifies a handler. Put data that varies per task in the payload.");
  count(
      "lanes", &o->core.max_lanes, 1'000, 100'000'000,
      "Maximum number of lanes across all queues: one per FIFO key with tasks, and one per type, priority and group "
      "for other tasks.",
      "Each uses about 250 bytes of memory. Raise it, along with limits.memory, to allow more active keys or groups.");
  count("schedules", &o->core.max_schedules, 1, 1'000'000, "Maximum number of schedules.",
        "Each uses memory, and one commit every time it fires.");
  size("schedule_bytes", &o->core.max_schedule_bytes, 64 * kKiB, 4'096 * kMiB,
       "Maximum total size of the task templates of all schedules.",
       "They are kept in memory, so store large payloads elsewhere and put a reference in the task.");
  count("throttles", &o->core.max_throttles, 1, 100'000, "Maximum number of throttles.",
        "Each is evaluated for every task that it applies to.");
  count("cursors", &o->core.max_cursors, 1, 100'000, "Maximum number of source cursors.",
        "Each stores up to 64 KiB on disk until it is deleted.");
  count("sessions", &o->core.max_sessions, 1, 100'000,
        "Maximum number of workers, including disconnected ones within their grace period.",
        "Raise it for larger fleets, along with the service's open file limit (LimitNOFILE).");
  count("polls", &o->core.max_polls, 1, 1'000'000,
        "Maximum number of waiting long polls, and of distinct workers that poll.",
        "Raise it for more pull workers or SQS consumers, along with the connection limit of their port.");
  count("pull_leases", &o->core.max_pull_leases, 1, 1'000'000,
        "Maximum number of tasks per queue that are leased to pull workers and SQS consumers.",
        "All queues together may have four times as many. Each lease uses memory.");
  count("watchers", &o->core.max_watchers, 1, 10'000'000,
        "Maximum number of concurrent calls that wait for a task, watch a task, or subscribe to a queue.",
        "Each uses memory; raise it if many callers wait for results.");
  count("subscription_events", &o->api.subscription_events, 1, 1'000'000,
        "Maximum number of finished tasks buffered for a slow subscriber; any more are reported as missed.",
        "Each uses about 200 bytes per slow subscriber.");
  count("reads", &o->reads, 1, 1'000'000, "Maximum number of queued read requests (get, list).",
        "Reaching this limit means that the disk is too slow for the read load.");
  count("bulk_jobs", &o->bulk_jobs, 1, 100, "Maximum number of concurrent bulk jobs.",
        "Each keeps 256 commands in flight while it reads the next tasks.");
  count("connections", &o->grpc.connections_max, 16, 1'000'000,
        "Maximum number of concurrent gRPC connections; additional ones are closed immediately.",
        "The open file limit (LimitNOFILE) also caps it: the broker reserves 640 file descriptors for other uses.");
  count("connections_per_address", &o->grpc.connections_per_address_max, 1, 1'000'000,
        "Maximum number of concurrent gRPC connections per IP address (per /64 for IPv6), including local ones; "
        "additional ones are closed immediately.",
        "Each worker or client uses one. Lower it to keep one machine from using too many; raise it for clients behind "
        "a proxy or for many workers per machine.");
  count("web_connections", &o->web.connections_max, 4, 100'000,
        "Maximum number of concurrent connections to the web port; additional ones are closed immediately.",
        "A browser opens up to six, and each long-polling call uses one.");
  size("mailbox", &o->mailbox.bytes, kMiB, 16 * kGiB,
       "Maximum total size of the commands that are received but not yet applied.",
       "A larger value absorbs longer bursts; a smaller one applies backpressure sooner. Enqueue streams may buffer "
       "the same amount again.");
  count("mailbox_commands", &o->mailbox.commands, 100, 1'000'000,
        "Maximum number of commands that are received but not yet applied.",
        "Each may be a pending call, which uses more memory than its task alone. Lower it if memory is limited.");
  set->Duration({"limits.mailbox_wait",
                 "Reject enqueues with a retry delay when pending commands would take longer than this at the recent "
                 "rate; 2 MiB may always be pending.",
                 "Raise it if callers prefer waiting to retrying; lower it to fail faster under overload."},
                &o->mailbox.wait, absl::Milliseconds(10), absl::Minutes(1));
  size("memory", &o->grpc.memory_max, 128 * kMiB, kTiB,
       "Total memory budget of the broker. Half is for in-flight messages; limits.mailbox and storage.block_cache must "
       "fit in the other half.",
       "Set it below the memory limit of the machine. The default is at most 50% of a container's limit.");
}

void DeclareStorage(BrokerOptions* o, OptionSet* set) {
  set->Section("disk", "Protection against running out of disk space.");
  set->Size({"disk.watermark",
             "Reject enqueues while free space is below this value; tasks can still complete. auto: 5% of the "
             "disk, between 1 GB and 5 GB.",
             "Raise it if other programs can fill the same disk quickly."},
            &o->disk.watermark, 0, 1'024 * kTiB, "auto");
  set->Size({"disk.ballast",
             "Disk space reserved in the file BALLAST in data_dir, and released when the disk fills up so that tasks "
             "can still finish. The file is created only if at least this much, and the watermark, remains free. auto: "
             "storage.memtables plus 32 MiB. 0: disabled.",
             "Raise it if many tasks must finish before an operator can free space."},
            &o->disk.ballast, 0, kTiB, "auto");

  set->Section("storage", "Storage caches and integrity checks.");
  set->Size({"storage.block_cache",
             "Size of the read cache, including memtables. The payloads of waiting tasks use the operating system's "
             "page cache instead.",
             "Raise it if many old tasks are read (get, list)."},
            &o->storage.block_cache, 8 * kMiB, kTiB);
  set->Size({"storage.memtables", "Size of the in-memory write buffers, which are flushed to sorted files.",
             "A larger value produces fewer, larger files but slows down crash recovery."},
            &o->storage.memtables, 4 * kMiB, 64 * kGiB);
  set->Duration({"storage.scrub_interval",
                 "How often to verify the checksums of all stored files (a scrub), starting 10 minutes after startup; "
                 "0: only on SIGUSR1.",
                 "Disks can corrupt data silently. The sooner corruption is detected, the more recent the last intact "
                 "backup is."},
                &o->storage.scrub_interval, absl::ZeroDuration(), Days(365));
  set->Size({"storage.scrub_rate", "Maximum bytes per second that a scrub reads; 0: unlimited.",
             "Lower it if commits slow down during a scrub; raise it if a scrub takes longer than its interval."},
            &o->storage.scrub_rate, 0, kTiB);

  set->Section("backup", "Online backups. Set backup.every, or run penstock backup create.");
  set->Text(
      {"backup.dir", "Local directory for backups, with one subdirectory per backup set; empty: backups are disabled.",
       "Use a different disk from data_dir, or copy its contents elsewhere."},
      &o->backup.dir);
  set->Duration({"backup.every", "Interval between scheduled backups; 0: none.",
                 "A restore without logs loses up to this much work."},
                &o->backup.every, absl::ZeroDuration(), Days(30));
  set->Integer({"backup.keep", "How many backups remain in the default set after a scheduled backup; 0: all.",
                "Raise it to be able to restore older states."},
               &o->backup.keep, 0, 10'000);
  set->Duration({"backup.offsite_max_age",
                 "Report a problem if no backup of at most this age has an off-site copy; 0: 2 days, but only once "
                 "penstock-offsite has run.",
                 "If you copy backups off-site, set it to about three times backup.every."},
                &o->backup.offsite_max_age, absl::ZeroDuration(), Days(365));
  set->Size({"backup.rate", "Maximum bytes per second for copying and verifying a backup; 0: unlimited.",
             "Lower it if commits slow down during a backup."},
            &o->backup.rate, 0, kTiB);
  set->Duration({"backup.keep_logs",
                 "How long to retain old write-ahead logs for the next backup, which enables point-in-time recovery "
                 "between backups; 0: disabled.",
                 "Set it higher than the backup interval, ideally twice as high. Everything written in that period "
                 "stays on the data directory's disk."},
                &o->backup.keep_logs, absl::ZeroDuration(), Days(30));
}

void DeclareCluster(ClusterOptions* o, OptionSet* set) {
  set->Section(
      "cluster",
      "Replication and high availability, with one leader and several followers. See docs/operations/cluster.md.");
  set->List({"cluster.etcd", "Addresses of the etcd members, as host:port; empty: the broker is standalone.",
             "List all members. Give etcd a dedicated disk, because every commit waits for it."},
            &o->etcd);
  set->Text({"cluster.etcd_user", "User name for etcd; empty: no password authentication.",
             "Set it if etcd has authentication enabled, unless the common name of cluster.tls.cert is the user."},
            &o->etcd_user);
  set->Text({"cluster.etcd_password_file", "File with the password of cluster.etcd_user, read at each login.",
             "Make it readable only by the broker's user."},
            &o->etcd_password_file);
  set->Text({"cluster.name", "Name of the cluster, which must be the same on all of its brokers.",
             "Change it if several clusters share one etcd."},
            &o->name);
  set->Text({"cluster.broker_name", "Name of this broker; empty: the host name.",
             "Set it if several brokers run on one machine."},
            &o->broker_name);
  set->Text({"cluster.address",
             "Listen address for other brokers, as host:port; empty: port 7422 on the host of grpc.address.",
             "A non-loopback address requires cluster.tls or insecure_allow_plaintext."},
            &o->address);
  set->Bool({"cluster.always_forward",
             "Forward the streams of producers and workers to the leader instead of redirecting them.",
             "Set it if clients reach the brokers only through a load balancer, so that they connect sooner."},
            &o->always_forward);
  set->Text({"cluster.host",
             "Host name or address advertised to brokers and clients; empty: the listen address, or for 0.0.0.0 the "
             "local address used to reach etcd.",
             "Set it in a container, or if certificates contain host names instead of addresses."},
            &o->host);
  set->Text({"cluster.zone", "Availability zone, rack or other failure domain of this broker; empty: unknown.",
             "Set it on all brokers, so that the status checks whether the cluster survives the loss of a zone."},
            &o->zone);
  set->Integer(
      {"cluster.copies",
       "Replication factor: how many brokers must sync a write before it is acknowledged, once that many have joined.",
       "2 survives the loss of one disk. Run one more broker than this to stay available while one is down."},
      &o->copies, 1, 9);
  set->Duration({"cluster.failover_after",
                 "Fail over after this long without a heartbeat from the leader, or after 500ms if its port is closed.",
                 "Raise it if slow disks or virtual machine pauses cause unnecessary failovers."},
                &o->failover_after, absl::Seconds(1), absl::Minutes(1));
  set->Size({"cluster.keep_log",
             "Size of the replication log retained for brokers that were down; a broker that is further behind "
             "receives a full copy of the store.",
             "Raise it if the store is large and restarts are slow. The entire log is read at startup."},
            &o->keep_log, 256 * kKiB, kTiB);
  set->List({"cluster.partitions",
             "Queue patterns that get their own leader, one entry per partition, such as \"mail.* sms\"; empty: one "
             "leader serves all queues.",
             "Set it to the same value on all brokers if one machine's throughput is not enough. See "
             "docs/operations/partitions.md for the limitations."},
            &o->partitions);
  set->Text({"cluster.tls.ca", "CA certificate for all brokers and etcd.",
             "Anyone with a certificate from this CA can read all tasks, so do not reuse the client CA."},
            &o->tls.client_ca_file);
  set->Text(
      {"cluster.tls.cert", "This broker's server and client certificate for connections to other brokers and etcd.",
       "Set this, cluster.tls.key and cluster.tls.ca to accept connections from other machines."},
      &o->tls.certificate_file);
  set->Text({"cluster.tls.key", "Private key for cluster.tls.cert.", "Make it readable only by the broker's user."},
            &o->tls.key_file);
}

}  // namespace

void DeclareOptions(BrokerOptions* options, OptionSet* set) {
  DeclareServing(options, set);
  DeclareSqs(&options->sqs, set);
  DeclareTasks(options, set);
  DeclareLimits(options, set);
  DeclareStorage(options, set);
  DeclareCluster(&options->cluster, set);
}

}  // namespace penstock::broker
