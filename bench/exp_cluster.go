//go:build linux

package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/bench/turns"
	"kvorum/programs/loadgen/drive"
	"kvorum/resp"
)

// Clusters of masters: keys that move, and what the cluster costs.

const (
	movedFields      = 2_000_000
	quickMovedFields = 200_000
	movedMegabytes   = 256
	clusterRate      = 5_000 // requests per second to each node that is observed
	moveTimeout      = "120000"

	reshardSlots = 4096
	reshardKeys  = 2_000_000

	askingClients = 5000
)

// startRing starts a cluster, after it has stopped the last server. The first node becomes the server of
// the run.
func (r *run) startRing(masters int, extra ...string) error {
	if err := r.stop(); err != nil {
		return err
	}
	ring, err := launch.StartRing(r.ctx, r.side, masters, extra...)
	if err != nil {
		return err
	}
	r.ring, r.srv = ring, ring.Nodes[0]
	r.log.add(fmt.Sprintf("%s: a cluster of %d masters", launch.DisplayPath(r.side.Binary), masters))
	return nil
}

func clusterScenario(depth int, minRate, maxCPU float64) *scenario {
	const masters = 3
	s := &scenario{
		name: fmt.Sprintf("cluster-p%d", depth),
		doc:  fmt.Sprintf("redis-benchmark --cluster with %d masters, %d clients, %d keys, pipeline %d; server CPU is that of all masters", masters, stdClients, smallKeys, depth),
		secs: 14, defaultsOnly: true,
	}
	tests := []string{"set", "get"}
	for _, test := range tests {
		cpu := row{test + "-cpu", fmt.Sprintf("%s in a cluster, P=%d: server CPU per request", test, depth), "µs", nil}
		if maxCPU > 0 {
			cpu.musts = []must{{kind: ratioAtMost, bound: maxCPU}}
		}
		s.rows = append(s.rows, row{test + "-rps", fmt.Sprintf("%s in a cluster, P=%d", test, depth), "req/s", []must{{kind: ratioAtLeast, bound: minRate}}}, cpu)
	}
	s.run = func(r *run) error {
		if err := r.startRing(masters); err != nil {
			return err
		}
		for _, test := range tests {
			res, err := r.standard(&stdBench{test: test, depth: depth, keys: smallKeys, requests: stdRequests(r.opt, depth), cluster: true})
			if err != nil {
				return err
			}
			r.set(test+"-rps", res.rps)
			r.set(test+"-cpu", res.cpuUsPerReq)
		}
		return nil
	}
	return s
}

func clusterModeScenario() *scenario {
	const depth, bursts = 16, 15
	s := &scenario{
		name: "cluster-mode",
		doc:  fmt.Sprintf("a node that serves all slots, and a server without cluster mode, in %d short bursts in turn, %d clients, pipeline %d; medians of the ratios", bursts, stdClients, depth),
		secs: 25, defaultsOnly: true,
	}
	compared := []string{"set", "get"}
	for _, name := range compared {
		s.rows = append(s.rows, row{name, name + ", P=16: cluster mode / without", "×", []must{{kind: oursAtLeast, bound: 0.95}}})
	}
	s.run = func(r *run) (err error) {
		if err := r.startRing(1); err != nil {
			return err
		}
		plain, err := launch.StartServer(r.ctx, r.side, nil)
		if err != nil {
			return err
		}
		defer func() { err = firstError(err, plain.Stop()) }()
		addrs := []string{r.srv.Addr, plain.Addr}
		for _, name := range compared {
			_, ratios, err := turns.InTurn(r.opt.pick(bursts, bursts/5), func(server int) (float64, error) {
				return turns.Burst(r.ctx, name, addrs[server], depth)
			})
			if err != nil {
				return err
			}
			r.set(name, drive.Median(ratios))
		}
		return nil
	}
	return s
}

func askSlotsScenario() *scenario {
	s := &scenario{
		name: "ask-slots",
		doc: fmt.Sprintf("%d clients (quick: a tenth) ask one of 3 masters for CLUSTER SLOTS once a second each; %d GETs a second by others in an open loop, before and meanwhile",
			askingClients, clusterRate),
		secs: 15, defaultsOnly: true,
		rows: []row{
			{"idle-p99", "GET p99 before", "µs", nil},
			{"p99", "GET p99 while clients ask for CLUSTER SLOTS", "µs", nil},
			{"ratio", "GET p99 while clients ask / before", "×", []must{{kind: oursAtMost, bound: 1.5}}},
		},
	}
	s.run = func(r *run) error {
		if err := r.startRing(3); err != nil {
			return err
		}
		probe := func() (*load.Result, error) {
			l := r.probe([]string{"GET", r.ring.Tags(0, 1)[0] + drive.Random}, drive.Keys{Count: smallKeys}, r.opt.secs(5, 1))
			l.Rate = clusterRate
			return r.open(l)
		}
		idle, err := probe()
		if err != nil {
			return err
		}
		n, stop, ended := r.opt.pick(askingClients, askingClients/10), make(chan struct{}), make(chan error, 1)
		asking := &load.Load{Addr: r.srv.Addr, Conns: n, Rate: n, Request: []string{"CLUSTER", "SLOTS"}, Duration: stdTimeout, Stop: stop}
		r.log.add(asking.Describe())
		go func() {
			_, err := asking.Run(r.ctx)
			ended <- err
		}()
		err = r.pause(time.Second) // until all are connected
		busy, probeErr := probe()
		close(stop)
		if err = firstError(err, probeErr, <-ended); err != nil {
			return err
		}
		r.set("idle-p99", load.Usec(&idle.Hist, 99))
		r.set("p99", load.Usec(&busy.Hist, 99))
		r.set("ratio", load.Usec(&busy.Hist, 99)/load.Usec(&idle.Hist, 99))
		return nil
	}
	return s
}

// bigValue is a large value that moves to another node.
type bigValue struct {
	kind string
	fill func(r *run, key string) error
}

var bigValues = []bigValue{
	{"hash", func(r *run, key string) error { return r.loadHash(key, r.opt.pick(movedFields, quickMovedFields)) }},
	{"set", fillBy(func(key string, text []byte) (requests []byte, count int) {
		const memberBytes = 128
		words := []string{"SADD", key}
		for i := 0; i < len(text); i += memberBytes {
			words = append(words, string(text[i:i+memberBytes]))
		}
		return resp.AppendCommandStrings(nil, words...), 1
	})},
	{"stream", fillBy(func(key string, text []byte) (requests []byte, count int) {
		const entryBytes = 1024
		for i := 0; i < len(text); i += entryBytes {
			requests = resp.AppendCommandStrings(requests, "XADD", key, "*", "field", string(text[i:i+entryBytes]))
			count++
		}
		return requests, count
	})},
	{"string", fillBy(func(key string, text []byte) (requests []byte, count int) {
		return resp.AppendCommandStrings(nil, "APPEND", key, string(text)), 1
	})},
}

// fillBy returns a function that fills a value with random bytes, a megabyte at a time. add returns the requests that
// add one, and their number.
func fillBy(add func(key string, text []byte) (requests []byte, count int)) func(r *run, key string) error {
	return func(r *run, key string) error {
		c, err := r.control()
		if err != nil {
			return err
		}
		defer c.Close()
		random, text := rand.NewChaCha8([32]byte{}), make([]byte, 1<<20)
		for range r.opt.pick(movedMegabytes, movedMegabytes/10) {
			_, _ = random.Read(text) // never fails
			requests, count := add(key, text)
			if err := c.Conn.Send(requests); err != nil {
				return err
			}
			for range count {
				if v, err := c.Conn.Read(); err != nil || v.IsError() {
					return firstError(err, errors.New(string(v.Str)))
				}
			}
		}
		return nil
	}
}

func moveBigScenario() *scenario {
	s := &scenario{
		name: "move-big",
		doc: fmt.Sprintf("MIGRATE of a hash with %d fields, and of other values of %d MB (quick: a tenth), between 2 masters; GET of other keys in an open loop on both, %d a second each, until the key has moved",
			movedFields, movedMegabytes, clusterRate),
		secs: 60, defaultsOnly: true,
	}
	for _, v := range bigValues {
		s.rows = append(s.rows,
			row{v.kind + "-source-p999", v.kind + ": GET p99.9 on the source meanwhile", "ms", []must{{kind: oursAtMost, bound: 20}}},
			row{v.kind + "-target-p999", v.kind + ": GET p99.9 on the target meanwhile", "ms", []must{{kind: oursAtMost, bound: 20}}},
			row{v.kind + "-time", v.kind + ": time of the move", "s", nil})
	}
	s.run = func(r *run) error {
		if err := r.startRing(2); err != nil {
			return err
		}
		tags := r.ring.Tags(0, len(bigValues)+1)
		probed := []string{tags[len(bigValues)], r.ring.Tags(1, 1)[0]} // slots of the keys that are read
		for i, v := range bigValues {
			if err := r.moveBig(v, tags[i]+v.kind, probed); err != nil {
				return fmt.Errorf("%s: %w", v.kind, err)
			}
		}
		return nil
	}
	return s
}

// moveBig moves a value from the first node to the second one.
func (r *run) moveBig(v bigValue, key string, probed []string) error {
	if err := v.fill(r, key); err != nil {
		return err
	}
	slot, err := r.command("CLUSTER", "KEYSLOT", key)
	if err != nil {
		return err
	}
	if err := r.ring.Open(slot, 0, 1); err != nil {
		return err
	}
	watch := r.ring.Watch(r.ctx, clusterRate, probed)
	err = r.pause(500 * time.Millisecond)
	began := time.Now()
	if err == nil {
		_, err = r.command("MIGRATE", "127.0.0.1", r.ring.Nodes[1].Port, key, "0", moveTimeout)
	}
	took := time.Since(began)
	_ = r.pause(200 * time.Millisecond) // the source frees the value
	seen, watchErr := watch.End(began)
	if err := firstError(err, watchErr); err != nil {
		return err
	}
	for i, node := range []string{"source", "target"} {
		r.set(v.kind+"-"+node+"-p999", load.Usec(seen[i], 99.9)/1e3)
	}
	r.set(v.kind+"-time", took.Seconds())
	return nil
}

func reshardScenario() *scenario {
	s := &scenario{
		name: "reshard",
		doc: fmt.Sprintf("redis-cli moves %d slots with %d keys (quick: a tenth of both), whose values have 100 bytes, between 2 masters; meanwhile %d GETs of other keys a second on each",
			reshardSlots, reshardKeys, clusterRate),
		secs: 90, defaultsOnly: true,
		rows: []row{
			{"keys", "keys moved", "keys/s", []must{{kind: ratioAtLeast, bound: 1.5}}},
			{"source-p99", "GET p99 on the source meanwhile", "ms", nil},
			{"target-p99", "GET p99 on the target meanwhile", "ms", nil},
		},
	}
	s.run = (*run).reshard
	return s
}

func (r *run) reshard() error {
	if err := r.startRing(2); err != nil {
		return err
	}
	slots, keys := r.opt.pick(reshardSlots, reshardSlots/10), r.opt.pick(reshardKeys, reshardKeys/10)
	if _, err := r.ring.Nodes[0].Fill(0, slots, keys, strings.Repeat("x", 100)); err != nil {
		return err
	}
	args := []string{"--cluster", "reshard", r.srv.Addr, "--cluster-from", r.ring.IDs[0], "--cluster-to", r.ring.IDs[1], "--cluster-slots", strconv.Itoa(slots), "--cluster-yes"}
	r.log.add("redis-cli --cluster reshard ADDRESS --cluster-from ID --cluster-to ID --cluster-yes --cluster-slots " + strconv.Itoa(slots))
	watch := r.ring.Watch(r.ctx, clusterRate, []string{r.ring.Tags(0, 1)[0], r.ring.Tags(1, 1)[0]})
	began := time.Now()
	out, err := exec.CommandContext(r.ctx, "redis-cli", args...).CombinedOutput()
	took := time.Since(began)
	if err != nil {
		err = fmt.Errorf("redis-cli: %w: %s", err, out[max(0, len(out)-600):])
	}
	seen, watchErr := watch.End(began)
	if err := firstError(err, watchErr); err != nil {
		return err
	}
	r.set("keys", float64(keys)/took.Seconds())
	r.set("source-p99", load.Usec(seen[0], 99)/1e3)
	r.set("target-p99", load.Usec(seen[1], 99)/1e3)
	return nil
}
