{{- if .Values.cluster.zones.fromNodes }}
{{- $account := .Values.broker.pod.serviceAccountName | default (include "penstock.name" .) }}
{{- $metadata := omit (include "penstock.metadata" (list . "broker" (print ":" .Release.Namespace ":zones")) | fromYaml) "namespace" }}
{{- if not .Values.broker.pod.serviceAccountName }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "penstock.metadata" (list . "broker" "") | nindent 2 }}
---
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{- toYaml $metadata | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $metadata.name }}}
subjects:
  - {kind: ServiceAccount, name: {{ quote $account }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
