{{- if include "penstock.hasRollout" . }}
{{- $sets := include "penstock.rolloutSets" . | fromYaml }}
{{- $account := dict "serviceAccountName" (print (include "penstock.name" .) "-rollout") "automountServiceAccountToken" true }}
{{- $pod := merge $account .Values.jobs.pod }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "penstock.metadata" (list . "rollout" "-rollout") | nindent 2 }}
spec:
  replicas: 1
  revisionHistoryLimit: 2
  progressDeadlineSeconds: {{ mul 3 .Values.broker.startupSeconds | add 3600 }}
  selector:
    matchLabels: {{- include "penstock.selector" (list . "rollout") | nindent 6 }}
  template:
    metadata: {{- include "penstock.podMetadata" (list . "rollout" $pod) | nindent 6 }}
    spec:
      {{- include "penstock.podSpec" (list . $pod) | nindent 6 }}
      containers:
        - name: rollout
          {{- include "penstock.container" (list . (dict "image" .Values.cluster.rollout.image "resources" .Values.jobs.resources)) | nindent 10 }}
          command:
            - penstock-broker
            - --kubernetes-rollout
            - "{{ .Values.listenHost }}:7421"
            - {{ quote .Release.Namespace }}
            {{- /* etcd is updated first. */}}
            {{- range keys $sets | sortAlpha | reverse }}
            - {{ . }}={{ get $sets . }}
            {{- end }}
          ports:
            - {name: health, containerPort: 7421}
          # Succeeds once the rollout is complete, so that Helm, Argo CD and Flux wait for it.
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1
{{- else if and .Values.cluster.enabled (not .Values.restore.enabled) }}
{{- include "penstock.checkNativeRollout" . }}
{{- end }}
