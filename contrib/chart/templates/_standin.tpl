{{/* The first replica stands in for the master while the master's pod is replaced. programs/kube/pod/standin.go has the steps. */}}

{{/* Why the values of a master with replicas rule a stand-in out. Empty if they do not. */}}
{{- define "kvorum.noStandIn" -}}
{{- $v := .Values -}}
{{- $lines := list $v.commonConfiguration $v.master.configuration | join "\n" -}}
{{- range $v.master.disableCommands }}{{ $lines = printf "%s\nrename-command %s " $lines . }}{{ end -}}
{{- $flags := toStrings ($v.master.extraFlags | default list) | join " " -}}
{{- $account := include "kvorum.account" (list . (dict "account" $v.master.serviceAccount "accountSuffix" "-master")) -}}
{{- if not (and $v.master.persistence.enabled $v.replica.persistence.enabled) -}}
  the master or the replicas have no persistence
{{- else if $v.existingConfigmap -}}
  existingConfigmap may configure the master and the replicas differently
{{- else if ne (pick $v.master "configuration" "disableCommands" "extraFlags" | toJson) (pick $v.replica "configuration" "disableCommands" "extraFlags" | toJson) -}}
  configuration, disableCommands or extraFlags differ between master and replica
{{- else if not (include "kvorum.hasAOF" .) -}}
  the configuration has appendonly no
{{- else if eq (include "kvorum.sync" .) "yes" -}}
  replication is synchronous
{{- else if regexMatch "(?im)(^\\s*|--)(min-(sync-replicas|replicas-to-write|slaves-to-write)\\s+[^0\\s]|(replicaof|slaveof)\\s)" (print $lines "\n" $flags) -}}
  the master takes writes only with replicas, or follows another server
{{- else if regexMatch "(?i)rename-command\\s+(failover|replicaof|client|info)\\s" (print $lines "\n" $flags) -}}
  one of the commands FAILOVER, REPLICAOF, CLIENT and INFO is disabled
{{- else if or (dig "preStop" "" ($v.master.lifecycleHooks | default dict)) (dig "preStop" "" ($v.replica.lifecycleHooks | default dict)) -}}
  lifecycleHooks has a preStop
{{- else if or (eq (toString $v.master.updateStrategy.type) "OnDelete") ($v.master.updateStrategy.rollingUpdate | default dict).partition -}}
  master.updateStrategy keeps the present pod, which the master's service would not find
{{- else if eq $account "default" -}}
  the master has the service account default, whose rights other pods would get, too
{{- else if and $v.networkPolicy.enabled (not $v.networkPolicy.allowExternalEgress) (not $v.networkPolicy.extraEgress) -}}
  the network policy keeps the master from reaching Kubernetes
{{- end -}}
{{- end -}}

{{/* Not empty if the master has a stand-in: a checksum of what two pods of the master must have in common for a handover. */}}
{{- define "kvorum.standIn" -}}
{{- $v := .Values -}}
{{- if and (eq (include "kvorum.kind" .) "replication") $v.master.standIn.enabled (not $v.replica.externalMaster.enabled) (not (include "kvorum.noStandIn" .)) -}}
  {{- $auth := omit (include "kvorum.auth" . | fromYaml) "inFile" -}}
  {{- list $auth $v.tls.enabled (include "kvorum.tlsSecret" .) $v.master.containerPorts $v.replica.containerPorts | toJson | sha256sum -}}
{{- end -}}
{{- end -}}

{{/* The volume with the master's token. Sidecars do not get the token. */}}
{{- define "kvorum.tokenVolume" -}}
- name: kubernetes-token
  projected:
    sources:
      - serviceAccountToken: {path: token}
      - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
{{- end -}}
