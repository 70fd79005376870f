{{- $metrics := .Values.metrics -}}
{{- with $metrics.serviceMonitor }}{{ if and $metrics.enabled .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "kvorum.metadata" (dict "root" $ "namespace" .namespace "labels" (include "kvorum.merged" (list $ .additionalLabels .labels))) }}
spec:
  namespaceSelector:
    matchNames: [{{ include "kvorum.namespace" $ | quote }}]
  selector:
    matchLabels: {{- include "kvorum.selector" (list $ "metrics" $metrics.service.labels) | nindent 6 }}
  {{- include "kvorum.fields" (list $ . "podTargetLabels") | indent 2 }}
  endpoints:
    {{- $ports := list "http-metrics" }}
    {{- if eq (include "kvorum.kind" $) "sentinel" }}{{ $ports = append $ports "http-sentinel" }}{{ end }}
    {{- if include "kvorum.hasProxy" $ }}{{ $ports = append $ports "http-proxy" }}{{ end }}
    {{- range $ports }}
    - port: {{ . }}
      {{- include "kvorum.fields" (list $ $metrics.serviceMonitor "interval" "scrapeTimeout" "honorLabels" "relabelings" "metricRelabelings") | indent 6 }}
    {{- end }}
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
