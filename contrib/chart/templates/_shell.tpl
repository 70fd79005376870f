{{/* What needs the image with bash: containers that run first, commands before a server, and diagnosticMode. */}}

{{- define "kvorum.bashImage" -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion | toString | trimSuffix "-bash" -}}
{{- $image := set (deepCopy .Values.image) "tag" (print $tag "-bash") -}}
{{- include "kvorum.image" (dict "Values" (dict "image" $image "global" .Values.global) "Chart" .Chart) -}}
{{- end -}}

{{/* Not empty if a container has the image with bash. */}}
{{- define "kvorum.needsBash" -}}
{{- $v := .Values -}}
{{- $sysctl := include "kvorum.sysctl" . | fromYaml -}}
{{- if or $v.diagnosticMode.enabled $v.volumePermissions.enabled (and $sysctl.enabled (not $sysctl.ownImage))
      $v.master.preExecCmds $v.replica.preExecCmds $v.sentinel.preExecCmds }}yes{{ end -}}
{{- end -}}

{{/* As YAML: the values sysctl, or sysctlImage of a cluster in the same form. ownImage says that they name another image than Bitnami's. */}}
{{- define "kvorum.sysctl" -}}
{{- $v := set (deepCopy .Values.sysctl) "containerSecurityContext" (dict "enabled" true "runAsUser" 0 "privileged" true) -}}
{{- if eq (include "kvorum.kind" .) "cluster" }}{{ $v = set (deepCopy .Values.sysctlImage) "image" .Values.sysctlImage }}{{ end -}}
{{- $repository := $v.image.repository | default "" -}}
{{- toYaml (set $v "ownImage" (and $repository (not (regexMatch "(^|/)bitnami[a-z]*/" $repository)))) -}}
{{- end -}}

{{/* (list ROOT SET): the containers that run before those of a pod. */}}
{{- define "kvorum.initContainers" -}}
{{- $root := first . -}}
{{- $set := last . -}}
{{- $server := $set.own.containerSecurityContext -}}
{{- /* The order is that of Bitnami's charts: the user's containers are first, and last in a cluster. */ -}}
{{- if ne $set.role "cluster" }}{{ with $set.pod.initContainers }}{{ include "kvorum.render" (list $root .) | nindent 0 }}{{ end }}{{ end }}
{{- with $root.Values.volumePermissions }}{{ if and .enabled $set.own.persistence.enabled $server.enabled $set.own.podSecurityContext.enabled }}
- name: volume-permissions
  {{- include "kvorum.bashImage" $root | nindent 2 }}
  {{- if eq (toString .containerSecurityContext.runAsUser) "auto" }}
  {{- include "kvorum.security" (list $root (omit .containerSecurityContext "runAsUser")) | nindent 2 }}
  command: [bash, -ec, 'chown -R "$EUID:${GROUPS[-1]}" "$0"', {{ quote $set.own.persistence.path }}]
  {{- else }}
  {{- include "kvorum.security" (list $root .containerSecurityContext) | nindent 2 }}
  command: [chown, -R, "{{ int $server.runAsUser }}:{{ int $set.own.podSecurityContext.fsGroup }}", {{ quote $set.own.persistence.path }}]
  {{- end }}
  {{- include "kvorum.resources" (list . "32Mi" "128Mi") | nindent 2 }}
  volumeMounts: {{- include "kvorum.dataMount" $set | nindent 4 }}
{{- end }}{{ end }}
{{- with include "kvorum.sysctl" $root | fromYaml }}{{ if .enabled }}
- name: init-sysctl
  {{- if .ownImage }}
  {{- include "kvorum.image" (dict "Values" (dict "image" .image "global" $root.Values.global) "Chart" (dict "AppVersion" "latest")) | nindent 2 }}
  {{- else }}
  {{- include "kvorum.bashImage" $root | nindent 2 }}
  {{- end }}
  securityContext: {{ .containerSecurityContext.enabled | ternary (omit .containerSecurityContext "enabled") dict | toJson }}
  command: {{- include "kvorum.render" (list $root .command) | nindent 4 }}
  {{- include "kvorum.resources" (list . "32Mi" "128Mi") | nindent 2 }}
  {{- if .mountHostSys }}
  volumeMounts: [{name: host-sys, mountPath: /host-sys}]
  {{- end }}
{{- end }}{{ end }}
{{- if eq $set.role "cluster" }}{{ with $set.pod.initContainers }}{{ include "kvorum.render" (list $root .) | nindent 0 }}{{ end }}{{ end }}
{{- end -}}

{{/* (list ROOT VALUES CONTAINER): the YAML of a container, changed as diagnosticMode and the preExecCmds of VALUES say. */}}
{{- define "kvorum.scripted" -}}
{{- $root := first . -}}
{{- $commands := (index . 1).preExecCmds -}}
{{- $diagnosis := $root.Values.diagnosticMode -}}
{{- if or $commands $diagnosis.enabled -}}
  {{- $container := mergeOverwrite (last . | fromYamlArray | first) (include "kvorum.bashImage" $root | fromYaml) -}}
  {{- if $diagnosis.enabled -}}
    {{- $container = omit $container "command" "args" "startupProbe" "livenessProbe" "readinessProbe" "lifecycle" -}}
    {{- $container = merge $container (include "kvorum.render" (list $root (pick $diagnosis "command" "args")) | fromYaml) -}}
  {{- else -}}
    {{- /* Kubernetes makes $ of $$, and would put its own variables in the place of $(NAME). */ -}}
    {{- $script := append (kindIs "string" $commands | ternary (list $commands) $commands) "exec \"$0\" \"$@\"" | join "\n" | replace "$" "$$" -}}
    {{- $_ := set $container "command" (concat (list "bash" "-c" $script) $container.command) -}}
  {{- end -}}
  {{- list $container | toYaml -}}
{{- else -}}
  {{- last . -}}
{{- end -}}
{{- end -}}
