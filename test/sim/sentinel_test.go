package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/need"
	"kvorum/rules/repl"
	"kvorum/rules/sentinel"
)

// Rings of Sentinels under faults. The invariants are those of package sentinel.

var (
	flagRings   = need.CountFlag("rings", 5, 50, "how many rings of Sentinels")
	flagMasters = need.CountFlag("masters", 10, 40, "how many masters fail at once")
)

const (
	ringDownAfter = 1000
	infoPeriod    = 10_000
	healthyMs     = 100_000 // longest time from the end of all faults to a healthy ring
)

// kill ends the process of a data server: its host closes the connections.
func (w *world) kill(n *node) {
	w.note("server %d ends at %d", n.id, n.end())
	for _, c := range n.ordered() {
		n.closePeer(c.id)
	}
	n.hangup()
	n.dead, n.endedAt = true, w.now
	n.hangUpAll()
	if n.group != nil {
		n.group.hangUp()
	}
}

// hangUpAll closes the connections of Sentinels.
func (n *node) hangUpAll() {
	for _, s := range slices.Clone(n.sessions) {
		s.lose()
	}
}

// revive starts a data server again that has ended, without its data if empty is set.
func (w *world) revive(id int, empty bool) {
	n := w.nodes[id]
	if !n.dead {
		return
	}
	file := n.save()
	if empty {
		file = nil
	}
	w.restart(n, file, true)
}

// restart starts a Sentinel again that has ended.
func (g *guard) restart() {
	if !g.up {
		g.w.note("sentinel %d starts", g.id-guardPort)
		g.start()
	}
}

// promoted checks S5 when a Sentinel makes a replica master by itself: no server of its group has data, also on the disk of
// one that is away, while this one has none. A server that has restarted without data may have got its first writes
// since the Sentinels asked for its INFO.
func (n *node) promoted(by *guard) {
	w := n.w
	_, byHand := w.manual[by]
	for _, other := range w.groupOf((n.id - 1) / w.group) {
		if len(other.log) > 0 && len(n.log) == 0 && !byHand && other.lived() > infoPeriod {
			w.fail("S5: sentinel %d promotes server %d, which has no data; server %d has %d bytes", by.id-guardPort, n.id, other.id, len(other.log))
		}
	}
}

// lived returns for how long the process of a server has run, or ran until it ended.
func (n *node) lived() int64 {
	if n.dead {
		return n.endedAt - n.startedAt
	}
	return n.w.now - n.startedAt
}

// voteLeaves checks S1: a Sentinel gives the vote of an epoch to one candidate.
func (g *guard) voteLeaves(port int, epoch, leader string) {
	key := fmt.Sprint((port-1)/g.w.group, " ", epoch)
	if before := g.voted[key]; before != "" && before != leader {
		g.w.fail("S1: sentinel %d votes for %s and for %s in epoch %s", g.id-guardPort, before, leader, epoch)
	}
	g.voted[key] = leader
}

// helloLeaves checks S2: epochs only grow, and one epoch of a configuration names one master.
func (g *guard) helloLeaves(text string) {
	f := strings.Split(text, ",")
	epoch, _ := strconv.Atoi(f[7])
	if epoch < g.published[f[4]] && g.configEpoch(f[4]) < g.published[f[4]] { // else the message has waited for the disk, behind a vote
		g.w.fail("S2: sentinel %d says configuration %d of %s after %d", g.id-guardPort, epoch, f[4], g.published[f[4]])
	}
	g.published[f[4]] = max(epoch, g.published[f[4]])
	key := f[4] + " " + f[7]
	if before := g.w.named[key]; before != "" && before != f[6] {
		g.w.fail("S2: configuration %s names the master %s, sentinel %d says %s", key, before, g.id-guardPort, f[6])
	}
	g.w.named[key] = f[6]
}

func (g *guard) configEpoch(name string) int {
	fields, _ := g.m.Master(g.w.now, name)
	at := slices.IndexFunc(fields, func(f sentinel.Field) bool { return f.Name == "config-epoch" })
	epoch, _ := strconv.Atoi(fields[at].Value)
	return epoch
}

// seen checks an event against the invariants.
func (w *world) seen(g *guard, n sentinel.Notice) {
	if n.Type == "+switch-master" {
		w.switches++
	}
	if n.Type != "+elected-leader" {
		return
	}
	if w.manual[g] {
		w.manual[g] = false
		return
	}
	delete(w.manual, g)
	// S3: the votes are really there.
	name := strings.Fields(n.Text)[1]
	votes, epoch := 0, 0
	for key, leader := range g.voted {
		var i, e int
		fmt.Sscan(key, &i, &e)
		if name == "m"+strconv.Itoa(i) && leader == g.runID() {
			epoch = max(epoch, e)
		}
	}
	for _, other := range w.guards {
		if other.voted[fmt.Sprint(name[1:], " ", epoch)] == g.runID() {
			votes++
		}
	}
	if votes < len(w.guards)/2+1 {
		w.fail("S3: sentinel %d leads epoch %d of %s with %d votes", g.id-guardPort, epoch, name, votes)
	}
}

func (g *guard) runID() string { return fmt.Sprintf("%040x", g.id) }

// disturbRing causes a random fault, which ends after some time.
func (w *world) disturbRing() {
	g := w.guards[w.rnd.Intn(len(w.guards))]
	n := w.nodes[1+w.rnd.Intn(len(w.nodes)-1)]
	if w.rnd.Intn(2) == 0 { // most is to be seen when a master fails
		n = w.nodes[max(g.master("m0"), 1)]
	}
	hosts := []int{}
	for _, g := range w.guards {
		hosts = append(hosts, g.id)
	}
	for _, n := range w.nodes[1:] {
		hosts = append(hosts, n.id)
	}
	a, b := hosts[w.rnd.Intn(len(hosts))], hosts[w.rnd.Intn(len(hosts))]
	later := func(repair func()) { w.after(int64(w.rnd.Intn(12_000)), repair) }
	switch w.rnd.Intn(15) {
	case 0:
		w.sunder([]int{a}, []int{b})
	case 1:
		w.note("%d does not hear %d", b, a)
		w.dropped[[2]int{a, b}] = true
		later(func() { delete(w.dropped, [2]int{a, b}) })
	case 2, 3:
		w.sunder([]int{a}, hosts)
	case 4: // a master alone with one Sentinel
		w.sunder([]int{g.id, n.id}, slices.DeleteFunc(hosts, func(id int) bool { return id == g.id || id == n.id }))
	case 5, 6:
		if g.up {
			g.stop()
			later(func() { g.restart() })
		}
	case 7:
		w.note("sentinel %d stands still", g.id-guardPort)
		g.frozen = true
		later(func() { g.frozen = false })
	case 8, 9, 10:
		if !n.dead {
			w.kill(n)
			empty := w.rnd.Intn(4) == 0 && w.sync == nil // a group loses files by damageServer
			later(func() { w.revive(n.id, empty) })
		}
	case 11:
		w.restartAtOnce(n)
	case 12:
		w.note("server %d stands still", n.id)
		n.frozen = true
		later(func() { n.frozen = false })
	case 13:
		if g.up && !g.frozen {
			w.note("sentinel %d is told to begin a failover", g.id-guardPort)
			w.manual[g] = true
			g.core.Change(w.now, func() {
				if err := g.m.Failover(w.now, "m0"); err != nil {
					w.note("sentinel %d: %v", g.id-guardPort, err)
				}
			}, nil)
			g.rest()
		}
	case 14:
		f := repl.Failover{TimeoutMs: 3000, Successors: n.group.successors()}
		if !n.dead && n.m.CheckFailover(f) == "" {
			w.note("server %d hands over by itself", n.id)
			n.step(f)
		}
	}
}

// restartAtOnce restarts a server that runs.
func (w *world) restartAtOnce(n *node) {
	switch {
	case n.dead:
	case n.group != nil:
		w.kill(n)
		w.revive(n.id, false)
	default:
		w.restartFromAOF(n)
		n.hangUpAll()
	}
}

// sunder cuts the network between two groups of hosts for a while.
func (w *world) sunder(some, others []int) {
	w.note("%v cannot reach %v", some, others)
	var pairs [][2]int
	for _, a := range some {
		for _, b := range others {
			if a != b {
				pairs = append(pairs, [2]int{min(a, b), max(a, b)})
				w.cut[pairs[len(pairs)-1]] = true
			}
		}
	}
	w.after(int64(w.rnd.Intn(12_000)), func() {
		w.note("%v can reach %v again", some, others)
		for _, pair := range pairs {
			delete(w.cut, pair)
		}
	})
}

func (w *world) endRingFaults() {
	w.note("all faults end")
	clear(w.cut)
	clear(w.dropped)
	w.rejected = nil
	for _, n := range w.nodes[1:] {
		n.frozen = false
		w.revive(n.id, false)
	}
	for _, g := range w.guards {
		g.frozen = false
		g.restart()
	}
}

// healRing ends all faults. It returns the time until all Sentinels name one master, which all other servers follow.
func (w *world) healRing() int64 {
	w.endRingFaults()
	began := w.now
	for why := w.trouble(); why != ""; why = w.trouble() {
		if w.now-began > healthyMs {
			w.fail("S4: the ring is not healthy %d s after the end of all faults: %s", healthyMs/1000, why)
		}
		w.run(100)
	}
	return w.now - began
}

// trouble returns what is wrong with a ring, or "".
func (w *world) trouble() string {
	for i := range (len(w.nodes) - 1) / w.group {
		name := "m" + strconv.Itoa(i)
		master := 0
		for _, g := range w.guards {
			port := g.master(name)
			if master != 0 && port != master {
				return fmt.Sprintf("two masters of %s: %d and %d", name, master, port)
			}
			master = port
		}
		for _, n := range w.groupOf(i) {
			l := n.m.Link()
			switch {
			case n.id == master && n.m.IsReplica():
				return fmt.Sprintf("master %d is a replica", n.id)
			case n.id != master && (!n.m.IsReplica() || l.Port != master):
				return fmt.Sprintf("server %d does not follow %d", n.id, master)
			case n.id != master && l.State.String() != "connected":
				return fmt.Sprintf("server %d is not connected to %d: %s", n.id, master, l.State)
			}
		}
	}
	return ""
}

// master returns the port of a master as a Sentinel knows it.
func (g *guard) master(name string) int {
	for _, lines := range g.m.Lines() {
		for _, line := range lines.Lines {
			if f := strings.Fields(line); len(f) > 4 && f[1] == "monitor" && f[2] == name {
				port, _ := strconv.Atoi(f[4])
				return port
			}
		}
	}
	return 0
}

func TestSentinelsUnderFaults(t *testing.T) {
	t.Parallel()
	first, last := seedRange(t, flagRings())
	longest, switches := int64(0), 0
	for seed := first; seed <= last && !t.Failed(); seed++ {
		size := 3 + int(seed%5)
		w := newRing(t, seed, size, 1, 1+int(seed%2), size/2+1, ringDownAfter)
		w.run(10_000)
		for range 40 {
			w.disturbRing()
			for range w.rnd.Intn(20) {
				for _, n := range w.nodes[1:] {
					if !n.dead && !n.frozen {
						w.write(n)
					}
				}
				w.run(int64(w.rnd.Intn(500)))
			}
		}
		took := w.healRing()
		switches += w.switches
		if *flagSeed != 0 {
			t.Log(strings.Join(w.trace, "\n"))
		}
		if took > longest {
			longest = took
			t.Logf("ring %d is healthy after %d ms", seed, took)
		}
	}
	t.Logf("%d times a Sentinel has named a new master", switches)
}

// A site fails, and with it all masters. 17 Sentinels replace each of them in three times the time after which a master
// counts as down, although all elections take place at once.
func TestAllMastersAreReplacedAtOnce(t *testing.T) {
	t.Parallel()
	const guards = 17
	w := newRing(t, max(*flagSeed, 1), guards, flagMasters(), 1, guards/2+1, ringDownAfter)
	w.run(4000) // time for the Sentinels to find each other
	// Some transfers of the data fail, and Sentinels do not promote a replica without data.
	for i := range flagMasters() {
		for w.groupOf(i)[1].m.Link().State != repl.LinkConnected {
			w.run(ringDownAfter)
		}
	}
	for i := range flagMasters() {
		w.kill(w.groupOf(i)[0])
	}
	failed := w.now
	for left := w.unreplaced(); len(left) > 0; left = w.unreplaced() {
		if w.now-failed >= 3*ringDownAfter {
			w.fail("%d of %d masters are not replaced %d ms after all have failed: %v", len(left), flagMasters(), w.now-failed, left)
		}
		w.run(50)
	}
	t.Logf("%d masters are replaced after %d ms", flagMasters(), w.now-failed)
}

// unreplaced returns the masters for which some Sentinel does not name the first replica yet.
func (w *world) unreplaced() (names []string) {
	for i := range (len(w.nodes) - 1) / w.group {
		name, want := "m"+strconv.Itoa(i), strconv.Itoa(w.groupOf(i)[1].id)
		if slices.ContainsFunc(w.guards, func(g *guard) bool {
			_, port, _ := g.m.MasterAddress(name)
			return port != want
		}) {
			names = append(names, name)
		}
	}
	return names
}

// starve lets a Sentinel run for some milliseconds at a time only, and wait for the processor for up to waitMs between.
func (g *guard) starve(waitMs int) {
	g.frozen = !g.frozen
	next := 1 + g.w.rnd.Intn(20)
	if g.frozen {
		next = 1 + g.w.rnd.Intn(waitMs)
	}
	g.w.after(int64(next), func() { g.starve(waitMs) })
}

// Nine Sentinels run for some milliseconds at a time only, and then wait for a processor for up to 1.5 s, so many of them
// begin a failover before they hear of each other. They do not split their votes again and again.
func TestStarvedSentinelsAgreeSoon(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const rings = 25
	total := 0
	for seed := uint64(1); seed <= rings; seed++ {
		w := newRing(t, seed, 9, 1, 1, 5, 5000)
		w.run(10_000)
		for _, g := range w.guards {
			g.starve(1500)
		}
		w.run(5000)
		w.kill(w.groupOf(0)[0])
		for failed := w.now; len(w.unreplaced()) > 0; w.run(50) {
			if w.now-failed > healthyMs {
				w.fail("nobody has replaced the master")
			}
		}
		elections := w.epoch()
		total += elections
		if elections > 10 {
			w.fail("%d elections were needed", elections)
		}
	}
	if total > 4*rings {
		t.Errorf("%d rings have needed %d elections", rings, total)
	}
}

// epoch returns the newest epoch that a Sentinel has on its disk.
func (w *world) epoch() (newest int) {
	for _, g := range w.guards {
		for _, line := range g.disk {
			if text, ok := strings.CutPrefix(line, "sentinel current-epoch "); ok {
				epoch, _ := strconv.Atoi(text)
				newest = max(newest, epoch)
			}
		}
	}
	return newest
}
