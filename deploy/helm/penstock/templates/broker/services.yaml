apiVersion: v1
kind: Service
metadata:
  {{- include "penstock.metadata" (list . "broker" "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "penstock.selector" (list . "broker") | nindent 4 }}
  ports:
    # appProtocol keeps service meshes from inferring plaintext HTTP/2 from the port's name.
    - {name: grpc, port: 7420, targetPort: grpc, appProtocol: tcp}
    - {name: web, port: 7423, targetPort: web}
    {{- if .Values.sqs.enabled }}
    - {name: sqs, port: 9324, targetPort: sqs}
    {{- end }}
---
# The metrics port has no authentication, so service.type does not apply to it.
apiVersion: v1
kind: Service
metadata: {{- include "penstock.metadata" (list . "broker" "-metrics") | nindent 2 }}
spec:
  selector: {{- include "penstock.selector" (list . "broker") | nindent 4 }}
  ports:
    - {name: metrics, port: 7421, targetPort: metrics}
---
apiVersion: v1
kind: Service
metadata: {{- include "penstock.metadata" (list . "broker" "-headless") | nindent 2 }}
spec:
  clusterIP: None
  # Brokers must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {{- include "penstock.selector" (list . "broker") | nindent 4 }}
  ports:
    - {name: grpc, port: 7420, appProtocol: tcp}
    - {name: replication, port: 7422, appProtocol: tcp}
    # A service mesh routes the rollout controller's probes only to listed ports.
    - {name: probe, port: 7421, appProtocol: tcp}
