{{/*
Compares the values with the chart's defaults, so that no value is ignored without a word. defaults.yaml is a link to
values.yaml, which templates cannot read.
*/}}

{{/* Adds to .found.changed the paths of values that differ from their defaults, and to .found.unknown those without a default. */}}
{{- define "kvorum.compare" -}}
{{- range $key, $value := .values -}}
  {{- $path := print $.prefix $key -}}
  {{- $known := hasKey $.defaults $key -}}
  {{- $default := get $.defaults $key -}}
  {{- if and (not $known) (or (empty $value) (and (eq $.prefix "global.") (ne $key "redis"))) -}}
    {{- /* An empty value asks for nothing, and global values may be meant for other charts. */ -}}
  {{- else if and (kindIs "map" $value) (regexMatch $.switches $path) (not (get $value "enabled")) -}}
  {{- else if and (not $known) (kindIs "map" $value) -}}
    {{- if or (not (hasKey $value "enabled")) $value.enabled $value.create -}}
      {{- include "kvorum.compare" (dict "values" $value "defaults" dict "prefix" (print $path ".") "found" $.found "open" $.open "switches" $.switches) -}}
    {{- end -}}
  {{- else if not $known -}}
    {{- $_ := set $.found.unknown $path $value -}}
  {{- else if and (kindIs "map" $value) (kindIs "map" $default) $default (not (regexMatch $.open $path)) -}}
    {{- include "kvorum.compare" (dict "values" $value "defaults" $default "prefix" (print $path ".") "found" $.found "open" $.open "switches" $.switches) -}}
  {{- else if and (or $value $default) (ne (toJson $value) (toJson $default)) -}}
    {{- $_ := set $.found.changed $path $value -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Stops at values that ask for something that this chart does not do. Prints a line for each value without effect. */}}
{{- define "kvorum.check" -}}
{{- $v := .Values -}}
{{- $kind := include "kvorum.kind" . -}}
{{- $foreign := .Files.Get "foreign.yaml" | fromYaml -}}
{{- $found := dict "unknown" dict "changed" dict -}}
{{- $wrong := list -}}
{{- /* A chart that has this one as a dependency switches it on with "enabled". */ -}}
{{- include "kvorum.compare" (dict "values" (omit $v "enabled") "defaults" (.Files.Get "defaults.yaml" | fromYaml) "prefix" "" "found" $found "open" (printf "^(%s)$" $foreign.open)
      "switches" (printf "^(%s)$" $foreign.switches)) -}}
{{- range $path, $value := $found.unknown -}}
  {{- $reason := "" -}}
  {{- range $pattern, $text := $foreign.needless -}}
    {{- if regexMatch (printf "^(%s)$" $pattern) $path }}{{ $reason = $text }}{{ end -}}
  {{- end -}}
  {{- $refusal := "has no meaning in this chart: remove it" -}}
  {{- range $pattern, $text := $foreign.refused -}}
    {{- if regexMatch (printf "^(%s)$" $pattern) $path }}{{ $refusal = printf "is not in this chart (%s): remove it" $text }}{{ end -}}
  {{- end -}}
  {{- /* Another kind has its data in a claim that Helm would delete. */ -}}
  {{- if and (has $path (list "master.kind" "replica.kind")) (or (eq $kind "sentinel") (not (index $v (trimSuffix ".kind" $path) "persistence" "enabled"))) -}}
    {{- $reason = "the pods are always those of a stateful set" -}}
  {{- end -}}
  {{- range $v.ignoredValues -}}
    {{- if hasPrefix (print . ".") (print $path ".") }}{{ $reason = "ignoredValues names it" }}{{ end -}}
  {{- end -}}
  {{- if and (hasKey $foreign.fixed $path) (eq (toString $value) (toString (get $foreign.fixed $path))) -}}
  {{- else if $reason }}
  {{ $path }}: {{ $reason }}
  {{- else if hasKey $foreign.fixed $path -}}
    {{- $wrong = append $wrong (printf "%s can only be %v" $path (get $foreign.fixed $path)) -}}
  {{- else -}}
    {{- $wrong = append $wrong (printf "%s %s, or name it in ignoredValues" $path $refusal) -}}
  {{- end -}}
{{- end -}}
{{- range $path, $_ := $found.changed -}}
  {{- $kinds := "" -}}
  {{- range $names, $pattern := $foreign.only -}}
    {{- if and (regexMatch (printf "^(%s)$" $pattern) $path) (not (has $kind (splitList " " $names))) }}{{ $kinds = $names }}{{ end -}}
  {{- end -}}
  {{- if and (eq $kinds "cluster") (not (has $path $v.ignoredValues)) -}}
    {{- $wrong = append $wrong (printf "%s is a value of clusters: use the chart kvorum-cluster, remove the value, or name it in ignoredValues" $path) -}}
  {{- else if and $kinds (eq $kind "cluster") (hasPrefix "auth." $path) (not (has $path $v.ignoredValues)) -}}
    {{- $wrong = append $wrong (printf "%s is no value of clusters, which have usePassword, password and existingSecret" $path) -}}
  {{- else if $kinds }}
  {{ $path }}: it does not count for a deployment of the kind {{ $kind }}
  {{- end -}}
{{- end -}}
{{- with include "kvorum.sysctl" . | fromYaml }}{{ if and .enabled .image.repository (not .ownImage) }}
  {{ .image.repository }}: the command for sysctl runs in kvorum's image with bash
{{- end }}{{ end -}}
{{- if and (($v.backup).s3).url (not $v.backup.enabled) }}
  backup.s3.url: there is no backup without backup.enabled
{{- end -}}
{{- if and (eq (toString $v.useHostnames) "false") (ne $kind "sentinel") }}
  useHostnames: pods know each other by their names
{{- end -}}
{{- $wrong = concat $wrong (include "kvorum.mistakes" . | trim | splitList "\n" | compact) -}}
{{- if $wrong -}}
  {{- fail (printf "\n\nThese values cannot be used:\n  %s\n" (join "\n  " $wrong)) -}}
{{- end -}}
{{- if .Release.IsUpgrade }}{{ include "kvorum.checkVolumes" . }}{{ include "kvorum.checkQuotas" . }}{{ end -}}
{{- end -}}

{{/* Prints a line for each combination of values that cannot work. */}}
{{- define "kvorum.mistakes" -}}
{{- $v := .Values -}}
{{- $kind := include "kvorum.kind" . -}}
{{- if not (has (include "kvorum.architecture" .) (list "standalone" "replication" "cluster")) }}
architecture must be standalone, replication or cluster
{{- end -}}
{{- if and $v.sentinel.enabled (ne $kind "sentinel") }}
sentinel.enabled needs architecture=replication
{{- end -}}
{{- if regexMatch "(^|/)(bitnami[a-z]*/|(redis|valkey)$)" $v.image.repository }}
image.repository names an image of another server: remove the values under image, or name the place of kvorum's image
{{- end -}}
{{- if eq (toString $v.auth.usePasswordFileFromSecret) "false" }}
auth.usePasswordFileFromSecret can only be true
{{- end -}}
{{- if and (eq (toString $v.useHostnames) "false") (eq $kind "sentinel") }}
useHostnames can only be true, because the addresses of pods change
{{- end -}}
{{- if and $v.image.digest (not (hasSuffix "-bash" (toString $v.image.tag))) (include "kvorum.needsBash" .) }}
diagnosticMode, preExecCmds, volumePermissions and sysctl need the image with bash: with image.digest, name its digest and its tag
{{- end -}}
{{- with include "kvorum.sysctl" . | fromYaml }}{{ if and .enabled (not .command) }}
the container for sysctl needs a command
{{- end }}{{ end -}}
{{- $external := include "kvorum.externalMaster" . | fromYaml -}}
{{- if and $external (not $external.host) }}
externalMaster needs a host
{{- end -}}
{{- if and (has $kind (list "standalone" "replication")) (ne (toString $v.master.count) "1") (not (and $external (eq (toString $v.master.count) "0"))) }}
master.count can only be 1, or 0 with replica.externalMaster
{{- end -}}
{{- with $v.replica.autoscaling }}{{ if and .enabled (eq $kind "replication") -}}
  {{- if or (lt (int .minReplicas) 1) (lt (int .maxReplicas) (int .minReplicas)) }}
replica.autoscaling needs 1 <= minReplicas <= maxReplicas
  {{- end -}}
  {{- if $v.replica.persistence.existingClaim }}
replica.autoscaling would give replica.persistence.existingClaim to several servers
  {{- end -}}
{{- end }}{{ end -}}
{{- if and $v.tls.enabled (not (or $v.tls.autoGenerated $v.tls.existingSecret $v.tls.certificatesSecret)) }}
tls.enabled needs tls.existingSecret or tls.autoGenerated
{{- end -}}
{{- with include "kvorum.backup" . | fromYaml -}}
  {{- if and .s3.url (not (regexMatch "^s3://[^/@:]+(/[^?]*)?$" (include "kvorum.render" (list $ .s3.url)))) }}
backup.s3.url must be s3://BUCKET/PREFIX, without credentials
  {{- end -}}
  {{- if and .s3.url (not .s3.existingSecret) }}
backup.s3.url needs backup.s3.existingSecret
  {{- end -}}
  {{- if and (not .s3.url) (values .s3 | compact) }}
the values under backup.s3 need backup.s3.url: without it the backup goes to a volume
  {{- end -}}
  {{- if and .s3.url .persistence.existingClaim }}
backup.s3.url and backup.persistence.existingClaim name two repositories
  {{- end -}}
  {{- if and .keep (not (regexMatch "^([0-9]+d|([0-9.]+[hms])+)$" (toString .keep))) }}
backup.keep must be a duration, such as 14d or 36h
  {{- end -}}
{{- end -}}
{{- if or (lt (int $v.maxmemoryPercent) 0) (gt (int $v.maxmemoryPercent) 100) (not (regexMatch "^[0-9]+$" (toString $v.maxmemoryPercent))) }}
maxmemoryPercent must be a number from 0 to 100
{{- end -}}
{{- if regexMatch "(?m)^\\s*loadmodule " (include "kvorum.files" . | fromYaml | values | join "\n") }}
the configuration has a line loadmodule, and kvorum loads no modules
{{- end -}}
{{- include "kvorum.syncMistakes" . -}}
{{- if eq $kind "sentinel" -}}
  {{- if $v.existingConfigmap }}
existingConfigmap cannot be used with Sentinels: put its lines into commonConfiguration, replica.configuration and sentinel.configuration
  {{- end -}}
  {{- if and (int $v.replica.replicaCount) (gt (int $v.sentinel.quorum) (int $v.replica.replicaCount)) }}
sentinel.quorum is larger than replica.replicaCount, so no master would ever be replaced
  {{- end -}}
{{- end -}}
{{- if and (include "kvorum.standIn" .) (eq (int $v.master.standIn.containerPort) (int $v.replica.containerPorts.redis)) }}
master.standIn.containerPort must differ from replica.containerPorts.redis
{{- end -}}
{{- if and $v.replica.persistence.existingClaim (has $kind (list "replication" "sentinel")) (gt (int $v.replica.replicaCount) 1) }}
replica.persistence.existingClaim would give one volume to several servers
{{- end -}}
{{- if eq $kind "cluster" -}}
  {{- if lt (div (int $v.cluster.nodes) (add1 (int $v.cluster.replicas))) 3 }}
a cluster needs 3 masters: with cluster.replicas={{ $v.cluster.replicas }}, cluster.nodes must be {{ mul 3 (add1 (int $v.cluster.replicas)) }} at least
  {{- end -}}
  {{- with $v.cluster.externalAccess }}{{ if and .enabled .service.loadBalancerIP (lt (len .service.loadBalancerIP) (int $v.cluster.nodes)) }}
cluster.externalAccess.service.loadBalancerIP needs an address for each of cluster.nodes
  {{- end }}{{ end -}}
  {{- with $v.cluster.externalAccess }}{{ if and .enabled .hostMode (ne (int .service.port) (int $v.redis.containerPorts.redis)) }}
with cluster.externalAccess.hostMode, service.port must be redis.containerPorts.redis: the nodes use one port for clients and for each other
  {{- end }}{{ end -}}
  {{- if ne $v.redis.podManagementPolicy "Parallel" }}
redis.podManagementPolicy must be Parallel: no node is ready before the others run
  {{- end -}}
{{- end -}}
{{- end -}}
