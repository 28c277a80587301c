{{- $backup := .Values.backup }}
{{- if $backup.enabled }}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "penstock.metadata" (list . "backup" "-backup") | nindent 2 }}
spec:
  schedule: {{ quote $backup.schedule }}
  timeZone: {{ quote $backup.timeZone }}
  concurrencyPolicy: Forbid
  # With backup.every, this is only a template for manual backups.
  suspend: {{ or .Values.restore.enabled (not (empty $backup.every)) }}
  jobTemplate:
    spec:
      activeDeadlineSeconds: {{ int $backup.timeoutSeconds }}
      template:
        {{- include "penstock.cliPod" (list . "backup" (list "backup" "create" "--keep" (int $backup.keep | toString))) | nindent 8 }}
{{- if not $backup.persistence.existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "penstock.metadata" (list . "backup" "-backups") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  {{- include "penstock.claimSpec" (list (.Values.cluster.enabled | ternary "ReadWriteMany" "ReadWriteOnce") $backup.persistence) | nindent 2 }}
{{- end }}
{{- end }}
