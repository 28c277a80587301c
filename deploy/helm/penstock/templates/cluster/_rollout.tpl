{{/* Non-empty if the rollout controller replaces the cluster's pods. */}}
{{- define "penstock.hasRollout" -}}
{{ if and .Values.cluster.enabled .Values.cluster.rollout.enabled }}true{{ end }}
{{- end }}

{{/* Keeps Kubernetes from replacing pods. Server-side apply cannot switch an existing StatefulSet to OnDelete. */}}
{{- define "penstock.updateStrategy" -}}
type: RollingUpdate
rollingUpdate: {partition: {{ include "penstock.hasRollout" . | empty | ternary 0 3 }}}
{{- end }}

{{/* (root, template of a StatefulSet's spec) */}}
{{- define "penstock.specChecksum" -}}
{{ include (last .) (first .) | sha256sum | trunc 16 }}
{{- end }}

{{/* The checksums of the cluster's StatefulSets by name. */}}
{{- define "penstock.rolloutSets" -}}
{{ include "penstock.name" . | quote }}: {{ include "penstock.specChecksum" (list . "penstock.brokerSpec") | quote }}
{{- if not .Values.cluster.etcd.endpoints }}
{{ include "penstock.name" . }}-etcd: {{ include "penstock.specChecksum" (list . "penstock.etcdSpec") | quote }}
{{- end }}
{{- end }}

{{/* Without the controller, Kubernetes stops pod 2 at once, so this rejects a change while another pod is down. */}}
{{- define "penstock.checkNativeRollout" -}}
{{- range $name, $checksum := include "penstock.rolloutSets" . | fromYaml -}}
  {{- $set := lookup "apps/v1" "StatefulSet" $.Release.Namespace $name -}}
  {{- $changes := ne (dig "metadata" "annotations" "penstock/spec" "" $set) $checksum -}}
  {{- if and $changes (eq (dig "status" "readyReplicas" 0 $set | int) 2) -}}
    {{- range lookup "v1" "Pod" $.Release.Namespace (print $name "-2") | dig "status" "conditions" list -}}
      {{- if and (eq .type "Ready") (eq .status "True") -}}
        {{- fail (printf "a pod of %s is down, and this upgrade would stop a second one; wait for it, or set cluster.rollout.enabled" $name) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}
