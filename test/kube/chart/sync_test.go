package chart

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"

	"kvorum/programs/safety"
)

const ninePods = "{architecture: cluster, cluster: {nodes: 9, replicas: 2}}"

// directives returns the lines of all configuration files.
func (r *release) directives() (lines []string) {
	for _, files := range every[core.ConfigMap](r.objects) {
		for name, text := range files.Data {
			if strings.HasSuffix(name, ".conf") {
				lines = append(lines, strings.Split(text, "\n")...)
			}
		}
	}
	return lines
}

func TestSyncGivesTheSettingsOfInit(t *testing.T) {
	monitored, clustered := safety.Policy{Sync: true, Sentinels: true}, safety.Policy{Sync: true, Cluster: true}
	for values, want := range map[string][]string{
		"{}":      safety.Policy{Sync: true}.Server(),
		sentinels: append(monitored.Server(), monitored.Sentinel("mymaster")...),
		ninePods:  append(clustered.Server(), clustered.NodeTimeout()),
	} {
		have, without := render(t, values, "sync: true").directives(), render(t, values).directives()
		for _, line := range want {
			if line != "" && line[0] != '#' && !slices.Contains(have, line) {
				t.Errorf("%s lacks %q", values, line)
			}
		}
		for _, line := range have {
			if !slices.Contains(want, line) && !slices.Contains(without, line) {
				t.Errorf("%s has %q, which kvorum init does not write", values, line)
			}
		}
	}
}

// Without access to Kubernetes, as under Argo CD, every rendering looks like an installation.
func TestRenderedReleaseGetsAModeOnlyOnRequest(t *testing.T) {
	for _, values := range []string{"{}", sentinels, ninePods} {
		for mode, want := range map[string]string{"{}": "", "sync: null": "", "sync: false": "min-sync-replicas 0", "sync: 'true'": "min-sync-replicas 1"} {
			all := strings.Join(render(t, values, mode).directives(), "\n")
			if have := regexp.MustCompile("min-sync-replicas.*").FindString(all); have != want {
				t.Errorf("%s, %s: have %q, want %q", values, mode, have, want)
			}
		}
	}
}

func TestSyncThatCannotWorkIsRefusedWithTheRemedy(t *testing.T) {
	for values, want := range map[string]string{
		"architecture: standalone": "set architecture=replication, or first turn it off with sync=false",
		cluster:                    fmt.Sprintf("set cluster.replicas=%d and cluster.nodes=9", safety.SyncReplicas),
		"{architecture: cluster, cluster: {nodes: 8}}":                                        "cluster.nodes=12",
		"{sentinel: {enabled: true}, replica: {replicaCount: 2}}":                             "set replica.replicaCount=3",
		"{sentinel: {enabled: true}, replica: {extraFlags: [--min-sync-replicas, 2]}}":        "set replica.replicaCount=4",
		"replica: {replicaCount: 1}":                                                          "set replica.replicaCount=2",
		"replica: {autoscaling: {enabled: true}}":                                             "set replica.autoscaling.minReplicas=2",
		"replica: {externalMaster: {enabled: true, host: old}}":                               "disable externalMaster",
		"existingConfigmap: own":                                                              "cannot change the files of existingConfigmap",
		"commonConfiguration: min-sync-replicas 0":                                            "remove that line",
		"{sync: false, architecture: cluster, redis: {configmap: 'min-sync-replicas \"1\"'}}": "remove that line, or set sync=true",
		"sync: always": "sync must be true, false or empty",
	} {
		if _, err := renderChart(t, ourChart, "sync: true", values); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: have %v, want %q", values, err, want)
		}
	}
}

func TestSettingsOfTheUserStayValid(t *testing.T) {
	render(t, cluster, "redis: {configmap: min-sync-replicas 1}") // in shards of two
	lines := render(t, ninePods, "{sync: true, redis: {configmap: cluster-node-timeout 9000}}").directives()
	if slices.Index(lines, "cluster-node-timeout 9000") < slices.Index(lines, "cluster-node-timeout 2000") {
		t.Errorf("the chart's timeout wins: %q", lines)
	}
	lines = render(t, "{sync: true, sentinel: {enabled: true, downAfterMilliseconds: 9000}}").directives()
	if !slices.Contains(lines, "sentinel down-after-milliseconds mymaster 9000") {
		t.Errorf("the chart's timeout wins: %q", lines)
	}
}

func TestInstallCommandsOfTheManualAreSynchronous(t *testing.T) {
	page, err := os.ReadFile("../../../docs/ops/kubernetes.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile(`(?m)^helm install my (\S+) (.*)`).FindAllStringSubmatch(string(page), -1)
	if len(commands) != 2 {
		t.Fatalf("the manual has the commands %q", commands)
	}
	for _, command := range commands {
		var values []string
		for _, set := range regexp.MustCompile(`([\w.]+)=([^\s,]+)`).FindAllStringSubmatch(command[2], -1) {
			values = append(values, strings.ReplaceAll(set[1], ".", ": {")+": "+set[2]+strings.Repeat("}", strings.Count(set[1], ".")))
		}
		if !slices.Contains(renderChecked(t, "../../../"+command[1], values...).directives(), "min-sync-replicas 1") {
			t.Errorf("%s is asynchronous", command[0])
		}
	}
}

func TestConfigurationThatDoesNotMentionTheAOFKeepsIt(t *testing.T) {
	for values, want := range map[string]bool{"commonConfiguration: maxmemory-policy allkeys-lru": true, "existingConfigmap: own": false} {
		r := render(t, values)
		for _, set := range every[apps.StatefulSet](r.objects) {
			if slices.Contains(set.Spec.Template.Spec.Containers[0].Env, core.EnvVar{Name: "KVORUM_AOF_BY_DEFAULT", Value: "yes"}) != want {
				t.Errorf("%s: the AOF of %s is on by default: %v", values, set.Name, !want)
			}
		}
		if hasStandIn := r.objects["Role/my-redis-stand-in"] != nil; hasStandIn != want {
			t.Errorf("%s: %s", values, r.notes)
		}
	}
}
