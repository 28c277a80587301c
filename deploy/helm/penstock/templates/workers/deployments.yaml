{{- range $pool := include "penstock.pools" . | fromJson }}
{{- $metadata := include "penstock.metadata" (list $ "worker" .suffix) }}
{{- $healthAddress := print $.Values.listenHost ":7424" }}
{{- $sources := include "penstock.clientSources" (list $ .) }}
{{- $pod := merge (dict "labels" (deepCopy .selector)) .pod }}
{{- if and .health $.Values.metrics.annotations }}
{{- $pod = merge $pod (include "penstock.scrapeAnnotations" 7424 | fromYaml) }}
{{- end }}
{{- if not .command }}
{{- $managed := dict "queues" .queues "concurrency" .concurrency "drain_grace" (printf "%ds" (int .drainSeconds)) }}
{{- $config := mergeOverwrite (dict "log" (dict "format" "json")) .config $managed | toYaml }}
{{- $pod = merge $pod (dict "annotations" (dict "checksum/config" (sha256sum $config))) }}
{{- $sources = printf "- configMap: {name: %s%s}%s" (include "penstock.name" $) .suffix $sources }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- $metadata | nindent 2 }}
data:
  worker.yaml: |
    {{- $config | nindent 4 }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- $metadata | nindent 2 }}
spec:
  {{- /* With autoscaling, this field would reset the pool's size in every upgrade. */}}
  {{- if not .autoscaling.enabled }}
  replicas: {{ int .replicas }}
  {{- end }}
  selector:
    matchLabels: {{- toYaml .selector | nindent 6 }}
  template:
    metadata: {{- include "penstock.podMetadata" (list $ "worker" $pod) | nindent 6 }}
    spec:
      {{- include "penstock.podSpec" (list $ $pod) | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .drainSeconds 15 }}
      {{- with .initContainers }}
      initContainers: {{- include "penstock.extraContainers" (list $ .) | nindent 8 }}
      {{- end }}
      containers:
        - name: worker
          {{- include "penstock.container" (list $ .) | nindent 10 }}
          {{- if .command }}
          command: {{ toJson .command }}
          {{- else }}
          command: [penstock-worker, --config, /etc/penstock/worker.yaml{{ if .health }}, --health-address, {{ quote $healthAddress }}{{ end }}]
          {{- end }}
          env:
            {{- include "penstock.clientEnv" (list $ .) | nindent 12 }}
            {{- if .command }}
            - {name: WORKER_QUEUES, value: {{ join "," .queues | quote }}}
            - {name: WORKER_CONCURRENCY, value: "{{ int .concurrency }}"}
            - {name: WORKER_DRAIN_SECONDS, value: "{{ int .drainSeconds }}"}
            - {name: WORKER_HEALTH_ADDRESS, value: {{ quote $healthAddress }}}
            {{- end }}
            {{- with .env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- if .health }}
          ports:
            - {name: metrics, containerPort: 7424}
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          {{- end }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            {{- if $sources }}
            - {name: penstock, mountPath: /etc/penstock, readOnly: true}
            {{- end }}
            {{- with .volumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .sidecars }}
        {{- include "penstock.extraContainers" (list $ .) | nindent 8 }}
        {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- with $sources }}
        - name: penstock
          projected:
            sources: {{- trim . | nindent 14 }}
        {{- end }}
        {{- with .volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- if $.Values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- $metadata | nindent 2 }}
spec:
  maxUnavailable: 25%
  # Workers are unready while the broker is down, and must not block a node drain then.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- toYaml .selector | nindent 6 }}
{{- end }}
{{- end }}
