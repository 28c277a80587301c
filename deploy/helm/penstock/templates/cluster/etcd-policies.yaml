{{- if and .Values.cluster.enabled (not .Values.cluster.etcd.endpoints) }}
{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "penstock.metadata" (list . "etcd" "-etcd") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "penstock.selector" (list . "etcd") | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "penstock.metadata" (list . "etcd" "-etcd") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "penstock.selector" (list . "etcd") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2379}, {port: 2380}]
      from:
        {{- range list "broker" "etcd" }}
        - podSelector:
            matchLabels: {{- include "penstock.selector" (list $ .) | nindent 14 }}
        {{- end }}
    {{- if include "penstock.hasRollout" . }}
    - ports: [{port: 2381}]
      from:
        - podSelector:
            matchLabels: {{- include "penstock.selector" (list . "rollout") | nindent 14 }}
    {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - ports: [{port: 2381}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
{{- end }}
