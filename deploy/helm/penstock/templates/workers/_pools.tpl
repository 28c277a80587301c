{{/* The validated pools by name, as JSON. Each has its defaults, and also `suffix` and `selector`. */}}
{{- define "penstock.pools" -}}
{{- $pools := dict -}}
{{- range $name, $values := .Values.workers -}}
  {{- $pool := mergeOverwrite (deepCopy $.Values.workerDefaults) (deepCopy $values) -}}
  {{- $value := print "workers." $name -}}
  {{- include "penstock.checkOptions" (list $ "worker" (print $value ".config") $pool.config "") -}}
  {{- include "penstock.checkCredentials" (list $ $value $pool) -}}
  {{- if not $pool.queues -}}
    {{- fail (printf "%s.queues is empty; list the queues that the pool processes" $value) -}}
  {{- else if and $pool.command $values.config -}}
    {{- fail (printf "%s.config applies only to penstock-worker; remove it or %s.command" $value $value) -}}
  {{- else if not (or $pool.command $pool.config.handlers) -}}
    {{- fail (printf "%s has nothing to run; set config.handlers or command" $value) -}}
  {{- else if and $pool.image.repository (not $pool.image.tag) -}}
    {{- fail (printf "%s.image.repository requires image.tag" $value) -}}
  {{- else if and $pool.config.profiling (not $pool.health) -}}
    {{- fail (printf "%s.config.profiling requires health, whose port serves the profiles" $value) -}}
  {{- else if gt (int $pool.autoscaling.minReplicas) (int $pool.autoscaling.maxReplicas) -}}
    {{- fail (printf "%s.autoscaling.minReplicas must not exceed maxReplicas" $value) -}}
  {{- end -}}
  {{- /* KEDA prepends keda-hpa- to the name, and limits the result to 63 characters. */ -}}
  {{- $room := include "penstock.name" $ | len | sub 54 | int -}}
  {{- $_ := set $pool "suffix" (include "penstock.shorten" (list (print "-worker-" $name) $room)) -}}
  {{- $_ = set $pool "selector" (set (include "penstock.selector" (list $ "worker") | fromYaml) "penstock/pool" $name) -}}
  {{- $_ = set $pools $name $pool -}}
{{- end -}}
{{- toJson $pools -}}
{{- end }}
