{{/* The containers of the stateful sets. Each takes (list ROOT SET). What they decide at their start is in `kvorum pod`. */}}

{{- define "kvorum.server" -}}
{{- $root := first . -}}
{{- $set := last . -}}
{{- $v := $root.Values -}}
{{- $port := int $set.pod.containerPorts.redis -}}
{{- $standIn := include "kvorum.standIn" $root -}}
- name: {{ eq $set.role "cluster" | ternary (include "kvorum.fullname" $root) "redis" }}
  {{- include "kvorum.image" $root | nindent 2 }}
  {{- include "kvorum.security" (list $root $set.own.containerSecurityContext) | nindent 2 }}
  command: [kvorum, pod, {{ $set.role }}]
  args:
    - --dir
    - {{ $set.own.persistence.path | quote }}
    {{- range list $set.file "redis.conf" | compact }}
    - --include
    - /opt/bitnami/redis/mounted-etc/{{ . }}
    {{- end }}
    {{- if eq $set.role "cluster" }}
    - --cluster-port
    - {{ int $set.pod.containerPorts.bus | quote }}
    {{- end }}
    {{- if $v.metrics.enabled }}
    - --metrics-port
    - {{ int $v.metrics.containerPorts.http | quote }}
    {{- end }}
    {{- range $set.pod.extraFlags }}
    - {{ toString . | quote }}
    {{- end }}
  ports:
    {{- if and $standIn (eq $set.role "replica") }}
    {{- /* The master's service leads to the port called redis of each pod that it selects. */}}
    - {name: replica, containerPort: {{ $port }}}
    - {name: redis, containerPort: {{ int $v.master.standIn.containerPort }}}
    {{- else }}
    - {name: {{ eq $set.role "cluster" | ternary "tcp-redis" "redis" }}, containerPort: {{ $port }}}
    {{- end }}
    {{- if eq $set.role "cluster" }}
    - {name: tcp-redis-bus, containerPort: {{ int $set.pod.containerPorts.bus }}}
    {{- end }}
    {{- if $v.metrics.enabled }}
    - {name: metrics, containerPort: {{ int $v.metrics.containerPorts.http }}}
    {{- end }}
  {{- include "kvorum.probes" (list $root $set.pod "ready") | indent 2 }}
  {{- include "kvorum.resources" (list $set.pod "256Mi" "512Mi") | nindent 2 }}
  {{- $hooks := deepCopy ($set.pod.lifecycleHooks | default dict) }}
  {{- if or $standIn (and (has $set.role (list "cluster" "node")) (not $hooks.preStop)) }}
    {{- /* The server needs the last seconds of the grace period for its end, and among Sentinels also for its failover. */}}
    {{- $seconds := sub (int $set.pod.terminationGracePeriodSeconds) 5 }}
    {{- if eq $set.role "node" }}{{ $seconds = sub (int $v.sentinel.terminationGracePeriodSeconds) 15 }}{{ end }}
    {{- $seconds = max $seconds 0 | toString }}
    {{- $_ := set $hooks "preStop" (dict "exec" (dict "command" (list "kvorum" "pod" "ending" $seconds))) }}
  {{- end }}
  {{- with $hooks }}
  lifecycle: {{- include "kvorum.render" (list $root .) | nindent 4 }}
  {{- end }}
  volumeMounts:
    {{- include "kvorum.dataMount" $set | nindent 4 }}
    - {name: config, mountPath: /opt/bitnami/redis/mounted-etc, readOnly: true}
    {{- include "kvorum.commonMounts" $root | nindent 4 }}
    {{- if include "kvorum.userSecret" $root }}
    - {name: user-passwords, mountPath: /opt/bitnami/redis/users, readOnly: true}
    {{- end }}
    {{- if and $standIn (eq $set.role "master") }}
    - {name: kubernetes-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
    {{- end }}
    {{- with $set.pod.extraVolumeMounts }}{{ include "kvorum.render" (list $root .) | nindent 4 }}{{ end }}
  env:
    - name: KVORUM_MEMORY_LIMIT
      valueFrom:
        resourceFieldRef: {resource: limits.memory, divisor: "1"}
    - name: KVORUM_PROCESSORS
      valueFrom:
        resourceFieldRef: {resource: requests.cpu, divisor: "1"}
    {{- include "kvorum.commonEnv" (list $root $set "server") | indent 4 }}
    {{- include "kvorum.sizeEnv" (list $root "KVORUM_PODS" "pods") | indent 4 }}
    {{- include "kvorum.optionalSizeEnv" (list $root "KVORUM_SYNC" "sync") | indent 4 }}
    {{- include "kvorum.passwordEnv" (list $root "REDIS_PASSWORD") | indent 4 }}
    {{- $env := list "REDIS_PORT_NUMBER" $port "REDIS_TLS_PORT_NUMBER" $port "KVORUM_MAXMEMORY_PERCENT" (int $v.maxmemoryPercent) -}}
    {{- if include "kvorum.userSecret" $root }}{{ $env = concat $env (list "KVORUM_USERS" (include "kvorum.users" (list $root false))) }}{{ end -}}
    {{- /* No line of the configuration, because only the pod can see whether its volume has a stale AOF. */ -}}
    {{- if and (ne $set.role "cluster") (not $v.existingConfigmap) }}{{ $env = concat $env (list "KVORUM_AOF_BY_DEFAULT" "yes") }}{{ end -}}
    {{- if $standIn }}{{ $env = concat $env (list "KVORUM_RELAY_PORT" (int $v.master.standIn.containerPort)) }}{{ end -}}
    {{- /* A member of a group with min-sync-replicas must not wait, unready, for pods that start only after it: programs/kube/health/group.go. */ -}}
    {{- if and (ne $set.role "master") (ne (toString $set.pod.podManagementPolicy) "Parallel") }}{{ $env = concat $env (list "KVORUM_ORDERED_START" "yes") }}{{ end -}}
    {{- if eq $set.role "master" }}
    - name: KVORUM_POD_IP
      valueFrom:
        fieldRef: {fieldPath: status.podIP}
      {{- with $standIn }}{{ $env = concat $env (list "KVORUM_STAND_IN" . "KVORUM_NAMESPACE" (include "kvorum.namespace" $root)) }}{{ end -}}
      {{- $env = concat $env (list "KVORUM_REPLICA_PORT" (int $v.replica.containerPorts.redis) "KVORUM_EMPTY_WAIT_SECONDS" (int $v.emptyMasterWaitSeconds)) -}}
    {{- else if eq $set.role "replica" -}}
      {{- $name := include "kvorum.fullname" $root -}}
      {{- $own := dict "host" (printf "%s-master-0.%s-headless.%s" $name $name (include "kvorum.domain" $root)) "port" $v.master.containerPorts.redis -}}
      {{- $master := include "kvorum.externalMaster" $root | fromYaml | default $own -}}
      {{- $env = concat $env (list "KVORUM_MASTER" $master.host "KVORUM_MASTER_PORT" (int $master.port)) -}}
    {{- else if eq $set.role "node" -}}
      {{- $env = concat $env (list "KVORUM_MASTER_NAME" $v.sentinel.masterSet "KVORUM_SENTINEL_PORT" (int $v.sentinel.containerPorts.sentinel)
            "KVORUM_EMPTY_WAIT_SECONDS" (int $v.emptyMasterWaitSeconds)) -}}
    {{- else -}}
      {{- include "kvorum.sizeEnv" (list $root "KVORUM_CLUSTER_REPLICAS" "replicas") | indent 4 }}
      {{- include "kvorum.sizeEnv" (list $root "KVORUM_CLUSTER_CREATE" "create") | indent 4 }}
    - name: KVORUM_NODE_NAME
      valueFrom:
        fieldRef: {fieldPath: spec.nodeName}
    - name: KVORUM_ZONE
      valueFrom:
        fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
      {{- include "kvorum.optionalSizeEnv" (list $root "KVORUM_SPREAD_DELAY" "spreadDelay") | indent 4 }}
      {{- $env = concat $env (list "REDIS_AOF_ENABLED" $set.pod.useAOFPersistence) -}}
    {{- end -}}
    {{- include "kvorum.env" $env | indent 4 }}
  {{- include "kvorum.extraEnv" (list $root $set.pod) | indent 2 }}
{{- end -}}

{{/* (SET): the mount of the data volume. */}}
{{- define "kvorum.dataMount" -}}
- name: redis-data
  mountPath: {{ .own.persistence.path | quote }}
  {{- with .own.persistence.subPath }}
  subPath: {{ quote . }}
  {{- else with .own.persistence.subPathExpr }}
  subPathExpr: {{ quote . }}
  {{- end }}
{{- end -}}

{{- define "kvorum.sentinel" -}}
{{- $root := first . -}}
{{- $set := last . -}}
{{- $v := $root.Values.sentinel -}}
{{- $metrics := $root.Values.metrics -}}
{{- $port := int $v.containerPorts.sentinel -}}
- name: sentinel
  {{- include "kvorum.image" $root | nindent 2 }}
  {{- include "kvorum.security" (list $root $v.containerSecurityContext) | nindent 2 }}
  command: [kvorum, pod, sentinel]
  args:
    - /opt/bitnami/redis-sentinel/mounted-etc/sentinel.conf
    {{- if $metrics.enabled }}
    - --metrics-port
    - {{ add $metrics.containerPorts.http 1 | quote }}
    {{- end }}
  ports:
    - {name: redis-sentinel, containerPort: {{ $port }}}
    {{- if $metrics.enabled }}
    - {name: sentinel-metric, containerPort: {{ add $metrics.containerPorts.http 1 }}}
    {{- end }}
  {{- include "kvorum.probes" (list $root $v "ready") | indent 2 }}
  {{- include "kvorum.resources" (list $v "64Mi" "192Mi") | nindent 2 }}
  lifecycle:
    preStop:
      exec:
        command: [kvorum, pod, outlive, "0"]
  volumeMounts:
    {{- if $v.persistence.enabled }}
    - {name: sentinel-data, mountPath: /opt/bitnami/redis-sentinel/etc}
    {{- else }}
    {{- include "kvorum.dataMount" $set | nindent 4 }}
    {{- end }}
    - {name: config, mountPath: /opt/bitnami/redis-sentinel/mounted-etc, readOnly: true}
    {{- include "kvorum.commonMounts" $root | nindent 4 }}
    {{- if include "kvorum.userSecret" $root }}
    - {name: user-passwords, mountPath: /opt/bitnami/redis/users, readOnly: true}
    {{- end }}
    {{- with $v.extraVolumeMounts }}{{ include "kvorum.render" (list $root .) | nindent 4 }}{{ end }}
  env:
    {{- include "kvorum.commonEnv" (list $root $set "sentinel") | indent 4 }}
    {{- include "kvorum.sizeEnv" (list $root "KVORUM_PODS" "pods") | indent 4 }}
    {{- include "kvorum.passwordEnv" (list $root "REDIS_MASTER_PASSWORD") | indent 4 }}
    {{- if include "kvorum.userSecret" $root }}{{ include "kvorum.env" (list "KVORUM_USERS" (include "kvorum.users" (list $root true))) | indent 4 }}{{ end }}
    {{- with include "kvorum.externalMaster" $root | fromYaml }}{{ include "kvorum.env" (list "KVORUM_MASTER" .host "KVORUM_MASTER_PORT" (int .port)) | indent 4 }}{{ end }}
    {{- if $root.Values.auth.sentinel }}{{ include "kvorum.passwordEnv" (list $root "REDIS_PASSWORD") | indent 4 }}{{ end }}
    {{- include "kvorum.env" (list "REDIS_TLS_PORT_NUMBER" $port "KVORUM_SENTINEL_PORT" $port
          "KVORUM_MASTER_NAME" $v.masterSet "KVORUM_QUORUM" (int $v.quorum)
          "KVORUM_SENTINEL_STATE" (print ($v.persistence.enabled | ternary "/opt/bitnami/redis-sentinel/etc" $set.own.persistence.path) "/sentinel.state")) | indent 4 }}
  {{- include "kvorum.extraEnv" (list $root $v) | indent 2 }}
{{- end -}}

{{- define "kvorum.proxy" -}}
{{- $root := first . -}}
{{- $set := last . -}}
{{- $v := $root.Values.sentinel -}}
{{- $metrics := $root.Values.metrics -}}
- name: proxy
  {{- include "kvorum.image" $root | nindent 2 }}
  {{- include "kvorum.security" (list $root $v.containerSecurityContext) | nindent 2 }}
  command: [kvorum, pod, proxy]
  {{- if $metrics.enabled }}
  args: [--metrics-port, {{ add $metrics.containerPorts.http 2 | quote }}]
  {{- end }}
  ports:
    - {name: proxy, containerPort: {{ int $v.proxy.containerPort }}}
    {{- if $metrics.enabled }}
    - {name: proxy-metrics, containerPort: {{ add $metrics.containerPorts.http 2 }}}
    {{- end }}
  {{- include "kvorum.probes" (list $root (pick $v "startupProbe" "livenessProbe" "readinessProbe") "live") | indent 2 }}
  {{- include "kvorum.resources" (list $v.proxy "64Mi" "256Mi") | nindent 2 }}
  lifecycle:
    preStop:
      exec:
        command: [kvorum, pod, outlive, "3"]
  volumeMounts: {{- include "kvorum.commonMounts" $root | nindent 4 }}
  env:
    - name: KVORUM_POD_IP
      valueFrom:
        fieldRef: {fieldPath: status.podIP}
    - name: KVORUM_PROCESSORS
      valueFrom:
        resourceFieldRef: {resource: requests.cpu, divisor: "1"}
    {{- include "kvorum.commonEnv" (list $root $set "proxy") | indent 4 }}
    {{- include "kvorum.sizeEnv" (list $root "KVORUM_PODS" "pods") | indent 4 }}
    {{- include "kvorum.passwordEnv" (list $root "REDIS_PASSWORD") | indent 4 }}
    {{- include "kvorum.env" (list "KVORUM_MASTER_NAME" $v.masterSet "KVORUM_SENTINEL_PORT" (int $v.containerPorts.sentinel)
          "KVORUM_PROXY_PORT" (int $v.proxy.containerPort) "KVORUM_PROXY_TIMEOUT" (int $v.proxy.timeoutMilliseconds)
          "KVORUM_SENTINELS_WANT_PASSWORD" ($root.Values.auth.sentinel | ternary "yes" "") "KVORUM_SERVER_USERS" ($root.Values.auth.acl.enabled | ternary "yes" "")) | indent 4 }}
{{- end -}}

{{/* (list ROOT NAME COMPONENT PERSISTENCE): a template of claims. An upgrade must not change anything in it. */}}
{{- define "kvorum.claim" -}}
{{- $root := first . -}}
{{- $p := last . -}}
{{- $component := index . 2 -}}
{{- $selector := include "kvorum.selector" (list $root $component dict) -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    name: {{ index . 1 }}
    labels: {{- include "kvorum.merged" (list $root (empty $component | ternary $p.labels dict) $selector) | nindent 6 }}
    {{- include "kvorum.fields" (list $root $p "annotations") | indent 4 }}
  spec:
    accessModes: {{ toJson $p.accessModes }}
    resources:
      requests:
        storage: {{ quote $p.size }}
    {{- with $root.Values.global.storageClass | default $p.storageClass | default $root.Values.global.defaultStorageClass }}
    storageClassName: {{ eq . "-" | ternary "" . | quote }}
    {{- end }}
    {{- include "kvorum.fields" (list $root $p "selector" "dataSource") | indent 4 }}
    {{- if or $p.matchLabels $p.matchExpressions }}
    selector: {{- include "kvorum.fields" (list $root $p "matchLabels" "matchExpressions") | indent 6 }}
    {{- end }}
{{- end -}}
