{{/*
What the chart looks up in the running release. lookup finds nothing under helm template, Argo CD and --dry-run=client, so the
chart must work without any of this. A lookup that RBAC forbids stops Helm: objects other than the release's own are read only
when an upgrade is about to do harm, or an installation leaves the value sync open.
*/}}

{{/* As YAML: the stateful sets that would have the data in the other architectures, each with its headless service. */}}
{{- define "kvorum.otherArchitectures" -}}
{{- $own := print (include "kvorum.fullname" .) (first (include "kvorum.sets" . | fromYaml).sets | default dict).suffix -}}
{{- $sets := dict -}}
{{- range $architecture, $suffixes := dict "replication" (list "-master" "-node") "cluster" (list "") -}}
  {{- $values := set (pick $.Values "nameOverride" "fullnameOverride") "architecture" $architecture -}}
  {{- $name := include "kvorum.fullname" (dict "Values" $values "Chart" $.Chart "Release" $.Release) -}}
  {{- range $suffixes }}{{ $_ := set $sets (print $name .) (print $name "-headless") }}{{ end -}}
{{- end -}}
{{- omit $sets $own | toYaml -}}
{{- end -}}

{{/* Stops an upgrade that would make a new stateful set while the data are in the volumes of another one. */}}
{{- define "kvorum.checkVolumes" -}}
{{- $namespace := include "kvorum.namespace" . -}}
{{- $set := first (include "kvorum.sets" . | fromYaml).sets -}}
{{- $own := print (include "kvorum.fullname" .) ($set | default dict).suffix -}}
{{- /* A pod without its set is left by kubectl delete --cascade=orphan, the usual way to change a template of claims. */ -}}
{{- if and $set (not (lookup "apps/v1" "StatefulSet" $namespace $own)) (not (lookup "v1" "Pod" $namespace (print $own "-0"))) -}}
  {{- $others := include "kvorum.otherArchitectures" . | fromYaml -}}
  {{- $found := list -}}
  {{- range (lookup "apps/v1" "StatefulSet" $namespace "").items -}}
    {{- /* Any set of the release with a data volume counts, so that a new name is noticed, too. In a parent chart it may be that of another alias. */ -}}
    {{- $counts := or (hasKey $others .metadata.name) (and (not (contains "/charts/" $.Template.BasePath)) (contains "\"redis-data\"" (toJson .spec))) -}}
    {{- /* A new master fetches the data of its replicas. */ -}}
    {{- $isSource := and (eq (include "kvorum.kind" $) "replication") (eq .metadata.name (print (include "kvorum.fullname" $) "-replicas")) -}}
    {{- if and $counts (not $isSource) (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name) -}}
      {{- $found = append $found (print "statefulset/" .metadata.name) -}}
    {{- end -}}
  {{- end -}}
  {{- range $other, $_ := $others -}}
    {{- $name := printf "redis-data-%s-0" $other -}}
    {{- $claim := lookup "v1" "PersistentVolumeClaim" $namespace $name -}}
    {{- if and (eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" $claim) $.Release.Name) (not $set.own.persistence.existingClaim) -}}
      {{- $found = append $found (print "pvc/" $name) -}}
    {{- end -}}
  {{- end -}}
  {{- if $found }}{{ fail (include "kvorum.architectureSteps" (list . $own $found)) }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* (list ROOT SET_NAME FOUND): the message of kvorum.checkVolumes. */}}
{{- define "kvorum.architectureSteps" -}}
{{- $root := first . -}}
{{- $own := index . 1 -}}
{{- $found := join " " (last .) -}}
{{- $toCluster := eq (include "kvorum.kind" $root) "cluster" -}}
{{- $fromCluster := false -}}
{{- range $other, $service := include "kvorum.otherArchitectures" $root | fromYaml -}}
  {{- if and (eq (print $other "-headless") $service) (has (print "statefulset/" $other) (last $)) }}{{ $fromCluster = true }}{{ end -}}
{{- end }}

This upgrade would serve an empty store: the new stateful set {{ $own }} does not get the data of {{ $found }}.
{{ if $fromCluster -}}
This release is a cluster: use the chart kvorum-cluster.
{{- else if $toCluster -}}
A cluster keeps its name. To get a new one, install it as a second release, and copy the keys with kvorum cluster import.
{{- else -}}
To keep the data:
  1. Stop the writers, and delete the stateful sets of the release. Their volumes stay.
  2. Give the master's volume to the claim redis-data-{{ $own }}-0.
  3. Delete the old claims, and repeat the upgrade.
{{- end }}
To start without the data, delete the stateful sets and claims of the release first.
The commands are under "Change the architecture" in docs/ops/kubernetes.md.
{{- end -}}

{{/*
Stops an upgrade that takes the CPU limit away from pods under a quota on limits.cpu. Kubernetes would delete the old pod and refuse
the new one. Bitnami's presets have such a limit, and ours have none.
*/}}
{{- define "kvorum.checkQuotas" -}}
{{- $v := .Values -}}
{{- $namespace := include "kvorum.namespace" . -}}
{{- $kind := include "kvorum.kind" . -}}
{{- $containers := dict -}}
{{- $isLimited := false -}}
{{- range (include "kvorum.sets" . | fromYaml).sets -}}
  {{- $_ := set $containers (get (dict "master" "master" "cluster" "redis") .role | default "replica") .pod -}}
  {{- $running := lookup "apps/v1" "StatefulSet" $namespace (print (include "kvorum.fullname" $) .suffix) -}}
  {{- range dig "spec" "template" "spec" "containers" list $running }}{{ if dig "resources" "limits" "cpu" "" . }}{{ $isLimited = true }}{{ end }}{{ end -}}
{{- end -}}
{{- range $path, $row := dict
      "sentinel" (list $v.sentinel (eq $kind "sentinel"))
      "sentinel.proxy" (list $v.sentinel.proxy (include "kvorum.hasProxy" .))
      "updateJob" (list $v.updateJob (and (eq $kind "cluster") $v.updateJob.enabled))
      "hookJobs" (list $v.hookJobs $v.hookJobs)
      "dashboard" (list $v.dashboard $v.dashboard.enabled)
      "backup" (list $v.backup ($v.backup).enabled)
      "volumePermissions" (list $v.volumePermissions $v.volumePermissions.enabled)
      "sysctl" (list $v.sysctl (and (ne $kind "cluster") $v.sysctl.enabled))
      "sysctlImage" (list $v.sysctlImage (and (eq $kind "cluster") $v.sysctlImage.enabled)) -}}
  {{- if last $row }}{{ $_ := set $containers $path (first $row) }}{{ end -}}
{{- end -}}
{{- $missing := list -}}
{{- range $path, $values := $containers -}}
  {{- if not (dig "limits" "cpu" "" ($values.resources | default dict)) }}{{ $missing = append $missing (print $path ".resources") }}{{ end -}}
{{- end -}}
{{- if and $isLimited $missing -}}
  {{- with include "kvorum.cpuQuota" $namespace -}}
    {{- fail (printf "\n\nThe quota %s refuses pods without a CPU limit, and the presets of this chart have none. Set requests and limits for cpu and memory in:\n  %s\n" . (join "\n  " $missing)) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* (NAMESPACE): the name of a quota that needs a CPU limit on every server. Empty if there is none, or if a LimitRange supplies the limit. */}}
{{- define "kvorum.cpuQuota" -}}
{{- $name := "" -}}
{{- range (lookup "v1" "ResourceQuota" . "").items -}}
  {{- $isGeneral := and (not .spec.scopeSelector) (not (without (.spec.scopes | default list) "NotTerminating" "NotBestEffort")) -}}
  {{- if and $isGeneral (dig "spec" "hard" "limits.cpu" "" .) }}{{ $name = .metadata.name }}{{ end -}}
{{- end -}}
{{- if $name -}}
  {{- range (lookup "v1" "LimitRange" . "").items }}{{ range .spec.limits -}}
    {{- if dig "default" "cpu" "" . }}{{ $name = "" }}{{ end -}}
  {{- end }}{{ end -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/*
(list ROOT NAME KEY): a secret that a template has made in an earlier revision, such as Bitnami's generated password, as a document
with its present data. Empty if there is none. Such a secret stays among the release's objects, because Helm 3 cannot roll back to a
revision with an object that exists and is not in the deployed revision. The secrets of the job lack the label helm.sh/chart.
*/}}
{{- define "kvorum.inheritedSecret" -}}
{{- $root := first . -}}
{{- $secret := and $root.Release.IsUpgrade (lookup "v1" "Secret" (include "kvorum.namespace" $root) (index . 1)) | default dict -}}
{{- $isOurs := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $secret) $root.Release.Name -}}
{{- if and $isOurs (dig "metadata" "labels" "helm.sh/chart" "" $secret) (dig "data" (last .) "" $secret) }}
{{- $annotations := include "kvorum.merged" (list $root (dict "helm.sh/resource-policy" "keep") $root.Values.secretAnnotations) }}
---
apiVersion: v1
kind: Secret
{{ include "kvorum.metadata" (dict "root" $root "name" (index . 1) "annotations" $annotations) }}
type: {{ $secret.type }}
data: {{ toJson $secret.data }}
{{ end -}}
{{- end -}}

{{/* The default of cluster-spread-delay. An upgrade keeps what the release has, so that it undoes nobody's manual failovers. */}}
{{- define "kvorum.spreadDelay" -}}
{{- if .Release.IsInstall -}}
300
{{- else -}}
{{- lookup "v1" "ConfigMap" (include "kvorum.namespace" .) (print (include "kvorum.fullname" .) "-size") | dig "data" "spreadDelay" "" -}}
{{- end -}}
{{- end -}}

{{/* As YAML: the stateful set with the data as Kubernetes has it, empty if there is none. */}}
{{- define "kvorum.runningSet" -}}
{{- with first (include "kvorum.sets" . | fromYaml).sets -}}
  {{- lookup "apps/v1" "StatefulSet" (include "kvorum.namespace" $) (print (include "kvorum.fullname" $) .suffix) | toYaml -}}
{{- end -}}
{{- end -}}

{{/* Not empty if the pods of the release are those of another chart, such as Bitnami's. */}}
{{- define "kvorum.runsOtherChart" -}}
{{- with include "kvorum.runningSet" . | fromYaml }}{{ if not (contains "KVORUM_SET" (toJson .spec)) }}yes{{ end }}{{ end -}}
{{- end -}}

{{/*
Not empty if Kubernetes says that the release inherits neither pods nor volumes. .Release.IsInstall does not tell: it is always true
under helm template and Argo CD. There the result of lookup lacks the key items, which even an empty list has.
*/}}
{{- define "kvorum.startsEmpty" -}}
{{- $claims := lookup "v1" "PersistentVolumeClaim" (include "kvorum.namespace" .) "" -}}
{{- $own := printf "^redis-data-%s%s-[0-9]+$" (include "kvorum.fullname" .) (first (include "kvorum.sets" . | fromYaml).sets).suffix -}}
{{- $isEmpty := and (hasKey $claims "items") (not (include "kvorum.runningSet" . | fromYaml)) -}}
{{- range $claims.items }}{{ if regexMatch $own .metadata.name }}{{ $isEmpty = false }}{{ end }}{{ end -}}
{{- if $isEmpty }}yes{{ end -}}
{{- end -}}
