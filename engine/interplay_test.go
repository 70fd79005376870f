package engine_test

import (
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/data/keyspace"
	"kvorum/engine"
	"kvorum/feed"
	"kvorum/internal/seed"
)

// What could break: parts that are right each for itself, and not together. Clients change
// data by commands all of which are long, in transactions, too, while others wait for keys
// or cache them, while snapshots are made and memory is compacted; a replica executes what
// they did, and has snapshots and long commands of its own. In the end both have the same.

// site is an engine with those who work on it.
type site struct {
	t    *testing.T
	e    *engine.Engine
	hand *clock.Manual
	stop atomic.Bool
	all  sync.WaitGroup
	done atomic.Int64 // commands
}

func newSite(t *testing.T, hand *clock.Manual) *site {
	table, err := command.NewTable(all.Families()...)
	if err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, hand: hand}
	hooks := engine.Hooks{Deliver: func(*command.Waiter, []byte) {}, Push: func(any, []byte) {}}
	s.e = engine.New(keyspace.New(3), table, hand.Clock(), hooks)
	s.e.SetLongFrom(1)
	t.Cleanup(s.e.KS.Close)
	return s
}

// long are commands that go on off the loop, in addition to those of templates.
var long = []string{
	"COPY h h REPLACE", "COPY z z REPLACE", "COPY S S REPLACE", "COPY l l REPLACE", "COPY x x REPLACE", "COPY H H REPLACE", "COPY z z DB 1 REPLACE", "COPY s s REPLACE",
	"ZREMRANGEBYRANK z N -N", "ZREMRANGEBYRANK z 0 N", "ZREMRANGEBYSCORE z N +inf", "ZREMRANGEBYRANK z N N", "ZREMRANGEBYRANK z 0 -1",
	"LREM l 0 V", "LREM l 0 V", "LREM l -N V", "LREM l 3 V", "LINSERT l AFTER V V", "LINSERT l BEFORE V V",
	"SORT l ALPHA STORE l", "SORT S ALPHA STORE l", "SORT S BY nosort STORE l",
	"HGETALL h", "SMEMBERS S", "LRANGE l 0 -1", "ZRANGE z 0 -1", "XRANGE x - +", "DUMP h", "DUMP z", "DUMP l", "DUMP x", "DUMP b", "SINTER S S", "SORT l ALPHA",
}

// client executes random commands until the site stops.
func (p *site) client(seed uint64, waits bool) {
	p.all.Add(1)
	go func() {
		defer p.all.Done()
		w := p.e.NewWorker()
		time := p.hand.Clock()
		now := time.NowMs
		g := &chatter{r: rand.New(rand.NewPCG(seed, 7)), keys: 4, big: 1000}
		var sessions []*command.Session
		var s *command.Session
		fresh := func() {
			s = p.e.NewSession(nil)
			sessions = append(sessions, s)
		}
		fresh()
		payload := map[string][]byte{}
		for n := int64(0); !p.stop.Load(); n++ {
			switch g.r.IntN(20) {
			case 0:
				for _, line := range [][][]byte{{[]byte("MULTI")}, g.request(now()), g.request(now()), g.request(now()), {[]byte("EXEC")}} {
					w.Do(s, line...)
				}
			case 1:
				kind := []string{"h", "z", "l", "x", "S", "H"}[g.r.IntN(6)]
				reply := w.Do(s, []byte("DUMP"), []byte(g.key(kind)))
				if _, b, ok := strings.Cut(string(reply), "\r\n"); ok && len(b) > 2 {
					payload[kind] = []byte(b[:len(b)-2])
				}
				if b := payload[kind]; b != nil {
					w.Do(s, []byte("RESTORE"), []byte(g.key(kind)), []byte(g.num(300)), b, []byte("REPLACE"))
				}
			case 2:
				if !waits {
					break
				}
				line := []string{"BLPOP l l 0", "BLMOVE l l LEFT RIGHT 0", "BZPOPMIN z 0", "XREAD BLOCK 0 STREAMS x $"}[g.r.IntN(4)]
				var args [][]byte
				for _, word := range strings.Fields(line) {
					if strings.Contains("lzx", word) {
						word = g.key(word)
					}
					args = append(args, []byte(word))
				}
				w.Do(s, args...)
				if s.Flags&command.Blocked != 0 {
					fresh()
				}
			default:
				w.Do(s, g.request(now())...)
			}
			w.Tick(n * 100_000)
			if g.r.IntN(20) == 0 {
				p.hand.Advance(1)
			}
			p.done.Add(1)
		}
		for _, s := range sessions {
			w.Released(s)
			w.EndSession(s)
		}
		w.Close()
	}()
}

// request returns a random command, a long one more often than not.
func (g *chatter) request(now int64) [][]byte {
	if g.r.IntN(3) > 0 {
		return g.fill(long[g.r.IntN(len(long))], now)
	}
	return g.line(now)
}

// tidy compacts and frees memory until the site stops.
func (p *site) tidy() {
	p.all.Add(1)
	go func() {
		defer p.all.Done()
		pass := p.e.Pass()
		for !p.stop.Load() {
			pass.Enter()
			p.e.KS.CompactBegin(1)
			p.e.KS.CompactStep(20)
			p.e.KS.Reclaim(20)
			pass.Leave()
			p.hand.Advance(1) // all slices are over
			runtime.Gosched()
		}
		pass.Close()
	}()
}

// reads has long commands read the data until the site stops.
func (p *site) reads(seed uint64) {
	p.all.Add(1)
	go func() {
		defer p.all.Done()
		w, s := p.e.NewWorker(), p.e.NewSession(nil)
		g := &chatter{r: rand.New(rand.NewPCG(seed, 8)), keys: 4, big: 1000}
		for !p.stop.Load() {
			line := long[len(long)-13+g.r.IntN(13)]
			w.Do(s, g.fill(line, 0)...)
			p.done.Add(1)
		}
		w.EndSession(s)
		w.Close()
	}()
}

// snapshots makes snapshots, two at a time.
func (p *site) snapshots(count int) {
	w := p.e.NewWorker()
	defer w.Close()
	more := func(n int64) {
		for from := p.done.Load(); p.done.Load() < from+n; {
			runtime.Gosched()
		}
	}
	for range count {
		more(50)
		first := begin(p.t, p.e, newCollector())
		more(10)
		second := begin(p.t, p.e, newCollector())
		for _, one := range []shot{first, second} {
			if err := one.finish(w); err != nil {
				p.t.Error(err)
			}
		}
	}
}

// end stops the site and checks its memory.
func (p *site) end() {
	p.stop.Store(true)
	p.all.Wait()
}

func (p *site) check() {
	p.e.Exclusive(func() {
		if err := p.e.KS.MemCheck(); err != nil {
			p.t.Error(err)
		}
		if p.e.KS.Pins.Any() {
			p.t.Error("a key is still pinned")
		}
	})
}

// follow has a replica execute the stream of a master, up to its end once that stops.
func (p *site) follow(master *site, c *feed.Cursor) {
	w, s := p.e.NewWorker(), p.e.NewSession(nil)
	s.Flags |= command.Internal | command.MasterLink | command.Authenticated
	defer w.Close()
	var rest []byte
	for {
		stopped := master.stop.Load()
		if stopped {
			master.all.Wait()
		}
		master.e.Feed.Merge()
		b, err := c.Next()
		if err != nil {
			p.t.Error(err)
			return
		}
		if len(b) == 0 {
			if stopped {
				break
			}
			runtime.Gosched()
			continue
		}
		rest = append(rest, b...)
		c.Advance(len(b))
		used, _, err := w.Replicate(s, rest)
		if err != nil {
			p.t.Error(err)
			return
		}
		rest = append([]byte(nil), rest[used:]...)
	}
	if len(rest) > 0 {
		p.t.Errorf("%d bytes of the stream are left", len(rest))
	}
}

func TestAllAtOnceIsTheSameOnAReplica(t *testing.T) {
	seed := seed.Of(t)
	hand := clock.NewManual(1_700_000_000_000)
	master, replica := newSite(t, hand), newSite(t, hand)
	master.e.Exclusive(master.e.Feed.Enable)
	replica.e.Exclusive(func() {
		replica.e.Feed.Enable()
		replica.e.SetRole(engine.Role{Replica: true, ReadOnly: true})
	})
	c, err := master.e.Feed.NewCursor(master.e.Feed.Offset(), feed.CursorOptions{Hold: true})
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(3) {
		master.client(seed+i, i > 0)
	}
	master.tidy()
	replica.tidy()
	replica.reads(seed)
	followed := make(chan bool)
	go func() { replica.follow(master, c); close(followed) }()
	copies := make(chan bool)
	go func() { replica.snapshots(2); close(copies) }()
	master.snapshots(4)
	<-copies
	master.end()
	<-followed
	replica.end()
	master.check()
	replica.check()

	w := master.e.NewWorker()
	want := facts(master.e, w)
	w.Close()
	w = replica.e.NewWorker()
	have := facts(replica.e, w)
	w.Close()
	for name, value := range want {
		if have[name] != value {
			t.Errorf("%s is\n%.2000q, at the master\n%.2000q", name, have[name], value)
		}
	}
	for name := range have {
		if _, ok := want[name]; !ok {
			t.Errorf("%s is only at the replica", name)
		}
	}
	t.Logf("%d keys, %d requests", len(want), master.done.Load())
}
