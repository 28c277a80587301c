{{/* (root, program, value name, options, prefix) Rejects options that are unknown, or that the chart sets. */}}
{{- define "penstock.checkOptions" -}}
{{- $program := index . 1 -}}
{{- $value := index . 2 -}}
{{- $table := get ((first .).Files.Get "options.yaml" | fromYaml) $program -}}
{{- range $key, $content := index . 3 -}}
  {{- $option := print (last $) $key -}}
  {{- if hasKey $table.managed $option -}}
    {{- fail (printf "%s.%s is set by the chart; use the value %s instead" $value $option (get $table.managed $option)) -}}
  {{- else if contains "." $key -}}
    {{- fail (printf "%s: the key %q contains a dot; write it as nested keys" $value $key) -}}
  {{- else if has $option $table.free -}}
  {{- else if and (kindIs "map" $content) $content -}}
    {{- include "penstock.checkOptions" (list (first $) $program $value $content (print $option ".")) -}}
  {{- else if not (kindIs "map" $content) -}}
    {{- fail (printf "%s.%s is not an option; see deploy/%s.yaml" $value $option $program) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* (root, value name, credentials) */}}
{{- define "penstock.checkCredentials" -}}
{{- $values := (first .).Values -}}
{{- $client := last . -}}
{{- if and $values.tls.clientAuth (not $client.certSecretName) -}}
  {{- fail (printf "tls.clientAuth requires %s.certSecretName" (index . 1)) -}}
{{- else if and $client.certSecretName (not $values.tls.clientAuth) -}}
  {{- fail (printf "%s.certSecretName requires tls.clientAuth" (index . 1)) -}}
{{- else if and $client.tokenAudience $client.tokenSecretName -}}
  {{- fail (printf "set either %s.tokenAudience or tokenSecretName" (index . 1)) -}}
{{- else if and $client.tokenAudience (not $values.access.secretName) -}}
  {{- fail (printf "%s.tokenAudience requires access.secretName" (index . 1)) -}}
{{- else if and $values.access.secretName (not (or $client.tokenSecretName $client.tokenAudience $client.certSecretName)) -}}
  {{- fail (printf "access.secretName requires %s.tokenSecretName, tokenAudience or a client certificate" (index . 1)) -}}
{{- end -}}
{{- end }}

{{/* (tls values) */}}
{{- define "penstock.checkTls" -}}
{{- range $key, $value := . -}}
  {{- if and $value (not $.secretName) -}}
    {{- fail (printf "tls.%s requires tls.secretName" $key) -}}
  {{- end -}}
{{- end -}}
{{- if and .systemRoots .caSecretName -}}
  {{- fail "set either tls.systemRoots or tls.caSecretName" -}}
{{- else if and .systemRoots (not .serverName) -}}
  {{- fail "tls.systemRoots requires tls.serverName, because public CAs do not certify a Service's internal name" -}}
{{- else if and .clientCaSecretName (not .clientAuth) -}}
  {{- fail "tls.clientCaSecretName requires tls.clientAuth" -}}
{{- else if and .clientAuth (or .systemRoots .caSecretName) (not .clientCaSecretName) -}}
  {{- fail "tls.clientAuth with tls.systemRoots or tls.caSecretName requires tls.clientCaSecretName" -}}
{{- end -}}
{{- end }}

{{/* (values) */}}
{{- define "penstock.checkIngress" -}}
{{- if not .ingress.host -}}
  {{- fail "ingress.enabled requires ingress.host" -}}
{{- else if not .access.secretName -}}
  {{- fail "an Ingress exposes the broker; set access.secretName" -}}
{{- else if and .networkPolicy.enabled (not .ingress.from) -}}
  {{- fail "the NetworkPolicy would block the ingress controller; set ingress.from to its namespace or addresses" -}}
{{- end -}}
{{- end }}

{{/* (values) */}}
{{- define "penstock.checkBackups" -}}
{{- $offsite := .backup.offsite -}}
{{- if and (or .backup.every $offsite.enabled) (not .backup.enabled) -}}
  {{- fail "backup.every and backup.offsite.enabled require backup.enabled" -}}
{{- else if and (or $offsite.enabled .restore.offsite) (not (and $offsite.remote $offsite.secretName)) -}}
  {{- fail "off-site copies require backup.offsite.remote and backup.offsite.secretName" -}}
{{- else if and $offsite.enabled (not $offsite.maxAge) -}}
  {{- fail "set backup.offsite.maxAge to the age at which the copy is stale, such as three backup intervals" -}}
{{- else if and $offsite.enabled .restore.enabled .restore.newInstallation -}}
  {{- fail "a new installation must not copy its backups to the original's remote; set backup.offsite.enabled to false" -}}
{{- end -}}
{{- end }}

{{/* (values) A NetworkPolicy does not count as protection, because not every network plug-in enforces it. */}}
{{- define "penstock.checkProtection" -}}
{{- if and (not .tls.secretName) (not .insecure.allowPlaintext) -}}
  {{- fail "without TLS and authentication, every pod that can connect could read and run all tasks; set tls.secretName, and access.secretName or tls.clientAuth, or, if the network is trusted, set insecure.allowPlaintext" -}}
{{- else if and .tls.secretName (not (or .access.secretName .tls.clientAuth .insecure.allowUnauthenticated)) -}}
  {{- fail "TLS alone does not authenticate callers, so every pod that can connect could read and run all tasks; set access.secretName or tls.clientAuth, or, if the network is trusted, set insecure.allowUnauthenticated" -}}
{{- else if and .cluster.enabled .access.secretName (not .cluster.tls.secretName) -}}
  {{- fail "a cluster with access.secretName requires cluster.tls.secretName, because the replication port bypasses the access file" -}}
{{- end -}}
{{- end }}

{{/* Rejects combinations of values that cannot work. */}}
{{- define "penstock.checkValues" -}}
{{- $name := include "penstock.name" . -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $name) -}}
  {{- fail (printf "%q is not a valid Service name; set fullnameOverride to a DNS label that starts with a letter" $name) -}}
{{- end -}}
{{- with .Values -}}
{{- include "penstock.checkOptions" (list $ "broker" "broker.config" .broker.config "") -}}
{{- $etcd := .cluster.etcd -}}
{{- include "penstock.checkTls" .tls -}}
{{- include "penstock.checkBackups" . -}}
{{- if .ingress.enabled }}{{ include "penstock.checkIngress" . }}{{ end -}}
{{- if and (ne .service.type "ClusterIP") (not (and .tls.secretName (or .tls.clientAuth .access.secretName))) -}}
  {{- fail "this service.type exposes the broker; set tls.secretName, and access.secretName or tls.clientAuth" -}}
{{- else if and (not .cluster.enabled) (or $etcd.endpoints .cluster.tls.secretName .cluster.zones.fromNodes .broker.config.cluster) -}}
  {{- fail "cluster.etcd.endpoints, cluster.tls, cluster.zones.fromNodes and broker.config.cluster require cluster.enabled" -}}
{{- else if and .admin.tokenAudience (not (and .broker.pod.serviceAccountName .jobs.pod.serviceAccountName)) -}}
  {{- fail "admin.tokenAudience requires serviceAccountName in broker.pod and jobs.pod, because all other pods share the default account" -}}
{{- else if and .broker.config.sqs (not .sqs.enabled) -}}
  {{- fail "broker.config.sqs requires sqs.enabled" -}}
{{- else if and .cluster.enabled .tls.secretName (has .cluster.tls.secretName (list "" .tls.secretName)) -}}
  {{- fail "a cluster with TLS requires a separate cluster.tls.secretName, because the replication port gives access to all tasks" -}}
{{- else if and .tls.clientCaSecretName (eq (toString .tls.clientCaSecretName) .cluster.tls.secretName) -}}
  {{- fail "tls.clientCaSecretName must differ from cluster.tls.secretName, because the replication port gives access to all tasks" -}}
{{- else if and (or $etcd.user $etcd.passwordSecretName) (not (and $etcd.user $etcd.passwordSecretName $etcd.endpoints)) -}}
  {{- fail "etcd authentication requires cluster.etcd.user, cluster.etcd.passwordSecretName and cluster.etcd.endpoints" -}}
{{- else if and .cluster.enabled .backup.enabled (not (or .backup.persistence.existingClaim .backup.persistence.storageClass)) -}}
  {{- fail "a cluster's backups need a ReadWriteMany volume; set backup.persistence.storageClass or backup.persistence.existingClaim" -}}
{{- else if and (or .restore.enabled (dig "backup" "keep_logs" "" .broker.config)) (not .backup.enabled) -}}
  {{- fail "restore.enabled and broker.config.backup.keep_logs require backup.enabled" -}}
{{- end -}}
{{- if or .cluster.enabled .backup.enabled .admin.certSecretName .admin.tokenAudience -}}
  {{- include "penstock.checkCredentials" (list $ "admin" .admin) -}}
{{- end -}}
{{- include "penstock.checkProtection" . -}}
{{- end -}}
{{- end }}

{{/* Rejects upgrades that would start brokers on the wrong data. Without an API server, lookup finds nothing. */}}
{{- define "penstock.checkUpgrade" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "penstock.name" .) -}}
{{- $directory := dig "metadata" "annotations" "penstock/directory" "" . -}}
{{- $restore := dig "metadata" "annotations" "penstock/restore-job" "" . -}}
{{- $same := eq $directory $.Values.persistence.directory -}}
{{- if $.Values.restore.enabled -}}
  {{- if and $same (not $restore) -}}
    {{- fail (printf "a restore needs a new persistence.directory; %q is in use" $directory) -}}
  {{- end -}}
{{- else if not $same -}}
  {{- fail (printf "persistence.directory may change only for a restore; set it to %q, which has the data" $directory) -}}
{{- else if $restore -}}
  {{- if not (lookup "batch/v1" "Job" $.Release.Namespace $restore | dig "status" "succeeded" 0) -}}
    {{- fail (printf "the Job %s has not succeeded; wait for it, or cancel the restore with helm rollback" $restore) -}}
  {{- end -}}
{{- else if and (eq (dig "metadata" "annotations" "penstock/cluster" "" .) "true") (not $.Values.cluster.enabled) -}}
  {{- fail "this release is a cluster, whose data a single broker cannot use; set cluster.enabled" -}}
{{- end -}}
{{- end -}}
{{- end }}
