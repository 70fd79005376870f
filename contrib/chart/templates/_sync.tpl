{{/* The value sync: synchronous replication, with the settings that kvorum init writes for it. */}}

{{/*
"yes", "no", or empty if the chart leaves the mode to the servers' configuration and group files. "no" differs from empty, because a
member leaves its group only for an explicit 0. The ConfigMap FULLNAME-size records the mode for upgrades without the value.
*/}}
{{- define "kvorum.sync" -}}
{{- if not (hasKey . "syncMode") -}}{{/* the root keeps the result, which costs requests to Kubernetes */}}
  {{- $mode := include "kvorum.syncValue" . -}}
  {{- if not $mode -}}
    {{- $record := lookup "v1" "ConfigMap" (include "kvorum.namespace" .) (print (include "kvorum.fullname" .) "-size") -}}
    {{- $mode = dig "data" "sync" "" $record -}}
    {{- if and (not $record) .Release.IsInstall (include "kvorum.suitsSync" .) (include "kvorum.startsEmpty" .) }}{{ $mode = "yes" }}{{ end -}}
  {{- end -}}
  {{- $_ := set . "syncMode" $mode -}}
{{- end -}}
{{- .syncMode -}}
{{- end -}}

{{/* The value as "yes", "no" or empty. Any other text stays as it is. */}}
{{- define "kvorum.syncValue" -}}
{{- $text := toString .Values.sync -}}
{{- if not (kindIs "invalid" .Values.sync) }}{{ get (dict "true" "yes" "false" "no") $text | default $text }}{{ end -}}
{{- end -}}

{{/* Not empty if a new release is to be synchronous unasked. Without volumes or the AOF, two restarts would leave a group without a master. */}}
{{- define "kvorum.suitsSync" -}}
{{- $failsOver := has (include "kvorum.kind" .) (list "sentinel" "cluster") -}}
{{- if and $failsOver (not (include "kvorum.syncObstacles" .)) (include "kvorum.hasAOF" .) -}}
  {{- with first (include "kvorum.sets" . | fromYaml).sets }}{{ if and (int .count) .own.persistence.enabled }}yes{{ end }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* A line for each reason why the values rule synchronous replication out, with its remedy. */}}
{{- define "kvorum.syncObstacles" -}}
{{- $v := .Values -}}
{{- $kind := include "kvorum.kind" . -}}
{{- $given := include "kvorum.directive" (list . "min-sync-replicas") -}}
{{- /* With one replica more than a write needs, writes continue while a pod is replaced. */ -}}
{{- $replicas := add1 (max 1 (int $given)) -}}
{{- if eq $kind "standalone" }}
sync needs replicas: set architecture=replication
{{- else if eq $kind "cluster" -}}
  {{- if lt (int $v.cluster.replicas) $replicas }}
sync needs {{ $replicas }} replicas per master: set cluster.replicas={{ $replicas }} and cluster.nodes={{ div (int $v.cluster.nodes) (add1 (int $v.cluster.replicas)) | max 3 | mul (add1 $replicas) }}
  {{- end -}}
{{- else if eq $kind "sentinel" -}}
  {{- if and (int $v.replica.replicaCount) (le (int $v.replica.replicaCount) $replicas) }}
sync needs {{ $replicas }} replicas per master: set replica.replicaCount={{ add1 $replicas }}
  {{- end -}}
{{- else if lt (int (last (include "kvorum.sets" . | fromYaml).sets | default dict).count) $replicas }}
sync needs {{ $replicas }} replicas per master: set replica.{{ $v.replica.autoscaling.enabled | ternary "autoscaling.minReplicas" "replicaCount" }}={{ $replicas }}
{{- end -}}
{{- if include "kvorum.externalMaster" . }}
sync needs the master in the release: disable externalMaster
{{- end -}}
{{- if eq $given "0" }}
sync contradicts min-sync-replicas 0 in the configuration: remove that line
{{- end -}}
{{- end -}}

{{/* The lines of kvorum.mistakes that concern sync. */}}
{{- define "kvorum.syncMistakes" -}}
{{- $mode := include "kvorum.sync" . -}}
{{- if not (has $mode (list "" "yes" "no")) }}
sync must be true, false or empty
{{- else if and $mode .Values.existingConfigmap (ne (include "kvorum.kind" .) "cluster") }}
sync cannot change the files of existingConfigmap: put their lines into commonConfiguration, master.configuration and replica.configuration
{{- else if eq $mode "yes" -}}
  {{- range include "kvorum.syncObstacles" . | splitList "\n" | compact }}
{{ . }}, or first turn it off with sync=false
  {{- end -}}
  {{- if include "kvorum.runsOtherChart" . }}
sync needs kvorum in all pods: upgrade without it first
  {{- end -}}
{{- else if and $mode (int (include "kvorum.directive" (list . "min-sync-replicas"))) }}
sync=false contradicts min-sync-replicas in the configuration: remove that line, or set sync=true
{{- end -}}
{{- end -}}

{{/* The directives of a data server. They precede the user's, which therefore win. */}}
{{- define "kvorum.syncLines" -}}
{{- $mode := include "kvorum.sync" . -}}
{{- if eq $mode "no" -}}
min-sync-replicas 0
{{- else if $mode -}}
min-sync-replicas 1
min-sync-restart-wait 30
  {{- if eq (include "kvorum.kind" .) "cluster" }}
cluster-node-timeout 2000
cluster-replica-validity-factor 25
  {{- end -}}
{{- end -}}
{{- end -}}
