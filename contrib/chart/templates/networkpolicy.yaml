{{/* (VALUES): the pods of other namespaces that may connect. */}}
{{- define "kvorum.guests" -}}
{{- if or .ingressNSMatchLabels .ingressNSPodMatchLabels }}
- namespaceSelector:
    matchLabels: {{ toJson .ingressNSMatchLabels }}
  podSelector:
    matchLabels: {{ toJson .ingressNSPodMatchLabels }}
{{- end }}
{{- end -}}

{{- $v := .Values -}}
{{- $policy := $v.networkPolicy -}}
{{- $sets := (include "kvorum.sets" . | fromYaml).sets -}}
{{- if and $sets $policy.enabled }}
{{- $own := include "kvorum.selector" (list . "" (first $sets).pod.podLabels) | fromYaml | toJson }}
{{- $ports := list }}
{{- range $sets }}{{ $ports = concat $ports (values .pod.containerPorts) }}{{ end }}
{{- if eq (include "kvorum.kind" .) "sentinel" }}{{ $ports = append $ports $v.sentinel.containerPorts.sentinel }}{{ end }}
{{- if include "kvorum.hasProxy" . }}{{ $ports = append $ports $v.sentinel.proxy.containerPort }}{{ end }}
{{- if include "kvorum.standIn" . }}{{ $ports = append $ports $v.master.standIn.containerPort }}{{ end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "kvorum.metadata" (dict "root" .) }}
spec:
  podSelector:
    matchLabels: {{ $own }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        {{- range toStrings $ports | uniq | sortAlpha }}
        - port: {{ . }}
        {{- end }}
      {{- if not $policy.allowExternal }}
      from:
        - podSelector:
            matchLabels: {{ $own }}
        - podSelector:
            matchLabels: {{ dict (print (include "kvorum.fullname" .) "-client") "true" | toJson }}
        {{- include "kvorum.guests" $policy | indent 8 }}
      {{- end }}
    {{- $guests := include "kvorum.guests" $policy.metrics }}
    {{- if and $v.metrics.enabled (or $policy.metrics.allowExternal $guests) }}
    - ports:
        {{- range until (eq (include "kvorum.kind" .) "sentinel" | ternary 3 1) }}
        - port: {{ add $v.metrics.containerPorts.http . }}
        {{- end }}
      {{- if not $policy.metrics.allowExternal }}
      from: {{- indent 8 $guests }}
      {{- end }}
    {{- end }}
    {{- with $policy.extraIngress }}{{ include "kvorum.render" (list $ .) | nindent 4 }}{{ end }}
  egress:
    {{- if $policy.allowExternalEgress }}
    - {}
    {{- else }}
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - to:
        - podSelector:
            matchLabels: {{ $own }}
    {{- with $policy.extraEgress }}{{ include "kvorum.render" (list $ .) | nindent 4 }}{{ end }}
    {{- end }}
{{- end }}
