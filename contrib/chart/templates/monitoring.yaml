{{- $metrics := .Values.metrics -}}
{{- range $kind, $monitor := dict "ServiceMonitor" $metrics.serviceMonitor "PodMonitor" $metrics.podMonitor }}{{ if and $metrics.enabled .enabled }}
{{- $ofPods := eq $kind "PodMonitor" }}
{{- $ports := list ($ofPods | ternary "metrics" "http-metrics") }}
{{- if eq (include "kvorum.kind" $) "sentinel" }}{{ $ports = append $ports ($ofPods | ternary "sentinel-metric" "http-sentinel") }}{{ end }}
{{- if include "kvorum.hasProxy" $ }}{{ $ports = append $ports ($ofPods | ternary "proxy-metrics" "http-proxy") }}{{ end }}
{{- $endpoint := set (deepCopy .) "relabelings" (concat (.relabelings | default list) (.relabellings | default list)) }}
---
apiVersion: monitoring.coreos.com/v1
kind: {{ $kind }}
{{ include "kvorum.metadata" (dict "root" $ "namespace" .namespace "labels" (include "kvorum.merged" (list $ .additionalLabels .labels)) "annotations" .annotations) }}
spec:
  namespaceSelector:
    matchNames: [{{ include "kvorum.namespace" $ | quote }}]
  selector:
    {{- $pods := (first (include "kvorum.sets" $ | fromYaml).sets).pod.podLabels }}
    matchLabels: {{- include "kvorum.selector" ($ofPods | ternary (list $ "" $pods) (list $ "metrics" $metrics.service.labels)) | nindent 6 }}
  {{- include "kvorum.fields" (list $ . "podTargetLabels" "jobLabel" "sampleLimit" "targetLimit") | indent 2 }}
  {{ $ofPods | ternary "podMetricsEndpoints" "endpoints" }}:
    {{- range $ports }}
    - port: {{ . }}
      {{- include "kvorum.fields" (list $ $endpoint "interval" "scrapeTimeout" "honorLabels" "relabelings" "metricRelabelings") | indent 6 }}
    {{- end }}
    {{- with .additionalEndpoints }}{{ include "kvorum.render" (list $ .) | nindent 4 }}{{ end }}
{{- end }}{{ end }}
{{- with $metrics.prometheusRule }}{{ if and $metrics.enabled .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "kvorum.metadata" (dict "root" $ "namespace" .namespace "labels" .additionalLabels) }}
spec:
  groups:
    - name: {{ include "kvorum.fullname" $ }}
      rules: {{- include "kvorum.render" (list $ .rules) | nindent 8 }}
{{- end }}{{ end }}
