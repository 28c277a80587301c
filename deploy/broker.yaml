# All penstock-broker options, with their defaults. Delete the ones that you do not change.
# Start with: penstock-broker --config FILE. Validate with: penstock-broker --config FILE
# --check-config.
# Flags (--limits.payload) override environment variables (PENSTOCK_LIMITS__PAYLOAD), which override
# this file.
# Durations: 250ms, 30s, 5m, 1h30m, 7d. Sizes: 4096, 64 KiB, 1 MiB, 1 GB.

# Directory that stores the tasks. It is created if missing, and only one broker can use it at a
# time. Use a local disk with fast fsync, not a network share. The systemd unit sets
# /var/lib/penstock.
data_dir: ./penstock-data

# Allow listening on non-loopback addresses without TLS, even without access.file. Use this only if
# everyone on the network may read, change and run every task.
insecure_allow_plaintext: false

# Allow TLS on non-loopback addresses without access.file or tls.client_ca, and allow starting
# without access.file on data that was last served with one. Use this only if everyone who can
# connect may read, change and run every task.
insecure_allow_unauthenticated: false

# Graceful shutdown timeout: how long in-flight calls may continue after SIGTERM before they are
# cancelled. Raise it for clients on slow links; keep it below the service manager's stop timeout.
# Valid: 0s to 10m.
shutdown_grace: 10s

# The gRPC API for producers, workers and operators.
grpc:
  # Listen address of the API, as host:port; port 0 selects a free port. A non-loopback address
  # requires TLS, and access.file or tls.client_ca.
  address: 127.0.0.1:7420

  # Enable gRPC server reflection; auto: only on a loopback address. Turn it on to debug remotely
  # with tools such as grpcurl, or off to hide the API schema.
  # Valid: auto, on, off.
  reflection: auto

# Prometheus metrics (/metrics) and health checks (/healthz, /readyz), served without TLS.
http:
  # Listen address of the HTTP server, as host:port; empty: disabled. A non-loopback address, for
  # example for a remote scraper, requires http.allow_remote.
  address: 127.0.0.1:7421

  # Allow an http.address that other machines can reach. Other ports still require TLS. Set it for
  # remote probes and scrapers. Metrics reveal queue names and counts, but no payloads.
  allow_remote: false

  # Serve CPU and heap profiles at /debug/pprof/, without authentication. Set it for penstock debug
  # profile, pprof or Pyroscope.
  profiling: false

# The dashboard, the HTTP API and result downloads. The port uses TLS if gRPC does.
web:
  # Listen address of the web port, as host:port. Empty disables it. auto uses 127.0.0.1:7423 if
  # that is free and gRPC uses port 7420, and otherwise disables it. A non-loopback address requires
  # TLS, and access.file or tls.client_ca.
  address: auto

  # Public URL of the web port, also used in signed URLs. Empty uses the Host of each request. Set
  # it behind a reverse proxy, including the path prefix.
  url: ""

  # Host names to accept besides IP addresses, localhost and the host in web.url; *.example.com and
  # * are wildcards. To prevent DNS rebinding, requests for other names need a valid token.
  hosts: []

  # Origins of web applications that may call the API (CORS), such as https://app.example.com. List
  # only applications that you trust with the permissions of their users.
  origins: []

  # IP addresses or CIDR ranges of reverse proxies whose X-Forwarded-For, X-Forwarded-Proto and
  # web.user_header are trusted. Set it to record client addresses in the audit log.
  trusted_proxies: []

  # Header in which a trusted proxy sends the authenticated user, such as X-Forwarded-User. Set it
  # for single sign-on. The proxy must overwrite this header in every request.
  user_header: ""

  # Environment name that the dashboard shows, also before sign-in. Set it to tell production from
  # staging.
  environment: ""

  # Color of the environment name: red, orange, yellow, green, blue, purple, gray or "#rrggbb". Use
  # a warning color for production.
  environment_color: gray

  # URL of a task's logs or trace, with {task_id}, {trace_id}, {queue}, {type}, {start_ms} or
  # {end_ms}. Set it to link the dashboard to your tools. It is visible before sign-in.
  task_link: ""

  # Reject all changes on the web port. Enable it for a view-only dashboard.
  read_only: false

  # Directory with the dashboard's files. Empty uses the built-in files. Set it to develop the
  # dashboard, or if the broker was built without it.
  dashboard_dir: ""

# Access control: authentication and permissions.
access:
  # File with access rules and token hashes, reloaded when it changes; empty: no access control. Set
  # it before anyone else can reach the broker.
  file: ""

# The audit log records who changed or deleted what. Read it with penstock audit.
audit:
  # How long audit log entries are retained; 0 disables the audit log and deletes existing entries.
  # An audited call waits for one additional commit.
  # Valid: 0s to 3650d.
  retention: 90d

  # Maximum number of audit log entries; the oldest are deleted first. Each uses about 200 bytes of
  # disk space. Raise it if producers cancel or update many tasks.
  # Valid: 100 to 1000000000.
  entries: 1000000

# TLS encryption for the API. All files are in PEM format.
tls:
  # The broker's certificate, with its chain. Set this and tls.key to accept connections from other
  # machines.
  cert: ""

  # The certificate's private key. Required with tls.cert. Make it readable only by the broker's
  # user.
  key: ""

  # CA certificates for verifying clients (mutual TLS); empty: no client certificate is required.
  # Set it to accept only known machines; otherwise anyone who can reach the port can connect.
  client_ca: ""

# Logging. Payloads are never logged.
log:
  # Log level: trace, debug, info, warn, error or off. Override it per component as in
  # "info,engine=debug". Use debug or trace for troubleshooting.
  level: info

  # Log format: text, or json (one object per line). Use json with a log collector.
  # Valid: text, json.
  format: text

  # Append logs to this file; empty: standard error. Leave it empty under systemd and in containers,
  # which capture standard error.
  file: ""

# The Amazon SQS-compatible endpoint. The port uses TLS if gRPC does.
sqs:
  # Listen address of the SQS port, as host:port, such as 127.0.0.1:9324. Empty disables it; --dev
  # uses a free port. A non-loopback address requires TLS, and access.file or tls.client_ca.
  address: ""

  # Base of the queue URLs in responses. Empty uses the Host of each request. Set it behind a proxy
  # that terminates TLS.
  url: ""

  # The 12-digit account ID in queue URLs and ARNs. Set it if applications compare these with their
  # configuration.
  account: 000000000000

  # The region in ARNs if a request is not signed. Signed requests use the region of their
  # signature.
  region: us-east-1

  # Create a queue on first use instead of returning QueueDoesNotExist. Enable it for development
  # and tests.
  auto_create: false

  # File with the master key from which secret access keys are derived, read at startup. Set it with
  # access.file to verify signatures. Use the same key on all brokers, and keep it secret.
  key_file: ""

  # Maximum number of concurrent connections to the SQS port; additional ones are closed
  # immediately. Each long poll uses one. The open file limit (LimitNOFILE) also caps it.
  # Valid: 4 to 1000000.
  connections: 10000

  # How long a request waits for a cluster to elect a leader before it fails with HTTP 503. Keep it
  # above cluster.failover_after and below the SDK's read timeout.
  # Valid: 0s to 5m.
  failover_timeout: 15s

# Leases (visibility timeouts): how long an unresponsive worker keeps its tasks.
sessions:
  # Reassign a worker's tasks after this long without a heartbeat, unless the worker requests a
  # different lease. A shorter lease recovers tasks from a failed machine sooner. A longer one needs
  # fewer heartbeats and tolerates longer pauses.
  # Valid: 2s to 12h.
  lease_default: 30s

  # Maximum lease that a worker may request. Lower it so that a crashed worker cannot hold tasks for
  # hours.
  # Valid: 2s to 12h.
  lease_max: 12h

  # How long a disconnected worker has to resume its session before its tasks are reassigned. 0
  # reassigns them immediately. Raise it on unreliable networks.
  # Valid: 0s to 1h.
  grace: 3s

  # How long to wait for workers to reconnect after a broker restart before their tasks are
  # reassigned. Raise it if workers need longer to reconnect; lower it if running a task twice is
  # harmless.
  # Valid: 0s to 1h.
  reclaim_window: 30s

# Default retry policy, for tasks and queues that do not set their own.
retry:
  # Maximum attempts per task, including the first, before it becomes dead. With the default
  # backoff, 20 attempts take about 4 hours (at most 8), which leaves time to fix the cause.
  # Valid: 1 to 1000.
  max_attempts: 20

  # Backoff strategy: exponential (multiplies the delay by retry.multiplier), linear (adds
  # retry.initial_backoff), or fixed. Linear and fixed backoff retry sooner, which suits short
  # outages but adds load to an overloaded service.
  # Valid: exponential, linear, fixed.
  backoff: exponential

  # Delay before the first retry, excluding jitter. Raise it if failing services need longer to
  # recover.
  # Valid: 1ms to 30d.
  initial_backoff: 1s

  # Factor by which the delay grows after each attempt, with retry.backoff=exponential. Lower it to
  # retry more often during a long outage.
  # Valid: 1 to 100.
  multiplier: 2

  # Maximum delay between attempts. Lower it so that tasks are retried sooner after a long outage.
  # Valid: 1ms to 365d.
  max_backoff: 1h

  # Fraction of the delay that is randomized, from 0 to 1. 1 spreads out the retries of tasks that
  # failed together; 0 makes delays predictable.
  # Valid: 0 to 1.
  jitter: 1

# Default timeout per attempt, enforced by the worker, or by the broker after a grace period. Queues
# and tasks can override it. Lower it to detect hung handlers sooner; raise it for long-running
# tasks.
# Valid: 1ms to 30d.
run_timeout: 30m

# How long finished tasks are retained. Queues and tasks can override these defaults.
retention:
  # Retention period for completed and cancelled tasks and their results. A shorter period saves
  # disk space, but results that are not fetched in time are lost.
  # Valid: 0s to 365d.
  completed: 24h

  # Retention period for dead tasks, including their payloads and errors. Allow enough time to
  # investigate and redrive them.
  # Valid: 0s to 3650d.
  dead: 30d

  # Maximum retention period for completed and cancelled tasks and cached results; 0s means no
  # limit. It applies to all queues without max_retention, including existing ones, and tasks cannot
  # override it. Set it so that producers cannot keep results for up to 365 days.
  # Valid: 0s to 365d.
  max: 0s

# Resource limits. Exceeding one returns RESOURCE_EXHAUSTED (or INVALID_ARGUMENT for a field) with
# the name of the limit.
limits:
  # Maximum size of a task's payload. Pass large data in the task's files. If you raise it, also
  # raise limits.message.
  # Valid: 1 B to 16 MiB.
  payload: 1 MiB

  # Maximum size of a task's result. Results are stored for the retention period. If you raise it,
  # also raise limits.message.
  # Valid: 1 B to 16 MiB.
  result: 1 MiB

  # Maximum size of an input or output file of a task. Files are stored, replicated and backed up
  # like tasks.
  # Valid: 1 B to 4 GiB.
  file: 256 MiB

  # Stored bytes at which a queue without max_stored_bytes rejects enqueues; 0 means no limit. Set
  # it so that one queue cannot fill the disk.
  # Valid: 0 B to 1024 TiB.
  stored_bytes_per_queue: 0 B

  # Maximum total size of a task's header keys and values. Every worker that receives the task reads
  # its headers; put large values in the payload.
  # Valid: 0 B to 1 MiB.
  headers: 8 KiB

  # Maximum length of a queue or type name. Lower it if other systems require shorter names; the API
  # supports at most 256 B.
  # Valid: 8 B to 256 B.
  name: 256 B

  # Maximum length of a unique key or header key. Lower it if other systems require shorter keys;
  # the API supports at most 256 B.
  # Valid: 8 B to 256 B.
  key: 256 B

  # Maximum size of an attempt's error message and detail; longer text is truncated. A dead task
  # stores one error per attempt.
  # Valid: 256 B to 1 MiB.
  error_text: 16 KiB

  # Maximum length of a task's log line; longer lines are truncated. Raise it for handlers that
  # write long lines.
  # Valid: 64 B to 64 KiB.
  log_line: 4 KiB

  # Maximum log size per task; further lines are dropped, and the log is marked as truncated. Raise
  # it if handler logs are not stored anywhere else.
  # Valid: 0 B to 16 MiB.
  log_bytes_per_task: 64 KiB

  # Maximum size of a task's output stream, over all attempts; further items are rejected. Each item
  # counts its JSON, its step name and 16 bytes.
  # Valid: 1 KiB to 1 GiB.
  output_bytes_per_task: 64 MiB

  # Maximum size of the checkpoint that a handler saves for the next attempt; larger ones are
  # rejected. Every checkpoint is written to disk, so save only the position to resume from and
  # store large data elsewhere.
  # Valid: 1 B to 1 MiB.
  checkpoint: 64 KiB

  # Maximum size of an incoming gRPC message. A batch of tasks is one message. It must be at least
  # limits.payload plus the headers plus 64 KiB.
  # Valid: 128 KiB to 64 MiB.
  message: 4 MiB

  # Maximum number of tasks per enqueue call. The tasks of a call are stored atomically. Lower it to
  # keep individual commits short.
  # Valid: 1 to 10000.
  tasks_per_call: 10000

  # Maximum number of running and prefetched tasks per worker. Raise it for workers that process
  # many small tasks. If a worker crashes, all of its tasks are redelivered.
  # Valid: 1 to 10000.
  tasks_per_worker: 1000

  # Maximum number of queues. Queues are created on first use, so a typo in a name creates one.
  # Raise it if you use one queue per customer; each uses memory. Metrics cover the 200 busiest.
  # Valid: 1 to 1000000.
  queues: 10000

  # Maximum number of task types across all queues. A type identifies a handler. Put data that
  # varies per task in the payload.
  # Valid: 1 to 1000000.
  types: 10000

  # Maximum number of lanes across all queues: one per FIFO key with tasks, and one per type,
  # priority and group for other tasks. Each uses about 250 bytes of memory. Raise it, along with
  # limits.memory, to allow more active keys or groups.
  # Valid: 1000 to 100000000.
  lanes: 2000000

  # Maximum number of schedules. Each uses memory, and one commit every time it fires.
  # Valid: 1 to 1000000.
  schedules: 10000

  # Maximum total size of the task templates of all schedules. They are kept in memory, so store
  # large payloads elsewhere and put a reference in the task.
  # Valid: 64 KiB to 4 GiB.
  schedule_bytes: 64 MiB

  # Maximum number of throttles. Each is evaluated for every task that it applies to.
  # Valid: 1 to 100000.
  throttles: 1000

  # Maximum number of source cursors. Each stores up to 64 KiB on disk until it is deleted.
  # Valid: 1 to 100000.
  cursors: 10000

  # Maximum number of workers, including disconnected ones within their grace period. Raise it for
  # larger fleets, along with the service's open file limit (LimitNOFILE).
  # Valid: 1 to 100000.
  sessions: 4096

  # Maximum number of waiting long polls, and of distinct workers that poll. Raise it for more pull
  # workers or SQS consumers, along with the connection limit of their port.
  # Valid: 1 to 1000000.
  polls: 20000

  # Maximum number of tasks per queue that are leased to pull workers and SQS consumers. All queues
  # together may have four times as many. Each lease uses memory.
  # Valid: 1 to 1000000.
  pull_leases: 120000

  # Maximum number of concurrent calls that wait for a task, watch a task, or subscribe to a queue.
  # Each uses memory; raise it if many callers wait for results.
  # Valid: 1 to 10000000.
  watchers: 100000

  # Maximum number of finished tasks buffered for a slow subscriber; any more are reported as
  # missed. Each uses about 200 bytes per slow subscriber.
  # Valid: 1 to 1000000.
  subscription_events: 10000

  # Maximum number of queued read requests (get, list). Reaching this limit means that the disk is
  # too slow for the read load.
  # Valid: 1 to 1000000.
  reads: 1000

  # Maximum number of concurrent bulk jobs. Each keeps 256 commands in flight while it reads the
  # next tasks.
  # Valid: 1 to 100.
  bulk_jobs: 16

  # Maximum number of concurrent gRPC connections; additional ones are closed immediately. The open
  # file limit (LimitNOFILE) also caps it: the broker reserves 640 file descriptors for other uses.
  # Valid: 16 to 1000000.
  connections: 10000

  # Maximum number of concurrent gRPC connections per IP address (per /64 for IPv6), including local
  # ones; additional ones are closed immediately. Each worker or client uses one. Lower it to keep
  # one machine from using too many; raise it for clients behind a proxy or for many workers per
  # machine.
  # Valid: 1 to 1000000.
  connections_per_address: 2000

  # Maximum number of concurrent connections to the web port; additional ones are closed
  # immediately. A browser opens up to six, and each long-polling call uses one.
  # Valid: 4 to 100000.
  web_connections: 2000

  # Maximum total size of the commands that are received but not yet applied. A larger value absorbs
  # longer bursts; a smaller one applies backpressure sooner. Enqueue streams may buffer the same
  # amount again.
  # Valid: 1 MiB to 16 GiB.
  mailbox: 64 MiB

  # Maximum number of commands that are received but not yet applied. Each may be a pending call,
  # which uses more memory than its task alone. Lower it if memory is limited.
  # Valid: 100 to 1000000.
  mailbox_commands: 10000

  # Reject enqueues with a retry delay when pending commands would take longer than this at the
  # recent rate; 2 MiB may always be pending. Raise it if callers prefer waiting to retrying; lower
  # it to fail faster under overload.
  # Valid: 10ms to 1m.
  mailbox_wait: 2s

  # Total memory budget of the broker. Half is for in-flight messages; limits.mailbox and
  # storage.block_cache must fit in the other half. Set it below the memory limit of the machine.
  # The default is at most 50% of a container's limit.
  # Valid: 128 MiB to 1 TiB.
  memory: 1 GiB

# Protection against running out of disk space.
disk:
  # Reject enqueues while free space is below this value; tasks can still complete. auto: 5% of the
  # disk, between 1 GB and 5 GB. Raise it if other programs can fill the same disk quickly.
  # Valid: auto or 0 B to 1024 TiB.
  watermark: auto

  # Disk space reserved in the file BALLAST in data_dir, and released when the disk fills up so that
  # tasks can still finish. The file is created only if at least this much, and the watermark,
  # remains free. auto: storage.memtables plus 32 MiB. 0: disabled. Raise it if many tasks must
  # finish before an operator can free space.
  # Valid: auto or 0 B to 1 TiB.
  ballast: auto

# Storage caches and integrity checks.
storage:
  # Size of the read cache, including memtables. The payloads of waiting tasks use the operating
  # system's page cache instead. Raise it if many old tasks are read (get, list).
  # Valid: 8 MiB to 1 TiB.
  block_cache: 128 MiB

  # Size of the in-memory write buffers, which are flushed to sorted files. A larger value produces
  # fewer, larger files but slows down crash recovery.
  # Valid: 4 MiB to 64 GiB.
  memtables: 96 MiB

  # How often to verify the checksums of all stored files (a scrub), starting 10 minutes after
  # startup; 0: only on SIGUSR1. Disks can corrupt data silently. The sooner corruption is detected,
  # the more recent the last intact backup is.
  # Valid: 0s to 365d.
  scrub_interval: 24h

  # Maximum bytes per second that a scrub reads; 0: unlimited. Lower it if commits slow down during
  # a scrub; raise it if a scrub takes longer than its interval.
  # Valid: 0 B to 1 TiB.
  scrub_rate: 16 MiB

# Online backups. Set backup.every, or run penstock backup create.
backup:
  # Local directory for backups, with one subdirectory per backup set; empty: backups are disabled.
  # Use a different disk from data_dir, or copy its contents elsewhere.
  dir: ""

  # Interval between scheduled backups; 0: none. A restore without logs loses up to this much work.
  # Valid: 0s to 30d.
  every: 0s

  # How many backups remain in the default set after a scheduled backup; 0: all. Raise it to be able
  # to restore older states.
  # Valid: 0 to 10000.
  keep: 24

  # Report a problem if no backup of at most this age has an off-site copy; 0: 2 days, but only once
  # penstock-offsite has run. If you copy backups off-site, set it to about three times
  # backup.every.
  # Valid: 0s to 365d.
  offsite_max_age: 0s

  # Maximum bytes per second for copying and verifying a backup; 0: unlimited. Lower it if commits
  # slow down during a backup.
  # Valid: 0 B to 1 TiB.
  rate: 64 MiB

  # How long to retain old write-ahead logs for the next backup, which enables point-in-time
  # recovery between backups; 0: disabled. Set it higher than the backup interval, ideally twice as
  # high. Everything written in that period stays on the data directory's disk.
  # Valid: 0s to 30d.
  keep_logs: 0s

# Replication and high availability, with one leader and several followers. See
# docs/operations/cluster.md.
cluster:
  # Addresses of the etcd members, as host:port; empty: the broker is standalone. List all members.
  # Give etcd a dedicated disk, because every commit waits for it.
  etcd: []

  # User name for etcd; empty: no password authentication. Set it if etcd has authentication
  # enabled, unless the common name of cluster.tls.cert is the user.
  etcd_user: ""

  # File with the password of cluster.etcd_user, read at each login. Make it readable only by the
  # broker's user.
  etcd_password_file: ""

  # Name of the cluster, which must be the same on all of its brokers. Change it if several clusters
  # share one etcd.
  name: penstock

  # Name of this broker; empty: the host name. Set it if several brokers run on one machine.
  broker_name: ""

  # Listen address for other brokers, as host:port; empty: port 7422 on the host of grpc.address. A
  # non-loopback address requires cluster.tls or insecure_allow_plaintext.
  address: ""

  # Forward the streams of producers and workers to the leader instead of redirecting them. Set it
  # if clients reach the brokers only through a load balancer, so that they connect sooner.
  always_forward: false

  # Host name or address advertised to brokers and clients; empty: the listen address, or for
  # 0.0.0.0 the local address used to reach etcd. Set it in a container, or if certificates contain
  # host names instead of addresses.
  host: ""

  # Availability zone, rack or other failure domain of this broker; empty: unknown. Set it on all
  # brokers, so that the status checks whether the cluster survives the loss of a zone.
  zone: ""

  # Replication factor: how many brokers must sync a write before it is acknowledged, once that many
  # have joined. 2 survives the loss of one disk. Run one more broker than this to stay available
  # while one is down.
  # Valid: 1 to 9.
  copies: 2

  # Fail over after this long without a heartbeat from the leader, or after 500ms if its port is
  # closed. Raise it if slow disks or virtual machine pauses cause unnecessary failovers.
  # Valid: 1s to 1m.
  failover_after: 1s500ms

  # Size of the replication log retained for brokers that were down; a broker that is further behind
  # receives a full copy of the store. Raise it if the store is large and restarts are slow. The
  # entire log is read at startup.
  # Valid: 256 KiB to 1 TiB.
  keep_log: 1 GiB

  # Queue patterns that get their own leader, one entry per partition, such as "mail.* sms"; empty:
  # one leader serves all queues. Set it to the same value on all brokers if one machine's
  # throughput is not enough. See docs/operations/partitions.md for the limitations.
  partitions: []

  tls:
    # CA certificate for all brokers and etcd. Anyone with a certificate from this CA can read all
    # tasks, so do not reuse the client CA.
    ca: ""

    # This broker's server and client certificate for connections to other brokers and etcd. Set
    # this, cluster.tls.key and cluster.tls.ca to accept connections from other machines.
    cert: ""

    # Private key for cluster.tls.cert. Make it readable only by the broker's user.
    key: ""
