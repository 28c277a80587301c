{{- if .Values.restore.enabled }}
apiVersion: batch/v1
kind: Job
metadata: {{- include "penstock.metadata" (list . "restore" (include "penstock.restoreSuffix" .)) | nindent 2 }}
spec:
  backoffLimit: 0
  template: {{- include "penstock.restorePod" . | nindent 4 }}
{{- $claim := print "data-" (include "penstock.name" .) "-0" }}
{{- if and .Release.IsInstall (not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim)) }}
---
# A new release has no volume yet. The StatefulSet uses this claim when it starts the first broker.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $claim }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "penstock.selector" (list . "broker") | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec: {{- include "penstock.claimSpec" (list "ReadWriteOnce" .Values.persistence) | nindent 2 }}
{{- end }}
{{- end }}
