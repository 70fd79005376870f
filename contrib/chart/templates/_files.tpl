{{/*
(list ROOT FOR_SENTINELS): a line for each of auth.acl.users, with the name and the rules. With auth.acl.userSecret the pod adds the
password.
*/}}
{{- define "kvorum.users" -}}
{{- $acl := (first .).Values.auth.acl -}}
{{- $forSentinels := last . -}}
{{- range and $acl.enabled (or (not $forSentinels) $acl.sentinel) $acl.users | default list -}}
  {{- $name := required "each of auth.acl.users needs a username" .username -}}
  {{- $login := empty .password | ternary "nopass" (print "#" (toString .password | sha256sum)) -}}
  {{- $rights := $forSentinels | ternary dict . -}}
  {{- if or (not $forSentinels) $acl.userSecret .password -}}
    {{- list $name (has (toString .enabled) (list "off" "false") | ternary "off" "on") (empty $acl.userSecret | ternary $login "")
          ($rights.keys | default "~*") ($rights.channels | default "&*") ($rights.commands | default "+@all") | compact | join " " | println -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* (list ROOT FOR_SENTINELS): the users as lines of the configuration, unless their passwords are in a secret. */}}
{{- define "kvorum.userLines" -}}
{{- if not (include "kvorum.userSecret" (first .)) }}{{ regexReplaceAll "(?m)^(.)" (include "kvorum.users" . | trim) "user ${1}" }}{{ end -}}
{{- end -}}

{{/* The files of the configuration, as YAML. */}}
{{- define "kvorum.files" -}}
{{- $v := .Values -}}
{{- $kind := include "kvorum.kind" . -}}
{{- $files := dict -}}
{{- $fast := has (toString $v.fastFailover) (list "yes" "true") -}}
{{- $fastLine := $fast | ternary "repl-fast-failover yes" "" -}}
{{- if eq $kind "cluster" -}}
  {{- $lines := list $fastLine $v.redis.defaultConfigOverride $v.redis.configmap -}}
  {{- if has (toString $v.redis.useAOFPersistence) (list "yes" "true") }}{{ $lines = prepend $lines "save \"\"" }}{{ end -}}
  {{- $_ := set $files "redis.conf" $lines -}}
{{- else -}}
  {{- $_ := set $files "redis.conf" (list $fastLine $v.commonConfiguration (include "kvorum.userLines" (list . false))) -}}
  {{- range (include "kvorum.sets" . | fromYaml).sets -}}
    {{- $lines := list .pod.configuration -}}
    {{- range .pod.disableCommands }}{{ $lines = append $lines (printf "rename-command %s \"\"" .) }}{{ end -}}
    {{- $_ := set $files .file $lines -}}
  {{- end -}}
{{- end -}}
{{- if eq $kind "sentinel" }}{{ with $v.sentinel -}}
  {{- $_ := set $files "sentinel.conf" (list
        (printf "sentinel down-after-milliseconds %s %d" .masterSet (int .downAfterMilliseconds))
        (printf "sentinel failover-timeout %s %d" .masterSet (int .failoverTimeout))
        (printf "sentinel parallel-syncs %s %d" .masterSet (int .parallelSyncs))
        ($fast | ternary (printf "sentinel fast-failover %s yes" .masterSet) "")
        (include "kvorum.userLines" (list $ true)) .configuration) -}}
{{- end }}{{ end -}}
{{- range $file, $lines := $files }}
{{ $file }}: {{ include "kvorum.render" (list $ (print (compact $lines | join "\n") "\n")) | toJson }}
{{- end -}}
{{- end -}}
