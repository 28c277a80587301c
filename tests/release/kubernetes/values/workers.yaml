workerDefaults:
  image: {repository: localhost/application, tag: "1"}
  queues: [mail]
workers:
  mail:
    concurrency: 4
    drainSeconds: 300
    config:
      lease: 5m
      handlers:
        - {type: upper, command: [tr, a-z, A-Z]}
        - {type: hold, command: [sh, -c, "echo started >> /tmp/starts; until [ -e /tmp/go ]; do sleep 0.5; done; cat"]}
  # Stands in for an application's pod.
  client:
    command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
    health: false
