apiVersion: v1
kind: ConfigMap
metadata: {{- include "penstock.metadata" (list . "broker" "") | nindent 2 }}
data:
  broker.yaml: |
    {{- include "penstock.brokerConfig" . | nindent 4 }}
