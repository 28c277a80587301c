# Configuration of penstock-worker@reports, which generates HTML reports from JUnit XML.
#   Reference of all options:  /usr/share/penstock/worker.yaml
#   Validate a change:         penstock-worker --config /etc/penstock/worker-reports.yaml --check-config
#   Apply it:                  systemctl restart penstock-worker@reports
# Each worker has its own file: penstock-worker@mail reads /etc/penstock/worker-mail.yaml.
#
# The broker carries the files, so the caller can be on any machine:
#   task=$(penstock enqueue reports report.generate --attach junit.xml -o name)
#   penstock task wait "$task" && penstock task download "$task" report.html > report.html

queues: [reports]
handlers:
  - plugin: /usr/lib/penstock/plugins/penstock-report.so
    # Concurrency limit per task type. 0: the worker's concurrency.
    max_concurrency: 2

# Maximum number of concurrent tasks.
#concurrency: 8

# A remote broker and its CA certificate.
#broker: queue.example.org:7420
#tls:
#  ca: /etc/penstock/ca.pem
