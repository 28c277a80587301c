{{- if .Values.ingress.enabled }}
{{- $ingress := .Values.ingress }}
{{- $annotations := dict "nginx.ingress.kubernetes.io/proxy-read-timeout" "3600" }}
{{- /* The broker streams uploads, and enforces its own size limits. */}}
{{- $_ := set $annotations "nginx.ingress.kubernetes.io/proxy-body-size" "0" }}
{{- $_ := set $annotations "nginx.ingress.kubernetes.io/proxy-request-buffering" "off" }}
{{- if .Values.tls.secretName }}
{{- $_ := set $annotations "nginx.ingress.kubernetes.io/backend-protocol" "HTTPS" }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "penstock.metadata" (list . "broker" "") | nindent 2 }}
  annotations: {{- mergeOverwrite $annotations ($ingress.annotations | default dict) | toYaml | nindent 4 }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tlsSecretName }}
  tls:
    - {hosts: [{{ quote $ingress.host }}], secretName: {{ quote . }}}
  {{- end }}
  rules:
    - host: {{ quote $ingress.host }}
      http:
        paths:
          - path: {{ quote $ingress.path }}
            pathType: Prefix
            backend:
              service: {name: {{ include "penstock.name" . }}, port: {name: web}}
{{- end }}
