ingress:
  enabled: true
  host: ops.example.com
  path: /jobs
  tlsSecretName: ops
  from:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: ingress-nginx}
broker:
  config:
    log: {file: /logs/broker/log}
  volumes: [{name: logs, emptyDir: {}}]
  volumeMounts: &mounts [{name: logs, mountPath: /logs}]
  initContainers:
    - {name: prepare, image: "localhost/application:1", command: [mkdir, /logs/broker], volumeMounts: *mounts}
  sidecars:
    - name: ship
      image: localhost/application:1
      command: [sh, -c, "trap 'exit 0' TERM; tail -n +1 -F /logs/broker/log & wait"]
      volumeMounts: *mounts
