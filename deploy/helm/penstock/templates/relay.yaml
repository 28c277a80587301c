{{- with .Values.relay }}
{{- include "penstock.checkOptions" (list $ "relay" "relay.config" .config "") }}
{{- if .enabled }}
{{- include "penstock.checkCredentials" (list $ "relay" .) }}
{{- if not (or .config.sources .config.handlers) }}
{{- fail "the relay has nothing to run; set relay.config.sources or relay.config.handlers" }}
{{- end }}
{{- $metadata := include "penstock.metadata" (list $ "relay" "-relay") }}
{{- $selector := include "penstock.selector" (list $ "relay") }}
{{- $managed := dict "health_address" (print $.Values.listenHost ":7426") "drain_grace" (printf "%ds" (int .drainSeconds)) }}
{{- $config := mergeOverwrite (dict "log" (dict "format" "json")) .config $managed | toYaml }}
{{- $pod := merge (dict "annotations" (dict "checksum/config" (sha256sum $config))) .pod }}
{{- if $.Values.metrics.annotations }}
{{- $pod = merge $pod (include "penstock.scrapeAnnotations" 7426 | fromYaml) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: {{- $metadata | nindent 2 }}
data:
  relay.yaml: |
    {{- $config | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- $metadata | nindent 2 }}
spec:
  replicas: {{ int .replicas }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata: {{- include "penstock.podMetadata" (list $ "relay" $pod) | nindent 6 }}
    spec:
      {{- include "penstock.podSpec" (list $ $pod) | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .drainSeconds 15 }}
      {{- with .initContainers }}
      initContainers: {{- include "penstock.extraContainers" (list $ .) | nindent 8 }}
      {{- end }}
      containers:
        - name: relay
          {{- include "penstock.container" (list $ .) | nindent 10 }}
          command: [penstock-relay, --config, /etc/penstock/relay.yaml]
          env:
            {{- include "penstock.clientEnv" (list $ .) | nindent 12 }}
            {{- with .env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: metrics, containerPort: 7426}
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            - {name: penstock, mountPath: /etc/penstock, readOnly: true}
            {{- if .secretName }}
            - {name: secrets, mountPath: /etc/relay, readOnly: true}
            {{- end }}
            {{- with .volumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .sidecars }}
        {{- include "penstock.extraContainers" (list $ .) | nindent 8 }}
        {{- end }}
      volumes:
        - name: penstock
          projected:
            sources:
              - configMap: {name: {{ include "penstock.name" $ }}-relay}
              {{- with include "penstock.clientSources" (list $ .) }}
              {{- trim . | nindent 14 }}
              {{- end }}
        {{- with .secretName }}
        - name: secrets
          # 0440: libpq rejects a private key that everyone can read.
          secret: {secretName: {{ quote . }}, defaultMode: 288}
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
  maxUnavailable: 1
  # Relays are unready while a source is down, and must not block a node drain then.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- $selector | nindent 6 }}
{{- end }}
{{- end }}
{{- end }}
