# penstock-relay configuration, with the default of each option. Environment variables (PENSTOCK_HEALTH_ADDRESS) override this
# file, and flags (--health-address) override both. Validate it with `penstock-relay --config relay.yaml --check-config`.

# Broker address as host:port, or a comma-separated list for a cluster. Defaults to PENSTOCK_ENDPOINT if that is set.
#broker: 127.0.0.1:7420
# File that contains the access token, if the broker has an access file. If unset, PENSTOCK_TOKEN is used.
#token_file: /etc/penstock/relay.token
# Serve /healthz, /readyz and /metrics over plain HTTP at this host:port, such as 0.0.0.0:7426. If empty, open no port.
health_address: ""

# TLS for the broker connection. Setting any of these options enables it. Otherwise the PENSTOCK_TLS* variables apply.
#tls:
#  enabled: true
#  server_name: broker.example    # name to verify in the broker's certificate; if empty, the host in `broker`
#  ca: /etc/penstock/ca.pem       # CA that signed the broker's certificate; if empty, the system's root CAs
#  cert: /etc/penstock/relay.pem  # client certificate and key for mutual TLS
#  key: /etc/penstock/relay.key

log:
  level: info    # trace, debug, info, warn, error or off
  format: text   # or json
  file: ""       # if empty, standard error

# Where tasks come from. A source's name identifies its cursors in the broker, so keep it unique and stable.
# docs/guides/outbox.md describes databases, and docs/guides/sources.md describes Kafka, Redis and RabbitMQ.
sources:
  - name: shop
    postgres:
      url: postgresql://relay@127.0.0.1/shop   # without a password; url_file may contain one
      #password_file: /etc/penstock/shop.password
      table: penstock_outbox
      poll_interval: 50ms
      max_row_size: 4MiB
  #- name: billing
  #  mysql: {url_file: /etc/penstock/billing.url}
  #- name: kiosk
  #  sqlite: {path: /var/lib/kiosk/app.db}
  #- {name: orders, kafka: {brokers: "127.0.0.1:9092", topic: orders}, queue: orders, type: order.sync}
  #- {name: signups, redis: {url: "redis://127.0.0.1", stream: signups}, queue: mail, type: mail.welcome}
  #- {name: invoices, amqp: {url_file: /etc/penstock/rabbitmq.url, queue: invoices}, queue: billing, type: invoice.send}

# The task types to publish to Kafka or RabbitMQ.
#handlers:
#  - {type: penstock.task.dead, kafka: {brokers: "127.0.0.1:9092", topic: task-events}}
#  - {type: penstock.task.completed, amqp: {url_file: /etc/penstock/rabbitmq.url, exchange: amq.topic}}
# The queues that the handlers process. Required with handlers.
#queues: [mail.events]
# Maximum number of tasks in handlers.
concurrency: 256
# Graceful shutdown period of the handlers after SIGTERM.
drain_grace: 25s
