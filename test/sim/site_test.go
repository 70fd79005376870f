package sim

import (
	"bytes"
	"slices"
	"testing"

	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
)

// Clusters that span two sites. The test plays the part of kvorum cluster site. Those with groups are in syncsite_test.go.

const fencedWithinMs = 5000

// sites is a cluster whose node i begins in shard i modulo shards.
type sites struct {
	*ring
	shards          int
	active, standby []*member
}

func newSites(t *testing.T, seed uint64, shards, standbys int) *sites {
	return splitSites(newCluster(t, seed, shards, 1+standbys), shards, 2*shards)
}

// splitSites leaves the first nodes active, and makes the others standbys.
func splitSites(r *ring, shards, active int) *sites {
	s := &sites{r, shards, r.members[:active], r.members[active:]}
	for _, n := range r.members {
		n.site = "a"
		if slices.Contains(s.standby, n) {
			n.site = "b"
		}
		n.reconfigure()
	}
	for _, n := range s.standby {
		n.change(n.m.Standby)
	}
	s.run(1000)
	s.awaitInSync()
	return s
}

func (n *member) siteInfo() *cluster.SiteInfo { return n.m.SiteInfo(n.now(), field{n}.View()) }

func (n *member) generation() uint64 { return n.m.NewestEpoch() >> 32 }

// keys returns the writes of clients in the node's data.
func (n *member) keys() []byte {
	return slices.DeleteFunc(bytes.Clone(n.data.log), func(b byte) bool { return b == '~' || b == '?' })
}

func all(nodes []*member, holds func(*member) bool) bool {
	return !slices.ContainsFunc(nodes, func(n *member) bool { return !holds(n) })
}

func (s *sites) awaitInSync() {
	s.await("the standbys are in sync", settleMs, func() bool {
		return s.trouble() == "" && all(s.standby, func(n *member) bool {
			lag := n.siteInfo().LagMs
			return lag >= 0 && lag < 1000
		})
	})
}

// order is a CLUSTER SITE command, which replies when the disk has the change.
func (s *sites) order(n *member, command func() error) {
	n.change(command)
	saved := false
	n.changeMachine(func() {}, func(error) { saved = true })
	s.await("the change is saved", 1000, func() bool { return saved })
}

// inShard returns the running nodes of a list that are in the shard of a node.
func inShard(nodes []*member, of *member) []*member {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *member) bool { return !n.up || n.view.Shard != of.view.Shard })
}

// switchOver moves the first shards to the standby site. checkHandover fails if that loses a write.
func (s *sites) switchOver(shards int) {
	for _, successor := range s.standby[:shards] {
		for _, n := range inShard(s.standby, successor) {
			s.order(n, n.m.Activate)
		}
		s.run(1000)
		successor.change(func() error { return successor.m.Failover(false, false) })
		s.await("the shard has moved", 10_000, func() bool { return successor.takesWrites() && s.trouble() == "" })
		for _, n := range inShard(s.active, successor) {
			s.order(n, n.m.Standby)
		}
	}
}

// separate loses the active site in one of several ways.
func (s *sites) separate() {
	kind := s.rnd.Intn(5)
	s.note("the active site is lost, in way %d", kind)
	for _, a := range s.active {
		if kind == 0 {
			a.stop()
		}
		for _, b := range s.standby {
			s.dropped[[2]int{a.id, b.id}] = kind != 1
			s.dropped[[2]int{b.id, a.id}] = kind != 2
		}
	}
}

// stirOldSite has a node of the lost site restart, or raise its epoch by a failover.
func (s *sites) stirOldSite() {
	switch n := s.active[s.rnd.Intn(len(s.active))]; {
	case !n.up:
		n.restart()
	case s.rnd.Intn(3) == 0:
		n.stop()
	default:
		s.forcedTo = s.now + forcedMax
		n.changeMachine(func() { _ = n.m.Failover(false, true) }, nil) // only an active replica does it
		n.rest()
	}
}

// promote promotes some nodes, and returns the new masters. pause is called between any two steps. Without forget the old nodes stay
// known, so that only the generations keep them out.
func (s *sites) promote(nodes []*member, forget bool, pause func()) (masters []*member) {
	for _, n := range nodes {
		s.order(n, func() error { return n.m.Promote(1) })
		pause()
	}
	for _, first := range s.standby[:s.shards] {
		n := slices.MaxFunc(inShard(nodes, first), func(a, b *member) int { return int(a.data.end() - b.data.end()) })
		s.order(n, n.m.TakeOverShard)
		masters = append(masters, n)
		pause()
	}
	s.await("the nodes agree", 5000, func() bool {
		return all(nodes, func(n *member) bool {
			return !slices.ContainsFunc(n.view.Served(), func(p cluster.Served) bool { return !slices.Contains(masters, s.members[p.Master.Port-s.ports]) })
		})
	})
	for _, n := range nodes {
		if forget {
			s.forgetAllBut(n, nodes)
		}
		if n.takesWrites() {
			s.fail("node %d takes writes before it is active", n.id)
		}
		s.order(n, n.m.Activate)
	}
	return masters
}

func (s *sites) forgetAllBut(n *member, kept []*member) {
	for _, other := range n.m.Others() {
		if !slices.ContainsFunc(kept, func(k *member) bool { return k.m.Self().ID == other.ID }) {
			n.change(func() error { return n.m.Forget(other.ID[:]) })
		}
	}
}

// reunite brings the old nodes back, and returns which of C7 and C8 are violated.
func (s *sites) reunite(old, masters []*member) (violations []string) {
	had := map[*member][]byte{}
	for _, n := range masters {
		had[n] = n.keys()
	}
	s.note("the sites have contact")
	clear(s.dropped)
	for _, n := range old {
		n.restart()
	}
	s.run(fencedWithinMs)
	for _, n := range old {
		had[n] = n.keys()
	}
	serves := !all(old, func(n *member) bool { return n.view.Fenced && !n.view.OK })

	s.separate() // the fence must hold without the new site, too
	for range 6 {
		s.stirOldSite()
		s.run(1000)
	}
	for _, n := range old {
		n.restart()
	}
	s.run(2 * clusterTimeout)
	if serves || !all(old, func(n *member) bool { return !n.view.OK && bytes.Equal(n.keys(), had[n]) }) {
		violations = append(violations, "C8")
	}
	clear(s.dropped)
	s.run(2 * clusterTimeout)
	if !all(masters, func(n *member) bool { return n.takesWrites() && bytes.HasPrefix(n.keys(), had[n]) }) {
		violations = append(violations, "C7")
	}
	return violations
}

// rejoin makes the old nodes standbys, with a Meet in either direction.
func (s *sites) rejoin(old, promoted, masters []*member) {
	for _, n := range promoted {
		s.forgetAllBut(n, promoted)
	}
	for _, n := range old {
		s.order(n, n.m.ResetFenced)
		n.stop()
		n.file = nil
		n.start()
		from, to := n, masters[n.id%s.shards]
		id := to.view.Self.ID
		if s.rnd.Intn(2) == 0 {
			from, to = to, from
		}
		from.change(func() error { return from.m.Meet(hostIP, int64(s.ports+to.id), int64(busPort+to.id)) })
		s.await("the node has joined", 5000, func() bool { return n.m.Find(id[:]) != nil })
		n.change(func() error { return n.m.Replicate(id[:], false) })
	}
	s.active, s.standby = promoted, old
	s.awaitInSync()
}

// loseSite runs one history, and returns the violations of reunite.
func loseSite(t *testing.T, seed uint64, fencing bool) []string {
	s := newSites(t, seed, 3+int(seed%2), 1+int(seed/2%2))
	for range 4 {
		s.disturb()
		s.run(int64(s.rnd.Intn(4000)))
	}
	s.run(12_000) // the faults end by themselves
	s.heal()
	if !all(s.standby, func(n *member) bool { return n.promotedAt == 0 }) {
		s.fail("a standby has been promoted")
	}
	s.awaitInSync()
	if s.rnd.Intn(3) == 0 {
		s.switchOver(1 + s.rnd.Intn(s.shards))
	}

	old, promoted := s.active, s.standby
	if last := len(promoted) - 1; last >= s.shards && s.rnd.Intn(2) == 0 {
		promoted[last].stop()
		old, promoted = append(slices.Clone(old), promoted[last]), promoted[:last]
	}
	s.noFence = !fencing
	if s.noFence {
		for _, n := range s.members {
			n.m.IgnoreGenerations()
		}
	}
	s.separate()
	s.run(int64(s.rnd.Intn(3 * clusterTimeout)))

	masters := s.promote(promoted, fencing && s.rnd.Intn(2) == 0, func() {
		switch n := promoted[s.rnd.Intn(len(promoted))]; {
		case !fencing:
		case s.rnd.Intn(20) == 0:
			clear(s.dropped)
		case s.rnd.Intn(10) == 0:
			n.stop()
			n.start()
		default:
			s.stirOldSite()
		}
		if fencing {
			s.run(int64(s.rnd.Intn(500)))
		}
	})
	s.await("the new site serves", 5000, func() bool { return all(masters, (*member).takesWrites) })
	for range s.rnd.Intn(8) {
		s.stirOldSite()
		s.run(int64(s.rnd.Intn(2000)))
	}

	violations := s.reunite(old, masters)
	if fencing && violations != nil {
		s.fail("violated: %v", violations)
	}
	if fencing {
		s.rejoin(old, promoted, masters)
	}
	return violations
}

func TestSiteLoss(t *testing.T) {
	t.Parallel()
	first, last := seedRange(t, flagClusters())
	for seed := first; seed <= last; seed++ {
		loseSite(t, seed, true)
	}
}

func TestSitesNeedGenerations(t *testing.T) {
	t.Parallel()
	var seen []string
	for seed := uint64(1); !slices.Contains(seen, "C7") || !slices.Contains(seen, "C8"); seed++ {
		if seed > 20 {
			t.Fatalf("without the rule only these invariants fail: %v", seen)
		}
		seen = append(seen, loseSite(t, seed, false)...)
	}
}

// A node misses the announcements of the takeovers. The promotion does not wait for the next regular ping.
func TestPromotingNodesAgreeQuickly(t *testing.T) {
	t.Parallel()
	s := newSites(t, 1, 3, 2)
	for _, n := range s.standby {
		n.timeout = 60_000
		n.reconfigure()
		s.order(n, func() error { return n.m.Promote(1) })
	}
	s.run(2000)
	observer := s.standby[len(s.standby)-1]
	observer.m.Drop(int64(bus.Pong))
	for _, n := range s.standby[:s.shards] {
		s.order(n, n.m.TakeOverShard)
	}
	s.await("the node knows all roles", 1000, func() bool {
		return !slices.ContainsFunc(observer.view.Served(), func(p cluster.Served) bool {
			return slices.Contains(s.active, s.members[p.Master.Port-s.ports])
		})
	})
}

// The stream stalls while the bus works, and the clocks of the sites differ.
func TestStandbyHasAllWritesBeforeItsCatchUpTime(t *testing.T) {
	t.Parallel()
	s := newSites(t, 1, 3, 1)
	master, standby := s.active[0], s.standby[0]
	master.wrong = 60_000
	type moment struct{ unixMs, end int64 }
	var past []moment
	check := func() *cluster.SiteInfo {
		info := standby.siteInfo()
		for _, at := range past {
			if at.unixMs <= info.CaughtUpMs && at.end > standby.data.end() {
				s.fail("the standby says %d, and lacks a write of %d", info.CaughtUpMs, at.unixMs)
			}
		}
		return info
	}
	for i := range 600 {
		standby.data.starved = i >= 300
		s.write(master.data)
		past = append(past, moment{field{standby}.View().UnixMs, master.data.end()})
		s.run(10)
		if lag := check().LagMs; i < 300 && lag > 1000 {
			s.fail("a healthy standby lags by %d ms", lag)
		}
	}
	before := check().CaughtUpMs
	master.stop()
	s.order(standby, func() error { standby.m.SaveAgain(); return nil })
	standby.stop()
	standby.start()
	if after := check().CaughtUpMs; after != before {
		s.fail("a restart has changed the time from %d to %d", before, after)
	}
	standby.stop()
	standby.file = standby.file.first(10)
	standby.start()
	check()
}

func TestEmptySiteWaitsForUnreachableStandbys(t *testing.T) {
	t.Parallel()
	s := newSites(t, 1, 3, 1)
	for _, a := range s.active {
		a.stop()
		a.file = nil
		for _, b := range s.standby {
			s.cut[[2]int{a.id, b.id}] = true
		}
	}
	for _, a := range s.active {
		a.start()
	}
	s.run(10 * clusterTimeout)
	clear(s.cut)
	s.run(10 * clusterTimeout)
	for _, n := range s.members {
		if kept := n.m.SiteState().Role == bus.SiteStandby; n.takesWrites() || (n.data.writes() > 0) != kept {
			s.fail("node %d has %d writes", n.id, n.data.writes())
		}
	}
	masters := s.promote(s.standby, true, func() {})
	s.await("the new site serves", 5000, func() bool { return all(masters, (*member).takesWrites) })
}
