{{- $_ := include "kvorum.check" . -}}
{{- $v := .Values -}}
{{- $name := include "kvorum.fullname" . -}}
{{- $files := include "kvorum.files" . | fromYaml -}}
{{- $password := (include "kvorum.auth" . | fromYaml).password | default "" -}}
{{- range $set := (include "kvorum.sets" . | fromYaml).sets }}
{{- $pod := $set.pod }}
{{- $storage := $set.own.persistence }}
{{- $sentinels := eq $set.role "node" }}
{{- $annotations := include "kvorum.merged" (list $ (and $sentinels $v.sentinel.annotations) $pod.annotations) }}
{{- $claimed := and $storage.enabled (not $storage.existingClaim) }}
{{- $metrics := $v.metrics.enabled | ternary $v.metrics dict }}
{{- $standIn := eq $set.role "master" | ternary (include "kvorum.standIn" $) "" }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "kvorum.metadata" (dict "root" $ "suffix" $set.suffix "component" $set.component "annotations" $annotations) }}
spec:
  {{- if not $set.autoscaled }}
  replicas: {{ int $set.count }}
  {{- end }}
  serviceName: {{ $name }}-headless
  selector:
    matchLabels: {{- include "kvorum.selector" (list $ $set.component $pod.podLabels) | nindent 6 }}
  revisionHistoryLimit: {{ int $pod.revisionHistoryLimit }}
  {{- include "kvorum.fields" (list $ $pod "podManagementPolicy" "minReadySeconds") | indent 2 }}
  {{- /* Without a partition, a pod that is deleted during an update may come back with the old template. */}}
  {{- $strategy := merge (deepCopy $pod.updateStrategy) (dict "rollingUpdate" (dict "partition" 0)) }}
  updateStrategy: {{ eq (toString $strategy.type) "OnDelete" | ternary (pick $strategy "type") $strategy | toJson }}
  {{- if $set.own.persistentVolumeClaimRetentionPolicy.enabled }}
  persistentVolumeClaimRetentionPolicy: {{ omit $set.own.persistentVolumeClaimRetentionPolicy "enabled" | toJson }}
  {{- end }}
  template:
    metadata:
      labels: {{- include "kvorum.labels" (list $ $set.component (include "kvorum.merged" (list $ (and $standIn (dict "kvorum/master" "true")) $pod.podLabels $metrics.podLabels))) | nindent 8 }}
      {{- $read := pick $files "redis.conf" "sentinel.conf" $set.file }}
      {{- $sums := dict "checksum/configmap" (toJson $read | sha256sum) "checksum/secret" (print $name $password | sha256sum) }}
      {{- with $standIn }}{{ $_ := set $sums "kvorum/stand-in" . }}{{ end }}
      annotations: {{- include "kvorum.merged" (list $ $sums $pod.podAnnotations $metrics.podAnnotations) | nindent 8 }}
    spec:
      serviceAccountName: {{ include "kvorum.account" (list $ $set) | quote }}
      automountServiceAccountToken: {{ $pod.automountServiceAccountToken }}
      enableServiceLinks: {{ $pod.enableServiceLinks }}
      terminationGracePeriodSeconds: {{ int ($sentinels | ternary $v.sentinel $pod).terminationGracePeriodSeconds }}
      {{- include "kvorum.pullSecrets" $ | nindent 6 }}
      {{- include "kvorum.security" (list $ $set.own.podSecurityContext) | nindent 6 }}
      {{- include "kvorum.placement" (list $ $set) | nindent 6 }}
      {{- include "kvorum.fields" (list $ $pod "hostAliases" "dnsPolicy" "dnsConfig" "shareProcessNamespace") | indent 6 }}
      {{- with include "kvorum.initContainers" (list $ $set) | trim }}
      initContainers: {{- nindent 8 . }}
      {{- end }}
      {{- with and $sentinels $v.sentinel.extraPodSpec | default $pod.extraPodSpec }}{{ include "kvorum.render" (list $ .) | nindent 6 }}{{ end }}
      containers:
        {{- include "kvorum.scripted" (list $ $pod (include "kvorum.server" (list $ $set))) | nindent 8 }}
        {{- if $sentinels }}
        {{- include "kvorum.scripted" (list $ $v.sentinel (include "kvorum.sentinel" (list $ $set))) | nindent 8 }}
        {{- if include "kvorum.hasProxy" $ }}{{ include "kvorum.scripted" (list $ dict (include "kvorum.proxy" (list $ $set))) | nindent 8 }}{{ end }}
        {{- end }}
        {{- with $pod.sidecars }}{{ include "kvorum.render" (list $ .) | nindent 8 }}{{ end }}
      volumes:
        - name: config
          configMap:
            name: {{ include "kvorum.render" (list $ (and $set.file $v.existingConfigmap | default (print $name "-configuration"))) | quote }}
        {{- include "kvorum.commonVolumes" (list $ false) | nindent 8 }}
        {{- if $standIn }}{{ include "kvorum.tokenVolume" $ | nindent 8 }}{{ end }}
        {{- with include "kvorum.userSecret" $ }}
        - {name: user-passwords, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- with include "kvorum.sysctl" $ | fromYaml }}{{ if and .enabled .mountHostSys }}
        - {name: host-sys, hostPath: {path: /sys}}
        {{- end }}{{ end }}
        {{- if not $storage.enabled }}
        - name: redis-data
          emptyDir: {{- include "kvorum.fields" (list $ $storage "medium" "sizeLimit") | default " {}" | indent 12 }}
        {{- else if $storage.existingClaim }}
        - name: redis-data
          persistentVolumeClaim:
            claimName: {{ include "kvorum.render" (list $ $storage.existingClaim) | quote }}
        {{- end }}
        {{- if and $sentinels $v.sentinel.persistence.enabled (not $claimed) }}
        - {name: sentinel-data, emptyDir: {}}
        {{- end }}
        {{- with $pod.extraVolumes }}{{ include "kvorum.render" (list $ .) | nindent 8 }}{{ end }}
        {{- with and $sentinels $v.sentinel.extraVolumes }}{{ include "kvorum.render" (list $ .) | nindent 8 }}{{ end }}
  {{- if $claimed }}
  volumeClaimTemplates:
    {{- include "kvorum.claim" (list $ "redis-data" $set.component $storage) | nindent 4 }}
    {{- if and $sentinels $v.sentinel.persistence.enabled }}
    {{- include "kvorum.claim" (list $ "sentinel-data" $set.component $v.sentinel.persistence) | nindent 4 }}
    {{- end }}
  {{- end }}
{{- if $set.autoscaled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
{{ include "kvorum.metadata" (dict "root" $ "suffix" $set.suffix "component" $set.component) }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: {{ $name }}{{ $set.suffix }}}
  minReplicas: {{ int $pod.autoscaling.minReplicas }}
  maxReplicas: {{ int $pod.autoscaling.maxReplicas }}
  metrics:
    {{- range $resource, $percent := dict "cpu" $pod.autoscaling.targetCPU "memory" $pod.autoscaling.targetMemory }}{{ if $percent }}
    - {type: Resource, resource: {name: {{ $resource }}, target: {type: Utilization, averageUtilization: {{ int $percent }}}}}
    {{- end }}{{ end }}
{{- end }}
{{- with $set.own.pdb }}{{ if .create }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "kvorum.metadata" (dict "root" $ "suffix" $set.suffix "component" $set.component) }}
spec:
  {{- if .minAvailable }}
  minAvailable: {{ .minAvailable }}
  {{- end }}
  {{- if ne (toString .maxUnavailable) "" }}
  maxUnavailable: {{ .maxUnavailable }}
  {{- else if not .minAvailable }}
  maxUnavailable: 1
  {{- end }}
  selector:
    matchLabels: {{- include "kvorum.selector" (list $ $set.component $pod.podLabels) | nindent 6 }}
{{- end }}{{ end }}
{{- end }}
