{{- $v := .Values -}}
{{- $kind := include "kvorum.kind" . -}}
{{- if or (not $v.existingConfigmap) (eq $kind "cluster") }}
apiVersion: v1
kind: ConfigMap
{{ include "kvorum.metadata" (dict "root" . "suffix" "-configuration") }}
data: {{- include "kvorum.files" . | fromYaml | toYaml | nindent 2 }}
{{- end }}
---
# Containers read these values at their start, so a change of them restarts no pod.
apiVersion: v1
kind: ConfigMap
{{ include "kvorum.metadata" (dict "root" . "suffix" "-size") }}
data:
  sync: {{ include "kvorum.sync" . | quote }}
  {{- if eq $kind "cluster" }}
  pods: {{ int $v.cluster.nodes | quote }}
  replicas: {{ int $v.cluster.replicas | quote }}
  create: {{ $v.cluster.init | ternary "yes" "" | quote }}
  spreadDelay: {{ include "kvorum.spreadDelay" . | quote }}
  {{- else }}
  pods: {{ eq $kind "standalone" | ternary 0 (int (last (include "kvorum.sets" . | fromYaml).sets | default dict).count) | quote }}
  {{- end }}
{{- with (include "kvorum.auth" . | fromYaml).password }}
---
apiVersion: v1
kind: Secret
{{ include "kvorum.metadata" (dict "root" $ "annotations" $v.secretAnnotations) }}
type: Opaque
data:
  redis-password: {{ b64enc . | quote }}
{{- end }}
{{- range $v.extraDeploy }}
---
{{ include "kvorum.render" (list $ .) }}
{{- end }}
