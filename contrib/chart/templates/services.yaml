{{/* (dict root suffix component set values ports [label always only]): a service. "always" adds pods that are not ready, and "only" has
further labels that the pods need. Each of ports is (list NAME KEY TARGET), with the key of its number in values. */}}
{{- define "kvorum.service" -}}
{{- $v := .values -}}
{{- $outside := has $v.type (list "NodePort" "LoadBalancer") }}
---
apiVersion: v1
kind: Service
{{ include "kvorum.metadata" (dict "root" .root "suffix" .suffix "component" (.label | default .component) "labels" $v.labels "annotations" $v.annotations) }}
spec:
  {{- include "kvorum.fields" (list .root $v "type" "clusterIP" "externalIPs" "internalTrafficPolicy" "sessionAffinity" "sessionAffinityConfig") | indent 2 }}
  {{- if $outside }}{{ include "kvorum.fields" (list .root $v "externalTrafficPolicy") | indent 2 }}{{ end }}
  {{- if eq $v.type "LoadBalancer" }}{{ include "kvorum.fields" (list .root $v "loadBalancerIP" "loadBalancerClass" "loadBalancerSourceRanges") | indent 2 }}{{ end }}
  {{- if .always }}
  publishNotReadyAddresses: true
  {{- end }}
  selector: {{- include "kvorum.selector" (list .root .component .set.pod.podLabels) | nindent 4 }}
    {{- with .only }}{{ toYaml . | nindent 4 }}{{ end }}
  ports:
    {{- range .ports }}
    - name: {{ first . }}
      port: {{ get $v.ports (index . 1) | int }}
      targetPort: {{ last . }}
      {{- with and $outside (get ($v.nodePorts | default dict) (index . 1)) }}
      nodePort: {{ int . }}
      {{- end }}
    {{- end }}
    {{- with $v.extraPorts }}{{ include "kvorum.render" (list $.root .) | nindent 4 }}{{ end }}
{{- end -}}

{{- $v := .Values -}}
{{- $kind := include "kvorum.kind" . -}}
{{- $sets := (include "kvorum.sets" . | fromYaml).sets -}}
{{- $first := first $sets | default dict -}}
{{- $redis := list "tcp-redis" "redis" (eq $kind "cluster" | ternary "tcp-redis" "redis") -}}
{{- $ports := list $redis -}}
{{- $headless := dict "type" "ClusterIP" "clusterIP" "None" "ports" (deepCopy (dig "pod" "containerPorts" dict $first)) -}}
{{- if eq $kind "cluster" -}}
  {{- include "kvorum.service" (dict "root" . "set" $first "values" $v.service "ports" $ports) -}}
  {{- $ports = append $ports (list "tcp-redis-bus" "bus" "tcp-redis-bus") -}}
  {{- $_ := set $headless "annotations" $v.service.headless.annotations -}}
  {{- with $v.cluster.externalAccess }}{{ range $i := until (.enabled | ternary (int $v.cluster.nodes) 0) -}}
    {{- $outer := $v.cluster.externalAccess.service -}}
    {{- $pod := printf "%s-%d" (include "kvorum.fullname" $) $i -}}
    {{- $values := pick $outer "type" "loadBalancerClass" "loadBalancerSourceRanges" "annotations" | deepCopy -}}
    {{- $values = merge $values (dict "labels" (dict "pod" $pod) "ports" (dict "redis" $outer.port "bus" $v.redis.containerPorts.bus)) -}}
    {{- if le (len $outer.loadBalancerIP) $i -}}
    {{- else if $outer.loadBalancerIPAnnotaion -}}
      {{- $_ := set $values "annotations" (include "kvorum.merged" (list $ (dict $outer.loadBalancerIPAnnotaion (index $outer.loadBalancerIP $i)) $outer.annotations)) -}}
    {{- else if not (or $outer.disableLoadBalancerIP $v.cluster.externalAccess.hostMode) -}}
      {{- $_ := set $values "loadBalancerIP" (index $outer.loadBalancerIP $i) -}}
    {{- end -}}
    {{- /* The nodes reach each other through these services, too, before they are ready. */ -}}
    {{- include "kvorum.service" (dict "root" $ "suffix" (printf "-%d-svc" $i) "set" $first "values" $values "ports" $ports "always" true
          "only" (dict "statefulset.kubernetes.io/pod-name" $pod)) -}}
  {{- end }}{{ end -}}
{{- else if eq $kind "sentinel" -}}
  {{- $ports = append $ports (list "tcp-sentinel" "sentinel" "redis-sentinel") -}}
  {{- $_ := set $headless.ports "sentinel" $v.sentinel.containerPorts.sentinel -}}
  {{- $headless = merge $headless $v.sentinel.service.headless -}}
  {{- include "kvorum.service" (dict "root" . "component" "node" "set" $first "values" $v.sentinel.service "ports" $ports) -}}
  {{- if include "kvorum.hasProxy" . -}}
    {{- include "kvorum.service" (dict "root" . "suffix" "-master" "component" "node" "set" $first "values" $v.sentinel.masterService "ports" (list (list "tcp-redis" "redis" "proxy"))) -}}
  {{- end -}}
{{- else -}}
  {{- $standIn := include "kvorum.standIn" . -}}
  {{- range $sets -}}
    {{- $service := dict "root" $ "suffix" .suffix "label" .component "component" .component "set" . "values" .own.service -}}
    {{- $target := "redis" -}}
    {{- if eq .role "master" -}}
      {{- if $standIn }}{{ $_ := set (unset $service "component") "only" (dict "kvorum/master" "true") }}{{ end -}}
      {{- /* A service with a single pod has no better one, so its clients need not wait for a probe. */ -}}
      {{- $_ := set $service "always" (not (and $standIn (int (last $sets).count))) -}}
    {{- else if $standIn -}}
      {{- $target = int .pod.containerPorts.redis -}}
      {{- $ports = list (list "tcp-redis" "redis" (int $first.pod.containerPorts.redis)) -}}
    {{- end -}}
    {{- include "kvorum.service" (set $service "ports" (list (list (dig "portNames" "redis" "tcp-redis" .own.service) "redis" $target))) -}}
  {{- end -}}
{{- end -}}
{{- if $sets -}}
  {{- /* Pods must find each other before they are ready. */ -}}
  {{- include "kvorum.service" (dict "root" . "suffix" "-headless" "set" $first "values" $headless "ports" $ports "always" true) -}}
{{- end -}}
{{- if and $sets $v.metrics.enabled $v.metrics.service.enabled -}}
  {{- $values := deepCopy $v.metrics.service -}}
  {{- $_ := set $values "ports" (dict "http" $values.ports.http "sentinel" (add $values.ports.http 1) "proxy" (add $values.ports.http 2)) -}}
  {{- $ports = list (list "http-metrics" "http" "metrics") -}}
  {{- if eq $kind "sentinel" }}{{ $ports = append $ports (list "http-sentinel" "sentinel" "sentinel-metric") }}{{ end -}}
  {{- if include "kvorum.hasProxy" . }}{{ $ports = append $ports (list "http-proxy" "proxy" "proxy-metrics") }}{{ end -}}
  {{- include "kvorum.service" (dict "root" . "suffix" "-metrics" "label" "metrics" "set" $first "values" $values "ports" $ports "always" true) -}}
{{- end }}
