{{- $monitor := .Values.metrics.podMonitor }}
{{- if $monitor.enabled }}
{{- $components := list "broker" "worker" }}
{{- if .Values.relay.enabled }}
{{- $components = append $components "relay" }}
{{- end }}
{{- range $components }}
{{- $metadata := include "penstock.metadata" (list $ . (print "-" .)) | fromYaml }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- merge $metadata (dict "labels" $monitor.labels) | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "penstock.selector" (list $ .) | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      path: /metrics
      interval: {{ $monitor.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $metadata.name }}}
        # Unlike its address, a broker's pod name survives a restart.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
