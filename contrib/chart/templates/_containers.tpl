{{/* Parts that containers and pods have in common. */}}

{{- define "kvorum.image" -}}
{{- $i := .Values.image -}}
{{- $name := list (.Values.global.imageRegistry | default $i.registry) $i.repository | compact | join "/" -}}
image: {{ $i.digest | empty | ternary (printf "%s:%v" $name ($i.tag | default .Chart.AppVersion)) (printf "%s@%s" $name $i.digest) | quote }}
imagePullPolicy: {{ $i.pullPolicy }}
{{- end -}}

{{- define "kvorum.pullSecrets" -}}
{{- $names := list -}}
{{- range concat (.Values.global.imagePullSecrets | default list) (.Values.image.pullSecrets | default list) -}}
  {{- $names = append $names (kindIs "map" . | ternary . (dict "name" .)) -}}
{{- end -}}
imagePullSecrets: {{ uniq $names | toJson }}
{{- end -}}

{{/* (list ROOT CONTEXT): the security context of a pod or a container. */}}
{{- define "kvorum.security" -}}
{{- $root := first . -}}
{{- $context := omit (last .) "enabled" -}}
{{- $adapt := $root.Values.global.compatibility.openshift.adaptSecurityContext -}}
{{- if or (eq $adapt "force") (and (eq $adapt "auto") ($root.Capabilities.APIVersions.Has "security.openshift.io/v1")) -}}
  {{- $context = omit $context "runAsUser" "runAsGroup" "fsGroup" -}}
{{- end -}}
securityContext: {{ (last .).enabled | ternary $context dict | toJson }}
{{- end -}}

{{/* (list VALUES REQUEST LIMIT): the resources of a container; the two sizes of memory are its defaults. */}}
{{- define "kvorum.resources" -}}
{{- $v := first . -}}
{{- $presets := dict "nano" "100m 128Mi 192Mi" "micro" "250m 256Mi 384Mi" "small" "500m 512Mi 768Mi" "medium" "500m 1024Mi 1536Mi"
      "large" "1 2048Mi 3072Mi" "xlarge" "1 3072Mi 6144Mi" "2xlarge" "1 3072Mi 12288Mi" -}}
{{- if or $v.resources (eq (toString $v.resourcesPreset) "none") -}}
resources: {{ toJson ($v.resources | default dict) }}
{{- else -}}
  {{- $sizes := list "100m" (index . 1) (index . 2) -}}
  {{- with $v.resourcesPreset -}}
    {{- $sizes = get $presets . | required (printf "resourcesPreset %s is none of: none, %s" . (keys $presets | sortAlpha | join ", ")) | splitList " " -}}
  {{- end -}}
resources:
  requests: {cpu: {{ index $sizes 0 | quote }}, memory: {{ index $sizes 1 }}}
  limits: {memory: {{ index $sizes 2 }}}
{{- end -}}
{{- end -}}

{{/* (list ROOT VALUES QUESTION): the probes of a container. QUESTION is what the readiness probe asks. */}}
{{- define "kvorum.probes" -}}
{{- $root := first . -}}
{{- $v := index . 1 -}}
{{- range $name, $question := dict "startup" "live" "liveness" "live" "readiness" (index . 2) -}}
  {{- $times := get $v (print $name "Probe") -}}
  {{- /* Values written for Bitnami's charts set a low threshold, and count on its delay and period of 10 seconds. */ -}}
  {{- if and (eq $name "startup") (eq (int $times.periodSeconds) 1) (lt (int $times.failureThreshold) 120) -}}
    {{- $times = set (deepCopy $times) "failureThreshold" (add1 $times.failureThreshold | mul 10 | min 120) -}}
  {{- end -}}
  {{- with get $v (printf "custom%sProbe" (title $name)) }}
{{ $name }}Probe: {{- include "kvorum.render" (list $root .) | nindent 2 }}
  {{- else }}{{ if $times.enabled }}
{{ $name }}Probe: {{- omit $times "enabled" "path" | toYaml | nindent 2 }}
  exec:
    command: [kvorum, health, {{ $question }}]
  {{- end }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* (list NAME VALUE ...): variables. */}}
{{- define "kvorum.env" -}}
{{- range chunk 2 . }}
- name: {{ first . }}
  value: {{ last . | toString | quote }}
{{- end -}}
{{- end -}}

{{/* (list ROOT VARIABLE): the password as a variable, or the name of its file. */}}
{{- define "kvorum.passwordEnv" -}}
{{- $auth := include "kvorum.auth" (first .) | fromYaml -}}
{{- if and $auth.enabled $auth.inFile -}}
  {{- include "kvorum.env" (list (print (last .) "_FILE") "/opt/bitnami/redis/secrets/redis-password") -}}
{{- else if $auth.enabled }}
- name: {{ last . }}
  valueFrom:
    secretKeyRef: {name: {{ quote $auth.secret }}, key: {{ quote $auth.key }}}
{{- end -}}
{{- end -}}

{{/* (list ROOT SET CONTAINER): the variables that every container has. */}}
{{- define "kvorum.commonEnv" -}}
{{- $root := first . -}}
{{- $set := index . 1 -}}
{{- $name := include "kvorum.fullname" $root }}
- name: KVORUM_POD
  valueFrom:
    fieldRef: {fieldPath: metadata.name}
{{- include "kvorum.env" (list "KVORUM_SET" (print $name $set.peers) "KVORUM_DOMAIN" (printf "%s-headless.%s" $name (include "kvorum.domain" $root))
      "KVORUM_SERVER_PORT" (int $set.pod.containerPorts.redis) "KVORUM_HEALTH_FILE" (print "/dev/shm/kvorum-health-" (last .))) -}}
{{- with $root.Values.cluster.externalAccess }}{{ if and (eq $set.role "cluster") .enabled .service.loadBalancerIP -}}
  {{- include "kvorum.env" (list (.hostMode | ternary "KVORUM_OUTER_HOSTS" "KVORUM_OUTER_IPS") (join " " .service.loadBalancerIP) "KVORUM_OUTER_PORT" (int .service.port)) -}}
{{- end }}{{ end -}}
{{- with $root.Values.tls }}{{ if .enabled -}}
  {{- $files := include "kvorum.tlsFiles" $root | fromYaml -}}
  {{- include "kvorum.env" (list "REDIS_TLS_ENABLED" "yes" "REDIS_TLS_AUTH_CLIENTS" (.authClients | ternary "yes" "no")
        "REDIS_TLS_CERT_FILE" $files.cert "REDIS_TLS_KEY_FILE" $files.key "REDIS_TLS_CA_FILE" $files.ca) -}}
{{- end }}{{ end -}}
{{- end -}}

{{/* (list ROOT VARIABLE KEY): a variable that a container reads at its start, and whose change restarts no pod. */}}
{{- define "kvorum.sizeEnv" }}
- name: {{ index . 1 }}
  valueFrom:
    configMapKeyRef: {name: {{ include "kvorum.fullname" (first .) }}-size, key: {{ last . }}}
{{- end -}}

{{/* The same for a key that older charts lack: a rollback removes it while the pods still run. */}}
{{- define "kvorum.optionalSizeEnv" }}
- name: {{ index . 1 }}
  valueFrom:
    configMapKeyRef: {name: {{ include "kvorum.fullname" (first .) }}-size, key: {{ last . }}, optional: true}
{{- end -}}

{{/* (list ROOT VALUES): the user's variables of a container, behind those of the chart. */}}
{{- define "kvorum.extraEnv" -}}
{{- $root := first . -}}
{{- with (last .).extraEnvVars }}{{ include "kvorum.render" (list $root .) | nindent 2 }}{{ end }}
envFrom:
  {{- with (last .).extraEnvVarsCM }}
  - configMapRef: {name: {{ include "kvorum.render" (list $root .) | quote }}}
  {{- end }}
  {{- with (last .).extraEnvVarsSecret }}
  - secretRef: {name: {{ include "kvorum.render" (list $root .) | quote }}}
  {{- end }}
{{- end -}}

{{/* The mounts of /tmp, the password and the certificates. A subPath would keep a container from seeing renewed certificates. */}}
{{- define "kvorum.commonMounts" -}}
{{- $auth := include "kvorum.auth" . | fromYaml -}}
- {name: empty-dir, mountPath: /tmp}
{{- if and $auth.enabled $auth.inFile }}
- {name: redis-password, mountPath: /opt/bitnami/redis/secrets, readOnly: true}
{{- end }}
{{- if .Values.tls.enabled }}
- {name: redis-certificates, mountPath: /opt/bitnami/redis/certs, readOnly: true}
{{- end }}
{{- end -}}

{{/* (list ROOT OPTIONAL): the volumes of these mounts. With OPTIONAL the pod starts although a secret does not exist yet. */}}
{{- define "kvorum.commonVolumes" -}}
{{- $root := first . -}}
{{- $auth := include "kvorum.auth" $root | fromYaml -}}
- {name: empty-dir, emptyDir: {}}
{{- if and $auth.enabled $auth.inFile }}
- name: redis-password
  secret:
    secretName: {{ quote $auth.secret }}
    optional: {{ last . }}
    items: [{key: {{ quote $auth.key }}, path: redis-password}]
{{- end }}
{{- if $root.Values.tls.enabled }}
- name: redis-certificates
  secret:
    secretName: {{ include "kvorum.tlsSecret" $root | quote }}
    optional: {{ last . }}
{{- end }}
{{- end -}}

{{/* (list ROOT SET): where the pods of a set run. */}}
{{- define "kvorum.placement" -}}
{{- $root := first . -}}
{{- $set := last . -}}
{{- $v := $set.pod -}}
{{- $release := dict "matchLabels" (include "kvorum.selector" (list $root "" $v.podLabels) | fromYaml) -}}
{{- $affinity := dict -}}
{{- range $name, $preset := dict "podAffinity" $v.podAffinityPreset "podAntiAffinity" $v.podAntiAffinityPreset -}}
  {{- /* A rule that must hold is about one set only, as in Bitnami's chart: a master and its replicas may share a machine. */ -}}
  {{- if eq $preset "hard" -}}
    {{- $own := dict "matchLabels" (include "kvorum.selector" (list $root $set.component $v.podLabels) | fromYaml) -}}
    {{- $_ := set $affinity $name (dict "requiredDuringSchedulingIgnoredDuringExecution" (list (dict "labelSelector" $own "topologyKey" "kubernetes.io/hostname"))) -}}
  {{- else if eq $preset "soft" -}}
    {{- $term := dict "labelSelector" $release "topologyKey" "kubernetes.io/hostname" -}}
    {{- $_ := set $affinity $name (dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term))) -}}
  {{- else if $preset }}{{ fail (printf "%sPreset is %s, and must be soft, hard or empty" $name $preset) }}{{ end -}}
{{- end -}}
{{- with $v.nodeAffinityPreset -}}
  {{- $term := dict "matchExpressions" (list (dict "key" .key "operator" "In" "values" .values)) -}}
  {{- if eq .type "hard" -}}
    {{- $_ := set $affinity "nodeAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (dict "nodeSelectorTerms" (list $term))) -}}
  {{- else if eq .type "soft" -}}
    {{- $_ := set $affinity "nodeAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 1 "preference" $term))) -}}
  {{- else if .type }}{{ fail (printf "nodeAffinityPreset.type is %s, and must be soft, hard or empty" .type) }}{{ end -}}
{{- end -}}
{{- $zones := list (dict "maxSkew" 1 "topologyKey" "topology.kubernetes.io/zone" "whenUnsatisfiable" "ScheduleAnyway" "labelSelector" $release) -}}
affinity: {{- include "kvorum.render" (list $root ($v.affinity | default $affinity)) | nindent 2 }}
topologySpreadConstraints: {{- include "kvorum.render" (list $root ($v.topologySpreadConstraints | default $zones)) | nindent 2 }}
{{- include "kvorum.fields" (list $root $v "nodeSelector" "tolerations" "priorityClassName" "schedulerName") }}
{{- end -}}

{{/* (list ROOT VALUES NAME...): those of the named values that are not empty, as fields of the same names. */}}
{{- define "kvorum.fields" -}}
{{- range $name := slice . 2 -}}
  {{- with get (index $ 1) $name }}
{{ $name }}: {{- include "kvorum.render" (list (first $) .) | nindent 2 }}
  {{- end -}}
{{- end -}}
{{- end -}}
