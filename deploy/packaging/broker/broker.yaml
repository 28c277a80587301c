# Configuration of penstock-broker, with commented examples of common settings.
#   Reference of all options:  /usr/share/penstock/broker.yaml
#   Validate a change:         penstock-broker --config /etc/penstock/broker.yaml --check-config
#   Apply it:                  systemctl restart penstock-broker
# By default, the service accepts only local connections and may write only to /var/lib/penstock and /backup/penstock.
# To change that, see "What the units allow" in /usr/share/doc/penstock/deploy/README.md.

# The data directory for manual commands such as --verify. The systemd unit sets its own.
data_dir: /var/lib/penstock

# To accept remote connections, set a reachable address, a certificate, and tls.client_ca or access.file.
#grpc:
#  address: 0.0.0.0:7420
#tls:
#  cert: /etc/penstock/broker.pem
#  key: /etc/penstock/broker.key
#  client_ca: /etc/penstock/ca.pem

# Scheduled backups.
#backup:
#  dir: /backup/penstock
#  every: 1h

# The broker's memory budget. The unit's MemoryMax= is twice this value; raise both together.
#limits:
#  memory: 1 GiB

# How long completed tasks and their results are kept.
#retention:
#  completed: 24h
