package release

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"kvorum/test/kube/node"
)

// Bitnami's images are not at hand. In their place these commands start the real redis-server with the names, directories and
// settings of Bitnami's charts.
const (
	headless    = ".my-redis-headless.$DOMAIN"
	redisServer = `exec redis-server --appendonly yes --save '' --requirepass "$REDISCLI_AUTH" --masterauth "$REDISCLI_AUTH" --repl-diskless-sync-delay 0 `
	redisNode   = redisServer + `--dir /data --replica-announce-ip $HOSTNAME` + headless + ` $(case $HOSTNAME in
		*-replicas-*) echo --replicaof my-redis-master-0` + headless + ` 6379;;
		*-node-[1-9]) echo --replicaof my-redis-node-0` + headless + ` 6379;; esac)`
	redisSentinel = `printf '%s\n' 'sentinel resolve-hostnames yes' 'sentinel announce-hostnames yes' "requirepass $REDISCLI_AUTH" \
		"sentinel monitor mymaster my-redis-node-0` + headless + ` 6379 2" "sentinel auth-pass mymaster $REDISCLI_AUTH" \
		"sentinel announce-ip $HOSTNAME` + headless + `" "sentinel myid $(echo $HOSTNAME | sha1sum | cut -c-40)" >/tmp/sentinel.conf
		exec redis-server /tmp/sentinel.conf --sentinel --dir /tmp`
	untilReplaced = `while redis-cli -p 26379 SENTINEL GET-MASTER-ADDR-BY-NAME mymaster | grep "^$HOSTNAME"; do `
)

// redisChart writes a chart that is like Bitnami's, and returns its directory: the secret is one of its objects, it has no hooks,
// and its pods run Redis.
func (w *world) redisChart(values ...string) string {
	w.Helper()
	var documents []byte
	for _, document := range w.template(chartFor(values), append(values, "{global: {redis: {password: of-bitnami}}, master: {standIn: {enabled: false}}}")...) {
		text := []byte(document)
		switch {
		case strings.Contains(document, "helm.sh/hook"):
			continue
		case strings.Contains(document, "\nkind: StatefulSet\n"):
			var s apps.StatefulSet
			w.must(yaml.UnmarshalStrict(text, &s))
			w.runRedis(&s)
			var err error
			text, err = yaml.Marshal(s)
			w.must(err)
		default: // without proxies the client tries again until it meets the master
			text = []byte(strings.ReplaceAll(document, "targetPort: proxy", "targetPort: redis"))
		}
		documents = fmt.Appendf(documents, "%s\n---\n", text)
	}
	dir := w.TempDir()
	w.must(errors.Join(os.Mkdir(dir+"/templates", 0o700), os.WriteFile(dir+"/templates/all.yaml", documents, 0o600),
		os.WriteFile(dir+"/Chart.yaml", []byte("{apiVersion: v2, name: redis, version: 1.0.0}"), 0o600)))
	return dir
}

// runRedis replaces the containers of a stateful set by those of Redis.
func (w *world) runRedis(s *apps.StatefulSet) {
	pod := &s.Spec.Template.Spec
	scripts := [][2]string{{redisNode}} // command and preStop hook of each container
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
		c.Image, c.Command, c.Args, c.StartupProbe, c.LivenessProbe = node.RedisImage, []string{"sh", "-c", script[0]}, nil, nil, nil
		c.Env = []core.EnvVar{{Name: "REDISCLI_AUTH", Value: "of-bitnami"}, {Name: "DOMAIN", Value: w.domain}}
		c.ReadinessProbe.Exec.Command = []string{"redis-cli", "-e", "PING"}
		c.Lifecycle = &core.Lifecycle{PreStop: &core.LifecycleHandler{Exec: &core.ExecAction{Command: []string{"sh", "-c", script[1] + "\ntrue"}}}}
	}
}

// installBitnami installs a release with a master and at most one replica: with Bitnami's own chart if BITNAMI_CHARTS names it.
func (d *deployment) installBitnami(values ...string) {
	d.Helper()
	dir := os.Getenv("BITNAMI_CHARTS")
	if dir == "" {
		d.must(d.install(d.redisChart(values...)))
		return
	}
	// The default configuration loads modules, which Debian's Redis lacks.
	d.must(d.install(dir+"/redis", append(values,
		"{global: {security: {allowInsecureImages: true}}, image: {repository: library/redis-of-debian, tag: test}}", "commonConfiguration: appendonly yes")...))
}

// runs fails unless all pods run a server, "kvorum" or "" for Redis, with a password.
func (d *deployment) runs(server, password string) {
	d.Helper()
	for _, pod := range d.podNames() {
		if info := d.info(pod); info["role"] == "" || info["server_name"] != server || d.password() != password {
			d.Errorf("%s is not %q with the old password", pod, server)
		}
	}
}

const readableByRedis = `commonConfiguration: "appendonly yes\ncompatible-with 7.0"`

// The password is not in the values, so the secret is an object of Bitnami's chart only.
func TestUpgradeFromBitnamiAndRollback(t *testing.T) {
	withEachHelm(t, func(t *testing.T, version int) {
		d := newDeployment(t)
		d.helmVersion = version
		d.installBitnami(oneReplica)
		d.verify()
		password := d.password()
		d.upgrade(oneReplica, readableByRedis)
		d.runs("kvorum", password)
		d.rollBack(1)
		d.runs("", password)
	})
}

func TestUpgradeFromPodsOfRedisKeepsDataAndPassword(t *testing.T) {
	t.Parallel()
	for name, values := range map[string]string{"sentinels": defaultSentinels, "cluster": cluster} {
		t.Run(name, func(t *testing.T) {
			d := newDeployment(t)
			d.must(d.install(d.redisChart(values)))
			d.settle()
			if name == "cluster" {
				words := []string{"redis-cli", "-a", d.password(), "--cluster-yes", "--cluster-replicas", "1", "--cluster", "create"}
				for _, pod := range d.podNames() {
					words = append(words, d.pod(pod).Status.PodIP+":6379")
				}
				_, err := node.Run(words...)
				d.must(err)
			}
			d.await("agreement", d.disagreement)
			d.write()
			d.refused("upgrade without it first", values, syncOn)
			d.upgrade(values)
			d.runs("kvorum", "of-bitnami")
			d.awaitSync(false)
		})
	}
}

// Kubernetes would delete the master's pod, and refuse the next one.
func TestUpgradeThatDropsTheCPULimitUnderAQuotaIsRefused(t *testing.T) {
	withEachHelm(t, func(t *testing.T, version int) {
		const limited = "master: {resources: {requests: {cpu: 100m}, limits: {cpu: 500m, memory: 256Mi}}}"
		d := newDeployment(t)
		d.helmVersion = version
		d.kubectl("create", "quota", "q", "--hard", "limits.cpu=8,limits.memory=8Gi")
		d.installBitnami(standalone, limited)
		d.verify()
		d.refused("master.resources", standalone)
		d.upgrade(standalone, limited)

		// The job that generates a password runs under the quota, too.
		d.kubectl("delete", "secret", "my-redis")
		d.helm(standalone, limited)
		d.verify()
	})
}
