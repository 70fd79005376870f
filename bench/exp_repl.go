//go:build linux

package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/bench/proc"
	"kvorum/internal/child"
	"kvorum/programs/loadgen/drive"
)

// A master and a replica of the same kind, kvorum or the peer.

const (
	replKeys      = 10_000_000
	quickReplKeys = 500_000
	replWrites    = 50_000 // writes per second during the synchronization
	replBigWrites = 10_000 // writes per second with values of 1 KB: at 50 000 redis-server never finishes the synchronization
	replGap       = 1 << 30
	quickReplGap  = 64 << 20
	replLimit     = 5 * time.Minute
	replMany      = 20 // number of replicas that synchronize at the same time
)

var replFlags = []string{"--repl-diskless-sync-delay", "0", "--client-output-buffer-limit", "replica 0 0 0"}

func replScenario() *scenario {
	s := &scenario{
		name: "replication",
		doc: fmt.Sprintf("a master with %d keys of 16 B and values of %d B (quick: a twentieth) and a replica of the same kind: the first synchronization amid "+
			"%d overwrites/s; redis-benchmark SET at pipeline 16 with the replica attached; the replica stopped while 1 GB of stream passes, then let go", replKeys, stdValueSize, replWrites),
		secs: 120,
		rows: append(syncRows(),
			row{"set-rps", "SET with a replica, P=16", "req/s", []must{{kind: ratioAtLeast, bound: 1.2}}},
			row{"lag", "time until the replica has all of that", "s", []must{{kind: oursAtMost, bound: 1}}},
			row{"apply", "time to take in 1 GB of stream", "s", []must{{kind: ratioAtMost, bound: 0.8}}},
		),
	}
	s.run = (*run).replicate
	return s
}

// syncRows returns the rows that syncReplica measures.
func syncRows() []row {
	return []row{
		{"sync", "time until the replica is online", "s", []must{{kind: ratioAtMost, bound: 0.8}}},
		{"sync-memory", "extra memory of the master", "%", []must{{kind: oursAtMost, bound: 5}}},
		{"sync-p999", "p99.9 of writes meanwhile", "µs", []must{{kind: ratioAtMost, bound: 1}}},
		{"sync-max", "longest write meanwhile", "µs", []must{{kind: ratioAtMost, bound: 0.4}}},
	}
}

// replBigScenario measures the first synchronization with values of 1 KB.
func replBigScenario() *scenario {
	s := &scenario{
		name: "replication-1kb",
		doc: fmt.Sprintf("a master with %d keys of 16 B and values of %d B (quick: a sixteenth) and a replica of the same kind: the first synchronization amid %d overwrites/s",
			bgsaveKeys, bgsaveValueSize, replBigWrites),
		secs: 120,
		rows: syncRows(),
	}
	s.run = func(r *run) error {
		if err := r.start(replFlags...); err != nil {
			return err
		}
		n := r.opt.pick(bgsaveKeys, quickBgsaveKeys)
		if _, err := r.load([]string{"SET", "key:" + drive.Random, strings.Repeat("x", bgsaveValueSize)}, drive.Keys{}, n); err != nil {
			return err
		}
		replica, err := launch.StartServer(r.ctx, r.side, replFlags)
		if err != nil {
			return err
		}
		defer func() { _ = replica.Stop() }() // an error does not matter: the replica is not needed any more
		return r.syncReplica(replica, n, bgsaveValueSize, replBigWrites)
	}
	return s
}

func (r *run) replicate() error {
	if err := r.start(replFlags...); err != nil {
		return err
	}
	n := r.opt.pick(replKeys, quickReplKeys)
	if err := r.loadKeys(n); err != nil {
		return err
	}
	replica, err := launch.StartServer(r.ctx, r.side, replFlags)
	if err != nil {
		return err
	}
	defer func() { _ = replica.Stop() }() // an error does not matter: the replica is not needed any more
	if err := r.syncReplica(replica, n, stdValueSize, replWrites); err != nil {
		return err
	}
	if r.wants("set-rps", "lag") {
		res, err := r.standard(&stdBench{test: "set", depth: 16, keys: smallKeys, requests: stdRequests(r.opt, 16)})
		if err != nil {
			return err
		}
		r.set("set-rps", res.rps)
		start := time.Now()
		if err := r.awaitOffsets(replica); err != nil {
			return err
		}
		r.set("lag", time.Since(start).Seconds())
	}
	if !r.wants("apply") {
		return nil
	}
	return r.applyGap(replica)
}

// syncReplica starts the replication while a client writes: rate times per second, values of size
// bytes to n keys.
func (r *run) syncReplica(replica *launch.Server, n, size, rate int) error {
	before, err := proc.Resident(r.srv.Pid())
	if err != nil {
		return err
	}
	stop, done := make(chan struct{}), make(chan error, 1)
	var res *load.Result
	go func() {
		var err error
		res, err = r.open(&load.Load{Conns: probeConns, Rate: rate, Request: []string{"SET", "key:" + drive.Random, strings.Repeat("y", size)}, Keys: drive.Keys{Count: uint64(n)}, Duration: replLimit, Window: bgsaveWindow, Stop: stop})
		done <- err
	}()
	pauseErr := r.pause(500 * time.Millisecond)
	sampler := proc.StartSampler(r.srv.Pid(), 20*time.Millisecond)
	from := time.Now()
	err = r.follow(replica)
	to := time.Now()
	samples := sampler.Finish()
	close(stop)
	if err := firstError(pauseErr, err, <-done); err != nil {
		return err
	}
	peak := before
	for _, s := range samples {
		peak = max(peak, s.Bytes)
	}
	extra, err := r.copied()
	if err != nil {
		return err
	}
	during := res.Windows.Between(from.Sub(res.Began), to.Sub(res.Began))
	r.set("sync", to.Sub(from).Seconds())
	r.set("sync-memory", 100*float64(peak-before+extra)/float64(before))
	r.set("sync-p999", load.Usec(during, 99.9))
	r.set("sync-max", load.Usec(during, 100))
	return nil
}

// follow makes a server a replica and waits until its link is up.
func (r *run) follow(replica *launch.Server) error {
	c, err := load.Dial(replica.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	r.log.add("REPLICAOF 127.0.0.1 <port of the master>, on the replica")
	if _, err := c.Do("REPLICAOF", "127.0.0.1", r.srv.Port); err != nil {
		return err
	}
	for began := time.Now(); time.Since(began) < replLimit; time.Sleep(child.PollGap(time.Since(began))) {
		fields, err := c.Info("replication")
		if err == nil && fields["master_link_status"] == "up" {
			return nil
		}
		if err != nil && !strings.Contains(err.Error(), "LOADING") {
			return err
		}
	}
	return fmt.Errorf("the replica is not up after %v", replLimit)
}

// awaitOffsets waits until the replica has the whole stream of its master.
func (r *run) awaitOffsets(replica *launch.Server) error {
	c, err := r.control()
	if err != nil {
		return err
	}
	defer c.Close()
	rc, err := load.Dial(replica.Addr)
	if err != nil {
		return err
	}
	defer rc.Close()
	master, err := c.Info("replication")
	if err != nil {
		return err
	}
	want, err := strconv.ParseInt(master["master_repl_offset"], 10, 64)
	if err != nil {
		return err
	}
	for end := time.Now().Add(replLimit); time.Now().Before(end); time.Sleep(time.Millisecond) {
		fields, err := rc.Info("replication")
		if err != nil {
			return err
		}
		have, err := strconv.ParseInt(fields["slave_repl_offset"], 10, 64)
		if err != nil {
			return err
		}
		if have >= want {
			return nil
		}
	}
	return fmt.Errorf("the replica is behind after %v", replLimit)
}

// widenBacklog makes the backlog so large that the replica can continue after a gap. It is done
// only now, because the memory would otherwise count for the synchronization.
func (r *run) widenBacklog() error {
	c, err := r.control()
	if err != nil {
		return err
	}
	defer c.Close()
	r.log.add("CONFIG SET repl-backlog-size 2gb")
	_, err = c.Do("CONFIG", "SET", "repl-backlog-size", "2gb")
	return err
}

// applyGap stops the replica, writes to the master, and lets the replica continue.
func (r *run) applyGap(replica *launch.Server) error {
	if err := r.widenBacklog(); err != nil {
		return err
	}
	if err := syscall.Kill(replica.Pid(), syscall.SIGSTOP); err != nil {
		return err
	}
	gap := r.opt.pick(replGap, quickReplGap)
	const size = 512
	r.log.add("SIGSTOP to the replica, SETs until " + strconv.Itoa(gap) + " B of stream have passed, SIGCONT")
	l := &load.Load{Addr: r.srv.Addr, Conns: stdClients, Depth: 16, Request: []string{"SET", "key:" + drive.Random, strings.Repeat("y", size)},
		Keys: drive.Keys{Count: smallKeys}, Total: gap / size}
	_, err := l.Run(r.ctx)
	contErr := syscall.Kill(replica.Pid(), syscall.SIGCONT)
	if err := firstError(err, contErr); err != nil {
		return err
	}
	start := time.Now()
	if err := r.awaitOffsets(replica); err != nil {
		return err
	}
	r.set("apply", time.Since(start).Seconds())
	return nil
}

func manyReplicasScenario() *scenario {
	s := &scenario{
		name: "replicas-20",
		doc: fmt.Sprintf("%d replicas attached at once to a master with 1 GB of values of 1 KB (quick: a sixteenth). The replicas are the generator's: "+
			"they read what they are sent and keep nothing", replMany),
		secs: 60,
		rows: []row{
			{"sync", "time until all are online", "s", []must{{kind: ratioAtMost, bound: 0.8}}},
			{"memory", "extra memory of the master", "%", []must{{kind: oursAtMost, bound: 5}}},
			{"snapshots", "snapshots made for them", "", []must{{kind: oursAtMost, bound: 1}}},
		},
	}
	s.run = (*run).manyReplicas
	return s
}

func (r *run) manyReplicas() error {
	if err := r.start("--repl-diskless-sync-delay", "1"); err != nil {
		return err
	}
	n := r.opt.pick(1_000_000, 60_000)
	if _, err := r.load([]string{"SET", "key:" + drive.Random, strings.Repeat("x", bgsaveValueSize)}, drive.Keys{}, n); err != nil {
		return err
	}
	before, err := proc.Resident(r.srv.Pid())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.ctx, replLimit)
	defer cancel()
	r.log.add(fmt.Sprintf("%d connections: PSYNC ? -1, read the snapshot, REPLCONF ACK", replMany))
	sampler := proc.StartSampler(r.srv.Pid(), 20*time.Millisecond)
	start := time.Now()
	done := make(chan error, replMany)
	for range replMany {
		go func() { done <- load.Take(ctx, r.srv.Addr) }()
	}
	var first error
	for range replMany {
		first = firstError(first, <-done)
	}
	if first == nil {
		first = r.awaitOnline(replMany)
	}
	r.set("sync", time.Since(start).Seconds())
	peak := before
	for _, s := range sampler.Finish() {
		peak = max(peak, s.Bytes)
	}
	extra, err := r.copied()
	r.set("memory", 100*float64(peak-before+extra)/float64(before))
	r.set("snapshots", float64(strings.Count(r.srv.Log.Text(), "Starting BGSAVE for SYNC")))
	return firstError(first, err)
}

// awaitOnline waits until the master has count replicas that are online.
func (r *run) awaitOnline(count int) error {
	c, err := r.control()
	if err != nil {
		return err
	}
	defer c.Close()
	for end := time.Now().Add(replLimit); time.Now().Before(end); time.Sleep(askPoll) {
		fields, err := c.Info("replication")
		if err != nil {
			return err
		}
		online := 0
		for i := range count {
			if strings.Contains(fields["slave"+strconv.Itoa(i)], "state=online") {
				online++
			}
		}
		if online == count {
			return nil
		}
	}
	return fmt.Errorf("not all of %d replicas are online after %v", count, replLimit)
}
