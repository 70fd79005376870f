package move

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
)

// Pauses between two polls of the entry.
const (
	idleEvery    = time.Second // pause while no move is under way; also the time between two reports
	copyingEvery = 20 * time.Millisecond
	closingEvery = 2 * time.Millisecond  // pause at the step Closing; no pause is shorter
	failedEvery  = 50 * time.Millisecond // the least pause after a poll that has failed
)

// restoreWithin is how old the knowledge of a proxy may be that writes the entry anew after FLUSHALL, at nodes that do not keep it. No move
// back can have passed unseen in this time: the import waits for longer until the proxies have seen it begin.
const restoreWithin = 3 * time.Second

// serversWithin is how long a proxy for Codis waits for its slots before it follows an entry that may be another product's.
// After the migration there may be no dashboard any more.
const serversWithin = 5 * time.Second

// Proxy is what a Watcher needs of the pool of a proxy.
type Proxy struct {
	Name  string // name that tells the proxies of a pool apart
	Store *Store
	Log   *logx.Logger
	Title string // prefix of each line of the log
	// Followed is the entry that the pool has followed before a reload, or in the process that this one replaces.
	Followed Entry
	// Previous is the Watcher from before a reload, or nil.
	Previous *Watcher

	// Changed gets the first entry and each different one. At the step Closing it returns when the requests under way have their
	// replies, or have had enough time.
	Changed func(Entry)
	// Reopened gets an entry that leaves the keys on the old servers, when those that can be reached serve clients.
	Reopened func(Entry)
	// Hold makes requests wait, and fail with Watcher.Problem, until the next call of Changed.
	Hold     func()
	Report   func() Report
	Identity func() Identity // has no names while a proxy for Codis has no slots
	// AddressOf returns the present address of the old server with a name.
	AddressOf func(name string) string
	// DialOld returns a connection to the old server with a name. The connection is logged in and has a time limit.
	DialOld func(name string) (*client.Conn, error)
	// Backends has Backend.Address of each old server by its name; nil for Codis.
	Backends map[string]string
	// DialBackend is DialOld, but also reaches a server with a fixed address while the keys are in the cluster.
	DialBackend func(name string) (*client.Conn, error)
}

// Watcher follows the entry of a pool for a proxy. It gives a move up that is not decided in time, and reopens the old servers then.
type Watcher struct {
	Proxy
	ctx       context.Context
	wake      chan struct{}
	refused   atomic.Bool // a server has refused a request since the newest poll began
	reopening atomic.Bool
	foreign   atomic.Bool             // the log has the warning about a refusal that stays
	polled    atomic.Bool             // a poll of these nodes has succeeded, perhaps before a reload
	inCluster atomic.Bool             // the keys are in the cluster, so the old servers may be gone
	server    atomic.Pointer[Process] // one of the old servers; nil while it does not answer
	members   atomic.Pointer[Known]   // see Cluster
	backends  backends

	mu      sync.Mutex
	askers  []chan Entry // callers of Decided who wait for the next poll
	problem string       // why the newest poll has failed; "" if it has not

	// Only the goroutine of run uses these fields.
	entry        Entry
	latest       Entry     // the latest decision that the proxy has followed
	process      string    // Store.process at the newest poll that has succeeded
	known        bool      // Changed has got entry, and Hold has not been called since
	seenAt       time.Time // when entry was seen first
	polledAt     time.Time // start of the newest poll that has succeeded
	reportedAt   time.Time // when the newest report was written
	reportFailed bool      // the newest report has failed
	began        time.Time
	identified   Entry   // the newest entry that was identified
	verdict      Verdict // about that entry
	blind        bool    // no settled server answered then, so the entry is identified again when one does
	byHand       bool    // the reason for the verdict is a server that was reopened by hand
	warned       bool    // the log has the warning about the verdict
}

// Watch returns a Watcher that works until ctx ends, or the way back is closed.
func Watch(ctx context.Context, p Proxy) *Watcher {
	w := &Watcher{Proxy: p, wake: make(chan struct{}, 1), began: time.Now(), latest: p.Followed}
	p.Store.replicated = p.Followed.text // so a replica that lags or is down at a reload delays no connection
	if was := p.Previous; was != nil && was.polled.Load() {
		w.polled.Store(slices.ContainsFunc(p.Store.seeds, func(node string) bool { return slices.Contains(was.Store.seeds, node) }))
	}
	w.members.Store(p.Store.known())
	w.Previous = nil // or all earlier ones would stay in memory
	var end context.CancelFunc
	w.ctx, end = context.WithCancel(ctx)
	w.trackBackends()
	go func() {
		defer end()
		defer p.Store.Close()
		w.run()
	}()
	go w.trackServers()
	return w
}

// Cluster returns the cluster of the newest poll that has succeeded, or else what the store has recalled. Any goroutine.
func (w *Watcher) Cluster() Known { return *w.members.Load() }

// PollNow says that a server has refused a request, so that the Watcher polls at once. It never blocks. Any goroutine.
func (w *Watcher) PollNow() {
	if !w.refused.Load() && !w.refused.Swap(true) {
		w.pollSoon()
	}
}

func (w *Watcher) pollSoon() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// Problem returns why the entry cannot be read, "" if it can. Any goroutine.
func (w *Watcher) Problem() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.problem
}

// Decided returns the entry of a poll that begins after the call and does not find the step Closing. Any goroutine.
func (w *Watcher) Decided(timeout time.Duration) (Entry, error) {
	answer := make(chan Entry, 1)
	w.mu.Lock()
	w.askers = append(w.askers, answer)
	w.mu.Unlock()
	w.pollSoon()
	select {
	case e, ok := <-answer:
		if ok {
			return e, nil
		}
	case <-w.ctx.Done():
	case <-time.After(timeout):
	}
	if problem := w.Problem(); problem != "" {
		return Entry{}, errors.New(problem)
	}
	return Entry{}, errors.New("the migration to the cluster is not decided yet")
}

func (w *Watcher) run() {
	var askers []chan Entry
	for w.entry.Step != Final {
		w.mu.Lock()
		askers, w.askers = append(askers, w.askers...), nil
		w.mu.Unlock()
		least, pause := closingEvery, idleEvery
		switch err := w.poll(); {
		case !w.note(err):
			for _, a := range askers {
				close(a)
			}
			askers, least = nil, failedEvery
			if w.entry.Step == Closing || !w.known {
				pause = 0
			}
		case w.entry.Step == Closing:
			pause = 0
		default:
			for _, a := range askers {
				a <- w.entry
			}
			askers = nil
			if w.entry.Step == Copying {
				pause = copyingEvery
			}
		}
		time.Sleep(least)
		select {
		case <-w.ctx.Done():
			return
		case <-w.wake:
		case <-time.After(pause):
		}
	}
}

// note records how a poll has ended, and reports whether it has succeeded. Of the failures in a row only the first one is logged,
// and each refusal.
func (w *Watcher) note(err error) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	before, lost := w.problem, errors.As(err, new(loss))
	switch {
	case err == nil:
		w.problem = ""
	case lost:
		w.problem = err.Error()
	case errors.Is(err, errDisputed):
		w.problem = err.Error() + ". " + w.Store.RehearsalAdvice()
	default:
		w.problem = "the cluster of moves_to does not report where the keys are: " + err.Error()
	}
	if err != nil && (before == "" || (lost || errors.Is(err, errDisputed)) && before != w.problem) {
		w.Log.Warningf("%s: %s", w.Title, w.problem)
	} else if err == nil && before != "" {
		w.Log.Noticef("%s: the cluster of moves_to answers again", w.Title)
	}
	return err == nil
}

// errDisputed is the problem of a proxy with the verdict Disputed.
var errDisputed = errors.New("a pool with this name has moved to the cluster of moves_to, but a proxy has also served keys from this pool's " +
	"servers, so requests are refused. If it is the same pool, run kvorum cluster import with --same-pool. " +
	"Otherwise remove moves_to, or rename the pool and restart the proxy")

// poll reads the entry and does what it asks for.
func (w *Watcher) poll() error {
	refused := w.refused.Swap(false)
	began := time.Now()
	e, err := w.Store.Load()
	verdict, rejected := Same, ""
	if about := e.newest(); err == nil && about.Step != "" {
		verdict, err = w.identify(about)
	}
	switch {
	case err != nil:
	case verdict == Disputed: // the proxy writes no report, which might replace the one that it goes by
		w.known, err = false, errDisputed
		if w.byHand {
			err = loss(w.reopenedProblem("requests are refused"))
		}
		w.Hold()
	case !verdict.follows(): // for this pool, no migration has begun
		rejected = e.newest().rejectionMark()
		e = Entry{}
	case w.wasFlushed(e):
		e, _, err = w.Store.Change(e, w.entry)
	case e.Lost != nil, w.latest.overrules(e), w.isOtherMigration(e), w.contradictsServers(e):
		w.known, err = false, w.refuse(e)
	case e.Step == Closing && e.Is(w.entry) && time.Since(w.seenAt) >= e.Hold():
		var changed bool
		if e, changed, err = w.Store.Change(e, e.With(GivenUp)); changed {
			w.Log.Warningf("%s: the import has not decided within %s, so the cutover is aborted", w.Title, e.Hold())
		}
	}
	if err != nil || w.ctx.Err() != nil {
		return err
	}
	w.polledAt, w.process = began, w.Store.process
	w.polled.Store(true)
	w.members.Store(w.Store.known())
	if e.Step != "" && (e.InCluster != w.latest.InCluster || e.DecidedMs == 0 || e.DecidedMs >= w.latest.DecidedMs) {
		w.latest = e
	}
	isNew := !w.known || !e.Is(w.entry)
	if isNew {
		w.entry, w.known, w.seenAt = e, true, time.Now()
		w.inCluster.Store(e.InCluster)
		w.foreign.Store(false)
		w.Changed(e)
	}
	if (isNew || refused && len(e.Servers) > 0) && !e.InCluster && e.Step != Closing && !w.reopening.Swap(true) {
		go w.reopen(e)
	}
	// A proxy without slots would replace its report from before a restart, by which it has to go when the slots come.
	if e.Step == Final || verdict == Pending || !isNew && !w.backends.unreported.Load() && time.Since(w.reportedAt) < idleEvery {
		return nil
	}
	r := w.Report()
	id := w.Identity()
	r.Seen, r.Names, r.Addresses, r.Rejected, r.Unsure = e.Attempt, id.Names, id.Addresses, rejected, verdict == Unsure
	r.Backends = w.backends.report()
	if server := w.server.Load(); server != nil {
		r.RunID, r.MasterID = server.RunID, server.masterID()
	}
	w.writeReport(r)
	return nil
}

// writeReport writes the proxy's report. Of the failures in a row only the first one is logged. The import names the proxies whose reports are old.
func (w *Watcher) writeReport(r Report) {
	err := w.Store.WriteReport(w.Name, r)
	if err == nil {
		w.reportedAt = time.Now()
	} else if !w.reportFailed {
		w.Log.Warningf("%s: cannot report to the cluster of moves_to: %s", w.Title, err)
	}
	w.reportFailed = err != nil
}

// identify returns the proxy's verdict about an entry.
func (w *Watcher) identify(e Entry) (Verdict, error) {
	if !w.verdictHolds(e) || w.byHand && !e.Is(w.identified) {
		byHand, err := w.findsReopened(e)
		if err != nil {
			return Other, err
		}
		if byHand || w.byHand { // the former verdict does not hold
			w.identified, w.warned = Entry{}, false
		}
		w.byHand = byHand
	}
	server := w.server.Load()
	switch {
	case w.byHand && w.Identity().Served:
		w.verdict = Unsure
	case w.byHand:
		w.verdict = Disputed
	case server != nil && e.Origin.Has(server.RunID, server.masterID()): // also corrects an earlier verdict
		w.verdict, w.blind = Same, false
	case !w.verdictHolds(e) || w.blind && server != nil && server.isSettled():
		id := w.Identity()
		id.Proxies, id.Waited = []string{w.Name}, time.Since(w.began) >= serversWithin
		blind := false
		verdict, err := w.Store.Identify(e, id, func() []Process {
			running := Probe(id.Names, w.AddressOf, w.DialOld)
			blind = !slices.ContainsFunc(running, Process.isSettled)
			return running
		})
		if err != nil {
			return Other, err
		}
		w.warned = w.warned && verdict == Pending && w.verdict == Pending
		w.verdict, w.blind = verdict, blind && (server == nil || !server.isSettled())
	}
	w.identified = e
	if e.InCluster && !w.warned { // before a cutover, the record may be that of this pool before a restart
		w.warned = true
		w.warn(e)
	}
	return w.verdict, nil
}

// warn logs what the operator has to know about the verdict.
func (w *Watcher) warn(e Entry) {
	if w.byHand && w.verdict == Unsure {
		w.Log.Warningf("%s: %s", w.Title, w.reopenedProblem("this proxy stays on the old servers"))
		return
	}
	switch w.verdict {
	case Pending:
		w.Log.Warningf("%s: the migration record may be that of another product with this name, so the proxy waits for its slots.", w.Title)
	case Doubtful, Assumed:
		w.Log.Warningf("%s: its servers have restarted or were replaced since its keys moved to the cluster from %s. If that was another "+
			"pool with the same name, rename this pool and restart the proxy now: it uses that pool's keys. %s",
			w.Title, e.DescribeServers(), w.Store.RehearsalAdvice())
	case Other, Unsure:
		w.Log.Warningf("%s: the cluster of moves_to has the migration record of another pool with this name, whose servers are %s. "+
			"This pool stays on its own servers: remove moves_to, or rename the pool and restart the proxy. If it is the same pool, "+
			"its servers are outdated: run kvorum cluster import with --same-pool. %s", w.Title, e.DescribeServers(), w.Store.RehearsalAdvice())
		if w.verdict == Unsure {
			w.Log.Warningf("%s: until then, proxies that start with these servers and moves_to refuse requests.", w.Title)
		}
	}
}

// verdictHolds reports whether the newest verdict also applies to an entry.
func (w *Watcher) verdictHolds(e Entry) bool {
	was := w.identified
	if was.Step == "" || w.verdict == Pending || e.subject() != was.subject() {
		return false
	}
	if w.verdict == Disputed { // a rollback ends the dispute
		return e.Is(was)
	}
	// An import of version 4044435a leaves Origin as it is, even if it has other sources. So the verdict Other lasts only for the import that
	// has written Origin, and for as long as the keys stay in the cluster.
	return w.verdict.follows() || e.Is(was) || e.isOfOrigin() || was.InCluster && e.InCluster
}

// trackServers keeps the IDs of one old server up to date. By them the import recognizes a proxy that uses other addresses for the same servers.
func (w *Watcher) trackServers() {
	for turn := 0; w.ctx.Err() == nil; turn++ {
		if names := w.Identity().Names; len(names) > 0 && !w.inCluster.Load() {
			w.trackServer(names[turn%len(names)])
		}
		w.pause()
	}
}

// trackServer asks one server for its IDs for as long as it answers.
func (w *Watcher) trackServer(name string) {
	c, err := w.DialOld(name)
	if err != nil {
		return // the requests for this server tell what is wrong
	}
	defer c.Close()
	defer w.server.Store(nil)
	for p := ProcessAt(c); p.RunID != "" && w.ctx.Err() == nil && !w.inCluster.Load(); p = ProcessAt(c) {
		w.server.Store(new(p))
		w.pause()
	}
}

func (w *Watcher) pause() {
	select {
	case <-w.ctx.Done():
	case <-time.After(idleEvery):
	}
}

// reopen makes the old servers serve clients again if a move that was given up has left them refusing.
func (w *Watcher) reopen(seen Entry) {
	const timeout = 2 * time.Second
	defer w.reopening.Store(false)
	var all sync.WaitGroup
	for name, settings := range seen.Servers {
		all.Go(func() {
			c, err := w.DialOld(name)
			if err != nil {
				return // the requests for this server tell what is wrong
			}
			defer c.Close()
			rolledBack := false
			reopened, err := Reopen(c, settings, false, func() bool {
				e, err := w.Decided(timeout)
				rolledBack = err == nil && e.Step == Moved && e.Is(seen)
				return err == nil && e.AllowsReopening() && e.mark() == seen.mark()
			})
			if rolledBack {
				err = whyRefusing(c, seen)
			}
			switch {
			case errors.Is(err, errForeign), errors.Is(err, errOutdated):
				if !w.foreign.Swap(true) {
					w.Log.Warningf("%s: server %s is not reopened: %s", w.Title, name, err)
				}
			case err != nil:
				w.Log.Warningf("%s: server %s may still refuse clients because of a migration: %s", w.Title, name, logx.Reason(err))
			case reopened:
				w.Log.Noticef("%s: server %s serves clients again", w.Title, name)
			}
		})
	}
	all.Wait()
	w.Reopened(seen)
	time.Sleep(copyingEvery) // a server that fails makes the pool call PollNow all the time
}
