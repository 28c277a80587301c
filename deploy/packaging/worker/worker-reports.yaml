# Configuration of penstock-worker@reports, which generates HTML reports from JUnit XML.
#   Reference of all options:  /usr/share/penstock/worker.yaml
#   Validate a change:         penstock-worker --config /etc/penstock/worker-reports.yaml --check-config
#   Apply it:                  systemctl restart penstock-worker@reports
# Each worker has its own file: penstock-worker@mail reads /etc/penstock/worker-mail.yaml.
#
# The user penstock-worker must be able to read a task's files and write to its output directory:
#   penstock enqueue reports report.generate --wait \
#     '{"files": ["/srv/ci/junit.xml"], "output": "/var/lib/penstock-worker/reports"}'
# To allow other directories, run systemctl edit penstock-worker@reports. See "What the units allow" in
# /usr/share/doc/penstock/deploy/README.md.

queues: [reports]
handlers:
  - plugin: /usr/lib/penstock/plugins/penstock-report.so
    # Concurrency limit per task type. 0: the worker's concurrency.
    max_concurrency: 2
    # Restrict file access to these directories. Set this if untrusted users can enqueue tasks.
    #options:
    #  folders: [/srv/ci, /var/lib/penstock-worker/reports]

# Maximum number of concurrent tasks.
#concurrency: 8

# A remote broker and its CA certificate.
#broker: queue.example.org:7420
#tls:
#  ca: /etc/penstock/ca.pem
