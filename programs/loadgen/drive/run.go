package drive

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/hist"
	"kvorum/base/slot"
	"kvorum/programs/cmdline/link"
)

// Run is a load. Requests or Duration must be set.
type Run struct {
	Servers []link.Shard // one server, or nodes of a cluster
	Cluster bool
	Hello   [][]string // commands that each connection begins with
	Conns   int
	Threads int
	Depth   int // requests that a connection sends at once
	Mix     []Weighted
	// Sequence is the number of commands in each template; 0 counts as 1. Depth counts templates. Requests, Rate, Limit and the
	// Result count commands, and the last sequence is completed.
	Sequence int
	Keys     Keys
	Counters *Counters // where Keys in order go on; nil: each Do begins with the first number
	Requests int64
	Duration time.Duration // instead of Requests
	WarmUp   time.Duration // time before the beginning, whose requests do not count
	Rate     float64       // requests per second; 0: as fast as replies arrive
	Limit    float64       // most requests per second of a run without a Rate; 0: no limit
	Renew    bool          // a new connection for each batch
	// Beat is how long requests with a fixed rate may wait for others that become due: to send several at a time takes
	// less of the processors. Their durations begin when they are written, not when they were due.
	Beat time.Duration
	// Connected is called once, when all connections have the replies to Hello, and before the first request; may be nil.
	Connected func()
	// Answered is called by the workers for count replies that took the same time and arrived at the same moment; may
	// be nil. sinceBegin counts from Result.Began.
	Answered func(sinceBegin, took time.Duration, count int)
	// Tick is called with what has happened since the last call, four times a second; may be nil.
	Tick func(now, whole Counts)

	left  atomic.Int64 // templates that have not been given to a worker
	turn  atomic.Int64 // time.Duration: the newest turn that a connection has got, with a Limit
	given *Counters
	ended atomic.Bool // End was called
	tags  *tags
	clock time.Time
	mu    sync.Mutex // guards Servers, when the slots of the cluster have changed
}

// Counts are the totals that can be read while a load runs.
type Counts struct {
	Requests int64
	SumNs    int64 // sum of all durations
	Elapsed  time.Duration
}

// Result is what a run has measured.
type Result struct {
	Requests int64
	Began    time.Time // the end of WarmUp
	Elapsed  time.Duration
	Hist     hist.Fine // durations in nanoseconds
}

// Rate returns the number of answered requests per second.
func (r *Result) Rate() float64 { return float64(r.Requests) / r.Elapsed.Seconds() }

// tickEvery is the time between two calls of Tick.
const tickEvery = 250 * time.Millisecond

// Do sends the load and returns when all replies have arrived. A Run can be done several times, one
// after the other.
func (r *Run) Do() (*Result, error) {
	r.Sequence = max(r.Sequence, 1)
	r.left.Store(r.Requests/int64(r.Sequence) + min(r.Requests%int64(r.Sequence), 1))
	r.turn.Store(0)
	r.given = cmp.Or(r.Counters, new(Counters))
	if r.Duration > 0 {
		r.left.Store(1 << 62)
	}
	if r.Cluster && r.tags == nil {
		r.tags = newTags()
	}
	threads := min(max(r.Threads, 1), r.Conns)
	workers := make([]*worker, threads)
	for i := range workers {
		w, err := r.worker(i, threads)
		if err != nil {
			for _, w := range workers[:i] {
				w.close()
			}
			return nil, err
		}
		workers[i] = w
	}
	if r.Connected != nil {
		r.Connected()
	}
	r.clock = time.Now()
	errs, done := make([]error, threads), make(chan struct{})
	var wg sync.WaitGroup
	for i, w := range workers {
		wg.Go(func() { errs[i] = w.run() })
	}
	go func() {
		wg.Wait()
		close(done)
	}()
	r.watch(workers, done)
	sum := &Result{Began: r.clock.Add(r.WarmUp), Elapsed: 1}
	for _, w := range workers {
		sum.Requests += int64(w.hist.Count())
		sum.Hist.Merge(&w.hist)
		sum.Elapsed = max(sum.Elapsed, w.last-r.WarmUp) // the last reply ends the run
	}
	return sum, errors.Join(errs...)
}

// End ends a run before its time: what has been sent is still answered, and counts. Any goroutine may call it. The Run
// cannot be done again.
func (r *Run) End() { r.ended.Store(true) }

// watch calls Tick until the run is done.
func (r *Run) watch(workers []*worker, done <-chan struct{}) {
	tick := time.NewTicker(tickEvery)
	defer tick.Stop()
	var before Counts
	for {
		select {
		case <-done:
			return
		case <-tick.C:
		}
		if r.Tick == nil {
			continue
		}
		whole := Counts{Elapsed: time.Since(r.clock)}
		for _, w := range workers {
			whole.Requests += w.answered.Load()
			whole.SumNs += w.sumNs.Load()
		}
		r.Tick(Counts{whole.Requests - before.Requests, whole.SumNs - before.SumNs, whole.Elapsed - before.Elapsed}, whole)
		before = whole
	}
}

// tag returns a hash tag of a slot that a server has.
func (r *Run) tag(server int, keys *Keys) string {
	if !r.Cluster {
		return ""
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &r.Servers[server]
	if len(s.Slots) == 0 {
		return ""
	}
	span := s.Slots[keys.random()%uint64(len(s.Slots))]
	return r.tags[span.First+int(keys.random()%uint64(span.Last-span.First+1))]
}

// refresh asks for the slots of the cluster again. A server that has none left keeps its connections,
// which get redirections, and the run ends with an error.
func (r *Run) refresh() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	c, err := r.Servers[0].Dial()
	if err != nil {
		return err
	}
	defer c.Close()
	now, err := r.Servers[0].Masters(c)
	if err != nil {
		return err
	}
	for i := range r.Servers {
		var slots []slot.Range
		for _, s := range link.WithReplicas(now) {
			if s.Address() == r.Servers[i].Address() {
				slots, r.Servers[i].Replica = s.Slots, s.Replica
			}
		}
		r.Servers[i].Slots = slots
	}
	return nil
}

// refusesWrite reports whether an error reply is the redirection by a replica for a slot of its own master.
func (r *Run) refusesWrite(server int, text string) bool {
	words := strings.Fields(text)
	if len(words) < 2 || words[0] != "MOVED" {
		return false
	}
	n, err := strconv.Atoi(words[1])
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &r.Servers[server]
	return err == nil && s.Replica && slices.ContainsFunc(s.Slots, func(span slot.Range) bool { return span.First <= n && n <= span.Last })
}

// isMove reports whether an error reply says that the slots of the cluster have changed.
func isMove(text string) bool {
	code, _, _ := strings.Cut(text, " ")
	return code == "MOVED" || code == "ASK" || code == "CLUSTERDOWN" || code == "TRYAGAIN"
}
