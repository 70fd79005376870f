package topology

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"kvorum/base/logx"
	"kvorum/client/resolve"
)

const (
	idleEvery      = time.Second           // time between two regular rounds of questions
	urgentInterval = 20 * time.Millisecond // least time before a round that PollNow asks for
	// startGrace is how long the first view waits for other seeds after the first answer, which may be behind.
	startGrace = 50 * time.Millisecond
	freshFor   = 3 * time.Second // how long an answer counts
	// anewAfter is how long nobody must have confirmed the view before a deployment that was set up anew is followed.
	anewAfter   = 6 * time.Second
	forgetAfter = time.Minute // a server that nobody has listed for so long is no longer asked
)

// Follower keeps a View up to date until its context ends.
type Follower struct {
	pollRequested atomic.Bool   // PollNow was called since the newest round began
	wake          chan struct{} // gets a value when pollRequested becomes true
	problem       atomic.Pointer[string]
	memory        atomic.Pointer[Memory]
	jobs          chan func() // what other goroutines hand to the owner

	ctx     context.Context
	options Options

	// Only the owner uses these fields.
	finder    finder
	meter     *meter // nil without Options.Replicas
	published *View  // nil before the first view
}

// finder is one way to find the masters. Only the owner calls its methods.
type finder interface {
	// round asks questions. An urgent round asks only who the masters are.
	round(urgent bool)
	// findings returns what is known now.
	findings() findings
}

// findings are what a finder knows.
type findings struct {
	ready   bool // groups and slots may be told
	groups  []group
	spares  []string // see View.Spares
	slots   []uint16 // table for View.Slots; never changed once it is set
	memory  Memory   // without Seeds and Replicas
	problem string   // "" if all is well, or if the first answers are still awaited
}

// group is a master with the addresses of the servers that may be its replicas.
type group struct {
	name     string
	master   string
	replicas []string
	askOwn   bool // the replicas are those that the master lists in INFO
}

// newFollower returns a Follower that does nothing before start. waiting is its Problem before the first answers.
func newFollower(ctx context.Context, o Options, waiting string) *Follower {
	f := &Follower{ctx: ctx, options: o, wake: make(chan struct{}, 1), jobs: make(chan func())}
	if o.Replicas {
		f.meter = &meter{f: f, masters: map[string]*gauge{}}
	}
	f.problem.Store(&waiting)
	return f
}

func (f *Follower) start(with finder) *Follower {
	f.finder = with
	f.remember(with.findings().memory)
	go f.own()
	return f
}

// PollNow says that a request has failed or was redirected. The Follower asks at once, and about every 20 ms for as long
// as calls keep coming. PollNow never blocks, and most calls cost one atomic load. Any goroutine.
func (f *Follower) PollNow() {
	if !f.pollRequested.Load() && !f.pollRequested.Swap(true) {
		select {
		case f.wake <- struct{}{}:
		default:
		}
	}
}

// Problem returns why there is no view or no fresh one, in words for an error reply; "" if all is well. Any goroutine.
func (f *Follower) Problem() string { return *f.problem.Load() }

// Memory returns what the Follower has learned, for Options.Memory. Any goroutine.
func (f *Follower) Memory() Memory { return *f.memory.Load() }

func (f *Follower) remember(m Memory) {
	m.Seeds = f.options.Seeds
	if f.meter != nil {
		m.Replicas = f.meter.known()
	}
	f.memory.Store(&m)
}

// own is the goroutine that owns the state.
func (f *Follower) own() {
	idle := time.NewTicker(idleEvery)
	defer idle.Stop()
	wake := f.wake
	var rested <-chan time.Time // not nil while the next urgent round has to wait
	f.finder.round(false)
	for f.ctx.Err() == nil {
		f.publish()
		select {
		case <-f.ctx.Done():
		case job := <-f.jobs:
			job()
		case <-idle.C:
			f.prefetch()
			f.finder.round(false)
			if f.meter != nil {
				f.meter.round()
			}
		case <-wake:
			f.pollRequested.Store(false)
			wake, rested = nil, time.After(urgentInterval)
			f.finder.round(true)
		case <-rested:
			wake, rested = f.wake, nil
		}
	}
}

// prefetch keeps the addresses of the masters current, and those of the replicas that may succeed them.
func (f *Follower) prefetch() {
	if f.published == nil || f.options.Prefetch == nil {
		return
	}
	for _, s := range f.published.Shards {
		f.options.Prefetch(resolve.HostOf(s.Master.Address))
		f.options.Prefetch(resolve.HostsOf(s.Candidates...)...)
	}
}

// post hands a job to the owner. Any goroutine but the owner.
func (f *Follower) post(job func()) {
	select {
	case f.jobs <- job:
	case <-f.ctx.Done():
	}
}

// after has the owner do a job later.
func (f *Follower) after(d time.Duration, job func()) {
	time.AfterFunc(d, func() { f.post(job) })
}

// publish announces the problem and the view, if they have changed.
func (f *Follower) publish() {
	found := f.finder.findings()
	f.remember(found.memory)
	if problem := found.problem; problem != f.Problem() && (found.ready || problem != "") {
		if problem != "" {
			f.logf(logx.LevelWarning, "%s", problem)
		} else if f.published != nil {
			f.logf(logx.LevelNotice, "all masters are known again")
		}
		f.problem.Store(&problem)
	}
	if !found.ready {
		return
	}
	v := &View{Shards: make([]Shard, len(found.groups)), Slots: found.slots}
	for i, g := range found.groups {
		v.Shards[i] = Shard{Name: g.name, Master: Node{Address: g.master}}
		if f.options.Candidates {
			v.Shards[i].Candidates = slices.Sorted(slices.Values(g.replicas))
		}
	}
	if f.options.Candidates {
		v.Spares = slices.Sorted(slices.Values(found.spares))
	}
	measured := f.meter != nil && f.meter.complete(v, found.groups)
	if measured || f.published == nil || !v.equal(f.published) {
		f.published = v
		f.prefetch()
		f.options.Changed(v)
	}
}

func (f *Follower) logf(level logx.Level, format string, args ...any) {
	if log := f.options.Log; log != nil {
		log.Logf(level, "%s: %s", f.options.Title, fmt.Sprintf(format, args...))
	}
}

// within reports whether a moment is less than d ago. The zero time never is.
func within(moment time.Time, d time.Duration) bool { return time.Since(moment) < d }
