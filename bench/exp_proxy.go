//go:build linux

package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/bench/launch"
	"kvorum/bench/turns"
	"kvorum/programs/loadgen/drive"
)

// kvorum proxy beside twemproxy (nutcracker), both in front of the peer's servers.

const (
	proxyServers = 4
	proxyKeys    = 100    // keys of one MGET
	proxyRate    = 20_000 // requests per second while latency is measured
)

// nutcrackerPath returns the program that kvorum proxy is compared with: $NUTCRACKER, or that of the Debian package.
func nutcrackerPath() (string, error) {
	path, err := exec.LookPath(cmp.Or(os.Getenv("NUTCRACKER"), "/usr/sbin/nutcracker"))
	if err != nil {
		return "", fmt.Errorf("twemproxy is missing, install the Debian package nutcracker: %w", err)
	}
	return path, nil
}

// startProxy starts the proxy of the run's side in front of servers. The proxy becomes the server of the run.
func (r *run) startProxy(servers []*launch.Server) error {
	if err := r.stop(); err != nil {
		return err
	}
	var err error
	if r.side.Name == sidePeer {
		r.srv, err = r.launchNutcracker(servers)
	} else {
		r.srv, err = r.launchProxy(r.side, []string{"proxy"}, servers, "")
	}
	return err
}

// launchNutcracker starts twemproxy in front of servers.
func (r *run) launchNutcracker(servers []*launch.Server) (*launch.Server, error) {
	path, err := nutcrackerPath()
	if err != nil {
		return nil, err
	}
	stats, err := launch.FreePort()
	if err != nil {
		return nil, err
	}
	return r.launchProxy(launch.Program{Name: sidePeer, Binary: path}, []string{"-a", "127.0.0.1", "-s", stats}, servers, "")
}

// besideNutcracker gives fn kvorum proxy and twemproxy in front of the same servers, for bursts in turn. The peer's side has nothing to do.
func (r *run) besideNutcracker(count int, fn func(proxies []*launch.Server) error) error {
	if r.side.Name == sidePeer {
		return nil
	}
	return r.behindProxy(count, func(servers []*launch.Server) error {
		other, err := r.launchNutcracker(servers)
		if err != nil {
			return err
		}
		return firstError(fn([]*launch.Server{r.srv, other}), other.Stop())
	})
}

// launchProxy starts a program with the words before its options, and with one pool. The servers are named m0, m1 and so on, as
// launch.StartSentinel names masters. directive is a further line of the pool, or empty.
func (r *run) launchProxy(p launch.Program, words []string, servers []*launch.Server, directive string) (*launch.Server, error) {
	r.log.add(fmt.Sprintf("%s %s -c FILE, %d servers behind it", launch.DisplayPath(p.Binary), strings.Join(words, " "), len(servers)))
	return launch.StartProcess(r.ctx, p, func(port, dir string) ([]string, error) {
		var b strings.Builder
		fmt.Fprintf(&b, "bench:\n  listen: 127.0.0.1:%s\n  redis: true\n", port)
		if directive != "" {
			fmt.Fprintf(&b, "  %s\n", directive)
		}
		b.WriteString("  servers:\n")
		for i, s := range servers {
			fmt.Fprintf(&b, "   - %s:1 m%d\n", s.Addr, i)
		}
		file := filepath.Join(dir, "nutcracker.yml")
		return append(words, "-o", filepath.Join(dir, "proxy.log"), "-c", file), os.WriteFile(file, []byte(b.String()), 0o600)
	})
}

// behindProxy starts servers, a proxy before them and has the keys stored. It stops the servers after fn.
func (r *run) behindProxy(count int, fn func(servers []*launch.Server) error) (err error) {
	var servers []*launch.Server
	defer func() {
		err = firstError(err, r.stop())
		for _, s := range servers {
			err = firstError(err, s.Stop())
		}
	}()
	for range count {
		s, err := launch.StartServer(r.ctx, launch.Program{Name: sidePeer, Binary: r.opt.peer}, nil)
		if err != nil {
			return err
		}
		servers = append(servers, s)
	}
	if err := r.startProxy(servers); err != nil {
		return err
	}
	if err := r.loadKeys(smallKeys); err != nil {
		return err
	}
	return fn(servers)
}

// compareProxies runs a benchmark through kvorum proxy and through twemproxy in turn. It returns the median of the rates through kvorum
// proxy, the median of the ratios of the rates, and the ratio of the processor times.
func (r *run) compareProxies(b stdBench, proxies []*launch.Server, bursts int) (rate, rateRatio, cpuRatio float64, err error) {
	b.byKvorum = true
	r.log.add(launch.DisplayPath(r.opt.ours) + " " + strings.Join(b.args("PORT"), " "))
	var cpu [2]float64
	rates, ratios, err := turns.InTurn(r.opt.pick(bursts, 1), func(proxy int) (float64, error) {
		res, err := b.run(r.ctx, r.opt.ours, proxies[proxy])
		cpu[proxy] += res.cpuUsPerReq
		return res.rps, err
	})
	return drive.Median(rates[0]), drive.Median(ratios), cpu[0] / cpu[1], err
}

func proxyScenario(depth, requests int, minRate, maxCPU float64) *scenario {
	const bursts = 15
	tests := []string{"set", "get"}
	s := &scenario{
		name: fmt.Sprintf("proxy-p%d", depth),
		doc: fmt.Sprintf("kvorum proxy and twemproxy in front of the same server of the peer, kvorum benchmark, %d clients, %d keys, pipeline %d, "+
			"%d bursts in turn; medians", stdClients, smallKeys, depth, bursts),
		secs: 60,
	}
	for _, test := range tests {
		what := fmt.Sprintf("%s, P=%d", test, depth)
		s.rows = append(s.rows, row{test + "-rps", what + ", through kvorum proxy", "req/s", nil},
			row{test + "-rate", what + ": kvorum proxy / twemproxy", "×", []must{{kind: oursAtLeast, bound: minRate}}},
			row{test + "-cpu", what + ": CPU per request, kvorum proxy / twemproxy", "×", []must{{kind: oursAtMost, bound: maxCPU}}})
	}
	s.run = func(r *run) error {
		return r.besideNutcracker(1, func(proxies []*launch.Server) error {
			for _, test := range tests {
				if !r.wants(test+"-rps", test+"-rate", test+"-cpu") {
					continue
				}
				rate, rateRatio, cpuRatio, err := r.compareProxies(stdBench{test: test, depth: depth, keys: smallKeys, requests: requests}, proxies, bursts)
				if err != nil {
					return err
				}
				r.set(test+"-rps", rate)
				r.set(test+"-rate", rateRatio)
				r.set(test+"-cpu", cpuRatio)
			}
			return nil
		})
	}
	return s
}

// proxyKeysScenario has two numbers of keys. With few keys the proxies limit the rate. With many keys the servers wait for their memory,
// and on a small machine they then take most of the processors, whichever proxy is before them.
func proxyKeysScenario() *scenario {
	const bursts = 15
	counts := []int{smallKeys / 10, smallKeys}
	s := &scenario{
		name: "proxy-keys",
		doc: fmt.Sprintf("MGET of %d random keys through kvorum proxy and twemproxy in front of the same %d servers of the peer, kvorum benchmark, %d clients, "+
			"%d bursts in turn; medians of the ratios", proxyKeys, proxyServers, stdClients, bursts),
		secs: 70,
	}
	for _, keys := range counts {
		what := fmt.Sprintf("MGET of %d of %d keys", proxyKeys, keys)
		s.rows = append(s.rows, row{fmt.Sprint("rate-", keys), what + ": kvorum proxy / twemproxy", "×", []must{{kind: oursAtLeast, bound: 2}}},
			row{fmt.Sprint("cpu-", keys), what + ": CPU per request, kvorum proxy / twemproxy", "×", nil})
	}
	command := append([]string{"MGET"}, slices.Repeat([]string{"key:" + drive.Random}, proxyKeys)...)
	s.run = func(r *run) error {
		return r.besideNutcracker(proxyServers, func(proxies []*launch.Server) error {
			if _, err := r.command("FLUSHALL"); err != nil {
				return err
			}
			for _, keys := range counts {
				if err := r.loadKeys(keys); err != nil {
					return err
				}
				_, rateRatio, cpuRatio, err := r.compareProxies(stdBench{command: command, depth: 1, keys: keys, requests: 15_000}, proxies, bursts)
				if err != nil {
					return err
				}
				r.set(fmt.Sprint("rate-", keys), rateRatio)
				r.set(fmt.Sprint("cpu-", keys), cpuRatio)
			}
			return nil
		})
	}
	return s
}

func proxyLatencyScenario() *scenario {
	const bursts = 15
	tests := []string{"set", "get"}
	s := &scenario{
		name: "proxy-latency",
		doc: fmt.Sprintf("kvorum proxy and twemproxy in front of the same server of the peer; kvorum benchmark sends %d requests/s one by one over %d clients, "+
			"and times count from when a request was due; %d bursts of a second in turn; medians", proxyRate, stdClients, bursts),
		secs: 95,
	}
	for _, test := range tests {
		what := fmt.Sprintf("%s at %d req/s: p99", test, proxyRate)
		s.rows = append(s.rows, row{test + "-p99", what + " through kvorum proxy", "µs", nil},
			row{test + "-ratio", what + ", kvorum proxy / twemproxy", "×", []must{{kind: oursAtMost, bound: 1}}})
	}
	s.run = func(r *run) error {
		return r.besideNutcracker(1, func(proxies []*launch.Server) error {
			for _, test := range tests {
				if !r.wants(test+"-p99", test+"-ratio") {
					continue
				}
				times, ratios, err := turns.InTurn(r.opt.pick(bursts, 1), func(proxy int) (float64, error) { return r.proxyP99(proxies[proxy], test) })
				if err != nil {
					return err
				}
				r.set(test+"-p99", drive.Median(times[0]))
				r.set(test+"-ratio", drive.Median(ratios))
			}
			return nil
		})
	}
	return s
}

// proxyP99 returns the p99 of a test of kvorum benchmark that sends proxyRate requests per second to a proxy for a second, in µs.
func (r *run) proxyP99(proxy *launch.Server, test string) (float64, error) {
	args := func(port string) []string {
		return strings.Fields(fmt.Sprintf("benchmark -h 127.0.0.1 -p %s -c %d -d %d -r %d --rate %d --warm-up 0.5 --duration 1 --csv -t %s",
			port, stdClients, stdValueSize, smallKeys, proxyRate, test))
	}
	r.log.add(launch.DisplayPath(r.opt.ours) + " " + strings.Join(args("PORT"), " "))
	ms, err := benchmarkFigure(r.ctx, r.opt.ours, args(proxy.Port), "p99_latency_ms")
	return ms * 1e3, err
}

func proxyIdleScenario() *scenario {
	return &scenario{
		name: "proxy-idle",
		doc:  fmt.Sprintf("growth of the resident memory (1 MB = 10⁶ B) of kvorum proxy and twemproxy by %d clients that sent one PING each and rest", idleConns),
		secs: 7,
		rows: []row{{"conns", fmt.Sprintf("%d idle clients of a proxy: memory", idleConns), "MB", []must{{kind: oursAtMost, bound: 10}}}},
		run: func(r *run) error {
			return r.behindProxy(1, func([]*launch.Server) error { return r.idleConnections(idleConns) })
		},
	}
}
