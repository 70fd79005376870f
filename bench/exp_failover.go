//go:build linux

package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

const (
	failoverKills      = 10 // masters of one run
	quickFailoverKills = 2
	failoverSentinels  = 3
	failoverReplicas   = 2
	failoverDownAfter  = 1000             // ms
	failoverLimit      = 60 * time.Second // longest wait for a state
)

func failoverScenario() *scenario {
	return replacementScenario("failover", "the masters are killed, one after the other, at random moments", (*run).failOver,
		must{kind: oursAtMost, bound: 1})
}

func silenceScenario() *scenario {
	return replacementScenario("silence", "the masters are stopped, one after the other, at random moments: they keep their connections "+
		"and answer nothing, as if their host had vanished", (*run).fallSilent)
}

func replacementScenario(name, what string, run func(*run) error, proxyMusts ...must) *scenario {
	musts := []must{{kind: ratioAtMost, bound: 0.7}}
	return &scenario{
		name: name,
		doc: fmt.Sprintf("%d Sentinels watch %d masters with %d replicas each (quick: %d masters), all of one kind; down-after-milliseconds %d; %s",
			failoverSentinels, failoverKills, failoverReplicas, quickFailoverKills, failoverDownAfter, what),
		secs: 55, defaultsOnly: true,
		rows: []row{
			{"median", "time until the new master takes a write, median", "s", musts},
			{"p95", "the same, p95", "s", musts},
			{"client", "time until a client of go-redis with default settings has written again, median", "s", nil},
			{"proxy", "time until a plain client of kvorum proxy has written again, median", "s", proxyMusts},
		},
		run: run,
	}
}

func (r *run) failOver() error {
	r.log.add("kill -9 of a master; SETs to its replicas until one takes them")
	return r.replaceMasters(syscall.SIGKILL)
}

func (r *run) fallSilent() error {
	r.log.add("SIGSTOP to a master; SETs to its replicas until one takes them")
	return r.replaceMasters(syscall.SIGSTOP)
}

// replaceMasters sends a signal to one master after the other, and measures how soon it is replaced.
func (r *run) replaceMasters(fault syscall.Signal) (err error) {
	var started []*launch.Server
	defer func() {
		for _, s := range started {
			err = errors.Join(err, s.Stop())
		}
	}()
	kills := r.opt.pick(failoverKills, quickFailoverKills)
	groups := make([][]*launch.Server, kills) // the master comes first
	for i := range groups {
		for range 1 + failoverReplicas {
			s, err := launch.StartServer(r.ctx, r.side, replFlags)
			if err != nil {
				return err
			}
			started, groups[i] = append(started, s), append(groups[i], s)
		}
		r.srv = groups[i][0]
		for _, replica := range groups[i][1:] {
			if err := r.follow(replica); err != nil {
				return err
			}
		}
	}
	r.srv = nil // stop would end it a second time
	var sentinels []*launch.Server
	for range failoverSentinels {
		s, err := launch.StartSentinel(r.ctx, r.side, groups, failoverSentinels/2+1, failoverDownAfter)
		if err != nil {
			return err
		}
		started, sentinels = append(started, s), append(sentinels, s)
	}
	for i := range groups {
		for _, s := range sentinels {
			if err := load.AwaitWatched(s.Addr, fmt.Sprint("m", i), failoverReplicas, failoverSentinels, failoverLimit); err != nil {
				return err
			}
		}
	}
	var proxy *launch.Server
	if !r.side.IsRedis() && r.wants("proxy") {
		var masters []*launch.Server
		for _, group := range groups {
			masters = append(masters, group[0])
		}
		if proxy, err = r.launchProxy(r.side, []string{"proxy"}, masters, "sentinels: "+strings.Join(addresses(sentinels), " ")); err != nil {
			return err
		}
		started = append(started, proxy)
	}
	return r.timeReplacements(fault, groups, sentinels, proxy)
}

// timeReplacements sends a signal to the first server of each group and records the figures. proxy may be nil.
func (r *run) timeReplacements(fault syscall.Signal, groups [][]*launch.Server, sentinels []*launch.Server, proxy *launch.Server) error {
	var times []float64
	clientTimes := map[string][]float64{} // by figure
	for i, group := range groups {
		client := load.Follower(addresses(sentinels), fmt.Sprint("m", i))
		defer client.Close()
		writers := map[string]func() error{"client": func() error { return client.Set(r.ctx, "k", "v", 0).Err() }}
		if proxy != nil {
			plain, err := load.Dial(proxy.Addr)
			if err != nil {
				return err
			}
			defer plain.Close()
			key, err := keyAt(plain, group[0])
			if err != nil {
				return err
			}
			writers["proxy"] = func() error { _, err := plain.Do("SET", key, "v"); return err }
		}
		for _, write := range writers {
			if err := write(); err != nil {
				return err
			}
		}
		if err := r.pause(rand.N(time.Second)); err != nil {
			return err
		}
		start := time.Now()
		if err := group[0].Signal(fault); err != nil {
			return err
		}
		written := map[string]<-chan float64{}
		for figure, write := range writers {
			written[figure] = writeAgain(write, start)
		}
		took, err := load.FirstWritable(addresses(group[1:]), "k", start, failoverLimit)
		if err != nil {
			return err
		}
		times = append(times, took.Seconds())
		for figure, seconds := range written {
			clientTimes[figure] = append(clientTimes[figure], <-seconds)
		}
		if fault == syscall.SIGSTOP { // a stopped process would not end in order
			if err := group[0].Kill(); err != nil {
				return err
			}
		}
	}
	slices.Sort(times)
	r.set("median", drive.Median(times))
	r.set("p95", times[(95*len(times)+99)/100-1])
	for figure, seconds := range clientTimes {
		r.set(figure, drive.Median(seconds))
	}
	return nil
}

// writeAgain repeats a write until a new master takes it. The channel gets the seconds since start.
func writeAgain(write func() error, start time.Time) <-chan float64 {
	written := make(chan float64, 1)
	go func() {
		for ok := false; !ok && time.Since(start) < failoverLimit; time.Sleep(time.Millisecond) {
			// The old master may answer a little longer than the call that ends it takes.
			ok = write() == nil && time.Since(start) > failoverDownAfter/2*time.Millisecond
		}
		written <- time.Since(start).Seconds()
	}()
	return written
}

// keyAt returns a key that a proxy sends to a master.
func keyAt(proxy *load.Client, master *launch.Server) (string, error) {
	for i := range 10_000 {
		key := fmt.Sprint(i, ":key") // the default hash spreads keys that differ at their beginning
		where, err := proxy.Do("PROXY", "WHERE", key)
		if err != nil || strings.HasSuffix(where, master.Addr) {
			return key, err
		}
	}
	return "", fmt.Errorf("the proxy sends no key to %s", master.Addr)
}

// addresses returns the addresses of servers.
func addresses(servers []*launch.Server) (list []string) {
	for _, s := range servers {
		list = append(list, s.Addr)
	}
	return list
}
