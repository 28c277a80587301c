{{/* The restore Job's pod template. It downloads the backup if necessary, restores it and verifies the result. */}}
{{- define "penstock.restorePod" -}}
{{- $restore := .Values.restore -}}
{{- $broker := .Values.broker -}}
{{- $partitions := dig "cluster" "partitions" list $broker.config -}}
{{- $until := toJson $restore.until | trimAll "\"" -}}
{{- if and $partitions (regexMatch "^[0-9]+$" $until) -}}
{{- fail "commit numbers differ between partitions; set restore.until to a time instead" -}}
{{- end -}}
{{- /* A ReadWriteOnce volume can be shared on one node, so the pod waits until the broker there has stopped. */ -}}
{{- $pod := merge (include "penstock.antiAffinity" (list . "broker" "required") | fromYaml) $broker.pod -}}
{{- $metadata := .Values.jobs.pod -}}
{{- if $restore.offsite -}}
{{- /* These give rclone its cloud identity. */ -}}
{{- $identity := pick (.Values.backup.offsite.pod | default dict) "serviceAccountName" "labels" "annotations" -}}
{{- $pod = merge (deepCopy $identity) $pod -}}
{{- $metadata = merge (deepCopy $identity) $metadata -}}
{{- end -}}
metadata: {{- include "penstock.podMetadata" (list . "restore" $metadata) | nindent 2 }}
spec:
  {{- include "penstock.podSpec" (list . $pod) | nindent 2 }}
  restartPolicy: Never
  {{- if or $broker.initContainers (not $restore.existing) }}
  initContainers:
    {{- with $broker.initContainers }}
    {{- include "penstock.extraContainers" (list $ .) | nindent 4 }}
    {{- end }}
  {{- end }}
    {{- if not $restore.existing }}
    {{- if $restore.offsite }}
    {{- $variables := dict "PENSTOCK_OFFSITE_BACKUP" (eq $restore.offsite "latest" | ternary "" $restore.offsite) }}
    {{- include "penstock.offsiteContainer" (list . $variables "pull" .Values.backup.offsite.remote "/backup/penstock") | nindent 4 }}
    {{- end }}
    - name: restore
      {{- include "penstock.restoreContainer" . | nindent 6 }}
      command:
        - penstock-broker
        - --config=/etc/penstock/broker.yaml
        - --restore=/backup/penstock/{{ $restore.set }}
        - --data-dir=/var/lib/penstock/{{ .Values.persistence.directory }}
        - --activate
        {{- if $restore.newInstallation }}
        - --new-installation
        {{- end }}
        {{- with $restore.backup }}
        - --backup={{ int . }}
        {{- end }}
        {{- with $until }}
        - {{ print "--until=" . | quote }}
        {{- end }}
        {{- with $restore.logsFrom }}
        - --logs=/var/lib/penstock/{{ . }}/db
        {{- end }}
    {{- end }}
  containers:
    - name: verify
      {{- include "penstock.restoreContainer" . | nindent 6 }}
      command: [penstock-broker, --config=/etc/penstock/broker.yaml, --verify, --activate]
  volumes:
    {{- include "penstock.brokerConfigVolume" . | nindent 4 }}
    - {name: tmp, emptyDir: {}}
    - name: data
      persistentVolumeClaim: {claimName: data-{{ include "penstock.name" . }}-0}
    {{- if $restore.offsite }}
    {{- include "penstock.offsiteVolume" . | nindent 4 }}
    - {name: backups, emptyDir: {}}
    {{- end }}
    {{- /* Helm waits for the claim, and some storage classes bind it only when a pod refers to it. */}}
    - name: {{ empty $restore.offsite | ternary "backups" "local-backups" }}
      persistentVolumeClaim: {claimName: {{ include "penstock.backupClaim" . }}}
    {{- with $broker.volumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}

{{- define "penstock.restoreContainer" -}}
{{ include "penstock.container" (list . .Values.broker) }}
volumeMounts:
  - {name: config, mountPath: /etc/penstock, readOnly: true}
  - {name: data, mountPath: /var/lib/penstock}
  - {name: backups, mountPath: /backup}
  - {name: tmp, mountPath: /tmp}
  {{- with .Values.broker.volumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* A Job's template is immutable, so the name changes with it. */}}
{{- define "penstock.restoreSuffix" -}}
-restore-{{ include "penstock.restorePod" . | sha256sum | trunc 6 }}
{{- end }}
