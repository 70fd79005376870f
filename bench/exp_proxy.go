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

// proxyLoad is a load under which both proxies are compared, and the ratios to reach.
type proxyLoad struct {
	name, what string // beginnings of the figures and of the texts of its rows
	stdBench
	minRate float64
	maxCPU  float64 // 0: the processor time has no goal
}

// fewKeys are so few that a server finds them in the caches of its processor. With smallKeys and many keys per request or pipeline the
// servers mostly wait for their memory: on a small machine they then set the rate, and no proxy can raise it.
const fewKeys = 1000

func proxyP1Scenario() *scenario {
	var loads []proxyLoad
	for _, test := range []string{"set", "get"} {
		loads = append(loads, proxyLoad{test, test + ", P=1", stdBench{test: test, depth: 1, keys: smallKeys, requests: 25_000}, 1.4, 0.6})
	}
	return proxyScenario("proxy-p1", 1, 61, loads)
}

func proxyP20Scenario() *scenario {
	var loads []proxyLoad
	for _, keys := range []int{fewKeys, smallKeys} {
		for _, test := range []string{"set", "get"} {
			loads = append(loads, proxyLoad{
				fmt.Sprint(test, "-", keys), fmt.Sprintf("%s of %d keys, P=20", test, keys),
				stdBench{test: test, depth: 20, keys: keys, requests: 150_000}, 3, 0.25,
			})
		}
	}
	return proxyScenario("proxy-p20", 1, 21, loads)
}

func proxyKeysScenario() *scenario {
	mget := func(keys int) proxyLoad {
		command := append([]string{"MGET"}, slices.Repeat([]string{"key:" + drive.Random}, proxyKeys)...)
		return proxyLoad{
			fmt.Sprint("mget-", keys), fmt.Sprintf("MGET of %d of %d keys", proxyKeys, keys),
			stdBench{command: command, depth: 1, keys: keys, requests: 8_000}, 2, 0,
		}
	}
	return proxyScenario("proxy-keys", proxyServers, 21, []proxyLoad{mget(fewKeys), mget(smallKeys)})
}

// proxyScenario compares both proxies in front of the same servers, which have just the keys of each load.
func proxyScenario(name string, servers, bursts int, loads []proxyLoad) *scenario {
	s := &scenario{
		name: name,
		doc: fmt.Sprintf("kvorum proxy and twemproxy in front of the same servers of the peer (%d), kvorum benchmark, %d clients, %d bursts in turn; "+
			"medians of the rates and of their ratios, sums of the CPU", servers, stdClients, bursts),
		secs: 70,
	}
	for _, l := range loads {
		var cpuGoal []must
		if l.maxCPU > 0 {
			cpuGoal = []must{{kind: oursAtMost, bound: l.maxCPU}}
		}
		s.rows = append(s.rows, row{l.name + "-rps", l.what + ", through kvorum proxy", "req/s", nil},
			row{l.name + "-rate", l.what + ": kvorum proxy / twemproxy", "×", []must{{kind: oursAtLeast, bound: l.minRate}}},
			row{l.name + "-cpu", l.what + ": CPU per request, kvorum proxy / twemproxy", "×", cpuGoal})
	}
	s.run = func(r *run) error {
		return r.besideNutcracker(servers, func(proxies []*launch.Server) error {
			for _, l := range loads {
				if !r.wants(l.name+"-rps", l.name+"-rate", l.name+"-cpu") {
					continue
				}
				if err := r.compareProxies(l, proxies, r.opt.pick(bursts, 1)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return s
}

// compareProxies sends bursts of a load through kvorum proxy and through twemproxy in turn, and records the figures.
func (r *run) compareProxies(l proxyLoad, proxies []*launch.Server, bursts int) error {
	if _, err := r.command("FLUSHALL"); err != nil {
		return err
	}
	if err := r.loadKeys(l.keys); err != nil {
		return err
	}
	l.byKvorum = true
	r.log.add(launch.DisplayPath(r.opt.ours) + " " + strings.Join(l.args("PORT"), " "))
	var cpu [2]float64
	rates, ratios, err := turns.InTurn(bursts, func(proxy int) (float64, error) {
		res, err := l.run(r.ctx, r.opt.ours, proxies[proxy])
		cpu[proxy] += res.cpuUsPerReq
		return res.rps, err
	})
	r.set(l.name+"-rps", drive.Median(rates[0]))
	r.set(l.name+"-rate", drive.Median(ratios))
	r.set(l.name+"-cpu", cpu[0]/cpu[1])
	return err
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
