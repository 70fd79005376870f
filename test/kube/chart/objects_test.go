package chart

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
)

// everyOption has values for the pods of a set, as they stand under master, replica or redis.
const everyOption = `{
  podLabels: {team: "{{ .Release.Name }}"}, podAnnotations: {a: b}, annotations: {c: d}, priorityClassName: high, schedulerName: own,
  nodeSelector: {disk: ssd}, tolerations: [{key: k, operator: Exists}], podAntiAffinityPreset: hard, podAffinityPreset: soft,
  nodeAffinityPreset: {type: hard, key: zone, values: [a]}, hostAliases: [{ip: 10.0.0.1, hostnames: [h]}], dnsPolicy: ClusterFirst,
  extraEnvVars: [{name: A, value: b}], resourcesPreset: large, minReadySeconds: 3,
  extraVolumes: [{name: more, emptyDir: {}}], extraVolumeMounts: [{name: more, mountPath: /more}], extraPodSpec: {runtimeClassName: r},
  sidecars: [{name: side, image: i}], initContainers: [{name: first, image: i}], livenessProbe: {periodSeconds: 7}, startupProbe: {enabled: false},
  customReadinessProbe: {tcpSocket: {port: 6379}}, lifecycleHooks: {postStart: {exec: {command: [x]}}}, containerPorts: {redis: 7000}}`

const (
	storage = "{size: 1Gi, storageClass: fast, annotations: {a: b}, labels: {l: m}, accessModes: [ReadWriteOncePod], subPath: sub}"
	forAll  = `{commonLabels: {owner: us}, commonAnnotations: {note: "1"}, global: {imagePullSecrets: [pull]}, networkPolicy: {allowExternal: false,
	  allowExternalEgress: false, ingressNSMatchLabels: {a: b}}, tls: {enabled: true, existingSecret: own, certFilename: c, certKeyFilename: k, certCAFilename: a},
	  metrics: {enabled: true, serviceMonitor: {enabled: true}, prometheusRule: {enabled: true, rules: [{alert: a, expr: up}]}}}`
	extras       = `{volumePermissions: {enabled: true}, rbac: {create: true}, metrics: {enabled: true, extraArgs: {a: b}}}`
	kernel       = "{enabled: true, mountHostSys: true, command: [sh, -c, 'sysctl -w net.core.somaxconn=10000']}"
	outerService = "{type: LoadBalancer, nodePorts: {redis: '30001'}, loadBalancerSourceRanges: [10.0.0.0/8], annotations: {a: b}}"
)

// variants are values that Bitnami's charts take, too: redis-cluster if the name begins with "cluster".
func variants() map[string][]string {
	sets := []string{
		forAll, "master: " + everyOption, "replica: " + everyOption, "master: {persistence: " + storage + ", service: " + outerService + "}",
		"replica: {persistence: " + storage + ", podManagementPolicy: Parallel, pdb: {minAvailable: 50%}}", "auth: {password: pw}",
		"master: {extraEnvVarsCM: cm, extraEnvVarsSecret: s}",
	}
	return map[string][]string{
		"standalone":           {"architecture: standalone"},
		"replication":          nil,
		"sentinels":            {sentinels},
		"cluster":              nil,
		"replication, options": sets,
		"replication, names":   {"{nameOverride: cache, auth: {existingSecret: s, existingSecretPasswordKey: k}, global: {storageClass: '-'}}"},
		"replication, labels":  {"{fullnameOverride: store, commonLabels: {app.kubernetes.io/name: other}, master: {persistence: {enabled: false, medium: Memory}}}"},
		"sentinels, options":   append(slices.Clone(sets), sentinels, "sentinel: {persistence: {enabled: true}, service: {createMaster: true}}", "rbac: {create: true}", "replica: {automountServiceAccountToken: true}"),
		"replication, extras": {
			extras, "sysctl: " + kernel, "replica: {autoscaling: {enabled: true, targetCPU: '80'}, preExecCmds: [ulimit -n]}", "useHostnames: false",
			"metrics: {podMonitor: {enabled: true, relabellings: [{action: drop}], additionalEndpoints: [{port: more, relabelings: [], relabellings: []}]}}",
			"rbac: {rules: [{apiGroups: [''], resources: [pods], verbs: [get]}]}",
		},
		"replication, external master": {"{master: {count: 0}, replica: {externalMaster: {enabled: true, host: old}}}"},
		"sentinels, extras": {
			sentinels, extras, "sysctl: " + kernel, "diagnosticMode: {enabled: true}", "metrics: {podMonitor: {enabled: true}}",
			"sentinel: {externalMaster: {enabled: true, host: old}, annotations: {a: b}, service: {headless: {extraPorts: [{name: more, port: 1, targetPort: 1}]}}}",
		},
		"cluster, extras": {
			extras, "sysctlImage: " + kernel, "{podDisruptionBudget: {maxUnavailable: 2}, updateJob: {nodeSelector: {a: b}}}",
			"cluster: {externalAccess: {enabled: true, service: {loadBalancerIP: [10.0.0.1, 10.0.0.2, 10.0.0.3, 10.0.0.4, 10.0.0.5, 10.0.0.6]}}}",
		},
		"cluster, options": {forAll, "redis: " + everyOption, "persistence: " + storage, "persistence: {matchLabels: {a: b}}", "service: " + outerService, "password: p"},
	}
}

func valuesOf(name string) []string {
	values := variants()[name]
	for i := range values {
		values[i] = strings.ReplaceAll(values[i], "\t", "")
	}
	return values
}

// renderVariant renders one of variants with the chart that takes the place of Bitnami's. The variant's values win over earlier ones.
func renderVariant(t *testing.T, name string, earlier ...string) *release {
	t.Helper()
	dir := map[bool]string{true: clusterChart, false: ourChart}[strings.HasPrefix(name, "cluster")]
	return renderChecked(t, dir, append(earlier, valuesOf(name)...)...)
}

func TestBothChartsMakeTheSameCluster(t *testing.T) {
	if !reflect.DeepEqual(renderChecked(t, clusterChart), render(t, cluster)) {
		t.Error("the chart kvorum-cluster differs from the chart kvorum with architecture=cluster")
	}
}

func TestObjectsKeepKubernetesRulesAndAreTheSameEachTime(t *testing.T) {
	for name := range variants() {
		t.Run(name, func(t *testing.T) {
			first, second := renderVariant(t, name), renderVariant(t, name)
			for key, o := range first.objects {
				if !reflect.DeepEqual(o, second.objects[key]) {
					t.Errorf("%s differs between two renderings", key)
				}
			}
		})
	}
}

// The expected names, ports and paths come from Bitnami's charts redis 23.1.1 and redis-cluster 13.0.5.
func TestNamesAreThoseOfBitnami(t *testing.T) {
	for name, want := range map[string][]string{
		"standalone":  {"my-redis-master master /data", "my-redis-headless 6379", "my-redis-master 6379"},
		"replication": {"my-redis-master master /data", "my-redis-replicas replica /data", "my-redis-headless 6379", "my-redis-master 6379", "my-redis-replicas 6379"},
		"sentinels":   {"my-redis-node node /data", "my-redis 6379 26379", "my-redis-headless 6379 26379", "my-redis-master 6379"},
		"cluster":     {"my-redis-cluster  /bitnami/redis/data", "my-redis-cluster 6379", "my-redis-cluster-headless 6379 16379"},
	} {
		var have []string
		r := renderVariant(t, name)
		for _, s := range every[apps.StatefulSet](r.objects) {
			labels, claim := s.Spec.Selector.MatchLabels, s.Spec.VolumeClaimTemplates[0]
			have = append(have, s.Name+" "+labels["app.kubernetes.io/component"]+" "+s.Spec.Template.Spec.Containers[0].VolumeMounts[0].MountPath)
			if "my-"+labels["app.kubernetes.io/name"]+"-headless" != s.Spec.ServiceName || labels["app.kubernetes.io/instance"] != "my" ||
				claim.Name != "redis-data" || !maps.Equal(claim.Labels, labels) || (s.Spec.PodManagementPolicy == apps.ParallelPodManagement) != (name == "cluster") {
				t.Errorf("%s has the selector %v, the service %s and the claim %v", s.Name, labels, s.Spec.ServiceName, claim.ObjectMeta)
			}
		}
		for _, s := range every[core.Service](r.objects) {
			have = append(have, s.Name)
			for _, port := range s.Spec.Ports {
				have[len(have)-1] += fmt.Sprint(" ", port.Port)
			}
		}
		if !slices.Equal(have, want) {
			t.Errorf("%s:\nhave %q\nwant %q", name, have, want)
		}
	}
}

func TestUpgradeFromBitnamiChangesNothingForbidden(t *testing.T) {
	dir := os.Getenv("BITNAMI_CHARTS")
	if dir == "" {
		t.Skip("BITNAMI_CHARTS names no folder with Bitnami's charts, which this repository does not have; TestNamesAreThoseOfBitnami checks a copy of their names")
	}
	for name := range variants() {
		t.Run(name, func(t *testing.T) {
			theirs := dir + map[bool]string{true: "/redis-cluster", false: "/redis"}[strings.HasPrefix(name, "cluster")]
			old, err := renderChart(t, theirs, valuesOf(name)...)
			if err != nil {
				t.Fatal(err)
			}
			// People often keep a copy of all values.
			defaults, err := os.ReadFile(theirs + "/values.yaml")
			if err != nil {
				t.Fatal(err)
			}
			for _, before := range []string{"", string(defaults)} {
				now := renderVariant(t, name, before, "image: {registry: '', repository: kvorum}")
				for key, o := range old.objects {
					if now.objects[key] != nil {
						for _, change := range forbidden(o, now.objects[key]) {
							t.Error(change)
						}
					} else if kind, _, _ := strings.Cut(key, "/"); slices.Contains([]string{"StatefulSet", "Service", "PodDisruptionBudget", "HorizontalPodAutoscaler", "PodMonitor", "ServiceMonitor"}, kind) {
						t.Errorf("%s is gone", key)
					}
				}
			}
		})
	}
}

func TestValuesWithoutMeaningAreReported(t *testing.T) {
	for values, want := range map[string]string{
		"master: {persistance: {size: 1Gi}}":                         "master.persistance.size has no meaning",
		"master: {args: [x]}":                                        "options go into extraFlags",
		"sentinel: {enabled: true, externalAccess: {enabled: true}}": "sentinel.masterService.type=LoadBalancer",
		"{volumePermissions: {enabled: true}, image: {digest: d}}":   "need the image with bash",
		"sysctl: {enabled: true}":                                    "needs a command",
		"master: {count: 2}":                                         "master.count can only be 1",
		"replica: {externalMaster: {enabled: true}}":                 "externalMaster needs a host",
		"replica: {autoscaling: {enabled: true, minReplicas: 0}}":    "1 <= minReplicas",
		"{architecture: cluster, cluster: {externalAccess: {enabled: true, service: {loadBalancerIP: [a]}}}}": "an address for each",
		"master: {kind: Deployment}":                           "master.kind can only be StatefulSet",
		"{useHostnames: false, sentinel: {enabled: true}}":     "useHostnames can only be true",
		"image: {repository: bitnamilegacy/redis}":             "image.repository names an image of another server",
		"cluster: {nodes: 8}":                                  "use the chart kvorum-cluster",
		"{architecture: cluster, auth: {password: p}}":         "auth.password is no value of clusters",
		"{architecture: cluster, cluster: {nodes: 4}}":         "cluster.nodes must be 6 at least",
		"{architecture: standalone, sentinel: {enabled: yes}}": "sentinel.enabled needs architecture=replication",
		"commonConfiguration: loadmodule /m.so":                "kvorum loads no modules",
		"architecture: ring":                                   "architecture must be",
		"tls: {enabled: true}":                                 "tls.enabled needs",
		"maxmemoryPercent: 75%":                                "maxmemoryPercent must be a number",
		"master: {resourcesPreset: huge}":                      "resourcesPreset huge is none of",
		"sentinel: {enabled: true, quorum: 4}":                 "sentinel.quorum is larger",
	} {
		if _, err := renderChart(t, ourChart, values); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: have %v, want %q", values, err, want)
		}
	}
	for values, want := range map[string]string{
		"{master: {args: [x]}, ignoredValues: [master.args]}": "master.args: ignoredValues names it",
		"useHostnames: false": "useHostnames: pods know each other",
		"master: {kind: Deployment, persistence: {enabled: false}}":                    "master.kind: the pods are always",
		"podSecurityPolicy: {create: true}":                                            "podSecurityPolicy.create: Kubernetes has no",
		"{sentinel: {enabled: true}, replica: {autoscaling: {enabled: true}}}":         "replica.autoscaling.enabled: it does not count",
		"sysctl: {enabled: true, command: [x], image: {repository: bitnami/os-shell}}": "bitnami/os-shell: the command for sysctl runs in",
		"metrics: {image: {tag: x}}":                                                   "metrics.image.tag: one image has all programs",
		"{architecture: standalone, replica: {replicaCount: 5}}":                       "replica.replicaCount: it does not count",
	} {
		if notes := render(t, values).notes; !strings.Contains(notes, want) {
			t.Errorf("%s: the notes lack %q:\n%s", values, want, notes)
		}
	}
	for _, values := range []string{"", sentinels, cluster, "{volumePermissions: {enabled: false, image: {tag: x}}, global: {other: x}}"} {
		if notes := render(t, values).notes; strings.Contains(notes, "no effect") {
			t.Errorf("%s: %s", values, notes)
		}
	}
}

// Published values files set only the threshold, and count on Bitnami's delay and period.
func TestLowStartupThresholdAllowsTheTimeThatItDoesAtBitnami(t *testing.T) {
	for probe, want := range map[string]int32{"{}": 120, "{failureThreshold: 2}": 30, "{failureThreshold: 2, periodSeconds: 4}": 8, "{failureThreshold: 500}": 500} {
		set := find[apps.StatefulSet](render(t, "replica: {startupProbe: "+probe+"}").objects, "my-redis-replicas")
		if p := set.Spec.Template.Spec.Containers[0].StartupProbe; p.PeriodSeconds*p.FailureThreshold != want {
			t.Errorf("%s allows %d * %d seconds, want %d", probe, p.FailureThreshold, p.PeriodSeconds, want)
		}
	}
}

func TestValuesReachTheHookJobs(t *testing.T) {
	r := render(t, "hookJobs: {annotations: {a: b}, podAnnotations: {c: d}, podLabels: {e: f}, resources: {limits: {cpu: 1, ephemeral-storage: 1Gi}}}")
	for _, name := range []string{"my-redis-secrets", "my-redis-rollback"} {
		job := find[batch.Job](r.objects, name)
		pod := job.Spec.Template
		if job.Annotations["a"] != "b" || pod.Annotations["c"] != "d" || pod.Labels["e"] != "f" || pod.Spec.Containers[0].Resources.Limits.Cpu().Value() != 1 {
			t.Errorf("%+v", job)
		}
	}
}

func TestResizeJobsAreForcedOnlyOnRequest(t *testing.T) {
	for values, want := range map[string]bool{"{}": false, "updateJob: {force: true}": true} {
		r := render(t, cluster, values)
		for _, name := range []string{"my-redis-cluster-shrink", "my-redis-cluster-resize"} {
			env := find[batch.Job](r.objects, name).Spec.Template.Spec.Containers[0].Env
			if slices.ContainsFunc(env, func(v core.EnvVar) bool { return v.Name == "KVORUM_RESIZE_FORCE" }) != want {
				t.Errorf("with %s, %s has %v", values, name, env)
			}
		}
	}
}

func TestNotesSayWhyThereIsNoStandIn(t *testing.T) {
	for values, want := range map[string]string{
		"replica: {persistence: {enabled: false}}":                                     "no persistence",
		"master: {configuration: maxmemory 1gb}":                                       "differ between master and replica",
		"commonConfiguration: appendonly no":                                           "has appendonly no",
		"sync: true":                                                                   "is synchronous",
		`commonConfiguration: "appendonly yes\nmin-sync-replicas 1"`:                   "only with replicas",
		"{master: {disableCommands: &d [CLIENT]}, replica: {disableCommands: *d}}":     "is disabled",
		"replica: {lifecycleHooks: {preStop: {exec: {command: [x]}}}}":                 "has a preStop",
		"master: {updateStrategy: {type: OnDelete}}":                                   "keeps the present pod",
		"{master: {serviceAccount: {create: false}}, serviceAccount: {create: false}}": "service account default",
		"networkPolicy: {allowExternalEgress: false}":                                  "network policy",
	} {
		if r := render(t, values); !strings.Contains(r.notes, want) || r.objects["Role/my-redis-stand-in"] != nil {
			t.Errorf("%s: the master has the role of a stand-in, or the notes lack %q:\n%s", values, want, r.notes)
		}
	}
}

// The hook must leave a master among Sentinels its shutdown-timeout for a failover, and must not replace the user's.
func TestPreStopHookAmongSentinelsFitsTheGracePeriod(t *testing.T) {
	for values, want := range map[string]string{
		"": "kvorum pod ending 15",
		"sentinel: {terminationGracePeriodSeconds: 10}":                  "kvorum pod ending 0",
		"replica: {lifecycleHooks: {preStop: {exec: {command: [own]}}}}": "own",
	} {
		set := find[apps.StatefulSet](render(t, sentinels, values).objects, "my-redis-node")
		if have := strings.Join(set.Spec.Template.Spec.Containers[0].Lifecycle.PreStop.Exec.Command, " "); have != want {
			t.Errorf("%s: have %q, want %q", values, have, want)
		}
	}
}

func TestFastFailoverIsOptIn(t *testing.T) {
	for architecture, directives := range map[string]int{sentinels: 2, cluster: 1} {
		for values, want := range map[string]int{"": 0, "fastFailover: true": directives} {
			have := 0
			for _, files := range every[core.ConfigMap](render(t, architecture, values).objects) {
				have += strings.Count(files.Data["redis.conf"], "repl-fast-failover yes\n")
				have += strings.Count(files.Data["sentinel.conf"], "sentinel fast-failover mymaster yes\n")
			}
			if have != want {
				t.Errorf("%s, %s: %d directives, want %d", architecture, values, have, want)
			}
		}
	}
}
