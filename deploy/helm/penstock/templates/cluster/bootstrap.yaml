{{- if and .Values.cluster.enabled (not .Values.restore.enabled) }}
{{- $template := include "penstock.cliPod" (list . "bootstrap" (list "cluster" "begin" "--if-needed")) }}
# Not a hook: with --wait, Helm runs post-install hooks only once the brokers are ready, which requires this Job.
# A Job's template is immutable, so the name changes with it.
apiVersion: batch/v1
kind: Job
metadata: {{- include "penstock.metadata" (list . "bootstrap" (print "-bootstrap-" (sha256sum $template | trunc 6))) | nindent 2 }}
spec:
  # The command fails until all brokers and etcd are running.
  backoffLimit: 10000
  template: {{- $template | nindent 4 }}
{{- end }}
