{{- include "penstock.checkUpgrade" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "penstock.metadata" (list . "broker" "") | nindent 2 }}
  annotations:
    penstock/directory: {{ quote .Values.persistence.directory }}
    penstock/cluster: {{ quote .Values.cluster.enabled }}
    penstock/spec: {{ include "penstock.specChecksum" (list . "penstock.brokerSpec") | quote }}
    penstock/evict: "{{ and .Values.podDisruptionBudget.enabled (gt (int .Values.podDisruptionBudget.maxUnavailableBrokers) 0) }}"
    {{- if .Values.restore.enabled }}
    penstock/restore-job: {{ include "penstock.name" . }}{{ include "penstock.restoreSuffix" . }}
    {{- end }}
{{- include "penstock.brokerSpec" . }}

{{- define "penstock.brokerSpec" }}
{{- $name := include "penstock.name" . }}
{{- $broker := .Values.broker }}
{{- $cluster := .Values.cluster }}
{{- $checksum := dict "checksum/config" (include "penstock.brokerConfig" . | sha256sum) }}
{{- $pod := merge (dict "annotations" $checksum) (deepCopy $broker.pod) }}
{{- /* Also for a single broker: when it becomes a cluster, the new pods are first scheduled with this template. */}}
{{- $pod = merge $pod (include "penstock.placement" (list . "broker") | fromYaml) }}
{{- $zones := $cluster.zones.fromNodes }}
{{- if $zones }}
{{- $pod = merge $pod (dict "serviceAccountName" $name "automountServiceAccountToken" true) }}
{{- end }}
{{- if .Values.metrics.annotations }}
{{- $pod = merge $pod (include "penstock.scrapeAnnotations" 7421 | fromYaml) }}
{{- end }}
spec:
  replicas: {{ .Values.restore.enabled | ternary 0 ($cluster.enabled | ternary 3 1) }}
  serviceName: {{ $name }}-headless
  # No broker of a cluster becomes ready alone. The field is immutable, so a single broker has it too.
  podManagementPolicy: Parallel
  {{- if $cluster.enabled }}
  minReadySeconds: {{ int $cluster.minReadySeconds }}
  {{- end }}
  updateStrategy: {{- include "penstock.updateStrategy" . | nindent 4 }}
  selector:
    matchLabels: {{- include "penstock.selector" (list . "broker") | nindent 6 }}
  template:
    metadata: {{- include "penstock.podMetadata" (list . "broker" $pod) | nindent 6 }}
    spec:
      {{- include "penstock.podSpec" (list . $pod) | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $broker.shutdownSeconds 30 }}
      {{- with $broker.initContainers }}
      initContainers: {{- include "penstock.extraContainers" (list $ .) | nindent 8 }}
      {{- end }}
      containers:
        - name: broker
          {{- include "penstock.container" (list . $broker) | nindent 10 }}
          command: [penstock-broker, --config, /etc/penstock/broker.yaml{{ if $zones }}, --kubernetes-node=$(NODE_NAME){{ end }}]
          env:
            {{- if $zones }}
            - name: NODE_NAME
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
            {{- end }}
            {{- if $cluster.enabled }}
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: PENSTOCK_CLUSTER__BROKER_NAME, value: $(POD_NAME)}
            - {name: PENSTOCK_CLUSTER__HOST, value: $(POD_NAME).{{ $name }}-headless.{{ include "penstock.domain" . }}}
            {{- end }}
            {{- include "penstock.clientEnv" (list . .Values.admin) | nindent 12 }}
            {{- with $broker.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: grpc, containerPort: 7420}
            - {name: metrics, containerPort: 7421}
            - {name: web, containerPort: 7423}
            {{- if .Values.sqs.enabled }}
            - {name: sqs, containerPort: 9324}
            {{- end }}
            {{- if $cluster.enabled }}
            - {name: replication, containerPort: 7422}
            {{- end }}
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div $broker.startupSeconds 2 }}
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          # /readyz would fail on followers, and on a full disk that workers must drain.
          readinessProbe:
            httpGet: {path: /servingz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
          volumeMounts:
            - {name: config, mountPath: /etc/penstock, readOnly: true}
            - {name: data, mountPath: /var/lib/penstock}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.backup.enabled }}
            - {name: backups, mountPath: /backup}
            {{- end }}
            {{- with $broker.volumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with $broker.sidecars }}
        {{- include "penstock.extraContainers" (list $ .) | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "penstock.brokerConfigVolume" . | nindent 8 }}
        - {name: tmp, emptyDir: {}}
        {{- if .Values.backup.enabled }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ include "penstock.backupClaim" . }}}
        {{- end }}
        {{- with $broker.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  # Immutable: it must not contain version labels or optional volumes.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec: {{- include "penstock.claimSpec" (list "ReadWriteOnce" .Values.persistence) | nindent 8 }}
{{- end }}
