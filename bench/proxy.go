//go:build linux

package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"kvorum/bench/launch"
	"kvorum/resp"
)

func (r *run) startBackends(p launch.Program, count int) (backends []*launch.Server) {
	for range count {
		backends = append(backends, r.start(p))
	}
	return backends
}

// startProxies returns the sides of kvorum proxy and twemproxy, in front of the same backends.
func (r *run) startProxies(backends []*launch.Server) []*side {
	twemproxy := launch.Program{Name: "twemproxy " + launch.Version(r.nutcracker), Binary: r.nutcracker}
	return r.prepare(r.kvorumAnd(twemproxy), func(s *side) { r.startProxy(s, backends, "") })
}

// startProxy gives a side a proxy with one pool and the usual keys. directive is a further line of the pool, or empty.
func (r *run) startProxy(s *side, backends []*launch.Server, directive string) {
	args := []string{"proxy"}
	if s.Binary == r.nutcracker {
		args = []string{"-a", "127.0.0.1", "-s", r.freePort()}
	}
	s.srv = r.own(launch.StartProcess(r.ctx, s.Program, func(port, dir string) ([]string, error) {
		text := fmt.Sprintf("bench:\n  listen: 127.0.0.1:%s\n  redis: true\n  %s\n  servers:\n", port, directive)
		for i, backend := range backends {
			text += fmt.Sprintf("   - %s:1 m%d\n", backend.Addr, i)
		}
		file := filepath.Join(dir, "nutcracker.yml")
		return append(args, "-o", filepath.Join(dir, "proxy.log"), "-c", file), os.WriteFile(file, []byte(text), 0o600)
	}))
	r.fill(s.srv, setRequest, usualKeys)
}

func proxySpeed(r *run) {
	compare := func(title string, sides []*side, words []string, depth int) {
		r.compare(withDepth(title, depth), bursts, sides, func(s *side) metrics {
			return r.rateAndCPU([]*launch.Server{s.srv}, r.burst(s.srv, words, depth, usualKeys))
		})
	}
	backends := r.startBackends(r.peer("Redis"), 5)
	sides := r.startProxies(backends[:1])
	for _, depth := range []int{1, 20} {
		for _, words := range setAndGet {
			compare(words[0], sides, words, depth)
		}
	}
	compare("MGET of 100 keys over four backends", r.startProxies(backends[1:]), request("MGET"+strings.Repeat(" key:#", 100)), 1)
	r.compare("20 000 requests/s", longBursts, sides, func(s *side) metrics {
		l := r.probe(s.srv, getRequest)
		l.Duration = r.span(1500 * time.Millisecond) // requests come in one burst per millisecond, so three bursts would decide the usual p99
		return metrics{percentile("GET p99", &r.send(l).Hist, 99)}
	})
	r.unreadReply(sides[:len(sides)-1], backends[0]) // without twemproxy

	sides = r.prepare(r.kvorumAnd(r.kvorum("a fixed pool")), func(s *side) {
		if s.role == baseline {
			r.startProxy(s, r.startBackends(s.Program, 2), "")
		} else {
			r.startCluster(s, 2)
			r.startProxy(s, s.cluster.Nodes, "cluster: true")
		}
	})
	for _, words := range setAndGet {
		r.compareRate(words[0]+" with a cluster pool of two kvorum nodes", sides, words, 20, usualKeys)
	}
}

// unreadReply measures proxies at which a large reply waits for its client.
func (r *run) unreadReply(sides []*side, backend *launch.Server) {
	const title = "a client leaves a 100 MB reply unread"
	size := r.size(100_000_000)
	r.do(backend, "SETRANGE", "large", fmt.Sprint(size-1), "x")
	measure := func(s *side) metrics {
		conn := r.dial(s.srv).Conn
		r.check(conn.Send(resp.AppendCommandStrings(nil, "GET", "large")))
		head, err := conn.Line()
		r.require(string(head) == fmt.Sprint("$", size), "the large reply begins with %q: %v", head, err)
		r.do(s.srv, "GET", "absent") // answered when the large reply has reached the proxy
		seen := r.probeP99(s.srv)
		_, err = io.CopyN(io.Discard, conn.Rest(), int64(size)) // a proxy must not save memory by dropping the client
		r.check(err)
		return seen
	}
	r.compare(title, once, sides, func(s *side) metrics {
		return metrics{cost("extra memory", r.peakGrowth(s.srv, func() { measure(s) })/1e6, "MB")}
	})
	r.compare(title, bursts, sides, measure) // one hiccup of the machine decides the p99 of a round
}
