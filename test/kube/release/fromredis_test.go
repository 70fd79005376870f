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

// redisScript starts the real redis-server with the names, directories and settings of Bitnami's chart.
const redisScript = `exec redis-server --appendonly yes --save '' --dir /data --repl-diskless-sync-delay 0 \
	--requirepass "$REDISCLI_AUTH" --masterauth "$REDISCLI_AUTH" --replica-announce-ip "$HOSTNAME.$HEADLESS" \
	$(case $HOSTNAME in *-replicas-*) echo --replicaof "my-redis-master-0.$HEADLESS" 6379;; esac)`

// redisChart writes a chart that is like Bitnami's, and returns its directory: the secret is one of its objects, it has no hooks,
// and its pods run Redis.
func (w *world) redisChart(values ...string) string {
	w.Helper()
	values = append(values, "{auth: {password: of-bitnami}, master: {standIn: {enabled: false}}}")
	words := []string{node.Helm(4), "template", "my", ourChart, "--namespace", w.namespace, "--no-hooks", "--kube-version", "1.34.0"}
	manifest, err := node.Run(append(words, valueFlags(w.T, values)...)...)
	w.must(err)
	var documents []byte
	for document := range strings.SplitSeq(manifest, "\n---") {
		text := []byte(document)
		if strings.Contains(document, "\nkind: StatefulSet\n") {
			var s apps.StatefulSet
			w.must(yaml.UnmarshalStrict(text, &s))
			c := &s.Spec.Template.Spec.Containers[0]
			c.Image, c.Command, c.Args, c.StartupProbe, c.LivenessProbe = node.RedisImage, []string{"sh", "-c", redisScript}, nil, nil, nil
			c.Env = []core.EnvVar{{Name: "REDISCLI_AUTH", Value: "of-bitnami"}, {Name: "HEADLESS", Value: "my-redis-headless." + w.domain}}
			c.ReadinessProbe.Exec.Command = []string{"redis-cli", "-e", "PING"}
			text, err = yaml.Marshal(s)
			w.must(err)
		}
		documents = fmt.Appendf(documents, "%s\n---\n", text)
	}
	dir := w.TempDir()
	w.must(errors.Join(os.Mkdir(dir+"/templates", 0o700), os.WriteFile(dir+"/templates/all.yaml", documents, 0o600),
		os.WriteFile(dir+"/Chart.yaml", []byte("{apiVersion: v2, name: redis, version: 1.0.0}"), 0o600)))
	return dir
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
