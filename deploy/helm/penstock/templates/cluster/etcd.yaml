{{- if and .Values.cluster.enabled (not .Values.cluster.etcd.endpoints) }}
apiVersion: v1
kind: Service
metadata: {{- include "penstock.metadata" (list . "etcd" "-etcd") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "penstock.selector" (list . "etcd") | nindent 4 }}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: probe, port: 2381, appProtocol: tcp}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "penstock.metadata" (list . "etcd" "-etcd") | nindent 2 }}
  annotations:
    penstock/spec: {{ include "penstock.specChecksum" (list . "penstock.etcdSpec") | quote }}
    penstock/evict: {{ quote .Values.podDisruptionBudget.enabled }}
{{- include "penstock.etcdSpec" . }}
---
# Outside the pod template: replacing a member must not restart the two that form the quorum.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "penstock.metadata" (list . "etcd" "-etcd") | nindent 2 }}
data:
  ETCD_INITIAL_CLUSTER_STATE: {{ .Values.cluster.etcd.initialClusterState }}
{{- end }}

{{- define "penstock.etcdSpec" }}
{{- $etcd := .Values.cluster.etcd }}
{{- $secret := .Values.cluster.tls.secretName }}
{{- $scheme := empty $secret | ternary "http" "https" }}
{{- $name := print (include "penstock.name" .) "-etcd" }}
{{- $domain := print $name "." (include "penstock.domain" .) }}
{{- $members := list }}
{{- range until 3 }}
{{- $members = append $members (printf "%s-%d=%s://%s-%d.%s:2380" $name . $scheme $name . $domain) }}
{{- end }}
{{- $pod := merge (deepCopy $etcd.pod) (include "penstock.placement" (list . "etcd") | fromYaml) }}
spec:
  replicas: 3
  serviceName: {{ $name }}
  podManagementPolicy: Parallel
  minReadySeconds: {{ int .Values.cluster.minReadySeconds }}
  updateStrategy: {{- include "penstock.updateStrategy" . | nindent 4 }}
  selector:
    matchLabels: {{- include "penstock.selector" (list . "etcd") | nindent 6 }}
  template:
    metadata: {{- include "penstock.podMetadata" (list . "etcd" $pod) | nindent 6 }}
    spec:
      {{- include "penstock.podSpec" (list . $pod) | nindent 6 }}
      containers:
        - name: etcd
          {{- include "penstock.container" (list . $etcd) | nindent 10 }}
          command:
            - etcd
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/etcd/data
            - --listen-client-urls={{ $scheme }}://{{ .Values.listenHost }}:2379
            - --listen-peer-urls={{ $scheme }}://{{ .Values.listenHost }}:2380
            - --listen-metrics-urls=http://{{ .Values.listenHost }}:2381
            - --advertise-client-urls={{ $scheme }}://$(POD_NAME).{{ $domain }}:2379
            - --initial-advertise-peer-urls={{ $scheme }}://$(POD_NAME).{{ $domain }}:2380
            - --initial-cluster={{ join "," $members }}
            - --initial-cluster-token={{ $domain }}
            - --pre-vote
            - --auto-compaction-retention=5m
            {{- if $secret }}
            {{- range list "" "peer-" }}
            - --{{ . }}cert-file=/etc/etcd/tls.crt
            - --{{ . }}key-file=/etc/etcd/tls.key
            - --{{ . }}trusted-ca-file=/etc/etcd/ca.crt
            - --{{ . }}client-cert-auth
            {{- end }}
            {{- end }}
          envFrom:
            - configMapRef: {name: {{ $name }}}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: ETCDCTL_ENDPOINTS, value: "{{ $scheme }}://$(POD_NAME).{{ $domain }}:2379"}
            {{- if $secret }}
            - {name: ETCDCTL_CACERT, value: /etc/etcd/ca.crt}
            - {name: ETCDCTL_CERT, value: /etc/etcd/tls.crt}
            - {name: ETCDCTL_KEY, value: /etc/etcd/tls.key}
            {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          # There is no liveness probe, because a restart does not help a member that lacks a quorum.
          readinessProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
      {{- if $secret }}
            - {name: tls, mountPath: /etc/etcd, readOnly: true}
      volumes:
        - name: tls
          projected:
            sources:
              - secret: {name: {{ quote $secret }}}
      {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec: {{- include "penstock.claimSpec" (list "ReadWriteOnce" $etcd.persistence) | nindent 8 }}
{{- end }}
