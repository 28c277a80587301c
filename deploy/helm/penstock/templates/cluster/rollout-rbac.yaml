{{- if and (include "penstock.hasRollout" .) .Values.cluster.rollout.createRbac }}
{{- $name := print (include "penstock.name" .) "-rollout" }}
{{- $metadata := include "penstock.metadata" (list . "rollout" "-rollout") }}
{{- $sets := include "penstock.rolloutSets" . | fromYaml | keys | sortAlpha }}
{{- $pods := list }}
{{- range $sets }}
{{- $pods = concat $pods (list (print . "-0") (print . "-1") (print . "-2")) }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: {{ toJson $sets }}}
  - {apiGroups: [apps], resources: [statefulsets/status], verbs: [patch], resourceNames: {{ toJson $sets }}}
  - {apiGroups: [""], resources: [pods], verbs: [get, delete], resourceNames: {{ toJson $pods }}}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create], resourceNames: {{ toJson $pods }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
