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
