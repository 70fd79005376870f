package release

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvorum/certs"
	"kvorum/test/kube/node"
)

func TestCommandsRunBeforeTheServer(t *testing.T) {
	d := newDeployment(t)
	// The server could not open the log of root on this volume.
	d.must(os.Mkdir(d.addHostPath("redis-data-"+masterPod)+"/appendonlydir", 0o700))
	d.helm(standalone, "volumePermissions: {enabled: true}",
		"sysctl: {enabled: true, command: [/bin/sh, -c, 'sysctl -w net.core.somaxconn=1234']}",
		`master: {preExecCmds: ['limit=$(cat /proc/sys/net/core/somaxconn)', 'export REDIS_REPLICA_PORT=$limit']}`)
	d.verify()
	if have := d.ask(masterPod, 6379, "CONFIG", "GET", "replica-announce-port"); have != "[replica-announce-port 1234]" {
		t.Errorf("the value of sysctl has not reached the server by preExecCmds: %s", have)
	}
}

func TestUsersHaveThePasswordsOfASecret(t *testing.T) {
	d := newDeployment(t)
	d.create("secrets", &core.Secret{ObjectMeta: meta.ObjectMeta{Name: "users"}, Data: map[string][]byte{"reader": []byte("a 'b'")}})
	d.helm(sentinels, "auth: {acl: {enabled: true, sentinel: true, userSecret: users, users: [{username: reader, commands: +get}, {username: forgotten}]}}")
	d.verify()
	for _, row := range [][]string{
		{"my-redis-master:6379", "reader", "a 'b'", "GET " + d.keys[0].Value, d.keys[0].Value},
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
			host, port := node.Address, fmt.Sprint(7000+d.number) // the network namespace is the test's own
			outer := exec.CommandContext(t.Context(), "redis-server", "--bind", host, "--port", port, "--requirepass", "p", "--dir", t.TempDir(), "--repl-diskless-sync-delay", "0")
			d.must(outer.Start())
			t.Cleanup(func() { _ = outer.Wait() }) // the end of the test kills the server
			d.helm(values, "{auth: {password: p}, replica: {externalMaster: {enabled: true, host: "+host+", port: "+port+"}}}")
			d.ledger.connect = func() redis.UniversalClient { return d.world.connect(host + ":" + port) }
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
				var service core.Service
				d.must(d.api.Do(http.MethodGet, d.path("services/"+pod+"-svc"), nil, &service))
				addresses = append(addresses, map[bool]string{false: service.Spec.ClusterIP, true: service.Name + "." + d.domain}[hostMode])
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

func TestDashboardIsServedUnderItsName(t *testing.T) {
	d := deploy(t, encrypted, standalone, "dashboard: {enabled: true, url: 'https://ops.example/'}")
	d.page("my-redis-dashboard", ":6619/", "<html")
	address := d.kubectl("get", "pod", "--selector", "app.kubernetes.io/component=dashboard", "--output", "jsonpath={.items[0].status.podIP}")
	d.await("the dashboard's connection", func() string {
		clients := d.ask("my-redis-master-0", 6379, "CLIENT", "LIST")
		for line := range strings.Lines(clients) {
			if strings.Contains(line, " addr="+address+":") && strings.Contains(line, " cmd=info") {
				return ""
			}
		}
		return clients
	})
}

func TestOneServerKeepsItsPasswordAndItsData(t *testing.T) {
	values := []string{standalone, "metrics: {enabled: true}", "master: {resources: {limits: {memory: 1Gi}}}"}
	d := deploy(t, values...)
	password := d.password()
	if have := d.info("my-redis-master-0").Number("maxmemory") >> 20; have < 700 || have > 768 {
		t.Errorf("maxmemory is %d MB of 1024", have)
	}
	d.page("my-redis-metrics", ":9121/metrics", "redis_db_keys")
	d.upgrade(values...)
	if len(password) < 20 || d.password() != password {
		t.Errorf("the password was %q and is %q", password, d.password())
	}
}

// Loading takes longer than the probes wait for a server that does not answer.
func TestNoProbeKillsAServerThatLoads(t *testing.T) {
	const strictProbe = "{periodSeconds: 2, failureThreshold: 5}"
	values := []string{"{architecture: standalone, commonConfiguration: \"appendonly no\\nsave 3600 1\", master: {startupProbe: " + strictProbe + ", livenessProbe: " + strictProbe + "}}"}
	d := deploy(t, values...)
	// One worker loads for 25 seconds. The delay is short, because INFO waits for the end of a batch of keys.
	d.ask(masterPod, 6379, "EVAL", "for i = 1, 25000 do redis.call('SET', i, i) end", 0)
	d.helm(append(values, "master: {extraFlags: [--key-load-delay 1000], extraEnvVars: [{name: GOMAXPROCS, value: '1'}]}")...)
	d.await("a server that loads and is not ready", func() string {
		return unless(strings.Contains(d.warnings(), "is loading its data"), d.warnings())
	})
	d.verify()
}

func TestPasswordAndTLSChangeWhenAllPodsRestart(t *testing.T) {
	t.Parallel()
	for name, values := range map[string]string{"sentinels": sentinels, "cluster": cluster} {
		t.Run(name, func(t *testing.T) {
			d := deploy(t, values)
			d.helm(values, encrypted, "global: {redis: {password: new}}")
			d.delete(d.podNames()...)
			d.verify()
		})
	}
}

func TestCertificatesAreRenewedWithoutARestart(t *testing.T) {
	const users = "{metrics: {enabled: true}, auth: {acl: {enabled: true, users: [{username: reader, password: r, commands: +get}]}}}"
	d := deploy(t, sentinels, encrypted, users)
	for _, port := range []string{":9121", ":9122", ":9123"} {
		d.page("my-redis-metrics", port+"/metrics", "# TYPE")
	}
	reader := redis.NewClient(&redis.Options{Addr: "my-redis-master:6379", Username: "reader", Password: "r", Dialer: d.dial})
	defer reader.Close()
	d.must(reader.Get(context.Background(), d.keys[0].Value).Err())
	if err := reader.Set(context.Background(), "k", "v", 0).Err(); !strings.HasPrefix(fmt.Sprint(err), "NOPERM") {
		t.Errorf("a user without the right writes: %v", err)
	}

	dir, s := t.TempDir(), d.secret("my-redis-crt").DeepCopy()
	d.must(certs.Create(dir, "my-redis-master."+d.domain, "*.my-redis-headless."+d.domain))
	for key, file := range map[string]string{"ca.crt": certs.CreatedCA, "tls.crt": certs.CreatedCert, "tls.key": certs.CreatedKey} {
		text, err := os.ReadFile(dir + "/" + file)
		d.must(err)
		s.Data[key] = text
	}
	d.must(d.api.Do(http.MethodPut, d.path("secrets/"+s.Name), s, nil))
	d.await("the new secret", func() string { return unless(reflect.DeepEqual(d.secret(s.Name).Data, s.Data), "the old one") })
	d.await("the new certificate on all ports", func() string {
		for _, name := range d.podNames() {
			for _, port := range []int{6379, 6380, 26379} {
				if reply := d.ask(name, port, "PING"); reply != "PONG" {
					return fmt.Sprint(name, port, reply)
				}
			}
		}
		return ""
	})
	d.during(func() {
		d.delete(d.masters()[0])
		d.settle()
	})
	d.verify()
}
