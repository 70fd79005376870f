{{/* The files of the configuration, as YAML. */}}
{{- define "kvorum.files" -}}
{{- $v := .Values -}}
{{- $kind := include "kvorum.kind" . -}}
{{- $files := dict -}}
{{- if eq $kind "cluster" -}}
  {{- $lines := list $v.redis.defaultConfigOverride $v.redis.configmap -}}
  {{- if has (toString $v.redis.useAOFPersistence) (list "yes" "true") }}{{ $lines = prepend $lines "save \"\"" }}{{ end -}}
  {{- $_ := set $files "redis.conf" $lines -}}
{{- else -}}
  {{- $lines := list $v.commonConfiguration -}}
  {{- range and $v.auth.acl.enabled $v.auth.acl.users | default list -}}
    {{- $login := empty .password | ternary "nopass" (print "#" (toString .password | sha256sum)) -}}
    {{- $lines = append $lines (list "user" (required "each of auth.acl.users needs a username" .username) (has (toString .enabled) (list "off" "false") | ternary "off" "on")
          $login (.keys | default "~*") (.channels | default "&*") (.commands | default "+@all") | join " ") -}}
  {{- end -}}
  {{- $_ := set $files "redis.conf" $lines -}}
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
        .configuration) -}}
{{- end }}{{ end -}}
{{- range $file, $lines := $files }}
{{ $file }}: {{ include "kvorum.render" (list $ (print (compact $lines | join "\n") "\n")) | toJson }}
{{- end -}}
{{- end -}}
