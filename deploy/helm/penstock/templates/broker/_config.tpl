{{/* The options that the chart derives from its values. */}}
{{- define "penstock.managedBrokerConfig" -}}
{{- $name := include "penstock.name" . -}}
{{- $domain := include "penstock.domain" . -}}
{{- $namespace := .Release.Namespace -}}
{{- with .Values -}}
data_dir: /var/lib/penstock/{{ .persistence.directory }}
shutdown_grace: {{ int .broker.shutdownSeconds }}s
grpc: {address: "{{ .listenHost }}:7420"}
http: {address: "{{ .listenHost }}:7421", allow_remote: true}
web:
  address: "{{ .listenHost }}:7423"
  {{- if and .ingress.enabled (not (dig "web" "url" "" .broker.config)) }}
  url: https://{{ .ingress.host }}{{ .ingress.path | trimSuffix "/" }}/
  {{- end }}
  hosts:
    - {{ quote $name }}
    - {{ $name }}.{{ $namespace }}
    - {{ $name }}.{{ $namespace }}.svc
    - {{ $name }}.{{ $domain }}
    - "*.{{ $name }}-headless.{{ $domain }}"
    {{- with .tls.serverName }}
    - {{ quote . }}
    {{- end }}
    {{- if .ingress.enabled }}
    - {{ quote .ingress.host }}
    {{- end }}
    {{- $hosts := dig "web" "hosts" list .broker.config }}
    {{- range ternary (list $hosts) $hosts (kindIs "string" $hosts) }}
    - {{ quote . }}
    {{- end }}
{{- if .sqs.enabled }}
sqs:
  address: "{{ .listenHost }}:9324"
  {{- if .access.secretName }}
  key_file: /etc/penstock/access/sqs.key
  {{- end }}
{{- end }}
{{- if .tls.secretName }}
tls:
  cert: /etc/penstock/tls/tls.crt
  key: /etc/penstock/tls/tls.key
  {{- if .tls.clientAuth }}
  client_ca: /etc/penstock/tls/ca.crt
  {{- end }}
{{- else if .insecure.allowPlaintext }}
insecure_allow_plaintext: true
{{- end }}
{{- if .insecure.allowUnauthenticated }}
insecure_allow_unauthenticated: true
{{- end }}
{{- if .access.secretName }}
access: {file: /etc/penstock/access/access.yaml}
{{- end }}
{{- if .backup.enabled }}
backup:
  dir: /backup/penstock
  {{- if .backup.every }}
  every: {{ .backup.every }}
  keep: {{ int .backup.keep }}
  {{- end }}
  {{- if .backup.offsite.enabled }}
  offsite_max_age: {{ .backup.offsite.maxAge }}
  {{- end }}
{{- end }}
{{- if .cluster.enabled }}
cluster:
  etcd:
    {{- range .cluster.etcd.endpoints }}
    - {{ quote . }}
    {{- else }}
    {{- range until 3 }}
    - {{ $name }}-etcd-{{ . }}.{{ $name }}-etcd.{{ $domain }}:2379
    {{- end }}
    {{- end }}
  {{- with .cluster.etcd.user }}
  etcd_user: {{ quote . }}
  etcd_password_file: /etc/penstock/etcd/password
  {{- end }}
  {{- if .cluster.tls.secretName }}
  tls: {ca: /etc/penstock/cluster/ca.crt, cert: /etc/penstock/cluster/tls.crt, key: /etc/penstock/cluster/tls.key}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "penstock.brokerConfig" -}}
{{- include "penstock.checkValues" . -}}
{{ mergeOverwrite (deepCopy .Values.broker.config) (include "penstock.managedBrokerConfig" . | fromYaml) | toYaml }}
{{- end }}

{{/* The volume for /etc/penstock. It is mounted without subPath, so that changed Secrets reach running brokers. */}}
{{- define "penstock.brokerConfigVolume" -}}
- name: config
  projected:
    sources:
      - configMap: {name: {{ include "penstock.name" . }}}
      {{- with .Values.tls.secretName }}
      {{- $keys := list "tls.crt" "tls.key" }}
      {{- if not (or $.Values.tls.systemRoots $.Values.tls.caSecretName $.Values.tls.clientCaSecretName) }}
      {{- $keys = append $keys "ca.crt" }}
      {{- end }}
      {{- include "penstock.secretSource" (concat (list . "tls") $keys) | nindent 6 }}
      {{- end }}
      {{- with .Values.tls.clientCaSecretName }}
      {{- include "penstock.secretSource" (list . "tls" "ca.crt") | nindent 6 }}
      {{- end }}
      {{- with .Values.cluster.tls.secretName }}
      {{- include "penstock.secretSource" (list . "cluster" "tls.crt" "tls.key" "ca.crt") | nindent 6 }}
      {{- end }}
      {{- with .Values.cluster.etcd.passwordSecretName }}
      {{- include "penstock.secretSource" (list . "etcd" "password") | nindent 6 }}
      {{- end }}
      {{- with .Values.access.secretName }}
      {{- $keys := ternary (list "access.yaml" "sqs.key") (list "access.yaml") $.Values.sqs.enabled }}
      {{- include "penstock.secretSource" (concat (list . "access") (concat $keys ($.Values.access.extraKeys | default list) | uniq)) | nindent 6 }}
      {{- end }}
      {{- with include "penstock.clientSources" (list . .Values.admin) }}
      {{- trim . | nindent 6 }}
      {{- end }}
{{- end }}
