{{/* Parts that several workloads share. */}}

{{/* (root, component, pod values) */}}
{{- define "penstock.podMetadata" -}}
{{- $pod := last . -}}
labels:
  {{- merge (include "penstock.selector" (initial .) | fromYaml) ($pod.labels | default dict) | toYaml | nindent 2 }}
{{- with $pod.annotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* (root, pod values) Service links would add PENSTOCK_* variables, which the programs read as options. */}}
{{- define "penstock.podSpec" -}}
{{- $values := (first .).Values -}}
enableServiceLinks: false
securityContext: {{- toYaml $values.podSecurityContext | nindent 2 }}
{{- with $values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{ mergeOverwrite (dict "automountServiceAccountToken" false) (omit (last .) "labels" "annotations") | toYaml }}
{{- end }}

{{/* (root, values with resources and optionally an image) */}}
{{- define "penstock.container" -}}
{{- $root := first . -}}
{{- $image := merge (dict) ((last .).image | default dict) $root.Values.image -}}
image: {{ print $image.repository ":" ($image.tag | default $root.Chart.AppVersion) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
securityContext: {{- toYaml $root.Values.securityContext | nindent 2 }}
resources: {{- toYaml (last .).resources | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* (root, component, required or preferred) Pod values that avoid the nodes of the component's pods. */}}
{{- define "penstock.antiAffinity" -}}
{{- $labels := include "penstock.selector" (initial .) | fromYaml -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $labels) -}}
affinity:
  podAntiAffinity:
    {{ last . }}DuringSchedulingIgnoredDuringExecution:
      - {{ eq (last .) "required" | ternary $term (dict "weight" 100 "podAffinityTerm" $term) | toJson }}
{{- end }}

{{/* (root, component) Pod values that spread the component over nodes and zones. */}}
{{- define "penstock.placement" -}}
{{- $cluster := (first .).Values.cluster -}}
{{ include "penstock.antiAffinity" (append . $cluster.antiAffinity) }}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    labelSelector:
      matchLabels: {{- include "penstock.selector" . | nindent 8 }}
    {{- if eq $cluster.zones.spread "required" }}
    whenUnsatisfiable: DoNotSchedule
    minDomains: 3
    {{- else }}
    whenUnsatisfiable: ScheduleAnyway
    {{- end }}
{{- end }}

{{/* (root, containers) The user's containers. Those without a security context get the chart's. */}}
{{- define "penstock.extraContainers" -}}
{{- $containers := list -}}
{{- range last . -}}
  {{- $context := .securityContext | default (first $).Values.securityContext -}}
  {{- $containers = append $containers (set (deepCopy .) "securityContext" $context) -}}
{{- end -}}
{{ toYaml $containers }}
{{- end }}

{{/* (port) Pod values. */}}
{{- define "penstock.scrapeAnnotations" -}}
annotations: {prometheus.io/scrape: "true", prometheus.io/port: "{{ . }}", prometheus.io/path: /metrics}
{{- end }}

{{/* (access mode, persistence values) */}}
{{- define "penstock.claimSpec" -}}
accessModes: [{{ first . }}]
{{- with (last .).storageClass }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ (last .).size }}}
{{- end }}

{{/* (Secret, directory, keys...) A source of a projected volume. A missing key keeps the pod from starting. */}}
{{- define "penstock.secretSource" -}}
- secret:
    name: {{ first . | quote }}
    items:
      {{- range slice . 2 }}
      - {key: {{ . }}, path: {{ index $ 1 }}/{{ . }}}
      {{- end }}
{{- end }}

{{/* (root, credentials) The sources for a client's /etc/penstock. Clients never get the broker's private key. */}}
{{- define "penstock.clientSources" -}}
{{- $tls := (first .).Values.tls -}}
{{- if and $tls.secretName (not $tls.systemRoots) }}
{{ include "penstock.secretSource" (list ($tls.caSecretName | default $tls.secretName) "client" "ca.crt") }}
{{- end }}
{{- with (last .).certSecretName }}
{{ include "penstock.secretSource" (list . "client" "tls.crt" "tls.key") }}
{{- end }}
{{- with (last .).tokenSecretName }}
{{ include "penstock.secretSource" (list . "client" "token") }}
{{- end }}
{{- with (last .).tokenAudience }}
- serviceAccountToken: {audience: {{ quote . }}, path: client/token}
{{- end }}
{{- end }}

{{/* (root, credentials) */}}
{{- define "penstock.clientEnv" -}}
- {name: PENSTOCK_ENDPOINT, value: {{ include "penstock.endpoint" (first .) | quote }}}
{{- $tls := (first .).Values.tls }}
{{- if $tls.systemRoots }}
- {name: PENSTOCK_TLS, value: "true"}
{{- else if $tls.secretName }}
- {name: PENSTOCK_TLS_CA, value: /etc/penstock/client/ca.crt}
{{- else if (first .).Values.access.secretName }}
- {name: PENSTOCK_TLS, value: "false"}
{{- end }}
{{- with $tls.serverName }}
- {name: PENSTOCK_TLS_SERVER_NAME, value: {{ quote . }}}
{{- end }}
{{- if (last .).certSecretName }}
- {name: PENSTOCK_TLS_CERT, value: /etc/penstock/client/tls.crt}
- {name: PENSTOCK_TLS_KEY, value: /etc/penstock/client/tls.key}
{{- end }}
{{- if or (last .).tokenSecretName (last .).tokenAudience }}
- {name: PENSTOCK_TOKEN_FILE, value: /etc/penstock/client/token}
{{- end }}
{{- end }}

{{/* (root, component, CLI arguments) The pod template of a Job that runs the CLI. */}}
{{- define "penstock.cliPod" -}}
{{- $root := first . -}}
{{- $jobs := $root.Values.jobs -}}
metadata: {{- include "penstock.podMetadata" (list $root (index . 1) $jobs.pod) | nindent 2 }}
spec:
  {{- include "penstock.podSpec" (list $root $jobs.pod) | nindent 2 }}
  restartPolicy: OnFailure
  containers:
    - name: {{ index . 1 }}
      {{- include "penstock.container" (list $root $jobs) | nindent 6 }}
      command: {{ prepend (last .) "penstock" | toJson }}
      env: {{- include "penstock.clientEnv" (list $root $root.Values.admin) | nindent 8 }}
  {{- with include "penstock.clientSources" (list $root $root.Values.admin) }}
      volumeMounts:
        - {name: config, mountPath: /etc/penstock, readOnly: true}
  volumes:
    - name: config
      projected:
        sources: {{- trim . | nindent 10 }}
  {{- end }}
{{- end }}
