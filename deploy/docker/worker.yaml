# The image's /etc/penstock/worker.yaml: an example worker that converts JUnit XML to HTML reports.
# /opt/penstock/share/penstock/worker.yaml describes all options.
queues: [reports]
handlers:
  - plugin: penstock-report.so
