//go:build linux

package main

import (
	"encoding/hex"
	"encoding/json"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/client"
)

// A server as kvorum init --async configures it.

const (
	appUser       = "app"
	bulkKeys      = 2_000_000
	bulkValueSize = 1000
)

// placement are the directives of init that give a server its place on a host and in a deployment. The benchmark leaves them out.
var placement = []string{
	"bind", "bind-source-addr", "port", "tls-port", "metrics-port", "dir", "logfile",
	"replicaof", "replica-announce-ip", "masteruser", "masterauth", "min-replicas-to-write", "shutdown-on-sigterm",
}

// initOutput is what kvorum init has written for a data server.
type initOutput struct {
	directives  []string // lines, without placement and other users than appUser and the proxy's
	appPassword string
	proxyPool   string // the configuration file of the host's proxy
}

// tls returns the directives for TLS.
func (o initOutput) tls() []string {
	return slices.DeleteFunc(slices.Clone(o.directives), func(line string) bool { return !strings.HasPrefix(line, "tls-") })
}

func production(r *run) {
	generated := r.runInit("--async")
	r.scope(func() {
		sides := r.withAllPeers()
		for _, s := range sides {
			s.srv = r.startAsInit(s.Program, generated)
			r.fill(s.srv, setRequest, usualKeys)
		}
		for _, words := range setAndGet {
			for _, depth := range []int{1, 16} {
				r.compare(withDepth(words[0], depth), longBursts, sides, func(s *side) metrics {
					return r.rateAndCPU([]*launch.Server{s.srv}, r.appBurst(s.srv, generated, words, depth))
				})
			}
		}
	})
	keys := r.size(bulkKeys)
	megabytes := float64(keys) * bulkValueSize / 1e6
	r.compare("2 GB", once, r.withDefaultPeers(), func(s *side) metrics {
		master, replica := r.startAsInit(s.Program, generated), r.startAsInit(s.Program, generated)
		tlsPort := r.otherPort(master, "tls-port")
		r.follow(replica, tlsPort) // a master has a backlog only once it has had a replica
		r.do(replica, "REPLICAOF", "NO", "ONE")
		loading := timed(func() { r.bulkLoad(tlsPort, generated.appPassword, keys) })
		r.do(master, "CONFIG", "SET", "auto-aof-rewrite-percentage", "0")
		r.await(func() bool { return r.info(master, "persistence")["aof_rewrite_in_progress"] == "0" })
		resync := r.timeResync(r.startAsInit(s.Program, generated), tlsPort, keys)
		return metrics{gain("bulk load", megabytes/loading, "MB/s"), gain(resync.what, megabytes/resync.value, "MB/s")}
	})
}

// appBurst is burst as appUser over TLS.
func (r *run) appBurst(srv *launch.Server, generated initOutput, words []string, depth int) *load.Load {
	l := r.burst(r.otherPort(srv, "tls-port"), words, depth, usualKeys)
	l.TLS, l.User, l.Password = true, appUser, generated.appPassword
	return l
}

// productionSync measures the three data servers of init sentinel --sync. The peers do not know its min-sync-replicas.
func productionSync(r *run) {
	generated := r.runInit("--sync")
	sides := r.withDefaultPeers()
	for _, s := range sides {
		s.srv = r.startGroupAsInit(s.Program, generated)[0]
		r.fill(s.srv, setRequest, usualKeys)
	}
	for _, words := range setAndGet {
		r.compare(words[0]+", with asynchronous peers", bursts, sides, func(s *side) metrics {
			return r.rate(r.appBurst(s.srv, generated, words, 1))
		})
	}
	r.compareWithWait(sides, func(srv *launch.Server) *load.Client {
		return r.dialApp(r.otherPort(srv, "tls-port"), generated.appPassword)
	})
}

// startGroupAsInit starts a master, which comes first, and two replicas. Those of kvorum are synchronous.
func (r *run) startGroupAsInit(p launch.Program, generated initOutput) []*launch.Server {
	master := r.startAsInit(p, generated)
	replicaOf := []string{"--replicaof", "127.0.0.1", r.otherPort(master, "tls-port").Port}
	group := []*launch.Server{master, r.startAsInit(p, generated, replicaOf...), r.startAsInit(p, generated, replicaOf...)}
	r.awaitGroup(master, group[1], group[2])
	r.require(p.IsRedis() || r.info(master, "replication")["sync_members"] == "3", "%s is not synchronous", p.Name)
	return group
}

// runInit generates a Sentinel deployment, and reads the files of its first host.
func (r *run) runInit(options ...string) (generated initOutput) {
	binary, err := filepath.Abs(r.ours)
	r.check(err)
	cmd := r.command(binary, append([]string{"init", "sentinel", "bench", "--hosts", "127.0.0.1,127.0.0.2,127.0.0.3"}, options...)...)
	cmd.Dir = r.tempDir("")
	r.output(cmd)

	var deployment struct{ Passwords map[string]string }
	text, err := os.ReadFile(filepath.Join(cmd.Dir, "bench", "deployment.json"))
	r.check(err)
	r.check(json.Unmarshal(text, &deployment))
	generated.appPassword = deployment.Passwords[appUser]

	host := filepath.Join(cmd.Dir, "bench", "127.0.0.1")
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(host, name))
		r.check(err)
		return strings.ReplaceAll(string(text), "/etc/kvorum", host)
	}
	generated.proxyPool = read("bench-proxy.yml")
	for line := range strings.Lines(read("bench-6379.conf")) {
		words := strings.Fields(line)
		if len(words) < 2 || line[0] == '#' || slices.Contains(placement, words[0]) {
			continue
		}
		if words[0] != "user" || words[1] == appUser || words[1] == "proxy" {
			generated.directives = append(generated.directives, line)
		}
	}
	return generated
}

// startAsInit starts a server with those directives of init that it knows. The benchmark controls it through a non-TLS port.
func (r *run) startAsInit(p launch.Program, generated initOutput, flags ...string) *launch.Server {
	var conf []string
	r.scope(func() {
		plain := r.start(p)
		for _, line := range generated.directives {
			if name := strings.Fields(line)[0]; name == "user" || r.do(plain, "CONFIG", "GET", name) != "" {
				conf = append(conf, line)
			}
		}
	})
	srv := r.start(p, append([]string{"--tls-port", r.freePort(), "--include", r.writeConfig(conf)}, flags...)...)
	r.require(r.info(srv, "persistence")["aof_enabled"] == "1", "%s has no AOF", p.Name)
	return srv
}

// writeConfig returns the name of a new file with some lines.
func (r *run) writeConfig(lines []string) string {
	file := filepath.Join(r.tempDir(""), "init.conf")
	r.check(os.WriteFile(file, []byte(strings.Join(lines, "")), 0o600))
	return file
}

// dialApp connects to a TLS port as appUser.
func (r *run) dialApp(srv *launch.Server, password string) *load.Client {
	conn, err := load.DialTLS(srv.Addr)
	r.check(err)
	c := &load.Client{Conn: client.New(conn, load.CommandTimeout)}
	r.cleanup(c.Close)
	r.check(c.Pipeline([]string{"AUTH", appUser, password}))
	return c
}

// bulkLoad writes keys with different values of random hex digits, as appUser over TLS.
func (r *run) bulkLoad(srv *launch.Server, password string, keys int) {
	const conns, depth = 4, 250
	raw := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(raw) // never fails
	digits := hex.EncodeToString(raw)
	r.parallel(conns, func(i int) {
		c := r.dialApp(srv, password)
		for from := i * depth; from < keys; from += conns * depth {
			var sets [][]string
			for n := from; n < min(from+depth, keys); n++ {
				sets = append(sets, []string{"SET", keyName(n), digits[rand.IntN(len(digits)-bulkValueSize):][:bulkValueSize]})
			}
			r.check(c.Pipeline(sets...))
		}
	})
}
