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
  set->Text({"data_dir", "Folder that keeps the tasks; made if it does not exist, used by one broker at a time.",
             "Put it on a disk with fast fsync, and not on a network share. The systemd unit sets /var/lib/penstock."},
            &o->data_dir);
  set->Bool({"insecure_allow_plaintext", "Listen on addresses that other machines reach, without TLS.",
             "Only for a network in which everybody may read, change and run every task."},
            &o->insecure_allow_plaintext);
  set->Duration(
      {"shutdown_grace", "How long calls in progress may take to end after SIGTERM; what is left is cut off.",
       "Raise it if clients wait for answers over slow links; keep it below the service manager's stop timeout."},
      &o->shutdown_grace, absl::ZeroDuration(), absl::Minutes(10));

  set->Section("grpc", "The API for services, workers and operators.");
  set->Text({"grpc.address", "Address of the API, as host:port; port 0 takes any that is free.",
             "Another than a loopback address needs TLS, or insecure_allow_plaintext."},
            &o->grpc.address);
  set->Choice(
      {"grpc.reflection", "Whether gRPC tools may ask for the API's description; auto: only on a loopback address.",
       "Turn it on for debugging with ordinary gRPC tools from elsewhere, off to show strangers nothing."},
      &o->grpc_reflection, {{std::nullopt, "auto"}, {true, "on"}, {false, "off"}});

  set->Section("http", "Metrics for Prometheus (/metrics) and health for probes (/healthz, /readyz), unencrypted.");
  set->Text({"http.address", "Address of the HTTP server, as host:port; empty: none.",
             "Another than a loopback address, for a scraper elsewhere, needs http.allow_remote."},
            &o->http.address);
  set->Bool({"http.allow_remote", "Allow an http.address that other machines can reach. Other ports still require TLS.",
             "Set it for remote probes and scrapers. Metrics reveal queue names and counts, but no payloads."},
            &o->http.allow_remote);

  set->Section("web",
               "The dashboard, the API as JSON over HTTP, and results as web resources; with TLS if gRPC has it.");
  set->Text({"web.address",
             "Address of the web port, as host:port; empty: none. auto: 127.0.0.1:7423 if gRPC has port 7420 and "
             "nothing else listens there, otherwise none.",
             "Another than a loopback address needs TLS, or insecure_allow_plaintext."},
            &o->web.address);
  set->Text({"web.url", "Where people reach the web port, and what links begin with; empty: at its address.",
             "Set it behind a proxy, with the path under which that serves it."},
            &o->web.url);
  set->List({"web.hosts", "Names under which the port answers, beside addresses, localhost and the name in web.url.",
             "Other names are refused, because any web page could point one at the broker."},
            &o->web.hosts);
  set->List({"web.origins", "Origins of other pages that may call the API, such as https://app.example.com.",
             "Name only pages that you trust with all that their readers may do."},
            &o->web.origins);
  set->Bool({"web.read_only", "Refuse every change on the web port.", "For a dashboard that is only to be looked at."},
            &o->web.read_only);
  set->Text({"web.dashboard_dir", "Folder with the dashboard's files; empty: those built in.",
             "For work on the dashboard, and for a broker that was built without it."},
            &o->web.dashboard_dir);

  set->Section("access", "Who may do what.");
  set->Text(
      {"access.file", "Rules and hashes of tokens, read again when they change; empty: everybody may do everything.",
       "Set it before others than you can reach the broker."},
      &o->access_file);

  set->Section("audit", "Who changed or destroyed what: penstock audit.");
  set->Duration(
      {"audit.retention", "How long entries are kept; 0: none are made, and those that are there are deleted.",
       "An audited call waits for one more commit."},
      &o->audit.retention, absl::ZeroDuration(), Days(3'650));
  set->Integer({"audit.entries", "Entries that are kept at most; the oldest go first.",
                "Each takes about 200 bytes of disk. Raise it if services cancel or change many tasks."},
               &o->audit.entries_max, 100, 1'000'000'000);

  set->Section("tls", "Encryption of the API. Files are PEM.");
  set->Text(
      {"tls.cert", "The broker's certificate, with its chain.", "Set it and tls.key to let other machines connect."},
      &o->tls.certificate_file);
  set->Text({"tls.key", "The certificate's private key.", "Needed with tls.cert; readable by the broker's user only."},
            &o->tls.key_file);
  set->Text({"tls.client_ca", "The authorities whose certificates clients have to show; empty: none has to.",
             "Set it so that only known machines connect; without it everybody who reaches the port can."},
            &o->tls.client_ca_file);

  set->Section("log", "What the broker says about its work. Payloads are never logged.");
  set->Text({"log.level", "trace, debug, info, warn, error or off; one component apart as in \"info,engine=debug\".",
             "Raise it while looking for a fault."},
            &o->log.level);
  set->Choice({"log.format", "text for people, json (one object a line) for collectors.",
               "Choose json if a machine reads the lines."},
              &o->log.format, {"text", "json"});
  set->Text({"log.file", "File to append to; empty: standard error.",
             "Leave it empty under systemd and in containers, which keep standard error."},
            &o->log.file);
}

void DeclareTasks(BrokerOptions* o, OptionSet* set) {
  QueueSettings& queues = o->core.queue_defaults;
  set->Section("sessions", "How long a silent worker keeps its tasks.");
  set->Duration(
      {"sessions.lease_default",
       "A worker that is not heard of for this long loses its tasks to others, unless it asks for another time.",
       "Shorter: tasks of a dead machine run again sooner. Longer: less renewal, more tolerance of pauses."},
      &o->core.lease, absl::Seconds(2), absl::Hours(12));
  set->Duration({"sessions.lease_max", "Longest lease that a worker may ask for.",
                 "Lower it so that no worker can hold tasks for hours after it died."},
                &o->api.lease_max, absl::Seconds(2), absl::Hours(12));
  set->Duration(
      {"sessions.grace",
       "A worker whose connection broke may resume its session within this time; then its tasks go to others.",
       "0 hands them on at once. Raise it on networks that drop connections."},
      &o->core.session_grace, absl::ZeroDuration(), absl::Hours(1));
  set->Duration({"sessions.reclaim_window",
                 "After a restart, how long running tasks wait for their workers to come back before they run again.",
                 "Raise it if workers need longer to reconnect; lower it if a second run does no harm."},
                &o->core.reclaim_window, absl::ZeroDuration(), absl::Hours(1));

  set->Section("retry", "How failed attempts are repeated, for tasks and queues that have no policy of their own.");
  set->Integer({"retry.max_attempts", "Runs of a task in all, the first included; then it is dead.",
                "20 attempts last about 4 hours at the backoff below, 8 at most: time to notice and repair."},
               &queues.retry_policy.max_attempts, 1, 1'000);
  set->Choice({"retry.backoff",
               "How the wait grows: exponential (times retry.multiplier from attempt to attempt), linear (by "
               "retry.initial_backoff), or fixed.",
               "linear and fixed come back sooner, which suits what is repaired soon and harms what is overloaded."},
              &queues.retry_policy.backoff,
              {{Backoff::kExponential, "exponential"}, {Backoff::kLinear, "linear"}, {Backoff::kFixed, "fixed"}});
  set->Duration({"retry.initial_backoff", "Wait before the second attempt, before jitter.",
                 "Raise it if what fails needs longer to recover."},
                &queues.retry_policy.initial_backoff, absl::Milliseconds(1), Days(30));
  set->Number({"retry.multiplier", "Growth of the wait from attempt to attempt, with retry.backoff=exponential.",
               "Lower it so that tasks are tried more often during a long outage."},
              &queues.retry_policy.multiplier, 1, 100);
  set->Duration({"retry.max_backoff", "Longest wait between attempts.",
                 "Lower it so that tasks come back sooner after a long outage."},
                &queues.retry_policy.max_backoff, absl::Milliseconds(1), Days(365));
  set->Number({"retry.jitter", "The part of the wait that is random, from 0 to 1.",
               "1 spreads the attempts of tasks that failed together; 0 makes waits predictable."},
              &queues.retry_policy.jitter, 0, 1);
  set->Duration({"run_timeout",
                 "Longest run of one attempt, for tasks that set none, of queues that are made from then on; the "
                 "worker ends it then.",
                 "Lower it to notice handlers that hang; raise it for long work."},
                &queues.run_timeout, absl::Milliseconds(1), Days(30));

  set->Section(
      "retention",
      "How long finished tasks are kept, unless the task says otherwise. A queue takes these when it is made.");
  set->Duration({"retention.completed", "Completed and cancelled tasks and their results.",
                 "Shorter saves disk; a task with a result that nobody fetched by then has lost it."},
                &queues.result_retention, absl::ZeroDuration(), Days(365));
  set->Duration({"retention.dead", "Dead tasks, with payload and errors, for redrive.",
                 "Long enough for somebody to look after them."},
                &queues.dead_retention, absl::ZeroDuration(), Days(3'650));
}

void DeclareLimits(BrokerOptions* o, OptionSet* set) {
  set->Section(
      "limits",
      "Everything has a limit. Reaching one gives RESOURCE_EXHAUSTED (or INVALID_ARGUMENT for a field) and its name.");
  const auto size = [set](std::string name, uint64_t* value, uint64_t min, uint64_t max, std::string what,
                          std::string why) {
    set->Size({"limits." + name, std::move(what), std::move(why)}, value, min, max);
  };
  const auto count = [set](std::string name, auto* value, int64_t min, int64_t max, std::string what, std::string why) {
    set->Integer({"limits." + name, std::move(what), std::move(why)}, value, min, max);
  };
  size("payload", &o->api.payload, 1, 16 * kMiB, "Largest payload of a task.",
       "A queue is no file store: put large data elsewhere and its address into the task. Raise limits.message with "
       "it.");
  size("result", &o->api.result, 1, 16 * kMiB, "Largest result of a task.",
       "Results are kept until their retention ends. Raise limits.message with it.");
  size("headers", &o->api.headers, 0, kMiB, "Keys and values of a task's headers together.",
       "Headers are read by every worker that gets the task; large ones belong into the payload.");
  size("name", &o->api.name, 8, 256, "Longest name of a queue or a type.",
       "Lower it if names go into systems that take less; 256 B is the most that the API promises.");
  size("key", &o->api.key, 8, 256, "Longest unique key or header key.",
       "Lower it if keys go into systems that take less; 256 B is the most that the API promises.");
  size("error_text", &o->api.error_text, 256, kMiB, "Message and detail of an attempt's error; longer text is cut.",
       "Every attempt of a dead task keeps its own.");
  size("log_line", &o->api.log_line, 64, 64 * kKiB, "One log line of a task; longer lines are cut.",
       "Raise it for handlers that write long lines.");
  size("log_bytes_per_task", &o->core.max_log_bytes_per_task, 0, 16 * kMiB,
       "Log lines kept with a task; later ones are dropped, and the task says so.",
       "Raise it if handlers' logs are kept nowhere else.");
  size("checkpoint", &o->api.checkpoint, 1, kMiB, "What a handler saves for the task's next attempt; more is refused.",
       "It is written to disk each time: save where to go on, and put large data elsewhere.");
  size("message", &o->grpc.receive_message_bytes_max, 128 * kKiB, 64 * kMiB,
       "Largest gRPC message that the broker receives.",
       "A batch of tasks is one message. At least limits.payload, its headers and 64 KiB.");
  count("tasks_per_call", &o->api.tasks_per_call, 1, 10'000, "Tasks of one enqueue call, which are stored all or none.",
        "Lower it to keep single commits short.");
  count("tasks_per_worker", &o->core.max_tasks_per_worker, 1, 10'000,
        "Tasks that one worker may hold, started or prefetched.",
        "Raise it for workers with very many small tasks; what a dead worker holds runs again.");
  count("queues", &o->core.max_queues, 1, 1'000'000, "Queues. They appear on first use, so a slip in a name makes one.",
        "Raise it if you use a queue per customer; each costs memory. Metrics show the 200 busiest.");
  count("types", &o->core.max_types, 1, 1'000'000, "Task types over all queues.",
        "A type names a handler. If something varies per task, it belongs into the payload.");
  count("lanes", &o->core.max_lanes, 1'000, 100'000'000,
        "Lanes over all queues: each FIFO key with tasks has one, and of other tasks each type, priority and group.",
        "Each costs some 250 bytes of memory. Raise it, with limits.memory, for more keys or groups at a time.");
  count("schedules", &o->core.max_schedules, 1, 1'000'000, "Schedules.",
        "Each costs memory, and a commit at each of its ticks.");
  size("schedule_bytes", &o->core.max_schedule_bytes, 64 * kKiB, 4'096 * kMiB, "Tasks of all schedules together.",
       "They are kept in memory: put large payloads elsewhere and their address into the task.");
  count("throttles", &o->core.max_throttles, 1, 100'000, "Throttles.",
        "Each is looked at for every task that it counts.");
  count("sessions", &o->core.max_sessions, 1, 100'000, "Workers connected, or within their grace.",
        "Raise it for larger fleets, together with the service's limit of open files (LimitNOFILE).");
  count("watchers", &o->core.max_watchers, 1, 10'000'000,
        "Calls that wait for a task, watch one, or subscribe to a queue.",
        "Each costs memory; raise it if very many callers wait for results.");
  count("subscription_events", &o->api.subscription_events, 1, 1'000'000,
        "Finished tasks that wait for a subscriber who reads slowly; what comes beyond them is told as missed.",
        "Each takes about 200 bytes, for each subscriber that is slow.");
  count("reads", &o->reads, 1, 1'000'000, "Reads (get, list) that wait for a thread.",
        "Reaching it means that the disk is too slow for the questions asked.");
  count("bulk_jobs", &o->bulk_jobs, 1, 100, "Bulk jobs that run at a time.",
        "Each has 256 commands under way, and reads for its next ones.");
  count("connections", &o->grpc.connections_max, 16, 1'000'000,
        "gRPC connections at a time; what comes beyond them is closed at once.",
        "Fewer if the process may not open so many files: of those (LimitNOFILE) 640 are left to the rest of the "
        "broker.");
  count("connections_per_address", &o->grpc.connections_per_address_max, 1, 1'000'000,
        "gRPC connections at a time from one address (of IPv6: from one network of 64 bits), this machine's own "
        "included; what comes beyond them is closed at once.",
        "A worker or a client has one. Lower it so that no machine can take many; raise it for clients behind one "
        "proxy, or for more workers on a machine.");
  count("web_connections", &o->web.connections_max, 4, 100'000,
        "Connections to the web port at a time; what comes beyond them is closed at once.",
        "A browser opens up to six, and each call that waits needs one.");
  size("mailbox", &o->mailbox.bytes, kMiB, 16 * kGiB, "Commands received and not yet applied.",
       "Larger takes in longer bursts; smaller tells callers sooner to slow down. As much again may wait in enqueue "
       "streams.");
  count("mailbox_commands", &o->mailbox.commands, 100, 1'000'000, "Commands received and not yet applied.",
        "Each may be a call that waits, and holds more than its task: lower it where memory is short.");
  set->Duration({"limits.mailbox_wait",
                 "Enqueues are refused, with the time to come again, when what waits takes longer than this at the "
                 "rate of the last seconds; 2 MiB may always wait.",
                 "Raise it where callers would rather wait than come again; lower it to answer sooner under overload."},
                &o->mailbox.wait, absl::Milliseconds(10), absl::Minutes(1));
  size("memory", &o->grpc.memory_max, 128 * kMiB, kTiB,
       "Memory of the whole broker. Half is for messages on their way in or out; limits.mailbox and "
       "storage.block_cache must fit into the other.",
       "Set it below what the machine or the container grants.");
}

void DeclareStorage(BrokerOptions* o, OptionSet* set) {
  set->Section("disk", "What happens before the disk is full.");
  set->Size({"disk.watermark",
             "Enqueues are refused while less than this is free; completions go on. auto: 1 GB or 5 % of the disk, "
             "whichever is more.",
             "Raise it if others fill the same disk quickly."},
            &o->disk.watermark, 0, 1'024 * kTiB, "auto");
  set->Size({"disk.ballast",
             "Space that is kept in reserve, as a file BALLAST in data_dir, and given up when the disk is full all the "
             "same: so that tasks are finished meanwhile. Made when at least that much, and the watermark, stays free "
             "beside it. auto: storage.memtables and 32 MiB. 0: none.",
             "Raise it if many tasks have to be finished before somebody frees space."},
            &o->disk.ballast, 0, kTiB, "auto");

  set->Section("storage", "Memory of the store, and the care for what is stored.");
  set->Size({"storage.block_cache",
             "Data read from disk that is kept in memory, memtables included; not the payloads of waiting tasks, which "
             "the system's page cache has.",
             "Raise it if many old tasks are read (get, list)."},
            &o->storage.block_cache, 8 * kMiB, kTiB);
  set->Size({"storage.memtables", "Data written that is kept in memory until it is written out sorted.",
             "Larger means fewer and larger files, and a longer start after a crash."},
            &o->storage.memtables, 4 * kMiB, 64 * kGiB);
  set->Duration({"storage.scrub_interval",
                 "How often all stored files are read and their checksums compared (a scrub), the first time 10 "
                 "minutes after the start; 0: only when asked (signal USR1).",
                 "A disk that loses data does so without a word: the sooner it is known, the newer the backup that is "
                 "still whole."},
                &o->storage.scrub_interval, absl::ZeroDuration(), Days(365));
  set->Size({"storage.scrub_rate", "Bytes a second that a scrub reads; 0: as fast as the disk is.",
             "Lower it if commits become slow meanwhile; raise it if a scrub takes longer than its interval."},
            &o->storage.scrub_rate, 0, kTiB);

  set->Section("backup", "Backups of the running broker: penstock backup create.");
  set->Text({"backup.dir",
             "Folder of this machine that backups may be written to, each set in a folder of its own; empty: none.",
             "Put it on another disk than data_dir, or have its content copied elsewhere."},
            &o->backup.dir);
  set->Size({"backup.rate", "Bytes a second that a backup copies and reads again; 0: as fast as the disks are.",
             "Lower it if commits become slow during a backup."},
            &o->backup.rate, 0, kTiB);
  set->Duration({"backup.keep_logs",
                 "How long write-ahead logs that are not needed any more are kept for the next backup, so that a "
                 "restore can stop at any moment between two backups; 0: not at all.",
                 "Set it to more than the time from one backup to the next, twice that for safety. All that is written "
                 "in that time lies on the data folder's disk meanwhile."},
                &o->backup.keep_logs, absl::ZeroDuration(), Days(30));
}

void DeclareCluster(ClusterOptions* o, OptionSet* set) {
  set->Section("cluster",
               "Several brokers, of which one leads and the others keep copies: docs/operations/cluster.md.");
  set->List({"cluster.etcd", "The members of etcd, as host:port; none: the broker is standalone.",
             "Name all of them. Give etcd a disk of its own, since every commit waits for it."},
            &o->etcd);
  set->Text({"cluster.etcd_user", "User name for etcd; empty: no password authentication.",
             "Set it if etcd has authentication enabled, unless the common name of cluster.tls.cert is the user."},
            &o->etcd_user);
  set->Text({"cluster.etcd_password_file", "File with the password of cluster.etcd_user, read at each login.",
             "Make it readable by the broker's user only."},
            &o->etcd_password_file);
  set->Text({"cluster.name", "The same on all brokers of a cluster.", "Change it if several clusters share an etcd."},
            &o->name);
  set->Text({"cluster.broker_name", "What this broker is called; empty: as its machine.",
             "Set it if a machine has several brokers."},
            &o->broker_name);
  set->Text({"cluster.address",
             "Address of the port for other brokers, as host:port; empty: port 7422 on the host of grpc.address.",
             "Another than a loopback address needs cluster.tls, or insecure_allow_plaintext."},
            &o->address);
  set->Bool({"cluster.always_forward",
             "Forward the streams of producers and workers to the leader instead of redirecting them.",
             "Set it if clients reach the brokers only through a load balancer. Older client libraries need it there, "
             "and current ones connect sooner."},
            &o->always_forward);
  set->Text({"cluster.host",
             "The name or address by which brokers and clients reach this broker; empty: the one that it listens on, "
             "or for 0.0.0.0 the one from which it reaches etcd.",
             "Set it if certificates have names instead of addresses, or in a container."},
            &o->host);
  set->Integer({"cluster.copies", "On how many brokers' disks a commit is before it counts, once so many have joined.",
                "2 survives one lost disk. Have one broker more than this, to go on while one is away."},
               &o->copies, 1, 9);
  set->Duration({"cluster.failover_after",
                 "A leader that gives no sign of life for so long is replaced; one whose port is closed after 500ms.",
                 "Raise it if slow disks or pauses of virtual machines cause needless takeovers."},
                &o->failover_after, absl::Seconds(1), absl::Minutes(1));
  set->Size({"cluster.keep_log",
             "Commits that are kept for a broker that was away; one that has missed more gets a copy of the store.",
             "Raise it if the store is large and restarts take long; a start reads all of it."},
            &o->keep_log, 256 * kKiB, kTiB);
  set->List({"cluster.partitions",
             "Queues that get leaders of their own: each entry is a partition, as in \"mail.* sms\"; none: one leader "
             "has all.",
             "Set it, alike on all brokers, if one machine's rate is too little. docs/operations/partitions.md says "
             "what ends at "
             "a partition."},
            &o->partitions);
  set->Text({"cluster.tls.ca", "The authority of the certificates of all brokers and of etcd.",
             "Whoever has one of its certificates can read all tasks, so do not take the clients' authority."},
            &o->tls.client_ca_file);
  set->Text({"cluster.tls.cert", "This broker's certificate for other brokers and etcd, as server and as client.",
             "Set it, cluster.tls.key and cluster.tls.ca to let other machines connect."},
            &o->tls.certificate_file);
  set->Text({"cluster.tls.key", "That certificate's private key.", "Readable by the broker's user only."},
            &o->tls.key_file);
}

}  // namespace

void DeclareOptions(BrokerOptions* options, OptionSet* set) {
  DeclareServing(options, set);
  DeclareTasks(options, set);
  DeclareLimits(options, set);
  DeclareStorage(options, set);
  DeclareCluster(&options->cluster, set);
}

}  // namespace penstock::broker
