{{/* The restore Job's pod template. Partitions are restored in order, and then the whole directory is verified. */}}
{{- define "penstock.restorePod" -}}
{{- $restore := .Values.restore -}}
{{- $directory := print "/var/lib/penstock/" .Values.persistence.directory -}}
{{- $partitions := dig "cluster" "partitions" list .Values.broker.config -}}
{{- $until := toJson $restore.until | trimAll "\"" -}}
{{- if and $partitions (or $restore.backup (regexMatch "^[0-9]+$" $until)) -}}
{{- fail "backup IDs and commit numbers differ between partitions; set restore.until to a time instead" -}}
{{- end -}}
{{- /* A ReadWriteOnce volume can be shared on one node, so the pod waits until the broker there has stopped. */ -}}
{{- $pod := merge (include "penstock.antiAffinity" (list . "broker" "required") | fromYaml) .Values.broker.pod -}}
metadata: {{- include "penstock.podMetadata" (list . "restore" .Values.jobs.pod) | nindent 2 }}
spec:
  {{- include "penstock.podSpec" (list . $pod) | nindent 2 }}
  restartPolicy: Never
  {{- if not $restore.existing }}
  initContainers:
    {{- range $partition := len $partitions | add1 | int | until }}
    {{- $subdirectory := eq $partition 0 | ternary "" (print "/partitions/" $partition) }}
    - name: restore-{{ $partition }}
      {{- include "penstock.container" (list $ $.Values.broker) | nindent 6 }}
      command:
        - penstock-broker
        - --config=/etc/penstock/broker.yaml
        - --restore=/backup/penstock/{{ $restore.set }}{{ with $partition }}@{{ . }}{{ end }}
        - --data-dir={{ $directory }}{{ $subdirectory }}
        {{- if eq $partition 0 }}
        - --activate
        {{- end }}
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
        - --logs=/var/lib/penstock/{{ . }}{{ $subdirectory }}/db
        {{- end }}
      volumeMounts:
        - {name: config, mountPath: /etc/penstock, readOnly: true}
        - {name: data, mountPath: /var/lib/penstock}
        - {name: backups, mountPath: /backup}
    {{- end }}
  {{- end }}
  containers:
    - name: verify
      {{- include "penstock.container" (list . .Values.broker) | nindent 6 }}
      command: [penstock-broker, --config=/etc/penstock/broker.yaml, --verify, --activate]
      volumeMounts:
        - {name: config, mountPath: /etc/penstock, readOnly: true}
        - {name: data, mountPath: /var/lib/penstock}
  volumes:
    {{- include "penstock.brokerConfigVolume" . | nindent 4 }}
    - name: data
      persistentVolumeClaim: {claimName: data-{{ include "penstock.name" . }}-0}
    - name: backups
      persistentVolumeClaim: {claimName: {{ include "penstock.backupClaim" . }}}
{{- end }}

{{/* A Job's template is immutable, so the name changes with it. */}}
{{- define "penstock.restoreSuffix" -}}
-restore-{{ include "penstock.restorePod" . | sha256sum | trunc 6 }}
{{- end }}
