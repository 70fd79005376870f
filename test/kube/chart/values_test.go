package chart

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestCommandsRunBeforeTheServer(t *testing.T) {
	d := newDeployment(t)
	// The server could not open the log of root on this volume.
	folder := d.claim("redis-data-"+masterPod) + "/appendonlydir"
	d.must(os.MkdirAll(folder, 0o700))
	d.helm("architecture: standalone", "volumePermissions: {enabled: true}",
		"sysctl: {enabled: true, command: [/bin/sh, -c, 'sysctl -w net.core.somaxconn=1234']}",
		`master: {preExecCmds: ['limit=$(cat /proc/sys/net/core/somaxconn)', 'export REDIS_REPLICA_PORT=$limit']}`)
	d.verify()
	if have := d.ask(masterPod, 6379, "CONFIG", "GET", "replica-announce-port"); have != "[replica-announce-port 1234]" {
		t.Errorf("the value of sysctl has not reached the server by preExecCmds: %s", have)
	}
}

func TestUsersHaveThePasswordsOfASecret(t *testing.T) {
	d := newDeployment(t)
	d.renew(&core.Secret{ObjectMeta: meta.ObjectMeta{Name: "users"}, Data: map[string][]byte{"reader": []byte("a 'b'")}})
	d.helm(sentinels, "auth: {acl: {enabled: true, sentinel: true, userSecret: users, users: [{username: reader, commands: +get}, {username: forgotten}]}}")
	d.verify()
	for _, row := range [][]string{
		{"my-redis-master:6379", "reader", "a 'b'", "GET " + d.keys[0], d.keys[0]},
		{"my-redis-master:6379", "reader", "a 'b'", "SET k v", "NOPERM"},
		{"my-redis-master:6379", "reader", "wrong", "GET k", "WRONGPASS"},
		{"my-redis-master:6379", "forgotten", "any", "GET k", "WRONGPASS"},
		{"my-redis:26379", "reader", "a 'b'", "SENTINEL CKQUORUM mymaster", "OK"},
	} {
		c := redis.NewClient(&redis.Options{Addr: row[0], Username: row[1], Password: row[2], Dialer: d.dial})
		var words []any
		for word := range strings.FieldsSeq(row[3]) {
			words = append(words, word)
		}
		if reply, err := c.Do(context.Background(), words...).Text(); !strings.HasPrefix(reply, row[4]) && !strings.HasPrefix(fmt.Sprint(err), row[4]) {
			t.Errorf("%q: have %q, %v", row, reply, err)
		}
		c.Close()
	}
}

func TestPodsFollowAnExternalMaster(t *testing.T) {
	t.Parallel()
	for name, values := range map[string]string{"replication": "master: {count: 0}", "sentinels": sentinels} {
		t.Run(name, func(t *testing.T) {
			d := newDeployment(t)
			host := d.net.Gateway.String()
			outer := exec.CommandContext(t.Context(), "redis-server", "--bind", host, "--requirepass", "p", "--dir", t.TempDir(), "--repl-diskless-sync-delay", "0")
			d.must(outer.Start())
			t.Cleanup(func() { _ = outer.Wait() }) // the end of the test kills the server
			d.helm(values, "{auth: {password: p}, replica: {externalMaster: {enabled: true, host: "+host+"}}}")
			d.ledger.connect = func() redis.UniversalClient { return d.world.connect(host + ":6379") }
			d.write()
			d.settle()
			d.await("the keys of the external master in all pods", func() string {
				for _, pod := range d.podNames() {
					if info := d.info(pod); info["master_host"] != host || int(info.Keys()) != len(d.keys) {
						return fmt.Sprint(pod, " follows ", info["master_host"], " with keys: ", info.Keys())
					}
				}
				return ""
			})
		})
	}
}

// As with Bitnami's chart, the services come first, and their addresses go into the values afterwards.
func TestClusterAnnouncesTheServicesOfItsPods(t *testing.T) {
	t.Parallel()
	for name, hostMode := range map[string]bool{"addresses": false, "names": true} {
		t.Run(name, func(t *testing.T) {
			port := map[bool]int{false: 7000, true: 6379}[hostMode]
			outer := fmt.Sprintf("cluster: {externalAccess: {enabled: true, hostMode: %v, service: {port: %d}}}", hostMode, port)
			d := deploy(t, cluster, outer)
			var addresses []string
			for _, pod := range d.podNames() {
				addresses = append(addresses, map[bool]string{false: d.resolve(pod + "-svc." + domain)[0].String(), true: pod + "-svc." + domain}[hostMode])
			}
			d.upgrade(cluster, outer, "cluster: {externalAccess: {service: {loadBalancerIP: ["+strings.Join(addresses, ", ")+"]}}}")
			d.lose(d.shards(3)[0][0])
			d.verify()
			d.await("the services in CLUSTER SLOTS", func() string {
				slots := d.ask("my-redis-cluster-0", 6379, "CLUSTER", "SLOTS")
				for _, address := range addresses {
					if !strings.Contains(slots, fmt.Sprintf("[%s %d ", address, port)) {
						return slots
					}
				}
				return ""
			})
		})
	}
}
