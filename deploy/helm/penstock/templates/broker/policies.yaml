{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "penstock.metadata" (list . "broker" "") | nindent 2 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailableBrokers }}
  selector:
    matchLabels: {{- include "penstock.selector" (list . "broker") | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "penstock.metadata" (list . "broker" "") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "penstock.selector" (list . "broker") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7420}, {port: 7423}{{ if .Values.sqs.enabled }}, {port: 9324}{{ end }}]
      from:
        - podSelector:
            matchLabels: {{- include "penstock.releaseSelector" . | nindent 14 }}
        {{- with .Values.networkPolicy.clients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    - ports: [{port: 7422}]
      from:
        - podSelector:
            matchLabels: {{- include "penstock.selector" (list . "broker") | nindent 14 }}
    {{- if .Values.ingress.enabled }}
    - ports: [{port: 7423}]
      from: {{- toYaml .Values.ingress.from | nindent 8 }}
    {{- end }}
    {{- if include "penstock.hasRollout" . }}
    - ports: [{port: 7421}]
      from:
        - podSelector:
            matchLabels: {{- include "penstock.selector" (list . "rollout") | nindent 14 }}
    {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - ports: [{port: 7421}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
