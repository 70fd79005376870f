package interop

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/test/netns"
	"kvorum/test/peer"
)

// Masters and replicas, kvorum and the real server, in networks that lose packets, delay them or
// let them pass in one direction only.
//
//	KVORUM_CHAOS=N   each trouble N times one after the other; `make chaos`

const (
	lossPermil = 50
	lateBy     = 200 * time.Millisecond
	writesEach = 400 // a trouble lasts for at least so many writes to each master
)

// troubles are faults that the links have to survive. round is called while the links work and
// clients write to the masters.
var troubles = []struct {
	name    string
	timeout string               // repl-timeout, in seconds
	from    func(a *twoNetworks) // a fault that lasts from the first synchronization on, or nil
	round   func(*testing.T, *twoNetworks)
}{
	{"partition", "2", nil, partition},
	{"half-open", "2", nil, halfOpen},
	{"loss", "30", (*twoNetworks).lossy, throughLoss},
	{"delay", "30", (*twoNetworks).late, throughDelay},
}

// twoNetworks are masters in one network and their replicas in another.
type twoNetworks struct {
	*netns.Network // the masters are on host 0, the replicas on host 1
	pairs          []*pair
}

type pair struct {
	m, r *server
	l    *writing // the writes to the master
}

// Whatever happens to the packets between a master and its replica, the replica has the master's
// data soon afterwards and never needs a second full synchronization.
func TestChaos(t *testing.T) {
	t.Parallel()
	rounds := chaosRounds(t)
	for _, trouble := range troubles {
		t.Run(trouble.name, func(t *testing.T) {
			t.Parallel() // mostly waiting
			seed := seed.Of(t)
			a := &twoNetworks{Network: netns.New(t, seed, 2)}
			for _, ours := range [][2]bool{{true, true}, {false, true}, {true, false}} {
				p := &pair{m: a.start(t, 0, ours[0], trouble.timeout), r: a.start(t, 1, ours[1], trouble.timeout)}
				before := load(t, p.m, seed, 1)
				before.more(t, writesEach)
				before.stop()
				a.pairs = append(a.pairs, p)
			}
			if trouble.from != nil {
				trouble.from(a)
			}
			for _, p := range a.pairs {
				p.r.do(t, "REPLICAOF", a.Host(0), strconv.Itoa(p.m.port))
			}
			a.up(t)
			for round := range rounds {
				for i, p := range a.pairs {
					p.l = load(t, p.m, seed+uint64(1+round*len(a.pairs)+i), 1)
				}
				trouble.round(t, a)
				for _, p := range a.pairs {
					p.l.stop()
				}
				a.healed(t)
			}
			for from := range 2 {
				lost, passed := a.Way(from, 1-from).Lost.Load(), a.Way(from, 1-from).Passed.Load()
				t.Logf("from %s: %d packets lost of %d", a.Host(from), lost, lost+passed)
			}
		})
	}
}

// chaosRounds returns how often each trouble is repeated.
func chaosRounds(t *testing.T) int {
	text := os.Getenv("KVORUM_CHAOS")
	if text == "" {
		return 1
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("KVORUM_CHAOS=%s is not a number of rounds", text)
	}
	return n
}

// start runs a server in a network.
func (a *twoNetworks) start(t *testing.T, i int, ours bool, timeout string) *server {
	t.Helper()
	under := func(t testing.TB, args ...string) *peer.Server {
		return peer.StartUnder(t, a.Enter(i), ours, args...)
	}
	return startNode(t, under, "--protected-mode", "no", "--repl-backlog-size", "64mb", "--repl-timeout", timeout)
}

// up waits until all links work.
func (a *twoNetworks) up(t *testing.T) {
	t.Helper()
	for _, p := range a.pairs {
		p.r.await(t, "master_link_status", "up")
	}
}

// down waits until both ends of all links have noticed the fault.
func (a *twoNetworks) down(t *testing.T) {
	t.Helper()
	for _, p := range a.pairs {
		p.m.await(t, "connected_slaves", "0")
		p.r.await(t, "master_link_status", "down")
	}
}

// more waits until each master has got more writes.
func (a *twoNetworks) more(t *testing.T) {
	t.Helper()
	for _, p := range a.pairs {
		p.l.more(t, writesEach)
	}
}

// healed ends the trouble and checks the result: the links work, the data are equal, no replica
// is behind, dead connections are closed, and there was no second full synchronization.
func (a *twoNetworks) healed(t *testing.T) {
	t.Helper()
	a.Each(func(w *netns.Way) {
		w.Permil.Store(0)
		w.Delay.Store(0)
		w.Blocked.Store(false)
	})
	a.up(t)
	for _, p := range a.pairs {
		inStep(t, p.m, p.r)
		p.m.await(t, "connected_slaves", "1")
		wait.For(t, "that "+p.m.String()+" knows that nothing is missing", func() bool {
			line := p.m.info(t, "slave0") + ","
			return strings.Contains(line, ",state=online,offset="+p.m.info(t, "master_repl_offset")+",") && strings.Contains(line, ",lag=0,")
		})
		if full := p.m.info(t, "sync_full"); full != "1" {
			t.Errorf("%s: %s full synchronizations\n%s\n%s", p.m, full, p.m.Log(), p.r.Log())
		}
	}
}

// unplug takes the devices of both hosts down or up.
func (a *twoNetworks) unplug(t *testing.T, down bool) {
	t.Helper()
	for host := range 2 {
		a.Unplug(t, host, down)
	}
}

// partition cuts the network for longer than the timeout of both sides.
func partition(t *testing.T, a *twoNetworks) {
	a.more(t)
	a.unplug(t, true)
	a.down(t)
	a.more(t)
	a.unplug(t, false)
	a.up(t)
	a.more(t)
}

// halfOpen lets packets pass in one direction only, first from the masters and then to them,
// until both sides have noticed. Neither side is told that a connection has ended.
func halfOpen(t *testing.T, a *twoNetworks) {
	for _, from := range []int{1, 0} {
		a.more(t)
		a.Way(from, 1-from).Blocked.Store(true)
		a.down(t)
		a.more(t)
		a.Way(from, 1-from).Blocked.Store(false)
		a.up(t)
	}
	// A replica gives up a connection and its master does not notice. The replica then connects
	// again, and the master has two connections with it.
	for _, p := range a.pairs {
		p.r.awaitLinkClient(t, "master")
	}
	a.Way(1, 0).Blocked.Store(true)
	for _, p := range a.pairs {
		if v, err := p.r.admin.Do("CLIENT", "KILL", "TYPE", "master"); err != nil || v.Int != 1 {
			t.Errorf("killed %d links: %v", v.Int, err)
		}
		p.r.await(t, "master_link_status", "down")
	}
	a.Way(1, 0).Blocked.Store(false)
	a.up(t)
	a.more(t)
}

// lossy loses one of twenty packets in each direction.
func (a *twoNetworks) lossy() { a.Each(func(w *netns.Way) { w.Permil.Store(lossPermil) }) }

func throughLoss(t *testing.T, a *twoNetworks) {
	a.lossy()
	for from := range 2 {
		w := a.Way(from, 1-from)
		before := w.Lost.Load()
		wait.For(t, "that packets get lost", func() bool { return w.Lost.Load() >= before+10 })
	}
	a.more(t)
	for _, p := range a.pairs {
		p.l.stop()
		inStep(t, p.m, p.r) // everything arrives although packets are still lost
	}
}

// late delays the packets in both directions.
func (a *twoNetworks) late() { a.Each(func(w *netns.Way) { w.Delay.Store(int64(lateBy)) }) }

func throughDelay(t *testing.T, a *twoNetworks) {
	a.late()
	a.more(t)
	for _, p := range a.pairs {
		from := time.Now()
		p.m.do(t, "SET", "late", "v")
		v, err := p.m.admin.Do("WAIT", "1", "20000")
		if took := time.Since(from); err != nil || v.Int != 1 || took < 2*lateBy {
			t.Errorf("%s: WAIT says %d replicas after %v, %v", p.m, v.Int, took, err)
		}
		p.l.stop()
		inStep(t, p.m, p.r)
	}
}
