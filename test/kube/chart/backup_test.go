package chart

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

const (
	backup   = "backup: {enabled: true}"
	backupS3 = "backup: {enabled: true, s3: {url: 's3://b/{{ .Release.Name }}', existingSecret: keys, endpoint: 'https://s3:9000', region: r, caSecret: ca}}"
)

func podOf(t *testing.T, r *release, deployment string) *core.PodTemplateSpec {
	t.Helper()
	d := find[apps.Deployment](r.objects, deployment)
	if d == nil {
		t.Fatalf("no deployment %s", deployment)
	}
	return &d.Spec.Template
}

// environment returns the variables of a container. One from a secret is SECRET/KEY.
func environment(c *core.Container) (list []string) {
	for _, e := range c.Env {
		if e.ValueFrom != nil {
			e.Value = e.ValueFrom.SecretKeyRef.Name + "/" + e.ValueFrom.SecretKeyRef.Key
		}
		list = append(list, e.Name+"="+e.Value)
	}
	return list
}

func TestBackupFollowsEachKindOfDeployment(t *testing.T) {
	for values, want := range map[string]string{
		"architecture: standalone":   "my-redis-master-0:6379",
		"replica: {replicaCount: 1}": "my-redis-master-0:6379,my-redis-replicas-0:6379",
		sentinels:                    "my-redis-node-0:26379,my-redis-node-1:26379,my-redis-node-2:26379 --metrics :9121 --master-name mymaster",
		cluster:                      "my-redis-cluster-0:6379,my-redis-cluster-1:6379,my-redis-cluster-2:6379",
	} {
		name := map[bool]string{true: "my-redis-cluster", false: "my-redis"}[values == cluster]
		args := podOf(t, render(t, values, backup), name+"-backup").Spec.Containers[0].Args
		have := strings.ReplaceAll(strings.Join(args, " "), "."+name+"-headless.shop.svc.cluster.local", "")
		if !strings.HasPrefix(have, "/backup --from "+want+" ") && have != "/backup --from "+want {
			t.Errorf("%s: have %q, want %q", values, have, want)
		}
	}
}

func TestBackupKeepsKubernetesRulesAndGetsNoClients(t *testing.T) {
	for name := range variants() {
		for _, values := range []string{backup, backupS3} {
			r := renderVariant(t, name, values, "dashboard: {enabled: true}")
			pod := &every[apps.Deployment](r.objects)[0].Spec.Template
			for _, s := range every[core.Service](r.objects) {
				if selects(s.Spec.Selector, pod) != strings.HasSuffix(s.Name, "-backup") {
					t.Errorf("%s: the service %s has the selector %v", name, s.Name, s.Spec.Selector)
				}
			}
		}
	}
}

func TestBackupVolumeOutlivesTheRelease(t *testing.T) {
	claim := find[core.PersistentVolumeClaim](render(t, backup).objects, "my-redis-backup")
	if claim == nil || claim.Annotations["helm.sh/resource-policy"] != "keep" {
		t.Errorf("%+v", claim)
	}
	for _, values := range []string{"", backupS3, "backup: {enabled: true, persistence: {existingClaim: own}}"} {
		if claims := every[core.PersistentVolumeClaim](render(t, values).objects); claims != nil {
			t.Errorf("%s: %v", values, claims)
		}
	}
}

func TestBackupHasItsCredentialsFromSecrets(t *testing.T) {
	c := &podOf(t, render(t, backupS3, "auth: {password: hunter2}"), "my-redis-backup").Spec.Containers[0]
	want := []string{
		"REDISCLI_AUTH=my-redis/redis-password", "AWS_ACCESS_KEY_ID=keys/AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY=keys/AWS_SECRET_ACCESS_KEY",
		"AWS_SESSION_TOKEN=keys/AWS_SESSION_TOKEN", "AWS_ENDPOINT_URL=https://s3:9000", "AWS_REGION=r", "SSL_CERT_FILE=/etc/kvorum/s3/ca.crt",
	}
	if have := environment(c); !slices.Equal(have, want) || c.Args[0] != "s3://b/my" || strings.Contains(c.String(), "hunter2") {
		t.Errorf("%q\n%q", have, c.Args)
	}
}

func TestMonitorsAndDashboardFindTheBackup(t *testing.T) {
	r := render(t, sentinels, backup, "{dashboard: {enabled: true}, metrics: {enabled: true, serviceMonitor: {enabled: true}, podMonitor: {enabled: true}}}")
	for kind, labels := range map[string]map[string]string{
		"PodMonitor": podOf(t, r, "my-redis-backup").Labels, "ServiceMonitor": find[core.Service](r.objects, "my-redis-backup").Labels,
	} {
		monitor := r.objects[kind+"/my-redis-backup"].(*unstructured.Unstructured).Object
		selector, _, _ := unstructured.NestedStringMap(monitor, "spec", "selector", "matchLabels")
		var target core.PodTemplateSpec
		target.Labels = labels
		if len(selector) == 0 || !selects(selector, &target) || strings.Count(fmt.Sprint(monitor), "port:") != 1 {
			t.Errorf("%v does not fit %v", monitor, labels)
		}
	}
	if args := podOf(t, r, "my-redis-dashboard").Spec.Containers[0].Args; !strings.Contains(fmt.Sprint(args), "--backup-metrics my-redis-backup.shop.svc.cluster.local:9121") {
		t.Errorf("the dashboard has %q", args)
	}
}

func TestNetworkPoliciesAdmitTheBackupAndItsDashboard(t *testing.T) {
	r := render(t, backup, "{dashboard: {enabled: true}, networkPolicy: {allowExternal: false}}")
	for policy, client := range map[string]string{"my-redis": "my-redis-backup", "my-redis-backup": "my-redis-dashboard"} {
		from := find[networking.NetworkPolicy](r.objects, policy).Spec.Ingress[0].From
		if !slices.ContainsFunc(from, func(p networking.NetworkPolicyPeer) bool {
			return selects(p.PodSelector.MatchLabels, podOf(t, r, client))
		}) {
			t.Errorf("the policy %s does not admit %s: %v", policy, client, from)
		}
	}
}

func TestMistakesInTheValuesOfTheBackupAreReported(t *testing.T) {
	for values, want := range map[string]string{
		"s3: {url: 's3://b'}":                                  "needs backup.s3.existingSecret",
		"s3: {url: 's3://id:key@b', existingSecret: s}":        "without credentials",
		"s3: {url: /tmp/b, existingSecret: s}":                 "must be s3://BUCKET/PREFIX",
		"s3: {existingSecret: s}":                              "need backup.s3.url",
		"s3: {bucket: b}":                                      "backup.s3.bucket has no meaning",
		"keep: 14":                                             "backup.keep must be a duration",
		"s3: {url: 's3://b'}, persistence: {existingClaim: c}": "two repositories",
	} {
		if _, err := renderChart(t, ourChart, "backup: {enabled: true, "+values+"}"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: have %v, want %q", values, err, want)
		}
	}
	if notes := render(t, "backup: {s3: {url: 's3://b'}}").notes; !strings.Contains(notes, "no backup without backup.enabled") {
		t.Error(notes)
	}
}
