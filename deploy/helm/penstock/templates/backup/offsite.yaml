{{- $offsite := .Values.backup.offsite }}
{{- if $offsite.remote }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "penstock.metadata" (list . "offsite" "-offsite") | nindent 2 }}
data: {{- (.Files.Glob "files/penstock-offsite").AsConfig | nindent 2 }}
{{- end }}
{{- if $offsite.enabled }}
{{- $pod := merge (dict) ($offsite.pod | default dict) (pick .Values.broker.pod "tolerations") }}
{{- if not .Values.cluster.enabled }}
{{- /* A ReadWriteOnce volume can be shared only on the broker's node. */}}
{{- $labels := include "penstock.selector" (list . "broker") | fromYaml }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $labels) }}
{{- $pod = merge (dict "affinity" (dict "podAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term)))) $pod }}
{{- end }}
{{- $variables := dict "PENSTOCK_OFFSITE_KEEP" (int $offsite.keep | toString) }}
---
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "penstock.metadata" (list . "offsite" "-offsite") | nindent 2 }}
spec:
  schedule: {{ quote $offsite.schedule }}
  timeZone: {{ quote .Values.backup.timeZone }}
  concurrencyPolicy: Forbid
  suspend: {{ .Values.restore.enabled }}
  jobTemplate:
    spec:
      activeDeadlineSeconds: {{ int .Values.backup.timeoutSeconds }}
      # The next run resumes the copy.
      backoffLimit: 0
      template:
        metadata: {{- include "penstock.podMetadata" (list . "offsite" $pod) | nindent 10 }}
        spec:
          {{- include "penstock.podSpec" (list . $pod) | nindent 10 }}
          restartPolicy: Never
          containers: {{- include "penstock.offsiteContainer" (list . $variables "push" "/backup/penstock" $offsite.remote) | nindent 12 }}
          volumes:
            {{- include "penstock.offsiteVolume" . | nindent 12 }}
            - {name: tmp, emptyDir: {}}
            - name: backups
              persistentVolumeClaim: {claimName: {{ include "penstock.backupClaim" . }}}
{{- end }}
