# All values of the chart, with their defaults. See docs/operations/kubernetes.md.

# Prefix of all resource names. Empty: RELEASE-penstock, or the release name if it contains "penstock".
fullnameOverride: ""
clusterDomain: cluster.local
# Address on which the pods listen. Use "[::]" in an IPv6 cluster.
listenHost: 0.0.0.0

# The image is not published. Build it, and push it to your registry or load it onto your nodes.
image:
  repository: localhost/penstock
  tag: ""  # empty: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# These apply to all pods, and meet the restricted Pod Security Standard.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# Each `pod` value below accepts labels, annotations, affinity, nodeSelector, tolerations, topologySpreadConstraints,
# priorityClassName, runtimeClassName, serviceAccountName and automountServiceAccountToken.

broker:
  # Options from deploy/broker.yaml. The chart sets addresses, paths and TLS itself.
  config:
    log: {format: json}
  # How long in-flight calls may continue after SIGTERM. The pod's grace period is 30 s longer.
  shutdownSeconds: 10
  # How long a broker may take to open its data before Kubernetes restarts it.
  startupSeconds: 1800
  # Keep the memory limit at twice config.limits.memory.
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 2Gi}
  env: []
  # Kubernetes objects for the pod. The chart's own volumes are config, data, tmp and backups.
  volumes: []
  volumeMounts: []
  initContainers: []
  sidecars: []
  pod: {}

# Each broker's volume. Kubernetes does not allow changing size or storageClass in an upgrade.
persistence:
  size: 20Gi
  storageClass: ""  # empty: the default class
  # The data directory within the volume. Change it only for a restore.
  directory: data

# The Service for gRPC (7420) and the dashboard and HTTP API (7423).
service:
  type: ClusterIP
  annotations: {}

# An Ingress for the dashboard and the HTTP API. Requires access.secretName.
ingress:
  enabled: false
  className: ""
  # broker.config.web.url defaults to https://HOST/PATH.
  host: ""
  path: /
  tlsSecretName: ""  # empty: the controller's own certificate
  annotations: {}
  # NetworkPolicy peers that select the ingress controller.
  from: []

sqs:
  # Add the SQS-compatible endpoint (9324) to the Service. The Secret of access.secretName then also needs the key sqs.key.
  enabled: false

tls:
  # Existing Secret with tls.crt and tls.key. It also needs ca.crt, unless you set systemRoots or caSecretName. Empty: no TLS.
  secretName: ""
  # The chart's clients verify the brokers with their image's root CAs. Use it with a public CA, and set serverName.
  systemRoots: false
  # Existing Secret whose ca.crt verifies the brokers. Empty: secretName.
  caSecretName: ""
  # The name that the chart's clients expect in the certificate. Empty: the Service's name, or a cluster's pod names.
  serverName: ""
  # Require client certificates (mutual TLS).
  clientAuth: false
  # Existing Secret whose ca.crt verifies client certificates. Empty: secretName.
  clientCaSecretName: ""

access:
  # Existing Secret with the key access.yaml. Empty: no access control.
  secretName: ""
  # Further keys of that Secret, such as an OpenID Connect client secret. They become files in /etc/penstock/access.
  extraKeys: []

# The chart requires TLS, and an access file or client certificates. These values waive that for a trusted network.
insecure:
  # Run without tls.secretName. Without access.secretName, every client that can connect has full access.
  allowPlaintext: false
  # Run with TLS but without authentication, or remove access.secretName from a release that had it.
  allowUnauthenticated: false

# Credentials of the CLI in the bootstrap and backup Jobs and in the brokers' containers.
admin:
  tokenSecretName: ""  # existing Secret with the key token
  tokenAudience: ""  # instead of a Secret: the pod's service account token, with this audience
  certSecretName: ""  # existing Secret with tls.crt and tls.key

# Three replicated brokers instead of one.
cluster:
  enabled: false
  # Pause between two pods of a rolling restart. Keep it above the TTL of the cluster's DNS, usually 30 s.
  minReadySeconds: 35
  # Whether brokers, and etcd members, run on separate nodes: required or preferred.
  antiAffinity: required
  zones:
    # Whether they also run in three separate zones: required or preferred.
    spread: preferred
    # Give each broker its node's zone, so that the status checks the layout. Creates a ClusterRole that may get nodes.
    fromNodes: false
  # The controller that replaces a broker or etcd member only while the others are serving.
  rollout:
    enabled: true
    # Create its ServiceAccount, Role and RoleBinding.
    createRbac: true
    image: {}  # repository, tag and pullPolicy; empty: the broker's image
  tls:
    # Existing Secret with tls.crt, tls.key and ca.crt for replication and etcd. Use a separate CA.
    # Required with tls.secretName or access.secretName.
    secretName: ""
  etcd:
    # Members of your own etcd, as HOST:PORT. Empty: the chart runs three members.
    endpoints: []
    # For your own etcd: a user, and an existing Secret with the key password.
    user: ""
    passwordSecretName: ""
    # The remaining values apply to the chart's members. The image is the etcd project's own.
    image:
      repository: gcr.io/etcd-development/etcd
      tag: v3.6.5
      pullPolicy: IfNotPresent
    # Set it to "existing" to replace a member that has lost its volume.
    initialClusterState: new
    persistence:
      size: 8Gi
      storageClass: ""
    resources:
      requests: {cpu: 250m, memory: 512Mi}
    pod: {}

backup:
  enabled: false
  # The interval at which the brokers create backups, such as 1h. Empty: a CronJob follows the schedule.
  every: ""
  schedule: "0 3 * * *"
  timeZone: Etc/UTC
  keep: 14
  # A backup Job fails after this long, so that it cannot block later ones.
  timeoutSeconds: 21600
  # A cluster needs a ReadWriteMany volume, so set existingClaim or storageClass for it.
  persistence:
    existingClaim: ""
    size: 50Gi
    storageClass: ""
  # A CronJob that copies new backups with rclone.
  offsite:
    enabled: false
    remote: ""  # REMOTE:PATH
    # Existing Secret with the key rclone.conf. Its keys become files in /etc/rclone.
    secretName: ""
    # The age at which the copy is reported as stale, such as 3h. Required.
    maxAge: ""
    schedule: "*/5 * * * *"
    keep: 24  # 0: all
    image:
      repository: docker.io/rclone/rclone
      tag: 1.71.0
      pullPolicy: IfNotPresent
    resources: {}
    env: []
    pod: {}

# Stops the brokers, and restores a backup into persistence.directory on the first broker's volume.
restore:
  enabled: false
  offsite: ""  # download this backup from backup.offsite.remote: "latest" or its name
  set: default  # the backup set
  backup: ""  # the backup's ID; empty: the newest
  until: ""  # point-in-time recovery: a time, a commit number or "latest"
  logsFrom: ""  # the previous persistence.directory, whose write-ahead logs are replayed
  newInstallation: false  # create an independent copy with paused queues and schedules, for example for staging
  existing: false  # restore nothing, and return to the data that persistence.directory already has

# The bootstrap and backup Jobs, and the rollout controller.
jobs:
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}
  pod: {}

# Worker pools by name. Each is a Deployment, and takes the values of workerDefaults.
workers: {}

workerDefaults:
  queues: []
  concurrency: 8
  replicas: 1  # without autoscaling
  # How long running tasks may continue after SIGTERM. The pod's grace period is 15 s longer.
  drainSeconds: 25
  image: {}  # repository, tag and pullPolicy; empty: the broker's image
  # Options from deploy/worker.yaml for penstock-worker, such as handlers.
  config: {}
  # Your own worker program, instead of penstock-worker.
  command: []
  # Whether the worker serves /healthz, /readyz and /metrics on port 7424.
  health: true
  tokenSecretName: ""
  tokenAudience: ""
  certSecretName: ""
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  env: []
  envFrom: []
  volumes: []
  volumeMounts: []
  initContainers: []
  sidecars: []
  pod: {}
  # Requires KEDA.
  autoscaling:
    enabled: false
    minReplicas: 0
    maxReplicas: 10
    tasksPerReplica: 0  # 0: 80% of the concurrency
    types: []  # count only these task types; empty: all
    labels: {}  # the worker labels of your own program; penstock-worker's come from config.labels
    pollingSeconds: 10
    cooldownSeconds: 300

# penstock-relay, for outbox tables, Kafka, Redis and RabbitMQ.
relay:
  enabled: false
  replicas: 1
  image:
    repository: localhost/penstock-relay
    tag: ""  # empty: the broker's tag
  # Options from deploy/relay.yaml, such as sources.
  config: {}
  # Existing Secret with the sources' URLs, passwords and certificates. Its keys become files in /etc/relay.
  secretName: ""
  # Credentials for the broker.
  tokenSecretName: ""
  tokenAudience: ""
  certSecretName: ""
  # How long handlers may continue after SIGTERM. The pod's grace period is 15 s longer.
  drainSeconds: 25
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  env: []
  volumes: []
  volumeMounts: []
  initContainers: []
  sidecars: []
  pod: {}

# Budgets for the brokers, etcd, the relays and each worker pool.
podDisruptionBudget:
  enabled: true
  # 0 blocks node drains until you delete the broker's pod yourself.
  maxUnavailableBrokers: 1

networkPolicy:
  enabled: true
  # NetworkPolicy peers that may use ports 7420, 7423 and 9324, besides the release's own pods. Default: this namespace.
  clients:
    - podSelector: {}
  # Peers that may use the metrics ports of brokers and etcd, such as Prometheus and KEDA. Default: all pods.
  monitoring:
    - namespaceSelector: {}

metrics:
  # Add prometheus.io/* annotations to brokers, workers and relays.
  annotations: false
  # Requires the Prometheus Operator.
  podMonitor:
    enabled: false
    interval: 30s
    labels: {}
