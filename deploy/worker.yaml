# penstock-worker configuration, with the default of each option. Environment variables (PENSTOCK_CONCURRENCY) override this
# file, and flags (--concurrency) override both. Validate it with `penstock-worker --config worker.yaml --check-config`.

# Broker address as host:port, or a comma-separated list for a cluster. Defaults to PENSTOCK_ENDPOINT if that is set.
#broker: 127.0.0.1:7420
# File that contains the access token, if the broker has an access file. If unset, PENSTOCK_TOKEN is used.
#token_file: /etc/penstock/worker.token
# The worker name shown to operators. If empty, penstock-worker@HOST.
name: ""
# The queues to process. Required.
queues: [reports]
# Labels that describe this worker. A task that requires labels runs only on workers that have all of them.
#labels:
#  gpu: yes
#  zone: eu-1
# Maximum number of tasks that run concurrently.
concurrency: 8
# Number of tasks to fetch ahead of free slots. With -1, the worker fetches one per slot (at most 64), or 25 ms of work while
# tasks are short, and returns a task to the broker if it has not started within 1 s.
prefetch: -1
# Maximum number of slots to replace when handlers ignore their run timeout; -1 uses the concurrency. If more handlers are
# stuck, the worker drains and exits with code 70.
max_stuck: -1
# How long the broker waits without a heartbeat before it redelivers this worker's tasks.
lease: 30s
# Graceful shutdown period after SIGTERM. Unfinished tasks are then returned to the broker without using up an attempt.
drain_grace: 25s
# Serve /healthz, /readyz and /metrics over plain HTTP at this host:port, such as 0.0.0.0:7424. If empty, open no port.
health_address: ""
# Serve CPU and heap profiles at health_address, without authentication.
profiling: false

# Setting any of these options enables TLS. Otherwise the PENSTOCK_TLS* variables apply.
#tls:
#  enabled: true
#  server_name: broker.example    # name to verify in the broker's certificate; if empty, the host in `broker`
#  ca: /etc/penstock/ca.pem       # CA that signed the broker's certificate; if empty, the system's root CAs
#  cert: /etc/penstock/worker.pem # client certificate and key for mutual TLS
#  key: /etc/penstock/worker.key

log:
  level: info    # trace, debug, info, warn, error, off; per component: info,worker=debug
  format: text   # or json
  file: ""       # if empty, log to standard error

handlers:
  # A plug-in is a shared library that registers handlers for its task types (worker/plugin.h).
  - plugin: /usr/lib/penstock/plugins/penstock-report.so
    max_concurrency: 2        # per task type; 0 uses the worker's concurrency
    #options: {}              # passed to the plug-in as JSON; this one has none

  # A command can be any program. It reads the payload from standard input and writes the result to standard output. Standard
  # error becomes the task's log. Exit code 0 completes the task, 65 marks it as dead, and any other code causes a retry.
  # See docs/guides/programs.md for files, progress, retry delays, checkpoints, headers and follow-up tasks.
  #- type: image.thumbnail
  #  command: [/usr/bin/convert, "-", -resize, 256x256, "png:-"]
  #  payload: stdin            # or file, whose path is in PENSTOCK_PAYLOAD_FILE
  #  directory: /var/tmp       # working directory
  #  environment:              # extends or overrides the inherited PATH, HOME, TZ, TMPDIR, locale and PENSTOCK_ENDPOINT
  #    MAGICK_THREAD_LIMIT: 1
  #    PATH: "/opt/bin:${PATH}"  # ${NAME} is the worker's variable, which must be set; $${ is a literal ${
  #    TZ:                     # no value unsets the variable
  #  result_content_type: image/png
  #  result_max: 1MiB          # a larger result rejects the task; 0 uses the broker's limit
  #  reject_exit_codes: [65]
  #  kill_grace: 5s            # between SIGTERM and SIGKILL on cancellation or timeout; at most 0.5 s during shutdown
  #  memory_max: 512MiB        # address space, at least 2MiB; 0 means no limit
  #  cpu_seconds_max: 60       # enforced with SIGXCPU, then SIGKILL one second later; 0 means no limit
  #  open_files_max: 1024
  #  max_concurrency: 4

  # An HTTP handler posts each task to an endpoint, and stores the response as the result. See docs/guides/http-push.md.
  #- type: image.resize
  #  max_concurrency: 4
  #  http:
  #    url: https://fn.example.com/resize
  #    #allow: ["https://*.example.com/hooks/"]  # instead of url: the prefixes that the task header penstock-url may have
  #    #allow_networks: [10.1.0.0/16]            # non-public networks that those URLs may lead to
  #    proxy: ""                    # such as http://egress:3128; proxy variables in the environment do not apply
  #    #timeout: 30s                # for the request and its response; default: the task's run timeout, or 30s with allow
  #    connect_timeout: 10s
  #    callback: 0                  # how long to wait for a callback after status 202; with 0, status 202 completes the task
  #    reject_statuses: [410, 422]  # mark the task as dead
  #    cool: type                   # which other tasks wait after status 429 or 503: none (the default with allow), queue, type, group or key
  #    headers: {X-Team: images}    # added to every request
  #    forward_headers: [x-tenant]  # task headers to send
  #    trace_headers: [traceparent, tracestate]  # may also list baggage; with allow, the default is []
  #    secret_file: /etc/penstock/push.secret  # Standard Webhooks secrets, one per line
  #    #secret_dir: /etc/penstock/secrets      # instead of secret_file: one such file per group
  #    token_file: /etc/penstock/push.token
  #    #token_command: [gcloud, auth, print-identity-token]  # instead of token_file
  #    #token_ttl: 5m               # how long the command's output is reused
  #    token_header: Authorization
  #    token_prefix: "Bearer "
  #    #aws: {region: eu-west-1, service: lambda}  # SigV4; the token is then a JSON document with AWS credentials
  #    tls:
  #      ca: ""                     # if empty, SSL_CERT_FILE or the system's root CAs
  #      proxy_ca: ""               # the same for an HTTPS proxy
  #      cert: ""                   # client certificate and key for mutual TLS
  #      key: ""
