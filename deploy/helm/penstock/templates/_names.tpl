{{/* Names and labels. Templates with several arguments take a list that starts with the root context. */}}

{{/* At most 40 characters, which leaves room for the chart's and Kubernetes' suffixes. */}}
{{- define "penstock.name" -}}
{{- $name := contains "penstock" .Release.Name | ternary .Release.Name (print .Release.Name "-penstock") -}}
{{- include "penstock.shorten" (list (.Values.fullnameOverride | default $name) 40) -}}
{{- end }}

{{/* (name, length) The hash keeps long names distinct. */}}
{{- define "penstock.shorten" -}}
{{- if gt (len (first .)) (last .) -}}
{{ first . | trunc (sub (last .) 7 | int) }}-{{ first . | sha256sum | trunc 6 }}
{{- else -}}
{{ first . }}
{{- end -}}
{{- end }}

{{- define "penstock.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "penstock.releaseSelector" -}}
app.kubernetes.io/name: penstock
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* (root, component) These labels never change, so they are safe in immutable fields. */}}
{{- define "penstock.selector" -}}
{{ include "penstock.releaseSelector" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* (root, component, name suffix) */}}
{{- define "penstock.metadata" -}}
{{- $root := first . -}}
name: {{ include "penstock.name" $root }}{{ last . }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "penstock.selector" (initial .) | nindent 2 }}
  app.kubernetes.io/version: {{ $root.Chart.AppVersion | replace "+" "_" | quote }}
  app.kubernetes.io/managed-by: {{ $root.Release.Service }}
  helm.sh/chart: penstock-{{ $root.Chart.Version | replace "+" "_" }}
{{- end }}

{{/* A cluster's brokers are listed by pod, so that the CLI also reaches those that are not ready. */}}
{{- define "penstock.endpoint" -}}
{{- $name := include "penstock.name" . -}}
{{- $domain := include "penstock.domain" . -}}
{{- if .Values.cluster.enabled -}}
{{ range until 3 }}{{ if . }},{{ end }}{{ $name }}-{{ . }}.{{ $name }}-headless.{{ $domain }}:7420{{ end }}
{{- else -}}
{{ $name }}.{{ $domain }}:7420
{{- end -}}
{{- end }}

{{- define "penstock.backupClaim" -}}
{{ .Values.backup.persistence.existingClaim | default (print (include "penstock.name" .) "-backups") | quote }}
{{- end }}
