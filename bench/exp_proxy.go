//go:build linux

package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/bench/proc"
	"kvorum/bench/turns"
	"kvorum/programs/loadgen/drive"
)

// kvorum proxy beside twemproxy (nutcracker), both in front of the peer's servers.

const (
	proxyServers = 4
	proxyKeys    = 100         // keys of one MGET
	proxyRate    = 20_000      // requests per second while latency is measured
	unreadBytes  = 100_000_000 // length of the value that a client does not read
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
	if r.isProxy = true; r.side.Name == sidePeer {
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

func proxyScenario(depth int, minRate, maxCPU float64) *scenario {
	s := &scenario{
		name: fmt.Sprintf("proxy-p%d", depth),
		doc:  fmt.Sprintf("kvorum proxy and twemproxy in front of one server of the peer, kvorum benchmark, %d clients, %d keys, pipeline %d; CPU is that of the proxy", stdClients, smallKeys, depth),
		secs: 16,
	}
	for _, test := range []string{"set", "get"} {
		s.rows = append(s.rows,
			row{test + "-rps", fmt.Sprintf("%s through a proxy, P=%d", test, depth), "req/s", []must{{kind: ratioAtLeast, bound: minRate}}},
			row{test + "-cpu", fmt.Sprintf("%s through a proxy, P=%d: CPU of the proxy per request", test, depth), "µs", []must{{kind: ratioAtMost, bound: maxCPU}}})
	}
	s.run = func(r *run) error {
		return r.behindProxy(1, func([]*launch.Server) error { return r.standardTests([]string{"set", "get"}, smallKeys, depth) })
	}
	return s
}

// proxyKeysScenario has two numbers of keys. With few keys the proxies limit the rate. With many keys the servers wait for their memory,
// and on a small machine they then take most of the processors, whichever proxy is before them.
func proxyKeysScenario() *scenario {
	const bursts = 9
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
				b := stdBench{command: command, depth: 1, keys: keys, requests: 25_000, byKvorum: true}
				r.log.add(launch.DisplayPath(r.opt.ours) + " " + strings.Join(b.args("PORT"), " "))
				var cpu [2]float64
				_, ratios, err := turns.InTurn(r.opt.pick(bursts, 1), func(proxy int) (float64, error) {
					res, err := b.run(r.ctx, r.opt.ours, proxies[proxy])
					cpu[proxy] += res.cpuUsPerReq
					return res.rps, err
				})
				if err != nil {
					return err
				}
				r.set(fmt.Sprint("rate-", keys), drive.Median(ratios))
				r.set(fmt.Sprint("cpu-", keys), cpu[0]/cpu[1])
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
				times, ratios, err := turns.InTurn(r.opt.pick(bursts, 1), func(proxy int) (float64, error) { return r.proxyP99(proxies[proxy], test, 1) })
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

// proxyP99 returns the p99 of a test of kvorum benchmark that sends proxyRate requests per second to a proxy for some seconds, in µs.
func (r *run) proxyP99(proxy *launch.Server, test string, seconds int) (float64, error) {
	args := func(port string) []string {
		return strings.Fields(fmt.Sprintf("benchmark -h 127.0.0.1 -p %s -c %d -d %d -r %d --rate %d --warm-up 0.5 --duration %d --csv -t %s",
			port, stdClients, stdValueSize, smallKeys, proxyRate, seconds, test))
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

func proxyUnreadScenario() *scenario {
	what := fmt.Sprintf("a client of a proxy does not read a reply of %d MB", unreadBytes/1_000_000)
	return &scenario{
		name: "proxy-unread",
		doc: what + "; the most resident memory of the proxy from the request on, less the memory before; " +
			"GETs of other clients as in proxy-latency, before the request and while the reply waits",
		secs: 16,
		rows: []row{
			{"memory", what + ": memory", "MB", []must{{kind: oursAtMost, bound: 16}}},
			{"p99", what + ": p99 of other clients", "µs", nil},
			{"p99-ratio", what + ": p99 of other clients / their p99 without that client", "×", []must{{kind: oursAtMost, bound: 1.5}}},
		},
		run: func(r *run) error {
			return r.behindProxy(1, func(servers []*launch.Server) error { return r.leaveUnread(servers[0]) })
		},
	}
}

// leaveUnread measures the proxy in front of a server while a large reply waits for its client.
func (r *run) leaveUnread(server *launch.Server) error {
	if _, err := server.Do("SETRANGE", "large", fmt.Sprint(unreadBytes-1), "x"); err != nil {
		return err
	}
	alone, err := r.proxyP99(r.srv, "get", r.opt.pick(5, 1))
	if err != nil {
		return err
	}
	before, err := proc.Resident(r.srv.Pid())
	if err != nil {
		return err
	}
	r.log.add("own generator: `GET large`, whose reply is read only after the measurement")
	sampler := proc.StartSampler(r.srv.Pid(), 10*time.Millisecond)
	beside, err := r.proxyP99BesideUnread()
	most := before
	for _, s := range sampler.Finish() {
		most = max(most, s.Bytes)
	}
	r.set("memory", float64(most-before)/1e6)
	r.set("p99", beside)
	r.set("p99-ratio", beside/alone)
	return err
}

// proxyP99BesideUnread asks for the large value and returns the p99 of other clients' GETs while the reply waits.
func (r *run) proxyP99BesideUnread() (float64, error) {
	c, err := load.DialPlain(r.srv.Addr)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(stdTimeout)); err != nil {
		return 0, err
	}
	if _, err := io.WriteString(c, "*2\r\n$3\r\nGET\r\n$5\r\nlarge\r\n"); err != nil {
		return 0, err
	}
	reply := bufio.NewReader(c)
	if head, err := reply.ReadString('\n'); head != fmt.Sprintf("$%d\r\n", unreadBytes) {
		return 0, errors.Join(fmt.Errorf("the large reply begins with %q", head), err)
	}
	if err := r.pause(time.Second); err != nil { // the reply passes from the server to the proxy
		return 0, err
	}
	p99, err := r.proxyP99(r.srv, "get", r.opt.pick(5, 1))
	if err != nil {
		return 0, err
	}
	if _, err := reply.Discard(unreadBytes); err != nil { // a proxy must not save memory by dropping the client
		return 0, fmt.Errorf("the rest of the large reply: %w", err)
	}
	return p99, nil
}
