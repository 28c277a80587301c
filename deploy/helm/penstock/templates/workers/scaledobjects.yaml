{{- $name := include "penstock.name" . }}
{{- range $pool := include "penstock.pools" . | fromJson }}
{{- if .autoscaling.enabled }}
{{- $query := list }}
{{- range .queues }}
{{- $query = append $query (print "queue=" (urlquery .)) }}
{{- end }}
{{- range .autoscaling.types }}
{{- $query = append $query (print "type=" (urlquery .)) }}
{{- end }}
{{- range $key, $value := .autoscaling.labels | default .config.labels }}
{{- $query = append $query (print "label=" (urlquery $key "=" $value)) }}
{{- end }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {{- include "penstock.metadata" (list $ "worker" .suffix) | nindent 2 }}
spec:
  scaleTargetRef: {name: {{ $name }}{{ .suffix }}}
  minReplicaCount: {{ int .autoscaling.minReplicas }}
  maxReplicaCount: {{ int .autoscaling.maxReplicas }}
  pollingInterval: {{ int .autoscaling.pollingSeconds }}
  cooldownPeriod: {{ int .autoscaling.cooldownSeconds }}
  triggers:
    - type: metrics-api
      metricType: AverageValue
      metadata:
        url: "http://{{ $name }}-metrics.{{ include "penstock.domain" $ }}:7421/demand?{{ join "&" $query }}"
        # The count includes running tasks, so a busy pool is never scaled to zero.
        valueLocation: tasks
        targetValue: "{{ .autoscaling.tasksPerReplica | default (div (mul .concurrency 4) 5 | max 1) | int }}"
{{- end }}
{{- end }}
