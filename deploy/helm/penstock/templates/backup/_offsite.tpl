{{/* (root, variables, arguments...) A container that runs penstock-offsite, with the volume `backups` at /backup. */}}
{{- define "penstock.offsiteContainer" -}}
{{- $root := first . -}}
{{- $offsite := $root.Values.backup.offsite -}}
- name: rclone
  {{- include "penstock.container" (list $root $offsite) | nindent 2 }}
  command: {{ concat (list "sh" "/etc/rclone/penstock-offsite") (slice . 2) | toJson }}
  env:
    - {name: HOME, value: /tmp}
    - {name: TMPDIR, value: /tmp}
    - {name: RCLONE_CONFIG, value: /etc/rclone/rclone.conf}
    {{- range $name, $value := index . 1 }}
    {{- if $value }}
    - {name: {{ $name }}, value: {{ quote $value }}}
    {{- end }}
    {{- end }}
    {{- with $offsite.env }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  volumeMounts:
    - {name: rclone, mountPath: /etc/rclone, readOnly: true}
    - {name: backups, mountPath: /backup}
    - {name: tmp, mountPath: /tmp}
{{- end }}

{{- define "penstock.offsiteVolume" -}}
- name: rclone
  projected:
    sources:
      - configMap: {name: {{ include "penstock.name" . }}-offsite}
      - secret: {name: {{ quote .Values.backup.offsite.secretName }}}
{{- end }}
