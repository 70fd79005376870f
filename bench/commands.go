//go:build linux

package main

import (
	"path/filepath"
	"strings"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/bench/scripts"
)

// The speed of commands on one server.

// usualCommands are in such an order that each finds the data that it reads.
var usualCommands = []struct {
	title, command string
	refill         string // adds what one burst removes
	unpipelined    bool   // also measured without pipelining, where commands differ little
}{
	{title: "SET", command: "SET key:# DATA", unpipelined: true},
	{title: "GET", command: "GET key:#", unpipelined: true},
	{title: "INCR", command: "INCR counter:#"},
	{title: "MSET of 10 keys", command: "MSET" + strings.Repeat(" key:# DATA", 10)},
	{title: "SETEX", command: "SETEX volatile:# 1000 DATA"},
	{title: "LPUSH", command: "LPUSH list DATA", unpipelined: true},
	{title: "LRANGE of 100 elements", command: "LRANGE list 0 99", unpipelined: true},
	{title: "SADD", command: "SADD set element:#", unpipelined: true},
	{title: "HSET", command: "HSET hash element:# DATA"},
	{title: "ZADD", command: "ZADD board # element:#"},
	{title: "ZRANGEBYSCORE", command: "ZRANGEBYSCORE board # +inf LIMIT 0 10"},
	{title: "ZPOPMIN", command: "ZPOPMIN drained", refill: "ZADD drained # element:="},
	{title: "XADD", command: "XADD stream * field value"},
}

func throughput(r *run) { r.commands(1) }
func pipelines(r *run)  { r.commands(16) }

func (r *run) commands(depth int) {
	sides := r.startFilled(r.withAllPeers())
	for _, test := range []string{"SET", "GET"} {
		r.compare(withDepth(test+" by redis-benchmark", depth), longBursts, sides, func(s *side) metrics { return r.usualBenchmark(s.srv, test, depth) })
	}
	for _, c := range usualCommands {
		if depth == 1 && !c.unpipelined {
			continue
		}
		r.compare(withDepth(c.title, depth), bursts, sides, func(s *side) metrics {
			l := r.burst(s.srv, request(c.command), depth, usualKeys)
			if c.refill != "" {
				r.fill(s.srv, request(c.refill), usualKeys)
				l.Duration, l.Total = 0, r.size(usualKeys)
			}
			return r.rate(l)
		})
	}
}

func luaScripts(r *run) {
	sides := r.startAll(r.withAllPeers())
	var addrs []string
	for _, s := range sides {
		addrs = append(addrs, s.srv.Addr)
	}
	for _, script := range scripts.All() {
		r.check(script.Check(r.ctx, addrs))
		r.compare(script.Title, longBursts, sides, func(s *side) metrics {
			l, err := script.Burst(r.ctx, s.srv.Addr, r.span(burstTime))
			r.check(err)
			return r.rate(l)
		})
	}
}

func latency(r *run) {
	sides := r.startFilled(r.withAllPeers())
	for _, words := range setAndGet {
		r.compare(words[0]+", one client", bursts, sides, func(s *side) metrics {
			l := r.burst(s.srv, words, 1, usualKeys)
			l.Conns = 1
			seen := &r.send(l).Hist
			return metrics{cost("p50", load.Usec(seen, 50), "µs"), cost("p99", load.Usec(seen, 99), "µs")}
		})
	}
	r.pause(r.span(3 * time.Second))
	r.compareAtOnce("an idle server", longRuns, sides, func(s *side) metrics { return metrics{r.cpuShare(s.srv, 2*time.Second)} })
	r.compare("INFO with 10 000 idle clients", longRuns, r.withDefaultPeers(), func(s *side) metrics {
		srv := r.start(s.Program)
		r.idleClients(load.DialPlain, srv, 10_000)
		ms := summarize(bursts, func(int) float64 {
			r.pause(20 * time.Millisecond)
			return r.replyTime("", srv, "INFO").value
		})
		return metrics{cost("p50", ms.median, "ms")}
	})
}

func appendOnly(r *run) {
	sides := r.startAll(r.withAllPeers(), "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0", "--enable-debug-command", "yes")
	// The cases that leave much to write back come last.
	for _, c := range []struct {
		title, policy, delayUsec string
		clients, depth           int
	}{
		{"1 client", "always", "0", 1, 1},
		{"16 clients", "always", "0", 16, 1},
		{"256 clients", "always", "0", 256, 1},
		{"slow fsync, 16 clients", "always", "1000", 16, 1},
		{"slow fsync, 256 clients", "always", "1000", 256, 1},
		{"1 client", "everysec", "0", 1, 1},
		{"50 clients", "everysec", "0", clients, 1},
		{"50 clients", "everysec", "0", clients, 16},
	} {
		for _, s := range sides {
			r.do(s.srv, "CONFIG", "SET", "appendfsync", c.policy)
			r.do(s.srv, "DEBUG", "AOF-FLUSH-SLEEP", c.delayUsec)
		}
		r.compare(withDepth("`"+c.policy+"`, "+c.title, c.depth), longBursts, sides, func(s *side) metrics {
			l := r.burst(s.srv, setRequest, c.depth, usualKeys)
			l.Conns = c.clients
			return r.rate(l)
		})
	}
}

// startTLS gives each side a server that also has a TLS port.
func (r *run) startTLS(sides []*side, kind load.KeyKind) []*side {
	dir := r.tempDir("")
	cert, key := filepath.Join(dir, "cert"), filepath.Join(dir, "key")
	r.check(load.WriteCertificate(cert, key, kind))
	for _, s := range sides {
		s.srv = r.start(s.Program, "--tls-port", r.freePort(), "--tls-cert-file", cert, "--tls-key-file", key, "--tls-auth-clients", "no")
		r.fill(s.srv, setRequest, usualKeys)
	}
	return sides
}

func encrypted(r *run) {
	// redis-benchmark counts its handshakes, which with RSA would be a large part of a burst.
	sides := r.startTLS(r.withAllPeers(), load.ECDSA)
	for _, words := range setAndGet {
		for _, depth := range []int{1, 16} {
			r.compare(withDepth(words[0], depth), bursts, sides, func(s *side) metrics {
				l := r.burst(r.otherPort(s.srv, "tls-port"), words, depth, usualKeys)
				l.TLS = true
				return r.rateAndCPU([]*launch.Server{s.srv}, l)
			})
		}
	}
	r.compare("GET by redis-benchmark, P=16", longRuns, sides, func(s *side) metrics {
		const options = "-t get -P 16 -r %d --tls --insecure --tls-ciphersuites TLS_AES_128_GCM_SHA256"
		return r.redisBenchmark(r.otherPort(s.srv, "tls-port"), 400_000, options, r.size(usualKeys))[:1]
	})
	r.storm("ECDSA", sides)
	sides = r.startTLS(r.withAllPeers(), load.RSA)
	r.storm("RSA 2048", sides)
	r.compare("200 new TLS connections per second, RSA 2048", longRuns, sides, func(s *side) metrics {
		addr := r.otherPort(s.srv, "tls-port").Addr
		defer r.every(time.Second/200, func() {
			closeAll, err := load.Rest(load.DialTLS, addr, 1)
			closeAll()
			r.check(err)
		})()
		return r.probeP99(s.srv)
	})
}

// storm lets many TLS clients connect at once, as after a failover.
func (r *run) storm(key string, sides []*side) {
	r.compare("600 TLS clients connect at once, "+key, longRuns, sides, func(s *side) metrics {
		addr, served := r.otherPort(s.srv, "tls-port").Addr, 0
		probe := r.probe(s.srv, getRequest)
		probe.Rate = 1000
		seen := r.during(func() { served = load.Storm(addr, r.size(600), 500*time.Millisecond) }, probe)
		closeAll, err := load.Rest(load.DialTLS, addr, 1) // waits for the handshakes that are left
		closeAll()
		r.check(err)
		return metrics{gain("served within 0.5 s", float64(served), "clients"), percentile("GET p99 of other clients", seen, 99)}
	})
}
