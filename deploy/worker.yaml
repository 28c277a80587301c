# penstock-worker: every option with its default. Environment variables (PENSTOCK_CONCURRENCY) win over this file, flags
# (--concurrency) over both. `penstock-worker --config worker.yaml --check-config` tells what is wrong with it.

# Address of the broker, as host:port. Default: PENSTOCK_ENDPOINT, or else this address.
#broker: 127.0.0.1:7420
# Shown to operators. Empty: penstock-worker@<this machine>.
name: ""
# The queues that tasks are taken from. Required.
queues: [reports]
# What this worker is or has. Tasks that ask for labels come only to workers that have all of them.
#labels:
#  gpu: yes
#  zone: eu-1
# Tasks that run at once.
concurrency: 8
# Tasks taken beyond the free slots; -1: as many as slots (at most 64), and while tasks are short as many as are finished
# in 25 ms. With -1, a task that has not started after 1 s goes back to the broker.
prefetch: -1
# Slots that are replaced when handlers ignore their run timeout; -1: the concurrency. With one more stuck handler, the
# worker drains and exits with code 70.
max_stuck: -1
# How long the broker waits for a silent worker before others get its tasks.
lease: 30s
# How long running tasks may take to end after SIGTERM; the rest is handed back without using up an attempt.
drain_grace: 25s

# Any option here turns TLS on. Without one, the PENSTOCK_TLS* variables apply.
#tls:
#  enabled: true
#  server_name: broker.example    # the name in the broker's certificate; empty: the host in `broker`
#  ca: /etc/penstock/ca.pem       # the authority of the broker's certificate; empty: the system's roots
#  cert: /etc/penstock/worker.pem # this worker's certificate and key, if the broker asks for them
#  key: /etc/penstock/worker.key

log:
  level: info    # trace, debug, info, warn, error, off; per component: info,worker=debug
  format: text   # or json
  file: ""       # empty: standard error

handlers:
  # A plug-in: a shared library that registers handlers for its types (worker/plugin.h).
  - plugin: /usr/lib/penstock/plugins/penstock-report.so
    max_concurrency: 2        # of each of its types; 0: as many as slots
    #options:                 # handed to the plug-in as JSON
    #  folders: [/srv/ci]

  # A command: any program. The payload is on its standard input, its standard output is the result, its standard error is kept
  # with the task. Exit code 0: completed; 65: rejected (dead at once); anything else: failed, and retried. Lines on standard
  # error that are for the daemon: "penstock-progress: 40 text"; "penstock-retry-after: 30s type" (and queue, group, key: what
  # waits as well), "penstock-snooze: 5m". The file PENSTOCK_CHECKPOINT_FILE is handed to the task's next attempt; JSON in
  # PENSTOCK_ENQUEUE_FILE is tasks that are enqueued with the completion; PENSTOCK_HEADER_TENANT is the header tenant.
  # docs/guides/handlers.md has it all.
  #- type: image.thumbnail
  #  command: [/usr/bin/convert, "-", -resize, 256x256, "png:-"]
  #  payload: stdin            # or file: its name is in PENSTOCK_PAYLOAD_FILE
  #  directory: /var/tmp       # to run in
  #  environment:              # in place of the worker's PATH, HOME, LANG, TZ and TMPDIR, or beside them
  #    MAGICK_THREAD_LIMIT: 1
  #    TZ:                     # nothing behind it: taken away
  #  result_content_type: image/png
  #  result_max: 1MiB          # a larger result rejects the task; 0: as much as the broker takes
  #  reject_exit_codes: [65]
  #  kill_grace: 5s            # between SIGTERM and SIGKILL, on cancel and timeout; at the worker's end at most 0.5 s
  #  memory_max: 512MiB        # address space, 2MiB at least; 0: no limit
  #  cpu_seconds_max: 60       # then SIGXCPU, and SIGKILL a second later; 0: no limit
  #  open_files_max: 1024
  #  max_concurrency: 4
