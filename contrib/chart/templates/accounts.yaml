{{- $made := dict -}}
{{- range $set := (include "kvorum.sets" . | fromYaml).sets }}
{{- $name := include "kvorum.account" (list $ $set) }}
{{- $account := or $set.account.create $set.account.name | empty | ternary $.Values.serviceAccount $set.account }}
{{- if and $account.create (not (hasKey $made $name)) }}
{{- $_ := set $made $name true }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "kvorum.metadata" (dict "root" $ "name" $name "annotations" $account.annotations) }}
automountServiceAccountToken: {{ $account.automountServiceAccountToken }}
{{- end }}
{{- end }}
{{- if include "kvorum.standIn" . }}
{{- $name := include "kvorum.fullname" . }}
{{- $metadata := include "kvorum.metadata" (dict "root" . "suffix" "-stand-in" "component" "master") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ $metadata }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [patch], resourceNames: [{{ $name }}-replicas-0]}
  - {apiGroups: [""], resources: [pods], verbs: [get], resourceNames: [{{ $name }}-master-0]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ $name }}-master]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-stand-in}
subjects:
  - kind: ServiceAccount
    name: {{ include "kvorum.account" (list . (first (include "kvorum.sets" . | fromYaml).sets)) | quote }}
    namespace: {{ include "kvorum.namespace" . | quote }}
{{- end }}
{{- with and .Values.rbac.create (.Values.rbac.rules | default .Values.rbac.role.rules) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "kvorum.metadata" (dict "root" $) }}
rules: {{- include "kvorum.render" (list $ .) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "kvorum.metadata" (dict "root" $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "kvorum.fullname" $ }}}
subjects:
  {{- range (include "kvorum.sets" $ | fromYaml).sets }}
  - {kind: ServiceAccount, name: {{ include "kvorum.account" (list $ .) | quote }}, namespace: {{ include "kvorum.namespace" $ | quote }}}
  {{- end }}
{{- end }}
