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

{{/* (list ROOT NAME): the value that the user gives a directive of one word, in lower case. Empty if there is none. */}}
{{- define "kvorum.directive" -}}
{{- $root := first . -}}
{{- $v := $root.Values -}}
{{- $lines := eq (include "kvorum.kind" $root) "cluster" | ternary (list $v.redis.defaultConfigOverride $v.redis.configmap) (list $v.commonConfiguration) -}}
{{- range (include "kvorum.sets" $root | fromYaml).sets -}}
  {{- $lines = concat (list .pod.configuration) $lines (list (toStrings (.pod.extraFlags | default list) | join " " | replace "--" "\n")) -}}
{{- end -}}
{{- $text := include "kvorum.render" (list $root (compact $lines | join "\n")) | lower -}}
{{- regexFindAll (printf "(?m)^[ \\t]*%s[ \\t]+[\"']?\\w+" (last .)) $text -1 | last | default "" | regexFind "\\w+$" -}}
{{- end -}}

{{/* Not empty if the data servers have the AOF. It is on unless the values turn it off. */}}
{{- define "kvorum.hasAOF" -}}
{{- $isOff := and (eq (include "kvorum.kind" .) "cluster") (not (has (toString .Values.redis.useAOFPersistence) (list "yes" "true"))) -}}
{{- if eq (include "kvorum.directive" (list . "appendonly") | default ($isOff | ternary "no" "yes")) "yes" }}yes{{ end -}}
{{- end -}}

{{/* The files of the configuration, as YAML. */}}
{{- define "kvorum.files" -}}
{{- $v := .Values -}}
{{- $kind := include "kvorum.kind" . -}}
{{- $files := dict -}}
{{- $isSync := eq (include "kvorum.sync" .) "yes" -}}
{{- $fast := or $isSync (has (toString $v.fastFailover) (list "yes" "true")) -}}
{{- $fastLine := $fast | ternary "repl-fast-failover yes" "" -}}
{{- if eq $kind "cluster" -}}
  {{- $lines := list $fastLine (include "kvorum.syncLines" .) $v.redis.defaultConfigOverride $v.redis.configmap -}}
  {{- if has (toString $v.redis.useAOFPersistence) (list "yes" "true") }}{{ $lines = prepend $lines "save \"\"" }}{{ end -}}
  {{- $_ := set $files "redis.conf" $lines -}}
{{- else -}}
  {{- $_ := set $files "redis.conf" (list $fastLine $v.commonConfiguration (include "kvorum.userLines" (list . false))) -}}
  {{- range (include "kvorum.sets" . | fromYaml).sets -}}
    {{- $lines := list (include "kvorum.syncLines" $) .pod.configuration -}}
    {{- range .pod.disableCommands }}{{ $lines = append $lines (printf "rename-command %s \"\"" .) }}{{ end -}}
    {{- $_ := set $files .file $lines -}}
  {{- end -}}
{{- end -}}
{{- if eq $kind "sentinel" }}{{ with $v.sentinel -}}
  {{- $_ := set $files "sentinel.conf" (list
        (printf "sentinel down-after-milliseconds %s %d" .masterSet (int (.downAfterMilliseconds | default ($isSync | ternary 2000 5000))))
        (printf "sentinel failover-timeout %s %d" .masterSet (int .failoverTimeout))
        (printf "sentinel parallel-syncs %s %d" .masterSet (int (.parallelSyncs | default ($isSync | ternary 2 1))))
        ($fast | ternary (printf "sentinel fast-failover %s yes" .masterSet) "")
        (include "kvorum.userLines" (list $ true)) .configuration) -}}
{{- end }}{{ end -}}
{{- range $file, $lines := $files }}
{{ $file }}: {{ include "kvorum.render" (list $ (print (compact $lines | join "\n") "\n")) | toJson }}
{{- end -}}
{{- end -}}
