package chart

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// Bitnami's images are not at hand. In their place these commands start the real redis-server with the names, folders and
// settings of Bitnami's charts.
const (
	headless    = ".my-redis-headless." + domain
	redisServer = `exec redis-server --appendonly yes --save '' --requirepass "$REDISCLI_AUTH" --masterauth "$REDISCLI_AUTH" --repl-diskless-sync-delay 0 `
	redisNode   = redisServer + `--dir /data --replica-announce-ip $HOSTNAME` + headless + ` $(case $HOSTNAME in
		*-replicas-*) echo --replicaof my-redis-master-0` + headless + ` 6379;;
		*-node-[1-9]) echo --replicaof my-redis-node-0` + headless + ` 6379;; esac)`
	redisSentinel = `printf '%s\n' 'sentinel resolve-hostnames yes' 'sentinel announce-hostnames yes' "requirepass $REDISCLI_AUTH" \
		'sentinel monitor mymaster my-redis-node-0` + headless + ` 6379 2' "sentinel auth-pass mymaster $REDISCLI_AUTH" \
		"sentinel announce-ip $HOSTNAME` + headless + `" "sentinel myid $(echo $HOSTNAME | sha1sum | cut -c-40)" >/tmp/sentinel.conf
		exec redis-server /tmp/sentinel.conf --sentinel --dir /tmp`
	untilReplaced = `while redis-cli -p 26379 SENTINEL GET-MASTER-ADDR-BY-NAME mymaster | grep "^$HOSTNAME"; do `
)

// withRedis returns a release like that of Bitnami's chart: the secret is one of its objects, and its pods run Redis.
func withRedis(t *testing.T, values ...string) *release {
	r := render(t, append(values, "{global: {redis: {password: of-bitnami}}, master: {standIn: {enabled: false}}}")...)
	for _, s := range every[apps.StatefulSet](r.objects) {
		pod := &s.Spec.Template.Spec
		scripts := [][2]string{{redisNode}}
		if strings.HasSuffix(s.Name, "-cluster") {
			scripts[0][0] = redisServer + "--dir /bitnami/redis/data --cluster-enabled yes"
		} else if strings.HasSuffix(s.Name, "-node") {
			scripts = [][2]string{
				{redisNode, untilReplaced + "redis-cli CLIENT PAUSE 22000 WRITE; redis-cli -p 26379 SENTINEL FAILOVER mymaster; sleep 1; done"},
				{redisSentinel, untilReplaced + "sleep 1; done; while redis-cli PING; do sleep 1; done"},
			}
		}
		pod.Containers = pod.Containers[:len(scripts)]
		for i, script := range scripts {
			c := &pod.Containers[i]
			c.Image, c.Command, c.Args, c.StartupProbe, c.LivenessProbe = machineImage, []string{"sh", "-c", script[0]}, nil, nil, nil
			c.Env = []core.EnvVar{{Name: "REDISCLI_AUTH", Value: "of-bitnami"}}
			c.ReadinessProbe.Exec.Command = []string{"redis-cli", "-e", "PING"}
			c.Lifecycle = &core.Lifecycle{PreStop: &core.LifecycleHandler{Exec: &core.ExecAction{Command: []string{"sh", "-c", script[1] + "\ntrue"}}}}
		}
	}
	if s := find[core.Service](r.objects, "my-redis-master"); s != nil {
		s.Spec.Ports[0].TargetPort = intstr.FromString("redis") // the client tries again until it meets the master
	}
	return r
}

func TestUpgradeFromPodsOfRedisKeepsDataAndPassword(t *testing.T) {
	t.Parallel()
	for name, values := range map[string]string{"sentinels": sentinels, "cluster": cluster} {
		t.Run(name, func(t *testing.T) {
			d := newDeployment(t)
			d.apply(withRedis(t, values))
			d.settle()
			if name == "cluster" {
				words := []string{"-a", d.password(), "--cluster-yes", "--cluster-replicas", "1", "--cluster", "create"}
				for _, pod := range d.podNames() {
					words = append(words, fmt.Sprint(d.pod(pod).host.Address, ":6379"))
				}
				if out, err := exec.Command("redis-cli", words...).CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
			}
			d.await("agreement", d.disagreement)
			d.write()
			d.upgrade(values)
			for _, pod := range d.podNames() {
				if d.info(pod)["server_name"] != "kvorum" || d.password() != "of-bitnami" {
					t.Errorf("%s is not kvorum with the old password", pod)
				}
			}
		})
	}
}
