//go:build linux

package main

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/base/hist"
	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

// The loads that sections have in common. Counts are the full ones: these functions apply -quick.

const (
	clients    = 50
	usualKeys  = 100_000
	usualValue = "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"
	burstTime  = 100 * time.Millisecond
	probeTime  = 300 * time.Millisecond
	probeRate  = 20_000 // requests per second of the open loop that observes a busy server
)

var (
	setRequest = request("SET key:# DATA")
	getRequest = request("GET key:#")
	setAndGet  = [][]string{setRequest, getRequest}
)

// request returns the words of a command in which DATA stands for a value, # for a number of 12 digits, and = for the same again.
func request(command string) []string {
	return strings.Fields(strings.NewReplacer("DATA", usualValue, "#", drive.Random, "=", drive.Same).Replace(command))
}

// setOf returns a SET of so many bytes.
func setOf(size int) []string { return request("SET key:# " + strings.Repeat("x", size)) }

// keyName returns the key that "key:#" is for a number.
func keyName(n int) string { return fmt.Sprintf("key:%012d", n) }

// withDepth adds the depth of a pipeline to a title.
func withDepth(title string, depth int) string {
	if depth == 1 {
		return title
	}
	return fmt.Sprint(title, ", P=", depth)
}

func (r *run) randomKeys(count int) drive.Keys {
	return drive.Keys{Count: uint64(r.size(count)), Seed: rand.Uint64()}
}

func (r *run) send(l *load.Load) *load.Result {
	res, err := l.Run(r.ctx)
	r.check(err)
	return res
}

// eachKey returns a load that sends a request once for each number below count.
func (r *run) eachKey(srv *launch.Server, words []string, count int) *load.Load {
	count = r.size(count)
	depth := min(512, 1+(1<<18)/len(strings.Join(words, " ")))
	return &load.Load{Addr: srv.Addr, Conns: min(4, count), Depth: depth, Request: words, Keys: drive.Keys{InOrder: true, Count: uint64(count)}, Total: count}
}

func (r *run) fill(srv *launch.Server, words []string, count int) {
	r.send(r.eachKey(srv, words, count))
}

// burst returns a short closed loop of the usual clients.
func (r *run) burst(srv *launch.Server, words []string, depth, keys int) *load.Load {
	return &load.Load{Addr: srv.Addr, Conns: clients, Depth: depth, Request: words, Keys: r.randomKeys(keys), Duration: r.span(burstTime)}
}

// probe returns an open loop on the usual keys, which an idle server serves easily.
func (r *run) probe(srv *launch.Server, words []string) *load.Load {
	return &load.Load{Addr: srv.Addr, Conns: 20, Rate: r.size(probeRate), Request: words, Keys: r.randomKeys(usualKeys), Duration: probeTime}
}

// rate sends loads at the same time, and returns their throughput.
func (r *run) rate(loads ...*load.Load) metrics { return r.rateAndCPU(nil, loads...)[:1] }

// rateAndCPU also returns the CPU time that some servers use per request.
func (r *run) rateAndCPU(servers []*launch.Server, loads ...*load.Load) metrics {
	results, before := make([]*load.Result, len(loads)), 0.0
	var first sync.Once
	r.parallel(len(loads), func(i int) {
		loads[i].Started = func() { first.Do(func() { before = r.cpu(servers...) }) } // handshakes do not count
		results[i] = r.send(loads[i])
	})
	// The loads do not begin at quite the same moment, so the sum of their rates would be too high.
	began := slices.MinFunc(results, func(a, b *load.Result) int { return a.Began.Compare(b.Began) }).Began
	var requests, seconds float64
	for _, res := range results {
		requests += float64(res.Requests)
		seconds = max(seconds, (res.Began.Sub(began) + res.Elapsed).Seconds())
	}
	return metrics{requestRate(requests / seconds), cpuPerRequest(r.cpuAfterLoad(servers...)-before, requests)}
}

func cpuPerRequest(seconds, requests float64) metric {
	return cost("CPU per request", 1e6*seconds/requests, "µs")
}

// compareRate adds a row with the throughput of one request.
func (r *run) compareRate(title string, sides []*side, words []string, depth, keys int) {
	r.compare(withDepth(title, depth), bursts, sides, func(s *side) metrics { return r.rate(r.burst(s.srv, words, depth, keys)) })
}

// redisBenchmark runs one test, and returns its throughput and the server's CPU time per request. The options must not have
// --threads or --cluster: with them, redis-benchmark notices the end of a test only on a timer of 250 ms.
func (r *run) redisBenchmark(srv *launch.Server, requests int, format string, args ...any) metrics {
	requests = r.size(requests)
	line := fmt.Sprintf("-h 127.0.0.1 -p %s -n %d --csv ", srv.Port, requests) + fmt.Sprintf(format, args...)
	cmd := r.command("redis-benchmark", strings.Fields(line)...)
	cmd.Env = append(os.Environ(), "OPENSSL_CONF=/dev/null") // the same key exchange on every machine
	before := r.cpu(srv)
	perSecond, err := load.CSVColumn(r.output(cmd), "rps")
	r.check(err)
	return metrics{requestRate(perSecond), cpuPerRequest(r.cpuAfterLoad(srv)-before, float64(requests))}
}

// usualBenchmark is redisBenchmark with the usual keys and values.
func (r *run) usualBenchmark(srv *launch.Server, test string, depth int) metrics {
	return r.redisBenchmark(srv, 5000+15_000*depth, "-t %s -P %d -r %d -d %d", test, depth, r.size(usualKeys), len(usualValue))
}

// during sends loads while work runs, and returns the latencies of the requests that are answered meanwhile.
func (r *run) during(work func(), loads ...*load.Load) *hist.Fine {
	const lead, window = 100 * time.Millisecond, 10 * time.Millisecond
	stop, results := make(chan struct{}), make([]*load.Result, len(loads))
	done := r.spawn(func() {
		r.parallel(len(loads), func(i int) {
			loads[i].Duration, loads[i].Window, loads[i].Stop = time.Hour, window, stop
			results[i] = r.send(loads[i])
		})
	})
	r.pause(lead)
	began := time.Now()
	work()
	close(stop)
	r.join(done)
	seen := &hist.Fine{}
	for _, res := range results {
		seen.Merge(res.Windows.Between(began.Sub(res.Began), time.Hour))
	}
	return seen
}

func percentile(what string, h *hist.Fine, percent float64) metric {
	return cost(what, load.Usec(h, percent)/1e3, "ms")
}

// probeP99 returns the p99 of GET in a short open loop.
func (r *run) probeP99(srv *launch.Server) metrics {
	return metrics{percentile("GET p99", &r.send(r.probe(srv, getRequest)).Hist, 99)}
}

// replyTime measures one command on an established connection.
func (r *run) replyTime(what string, srv *launch.Server, args ...string) metric {
	c := r.dial(srv)
	r.check(c.Pipeline([]string{"PING"}))
	return cost(what, 1e3*timed(func() { r.check(c.Pipeline(args)) }), "ms")
}

// idleClients opens connections that send one PING each.
func (r *run) idleClients(dial func(string) (net.Conn, error), srv *launch.Server, count int) {
	closeAll, err := load.Rest(dial, srv.Addr, r.size(count))
	r.cleanup(closeAll)
	r.check(err)
}
