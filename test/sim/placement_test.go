package sim

import (
	"slices"
	"strings"
	"testing"

	"kvorum/rules/cluster"
)

const spreadDelay = 5000

// place gives the nodes their hosts, a letter each, and enables balancing. Node i is in shard i modulo the number of masters.
func (r *ring) place(hosts string) {
	for i, n := range r.members {
		n.physicalHost, n.spreadDelay = hosts[i:i+1], spreadDelay
		n.reconfigure()
	}
}

func (n *member) reconfigure() { n.change(func() error { n.m.Configure(n.settings()); return nil }) }

// shardHosts returns the hosts of each shard's running nodes, with the master's first.
func (r *ring) shardHosts() (shards []string) {
	for _, master := range r.members {
		if !master.up || master.view.Replica {
			continue
		}
		hosts := master.physicalHost
		for _, n := range r.members {
			if n.up && n.master() == master {
				hosts += n.physicalHost
			}
		}
		shards = append(shards, hosts)
	}
	return shards
}

// canKeepMajority reports whether masters can be chosen for the remaining shards so that each host has fewer than half of all.
func canKeepMajority(chosen string, remaining []string) bool {
	if len(remaining) == 0 {
		return !strings.ContainsFunc(chosen, func(host rune) bool { return 2*strings.Count(chosen, string(host)) >= len(chosen) })
	}
	return strings.ContainsFunc(remaining[0], func(host rune) bool { return canKeepMajority(chosen+string(host), remaining[1:]) })
}

func (r *ring) keepsMajority() bool {
	masters := ""
	for _, hosts := range r.shardHosts() {
		masters += hosts[:1]
	}
	return canKeepMajority(masters, nil)
}

func (r *ring) expectNoFailover(ms int64) {
	before := r.wins
	r.run(ms)
	if r.wins != before {
		r.fail("an unexpected failover has led to %v", r.shardHosts())
	}
}

func (r *ring) awaitSpread(ms int64) {
	for end := r.now + ms; !r.keepsMajority() || r.someFailsOver(); r.run(1000) {
		if r.now > end {
			r.fail("the masters are not spread: %v", r.shardHosts())
		}
	}
}

func (r *ring) someFailsOver() bool {
	return slices.ContainsFunc(r.members, func(n *member) bool { return n.up && n.isPaused() })
}

func TestMastersSpreadAfterFaults(t *testing.T) {
	t.Parallel()
	first, last := seedRange(t, flagClusters()/5)
	cured := 0
	for seed := first; seed <= last; seed++ {
		r := newCluster(t, seed, 3+int(seed%3), 1+int(seed%2))
		hosts, count := "", 3+r.rnd.Intn(2)
		for range r.members {
			hosts += string(rune('A' + r.rnd.Intn(count)))
		}
		r.place(hosts)
		for range 12 {
			r.disturb()
			r.run(int64(r.rnd.Intn(3 * spreadDelay)))
		}
		r.heal()
		unsafe := !r.keepsMajority()
		r.run(forcedMax)
		if canKeepMajority("", r.shardHosts()) {
			r.awaitSpread(30 * spreadDelay)
			if unsafe {
				cured++
			}
		}
		r.expectNoFailover(6 * spreadDelay)
	}
	t.Logf("%d unsafe layouts were cured after the faults", cured)
}

// crowded returns a cluster whose only cure is the promotion of node 3 in place of node 0.
func crowded(t *testing.T) *ring {
	r := newCluster(t, 1, 3, 1)
	r.place("AAB" + "CBA")
	return r
}

func TestWhatSuspendsSpreading(t *testing.T) {
	t.Parallel()
	avoid := func(n *member, ms int64) { n.change(func() error { n.m.Avoid(ms); return nil }) }
	for name, suspend := range map[string]func(r *ring) (resume func()){
		"a delay of 0 on a node, until it is dead": func(r *ring) func() {
			r.members[5].spreadDelay = 0
			r.members[5].reconfigure()
			return r.members[5].stop
		},
		"maintenance, until the restart": func(r *ring) func() {
			avoid(r.members[3], cluster.AvoidSecMax*1000)
			return func() { r.members[3].stop(); r.members[3].restart() }
		},
		"maintenance, until its time is over": func(r *ring) func() {
			avoid(r.members[3], 8*spreadDelay)
			return func() {}
		},
		"a flapping node": func(r *ring) func() {
			for i := range int64(7) {
				r.after(i*6000, r.members[5].stop)
				r.after(i*6000+4000, r.members[5].restart)
			}
			return func() {}
		},
		"an open slot": func(r *ring) func() {
			source, target := r.members[0], r.members[1].m.Self().ID
			source.change(func() error { source.m.Reopen(slotOfSecondShard, cluster.SlotImports, target[:]); return nil })
			return func() { source.change(func() error { source.m.EndImports(r.members[1].m.ShardSlots()); return nil }) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := crowded(t)
			resume := suspend(r)
			r.expectNoFailover(8 * spreadDelay)
			resume()
			r.awaitSpread(4 * spreadDelay)
		})
	}
}

const slotOfSecondShard = 8000

// The replica reaches its master but no other voter, so each attempt pauses the master's clients in vain.
func TestFailedSpreadingDoublesTheDelay(t *testing.T) {
	t.Parallel()
	r := crowded(t)
	for _, n := range r.members {
		n.timeout = 600_000
		n.reconfigure()
	}
	r.run(2000)
	r.dropped[[2]int{3, 1}], r.dropped[[2]int{3, 2}] = true, true
	var pauses []int64
	for end := r.now + 20*spreadDelay; r.now < end; {
		was := r.someFailsOver()
		r.run(100)
		if !was && r.someFailsOver() {
			pauses = append(pauses, r.now)
		}
	}
	if len(pauses) < 3 {
		r.fail("attempts at %v", pauses)
	}
	for i := 1; i < len(pauses); i++ {
		if pauses[i]-pauses[i-1] < spreadDelay<<i {
			r.fail("attempts at %v", pauses)
		}
	}
}

func TestOrphanGetsAReplicaOnAnotherHost(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		r := newCluster(t, seed+1, 3, 2)
		r.place("ABC" + "BAA" + "CAB")
		r.members[3].stop()
		r.members[6].stop()
		r.run(20_000)
		if have := r.shardHosts(); !slices.Equal(have, []string{"AB", "BAA", "CA"}) {
			r.fail("the shards are on %v", have)
		}
	}
}
