{{/* (list WHEN WEIGHT): the annotations of a hook, which Helm deletes when it has succeeded. */}}
{{- define "kvorum.hook" -}}
helm.sh/hook: {{ first . }}
helm.sh/hook-weight: {{ last . | quote }}
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end -}}

{{/*
(list ROOT SET VALUES): the beginning of the template of a job's pod. The pod has another name label than the servers, so that no
service leads to it, and runs on the same kind of machines. Each attempt gets a new pod: Kubernetes deletes a restarting one, with
its log, when the job fails.
*/}}
{{- define "kvorum.jobPod" -}}
{{- $root := first . -}}
{{- $set := index . 1 -}}
{{- $own := dict "app.kubernetes.io/name" (print (include "kvorum.name" $root | trunc 59) "-job") (print (include "kvorum.fullname" $root) "-client") "true" -}}
{{- $placement := pick $set.pod "nodeSelector" "tolerations" "priorityClassName" -}}
{{- range $name, $value := last . }}{{ if $value }}{{ $_ := set $placement $name $value }}{{ end }}{{ end -}}
metadata:
  labels: {{- include "kvorum.labels" (list $root "job" (include "kvorum.merged" (list $root $own (last .).podLabels))) | nindent 4 }}
  annotations: {{- include "kvorum.merged" (list $root (last .).podAnnotations) | nindent 4 }}
spec:
  restartPolicy: Never
  enableServiceLinks: false
  {{- include "kvorum.pullSecrets" $root | nindent 2 }}
  {{- include "kvorum.security" (list $root $set.own.podSecurityContext) | nindent 2 }}
  {{- include "kvorum.fields" (list $root $placement "affinity" "nodeSelector" "tolerations" "priorityClassName") | indent 2 }}
{{- end -}}

{{- $v := .Values -}}
{{- $name := include "kvorum.fullname" . -}}
{{- $set := first (include "kvorum.sets" . | fromYaml).sets -}}
{{- $auth := include "kvorum.auth" . | fromYaml -}}
{{- $jobs := $v.hookJobs | default dict -}}{{/* --reuse-values from an older chart lacks hookJobs */}}

{{- /* Secrets are made by a job, not by a template: Argo CD renders the chart anew each time, and would get new ones. */ -}}
{{- $secrets := list -}}
{{- if $auth.generated -}}
  {{- with include "kvorum.inheritedSecret" (list . $auth.secret $auth.key) }}{{ . }}
  {{- else }}{{ $secrets = append $secrets (list "password" $auth.secret $auth.key) }}{{ end -}}
{{- end -}}
{{- if and $v.tls.enabled (not (or $v.tls.existingSecret $v.tls.certificatesSecret)) -}}
  {{- $words := list "tls" (include "kvorum.tlsSecret" .) (printf "*.%s-headless.%s" $name (include "kvorum.domain" .)) -}}
  {{- range list "" "-master" "-replicas" "-headless" -}}
    {{- $service := print $name . -}}
    {{- $inNamespace := print $service "." (include "kvorum.namespace" $) -}}
    {{- $words = concat $words (list $service $inNamespace (print $inNamespace ".svc") (print $service "." (include "kvorum.domain" $))) -}}
  {{- end -}}
  {{- with include "kvorum.inheritedSecret" (list . (include "kvorum.tlsSecret" .) "tls.crt") }}{{ . }}
  {{- else }}{{ $secrets = append $secrets $words }}{{ end -}}
{{- end -}}
{{- if and $set $secrets }}
{{- $before := dict "root" . "suffix" "-secrets" "annotations" (include "kvorum.hook" (list "pre-install,pre-upgrade" -20)) }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "kvorum.metadata" $before }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "kvorum.metadata" $before }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create, patch]
    resourceNames:
      {{- range $secrets }}
      - {{ index . 1 | quote }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "kvorum.metadata" $before }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-secrets}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-secrets, namespace: {{ include "kvorum.namespace" . | quote }}}
---
apiVersion: batch/v1
kind: Job
{{ include "kvorum.metadata" (dict "root" . "suffix" "-secrets" "annotations" (include "kvorum.merged" (list . (include "kvorum.hook" (list "pre-install,pre-upgrade" -10)) $jobs.annotations))) }}
spec:
  backoffLimit: 3
  template:
    {{- include "kvorum.jobPod" (list . $set $jobs) | nindent 4 }}
      serviceAccountName: {{ $name }}-secrets
      automountServiceAccountToken: true
      volumes: [{name: empty-dir, emptyDir: {}}]
      containers:
        {{- range $secrets }}
        - name: {{ first . }}
          {{- include "kvorum.image" $ | nindent 10 }}
          {{- include "kvorum.security" (list $ $set.own.containerSecurityContext) | nindent 10 }}
          {{- include "kvorum.resources" (list $jobs "32Mi" "128Mi") | nindent 10 }}
          command: [kvorum, pod, secret]
          args: {{ toJson . }}
          volumeMounts: [{name: empty-dir, mountPath: /tmp}]
          env: {{- include "kvorum.env" (list "KVORUM_NAMESPACE" (include "kvorum.namespace" $) "KVORUM_RELEASE" $.Release.Name "KVORUM_RELEASE_NAMESPACE" $.Release.Namespace) | indent 12 }}
        {{- end }}
{{- end }}

{{- /* A rollback renders nothing, so _release.tpl cannot refuse it. Helm runs the hooks of the revision that it goes back to. */ -}}
{{- if $set }}
---
apiVersion: batch/v1
kind: Job
{{ include "kvorum.metadata" (dict "root" . "suffix" "-rollback" "annotations" (include "kvorum.merged" (list . (include "kvorum.hook" (list "pre-rollback" -10)) $jobs.annotations))) }}
spec:
  backoffLimit: 0
  template:
    {{- include "kvorum.jobPod" (list . $set $jobs) | nindent 4 }}
      automountServiceAccountToken: false
      containers:
        - name: rollback
          {{- include "kvorum.image" . | nindent 10 }}
          {{- include "kvorum.security" (list . $set.own.containerSecurityContext) | nindent 10 }}
          {{- include "kvorum.resources" (list $jobs "32Mi" "128Mi") | nindent 10 }}
          command: [kvorum, pod, rollback]
          args:
            - {{ printf "%s%s-0.%s-headless.%s" $name $set.suffix $name (include "kvorum.domain" .) }}
            {{- range $other, $service := include "kvorum.otherArchitectures" . | fromYaml }}
            - {{ printf "%s-0.%s.%s" $other $service (include "kvorum.domain" $) }}
            {{- end }}
{{- end }}

{{- /* Before an upgrade or a rollback the pods that go give their slots away; after it new pods get theirs. */ -}}
{{- if and (eq (include "kvorum.kind" .) "cluster") $v.updateJob.enabled }}
{{- range $role, $when := dict "shrink" "pre-upgrade,pre-rollback" "resize" "post-upgrade,post-rollback" }}
---
apiVersion: batch/v1
kind: Job
{{ include "kvorum.metadata" (dict "root" $ "suffix" (print "-" $role) "annotations" (include "kvorum.merged" (list $ (include "kvorum.hook" (list $when 0)) $v.updateJob.annotations))) }}
spec:
  backoffLimit: 3
  activeDeadlineSeconds: {{ int $v.updateJob.activeDeadlineSeconds }}
  template:
    {{- include "kvorum.jobPod" (list $ $set $v.updateJob) | nindent 4 }}
      automountServiceAccountToken: false
      volumes: {{- include "kvorum.commonVolumes" (list $ true) | nindent 8 }}
      containers:
        - name: {{ $role }}
          {{- include "kvorum.image" $ | nindent 10 }}
          {{- include "kvorum.security" (list $ $set.own.containerSecurityContext) | nindent 10 }}
          {{- include "kvorum.resources" (list $v.updateJob "64Mi" "256Mi") | nindent 10 }}
          command: [kvorum, pod, {{ $role }}]
          volumeMounts: {{- include "kvorum.commonMounts" $ | nindent 12 }}
          env:
            {{- include "kvorum.commonEnv" (list $ $set "job") | indent 12 }}
            {{- include "kvorum.passwordEnv" (list $ "REDIS_PASSWORD") | indent 12 }}
            {{- include "kvorum.env" (list "KVORUM_PODS" (int $v.cluster.nodes) "KVORUM_CLUSTER_REPLICAS" (int $v.cluster.replicas)
                  "KVORUM_CLUSTER_CREATE" ($v.cluster.init | ternary "yes" "") "KVORUM_RESIZE_SECONDS" (int $v.updateJob.activeDeadlineSeconds)) | indent 12 }}
            {{- if $v.updateJob.force }}{{ include "kvorum.env" (list "KVORUM_RESIZE_FORCE" "yes") | indent 12 }}{{ end }}
{{- end }}
{{- end }}
