# A broker, a worker, Prometheus and Grafana for local development. See docs/operations/docker.md.
# There is no TLS or authentication, so every port is published on the loopback interface only.
name: penstock

x-service: &service
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-penstock: &penstock
  <<: *service
  image: localhost/penstock:0.2.0
  pull_policy: never # the image is not in any registry
  read_only: true
  tmpfs: [/tmp]
  stop_grace_period: 45s # longer than the broker's shutdown_grace and the worker's drain_grace

services:
  broker:
    <<: *penstock
    build: ../..
    command: [penstock-broker, --config, /etc/penstock/broker.yaml, --web.hosts, broker, --sqs.address, "0.0.0.0:9324"]
    environment:
      PENSTOCK_INSECURE_ALLOW_PLAINTEXT: "true"
    ports:
      - 127.0.0.1:7420:7420 # gRPC
      - 127.0.0.1:7423:7423 # dashboard and HTTP API
      # - 127.0.0.1:9324:9324 # SQS; off by default because SQS emulators use the same port
    volumes:
      - broker-data:/var/lib/penstock
    healthcheck:
      # `penstock status` would also fail while tasks wait for a worker, and the worker waits for this check.
      test: [CMD, penstock, limits, --timeout, 3s]
      interval: 5s
      timeout: 5s
      start_period: 1m

  worker:
    <<: *penstock
    command: [penstock-worker, --config, /etc/penstock/worker.yaml, --broker, "broker:7420", --health-address, "0.0.0.0:7424"]
    volumes:
      - worker-files:/var/tmp # for the files of running tasks, because /tmp is in memory
    depends_on:
      broker: {condition: service_healthy}

  prometheus:
    <<: *service
    image: docker.io/prom/prometheus:v3.5.0
    command: [--config.file=/etc/prometheus/prometheus.yaml, --storage.tsdb.path=/prometheus]
    ports:
      - 127.0.0.1:9090:9090
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yaml:ro,z
      - ../monitoring/prometheus/alerts.yaml:/etc/prometheus/alerts.yaml:ro,z
      - prometheus-data:/prometheus
    healthcheck:
      test: [CMD, promtool, query, instant, "http://127.0.0.1:9090", up]
      interval: 5s
      timeout: 5s
      start_period: 1m

  grafana:
    <<: *service
    image: docker.io/grafana/grafana:12.3.1
    environment:
      # Anonymous read-only access. Password logins are off, because the admin account has a default password.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_AUTH_BASIC_ENABLED: "false"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/penstock.json
    ports:
      - 127.0.0.1:3000:3000
    volumes:
      - ./grafana/datasources.yaml:/etc/grafana/provisioning/datasources/penstock.yaml:ro,z
      - ./grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/penstock.yaml:ro,z
      - ../monitoring/grafana/penstock.json:/etc/grafana/dashboards/penstock.json:ro,z
    depends_on:
      prometheus: {condition: service_healthy}

volumes:
  broker-data:
  worker-files:
  prometheus-data:
