# The options of penstock-broker, each at its default: delete what you do not change.
# Start with: penstock-broker --config FILE. Check with: penstock-broker --config FILE
# --check-config.
# A flag (--limits.payload) wins over the environment (PENSTOCK_LIMITS__PAYLOAD), that over this
# file.
# Durations: 250ms, 30s, 5m, 1h30m, 7d. Sizes: 4096, 64 KiB, 1 MiB, 1 GB.

# Folder that keeps the tasks; made if it does not exist, used by one broker at a time. Put it on a
# disk with fast fsync, and not on a network share. The systemd unit sets /var/lib/penstock.
data_dir: ./penstock-data

# Listen on addresses that other machines reach, without TLS. Only for a network in which everybody
# may read, change and run every task.
insecure_allow_plaintext: false

# How long calls in progress may take to end after SIGTERM; what is left is cut off. Raise it if
# clients wait for answers over slow links; keep it below the service manager's stop timeout.
# Valid: 0s to 10m.
shutdown_grace: 10s

# The API for services, workers and operators.
grpc:
  # Address of the API, as host:port; port 0 takes any that is free. Another than a loopback address
  # needs TLS, or insecure_allow_plaintext.
  address: 127.0.0.1:7420

  # Whether gRPC tools may ask for the API's description; auto: only on a loopback address. Turn it
  # on for debugging with ordinary gRPC tools from elsewhere, off to show strangers nothing.
  # Valid: auto, on, off.
  reflection: auto

# Metrics for Prometheus (/metrics) and health for probes (/healthz, /readyz), unencrypted.
http:
  # Address of the HTTP server, as host:port; empty: none. Another than a loopback address, for a
  # scraper elsewhere, needs http.allow_remote.
  address: 127.0.0.1:7421

  # Allow an http.address that other machines can reach. Other ports still require TLS. Set it for
  # remote probes and scrapers. Metrics reveal queue names and counts, but no payloads.
  allow_remote: false

# The dashboard, the API as JSON over HTTP, and results as web resources; with TLS if gRPC has it.
web:
  # Address of the web port, as host:port; empty: none. auto: 127.0.0.1:7423 if gRPC has port 7420
  # and nothing else listens there, otherwise none. Another than a loopback address needs TLS, or
  # insecure_allow_plaintext.
  address: auto

  # Where people reach the web port, and what links begin with; empty: at its address. Set it behind
  # a proxy, with the path under which that serves it.
  url: ""

  # Names under which the port answers, beside addresses, localhost and the name in web.url. Other
  # names are refused, because any web page could point one at the broker.
  hosts: []

  # Origins of other pages that may call the API, such as https://app.example.com. Name only pages
  # that you trust with all that their readers may do.
  origins: []

  # Refuse every change on the web port. For a dashboard that is only to be looked at.
  read_only: false

  # Folder with the dashboard's files; empty: those built in. For work on the dashboard, and for a
  # broker that was built without it.
  dashboard_dir: ""

# Who may do what.
access:
  # Rules and hashes of tokens, read again when they change; empty: everybody may do everything. Set
  # it before others than you can reach the broker.
  file: ""

# Who changed or destroyed what: penstock audit.
audit:
  # How long entries are kept; 0: none are made, and those that are there are deleted. An audited
  # call waits for one more commit.
  # Valid: 0s to 3650d.
  retention: 90d

  # Entries that are kept at most; the oldest go first. Each takes about 200 bytes of disk. Raise it
  # if services cancel or change many tasks.
  # Valid: 100 to 1000000000.
  entries: 1000000

# Encryption of the API. Files are PEM.
tls:
  # The broker's certificate, with its chain. Set it and tls.key to let other machines connect.
  cert: ""

  # The certificate's private key. Needed with tls.cert; readable by the broker's user only.
  key: ""

  # The authorities whose certificates clients have to show; empty: none has to. Set it so that only
  # known machines connect; without it everybody who reaches the port can.
  client_ca: ""

# What the broker says about its work. Payloads are never logged.
log:
  # trace, debug, info, warn, error or off; one component apart as in "info,engine=debug". Raise it
  # while looking for a fault.
  level: info

  # text for people, json (one object a line) for collectors. Choose json if a machine reads the
  # lines.
  # Valid: text, json.
  format: text

  # File to append to; empty: standard error. Leave it empty under systemd and in containers, which
  # keep standard error.
  file: ""

# How long a silent worker keeps its tasks.
sessions:
  # A worker that is not heard of for this long loses its tasks to others, unless it asks for
  # another time. Shorter: tasks of a dead machine run again sooner. Longer: less renewal, more
  # tolerance of pauses.
  # Valid: 2s to 12h.
  lease_default: 30s

  # Longest lease that a worker may ask for. Lower it so that no worker can hold tasks for hours
  # after it died.
  # Valid: 2s to 12h.
  lease_max: 12h

  # A worker whose connection broke may resume its session within this time; then its tasks go to
  # others. 0 hands them on at once. Raise it on networks that drop connections.
  # Valid: 0s to 1h.
  grace: 3s

  # After a restart, how long running tasks wait for their workers to come back before they run
  # again. Raise it if workers need longer to reconnect; lower it if a second run does no harm.
  # Valid: 0s to 1h.
  reclaim_window: 30s

# How failed attempts are repeated, for tasks and queues that have no policy of their own.
retry:
  # Runs of a task in all, the first included; then it is dead. 20 attempts last about 4 hours at
  # the backoff below, 8 at most: time to notice and repair.
  # Valid: 1 to 1000.
  max_attempts: 20

  # How the wait grows: exponential (times retry.multiplier from attempt to attempt), linear (by
  # retry.initial_backoff), or fixed. linear and fixed come back sooner, which suits what is
  # repaired soon and harms what is overloaded.
  # Valid: exponential, linear, fixed.
  backoff: exponential

  # Wait before the second attempt, before jitter. Raise it if what fails needs longer to recover.
  # Valid: 1ms to 30d.
  initial_backoff: 1s

  # Growth of the wait from attempt to attempt, with retry.backoff=exponential. Lower it so that
  # tasks are tried more often during a long outage.
  # Valid: 1 to 100.
  multiplier: 2

  # Longest wait between attempts. Lower it so that tasks come back sooner after a long outage.
  # Valid: 1ms to 365d.
  max_backoff: 1h

  # The part of the wait that is random, from 0 to 1. 1 spreads the attempts of tasks that failed
  # together; 0 makes waits predictable.
  # Valid: 0 to 1.
  jitter: 1

# Longest run of one attempt, for tasks that set none, of queues that are made from then on; the
# worker ends it then. Lower it to notice handlers that hang; raise it for long work.
# Valid: 1ms to 30d.
run_timeout: 30m

# How long finished tasks are kept, unless the task says otherwise. A queue takes these when it is
# made.
retention:
  # Completed and cancelled tasks and their results. Shorter saves disk; a task with a result that
  # nobody fetched by then has lost it.
  # Valid: 0s to 365d.
  completed: 24h

  # Dead tasks, with payload and errors, for redrive. Long enough for somebody to look after them.
  # Valid: 0s to 3650d.
  dead: 30d

# Everything has a limit. Reaching one gives RESOURCE_EXHAUSTED (or INVALID_ARGUMENT for a field)
# and its name.
limits:
  # Largest payload of a task. A queue is no file store: put large data elsewhere and its address
  # into the task. Raise limits.message with it.
  # Valid: 1 B to 16 MiB.
  payload: 1 MiB

  # Largest result of a task. Results are kept until their retention ends. Raise limits.message with
  # it.
  # Valid: 1 B to 16 MiB.
  result: 1 MiB

  # Keys and values of a task's headers together. Headers are read by every worker that gets the
  # task; large ones belong into the payload.
  # Valid: 0 B to 1 MiB.
  headers: 8 KiB

  # Longest name of a queue or a type. Lower it if names go into systems that take less; 256 B is
  # the most that the API promises.
  # Valid: 8 B to 256 B.
  name: 256 B

  # Longest unique key or header key. Lower it if keys go into systems that take less; 256 B is the
  # most that the API promises.
  # Valid: 8 B to 256 B.
  key: 256 B

  # Message and detail of an attempt's error; longer text is cut. Every attempt of a dead task keeps
  # its own.
  # Valid: 256 B to 1 MiB.
  error_text: 16 KiB

  # One log line of a task; longer lines are cut. Raise it for handlers that write long lines.
  # Valid: 64 B to 64 KiB.
  log_line: 4 KiB

  # Log lines kept with a task; later ones are dropped, and the task says so. Raise it if handlers'
  # logs are kept nowhere else.
  # Valid: 0 B to 16 MiB.
  log_bytes_per_task: 64 KiB

  # What a handler saves for the task's next attempt; more is refused. It is written to disk each
  # time: save where to go on, and put large data elsewhere.
  # Valid: 1 B to 1 MiB.
  checkpoint: 64 KiB

  # Largest gRPC message that the broker receives. A batch of tasks is one message. At least
  # limits.payload, its headers and 64 KiB.
  # Valid: 128 KiB to 64 MiB.
  message: 4 MiB

  # Tasks of one enqueue call, which are stored all or none. Lower it to keep single commits short.
  # Valid: 1 to 10000.
  tasks_per_call: 10000

  # Tasks that one worker may hold, started or prefetched. Raise it for workers with very many small
  # tasks; what a dead worker holds runs again.
  # Valid: 1 to 10000.
  tasks_per_worker: 1000

  # Queues. They appear on first use, so a slip in a name makes one. Raise it if you use a queue per
  # customer; each costs memory. Metrics show the 200 busiest.
  # Valid: 1 to 1000000.
  queues: 10000

  # Task types over all queues. A type names a handler. If something varies per task, it belongs
  # into the payload.
  # Valid: 1 to 1000000.
  types: 10000

  # Lanes over all queues: each FIFO key with tasks has one, and of other tasks each type, priority
  # and group. Each costs some 250 bytes of memory. Raise it, with limits.memory, for more keys or
  # groups at a time.
  # Valid: 1000 to 100000000.
  lanes: 2000000

  # Schedules. Each costs memory, and a commit at each of its ticks.
  # Valid: 1 to 1000000.
  schedules: 10000

  # Tasks of all schedules together. They are kept in memory: put large payloads elsewhere and their
  # address into the task.
  # Valid: 64 KiB to 4 GiB.
  schedule_bytes: 64 MiB

  # Throttles. Each is looked at for every task that it counts.
  # Valid: 1 to 100000.
  throttles: 1000

  # Workers connected, or within their grace. Raise it for larger fleets, together with the
  # service's limit of open files (LimitNOFILE).
  # Valid: 1 to 100000.
  sessions: 4096

  # Calls that wait for a task, watch one, or subscribe to a queue. Each costs memory; raise it if
  # very many callers wait for results.
  # Valid: 1 to 10000000.
  watchers: 100000

  # Finished tasks that wait for a subscriber who reads slowly; what comes beyond them is told as
  # missed. Each takes about 200 bytes, for each subscriber that is slow.
  # Valid: 1 to 1000000.
  subscription_events: 10000

  # Reads (get, list) that wait for a thread. Reaching it means that the disk is too slow for the
  # questions asked.
  # Valid: 1 to 1000000.
  reads: 1000

  # Bulk jobs that run at a time. Each has 256 commands under way, and reads for its next ones.
  # Valid: 1 to 100.
  bulk_jobs: 16

  # gRPC connections at a time; what comes beyond them is closed at once. Fewer if the process may
  # not open so many files: of those (LimitNOFILE) 640 are left to the rest of the broker.
  # Valid: 16 to 1000000.
  connections: 10000

  # gRPC connections at a time from one address (of IPv6: from one network of 64 bits), this
  # machine's own included; what comes beyond them is closed at once. A worker or a client has one.
  # Lower it so that no machine can take many; raise it for clients behind one proxy, or for more
  # workers on a machine.
  # Valid: 1 to 1000000.
  connections_per_address: 2000

  # Connections to the web port at a time; what comes beyond them is closed at once. A browser opens
  # up to six, and each call that waits needs one.
  # Valid: 4 to 100000.
  web_connections: 1000

  # Commands received and not yet applied. Larger takes in longer bursts; smaller tells callers
  # sooner to slow down. As much again may wait in enqueue streams.
  # Valid: 1 MiB to 16 GiB.
  mailbox: 64 MiB

  # Commands received and not yet applied. Each may be a call that waits, and holds more than its
  # task: lower it where memory is short.
  # Valid: 100 to 1000000.
  mailbox_commands: 10000

  # Enqueues are refused, with the time to come again, when what waits takes longer than this at the
  # rate of the last seconds; 2 MiB may always wait. Raise it where callers would rather wait than
  # come again; lower it to answer sooner under overload.
  # Valid: 10ms to 1m.
  mailbox_wait: 2s

  # Memory of the whole broker. Half is for messages on their way in or out; limits.mailbox and
  # storage.block_cache must fit into the other. Set it below what the machine or the container
  # grants.
  # Valid: 128 MiB to 1 TiB.
  memory: 1 GiB

# What happens before the disk is full.
disk:
  # Enqueues are refused while less than this is free; completions go on. auto: 1 GB or 5 % of the
  # disk, whichever is more. Raise it if others fill the same disk quickly.
  # Valid: auto or 0 B to 1024 TiB.
  watermark: auto

  # Space that is kept in reserve, as a file BALLAST in data_dir, and given up when the disk is full
  # all the same: so that tasks are finished meanwhile. Made when at least that much, and the
  # watermark, stays free beside it. auto: storage.memtables and 32 MiB. 0: none. Raise it if many
  # tasks have to be finished before somebody frees space.
  # Valid: auto or 0 B to 1 TiB.
  ballast: auto

# Memory of the store, and the care for what is stored.
storage:
  # Data read from disk that is kept in memory, memtables included; not the payloads of waiting
  # tasks, which the system's page cache has. Raise it if many old tasks are read (get, list).
  # Valid: 8 MiB to 1 TiB.
  block_cache: 128 MiB

  # Data written that is kept in memory until it is written out sorted. Larger means fewer and
  # larger files, and a longer start after a crash.
  # Valid: 4 MiB to 64 GiB.
  memtables: 96 MiB

  # How often all stored files are read and their checksums compared (a scrub), the first time 10
  # minutes after the start; 0: only when asked (signal USR1). A disk that loses data does so
  # without a word: the sooner it is known, the newer the backup that is still whole.
  # Valid: 0s to 365d.
  scrub_interval: 24h

  # Bytes a second that a scrub reads; 0: as fast as the disk is. Lower it if commits become slow
  # meanwhile; raise it if a scrub takes longer than its interval.
  # Valid: 0 B to 1 TiB.
  scrub_rate: 16 MiB

# Backups of the running broker: penstock backup create.
backup:
  # Folder of this machine that backups may be written to, each set in a folder of its own; empty:
  # none. Put it on another disk than data_dir, or have its content copied elsewhere.
  dir: ""

  # Bytes a second that a backup copies and reads again; 0: as fast as the disks are. Lower it if
  # commits become slow during a backup.
  # Valid: 0 B to 1 TiB.
  rate: 64 MiB

  # How long write-ahead logs that are not needed any more are kept for the next backup, so that a
  # restore can stop at any moment between two backups; 0: not at all. Set it to more than the time
  # from one backup to the next, twice that for safety. All that is written in that time lies on the
  # data folder's disk meanwhile.
  # Valid: 0s to 30d.
  keep_logs: 0s

# Several brokers, of which one leads and the others keep copies: docs/operations/cluster.md.
cluster:
  # The members of etcd, as host:port; none: the broker is standalone. Name all of them. Give etcd a
  # disk of its own, since every commit waits for it.
  etcd: []

  # User name for etcd; empty: no password authentication. Set it if etcd has authentication
  # enabled, unless the common name of cluster.tls.cert is the user.
  etcd_user: ""

  # File with the password of cluster.etcd_user, read at each login. Make it readable by the
  # broker's user only.
  etcd_password_file: ""

  # The same on all brokers of a cluster. Change it if several clusters share an etcd.
  name: penstock

  # What this broker is called; empty: as its machine. Set it if a machine has several brokers.
  broker_name: ""

  # Address of the port for other brokers, as host:port; empty: port 7422 on the host of
  # grpc.address. Another than a loopback address needs cluster.tls, or insecure_allow_plaintext.
  address: ""

  # Forward the streams of producers and workers to the leader instead of redirecting them. Set it
  # if clients reach the brokers only through a load balancer. Older client libraries need it there,
  # and current ones connect sooner.
  always_forward: false

  # The name or address by which brokers and clients reach this broker; empty: the one that it
  # listens on, or for 0.0.0.0 the one from which it reaches etcd. Set it if certificates have names
  # instead of addresses, or in a container.
  host: ""

  # On how many brokers' disks a commit is before it counts, once so many have joined. 2 survives
  # one lost disk. Have one broker more than this, to go on while one is away.
  # Valid: 1 to 9.
  copies: 2

  # A leader that gives no sign of life for so long is replaced; one whose port is closed after
  # 500ms. Raise it if slow disks or pauses of virtual machines cause needless takeovers.
  # Valid: 1s to 1m.
  failover_after: 1s500ms

  # Commits that are kept for a broker that was away; one that has missed more gets a copy of the
  # store. Raise it if the store is large and restarts take long; a start reads all of it.
  # Valid: 256 KiB to 1 TiB.
  keep_log: 1 GiB

  # Queues that get leaders of their own: each entry is a partition, as in "mail.* sms"; none: one
  # leader has all. Set it, alike on all brokers, if one machine's rate is too little.
  # docs/operations/partitions.md says what ends at a partition.
  partitions: []

  tls:
    # The authority of the certificates of all brokers and of etcd. Whoever has one of its
    # certificates can read all tasks, so do not take the clients' authority.
    ca: ""

    # This broker's certificate for other brokers and etcd, as server and as client. Set it,
    # cluster.tls.key and cluster.tls.ca to let other machines connect.
    cert: ""

    # That certificate's private key. Readable by the broker's user only.
    key: ""
