package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"kvorum/admin/backup/store"
	"kvorum/admin/reach"
	"kvorum/base/lineage"
	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/process"
)

// The defaults of Options.
const (
	DefaultKeep        = 14 * 24 * time.Hour
	DefaultBaseEvery   = 24 * time.Hour
	DefaultUploadEvery = 10 * time.Second
	DefaultPointEvery  = time.Second
)

const (
	pruneEveryMax    = time.Hour
	logWaitAfter     = time.Minute      // points that wait for so long are logged
	finishWithin     = 10 * time.Second // for the last uploads
	catchUpWithin    = 200 * time.Millisecond
	sourcesMax       = 32
	unknownLoggedMax = 100 // names of unknown commands that are logged
)

// Options say what Run archives, and how. A duration of zero stands for the default.
type Options struct {
	Deployment
	Keep        time.Duration // how long recovery points are kept; it is saved, and the default is the saved one
	ShortenNow  bool          // a much shorter Keep applies at once
	BaseEvery   time.Duration
	UploadEvery time.Duration
	PointEvery  time.Duration
	NewSource   bool // the deployment replaces the one that the repository has
	Log         *logx.Logger
}

// Stats are the counters of Run. Any goroutine may read them.
type Stats struct {
	NewestPointMs atomic.Int64 // Unix time of the newest stored recovery point; 0 if there is none
	BaseMs        atomic.Int64 // Unix time of the newest base of the shard for which that is oldest; 0 if there is none
	basePartMs    atomic.Int64 // Unix time at which a part of a base was last stored
	QueuedBytes   atomic.Int64
	UploadedBytes atomic.Int64
	StoreErrors   atomic.Int64
	SharedErrors  atomic.Int64 // polls of the shared entries that have failed
	Bases         atomic.Int64
	Gaps          atomic.Int64 // streams that could not be continued
	Unsupported   atomic.Int64 // commands and bases that a restore would fail at
}

// runner is the state of Run.
type runner struct {
	Options
	*archive
	finder *finder
	began  time.Time     // when the first master was found; set before any stream starts
	bases  chan struct{} // has a value for each transfer of a base

	shared atomic.Pointer[sharedPoll] // see sharedNow

	streamsMu    sync.Mutex
	streams      map[string]*stream // by the master's address; only the goroutine of Run changes it
	lastPoint    point              // the newest one that was read or stored
	waitLoggedAt time.Time
	unknown      sync.Map     // names of unknown commands that are logged
	unknowns     atomic.Int32 // their number
	skipped      sync.Map     // the logged reason why a replica is not read, by its address; see forgetSkipped
}

// Run archives a deployment until the context ends. It outlasts failures of the servers and of the store; an error is about the
// options, or says that the last points could not be stored.
func (repo Repository) Run(ctx context.Context, o Options, stats *Stats) error {
	o.BaseEvery, o.UploadEvery = cmp.Or(o.BaseEvery, DefaultBaseEvery), cmp.Or(o.UploadEvery, DefaultUploadEvery)
	o.PointEvery = cmp.Or(o.PointEvery, DefaultPointEvery)
	r := &runner{Options: o, bases: make(chan struct{}, basesAtOnce), streams: map[string]*stream{},
		archive: &archive{Repository: repo, log: o.Log, stats: stats, writer: newName(), everyMs: o.UploadEvery.Milliseconds(), wake: make(chan struct{}, 1)}}
	ctx, cancel := context.WithCancel(store.WithObserver(ctx, store.Observer{
		Failed: func() { stats.StoreErrors.Add(1) },
		Notice: func(text string) { o.Log.Warningf("%s", text) },
	}))
	defer cancel()
	work, stop := context.WithCancel(context.WithoutCancel(ctx)) // goes on for the last points
	defer stop()
	if err := r.start(ctx, work); err != nil || ctx.Err() != nil {
		return err
	}
	last, uploaded := make(chan struct{}), make(chan error, 1)
	go func() { uploaded <- r.upload(work, last) }()
	go r.renewBases(ctx)
	go r.applyRetention(ctx)
	if r.finder.mode == nodeinfo.Standalone {
		go r.warnOfPromotions(ctx)
	}
	go r.archiveShared(ctx)

	rs := &rounds{finder: r.finder, dial: dialWith(r.Servers), log: r.log, conns: map[string]*masterConn{}}
	defer rs.closeOthers(nil)
	if err := r.takePoints(ctx, work, rs, uploaded); err != nil {
		return err
	}
	r.takePoint(work, rs)
	process.Pause(work, catchUpWithin) // the streams bring the writes of the last point
	r.follow(work, nil)
	r.commit()
	close(last)
	select {
	case err := <-uploaded:
		return err
	case <-time.After(finishWithin):
		return errors.New("the store has not taken the last recovery points")
	}
}

// newName returns a random word for the names of objects.
func newName() string { return strings.ToLower(rand.Text()[:8]) }

// start waits for the deployment and the store. The finder runs until work ends.
func (r *runner) start(ctx, work context.Context) error {
	var m nodeinfo.Mode
	var x *index
	err := r.insist(ctx, "The deployment does not answer", func() (err error) {
		m, err = r.identify(ctx)
		return err
	})
	if err == nil {
		err = r.insist(ctx, "The store fails", func() (err error) {
			_, err = r.settings(ctx)
			if errors.Is(err, errDamaged) || errors.Is(err, errNewer) {
				return usageError{err}
			}
			if err == nil || errors.Is(err, errNoRepository) {
				x, err = r.index(ctx, noProgress)
			}
			return err
		})
	}
	if err != nil || ctx.Err() != nil {
		return err
	}
	r.catalog = x.catalog
	if len(x.batches) > 0 {
		var b batch
		r.previous = x.newestBatch().name()
		r.stats.NewestPointMs.Store(x.newestBatch().last)
		if ahead := time.Until(time.UnixMilli(x.newestBatch().last)).Round(time.Second); ahead > 0 {
			r.log.Warningf("The newest recovery point is %s ahead of this machine's clock: check the clocks. Until that time, a restore "+
				"without --at takes that point, not the latest data", ahead)
		}
		if r.getJSON(ctx, r.previous, &b) == nil && len(b.Points) > 0 { // it only saves a full resync
			r.lastPoint = b.Points[len(b.Points)-1]
		}
	}
	if len(r.lastPoint.Shards) > 0 {
		r.replID = r.lastPoint.Shards[0].ID
	}
	r.stats.BaseMs.Store(x.baseTime(r.lastPoint))
	r.finder = r.find(work, m, r.log)
	if err := r.insist(ctx, "The backup cannot begin", func() error { return r.claim(ctx) }); err != nil {
		return err
	}
	if !r.NewSource {
		go r.inspectInherited(ctx, x.inspections(r.lastPoint.Shards))
	}
	return nil
}

// insist repeats a step until it succeeds, the context ends, or the operator must act. It logs each new error once.
func (r *runner) insist(ctx context.Context, what string, step func() error) error {
	logged := ""
	for wait := retryPauseFirst; ctx.Err() == nil; wait = min(2*wait, retryPauseMax) {
		err := step()
		if err == nil || errors.As(err, new(usageError)) {
			return err
		}
		if errors.As(err, new(*os.PathError)) && (errors.Is(err, syscall.EROFS) || errors.Is(err, os.ErrPermission)) {
			return usageError{fmt.Errorf("%w. The repository must be a directory that this user can write. Under systemd it must also be outside /home, "+
				"and in the unit's ReadWritePaths=: systemctl edit kvorum-backup", err)}
		}
		if err.Error() != logged && ctx.Err() == nil {
			logged = err.Error()
			r.log.Warningf("%s; retrying: %s", what, strings.ReplaceAll(logged, "\n", "; "))
		}
		process.Pause(ctx, wait)
	}
	return nil
}

// claim checks that the repository is this deployment's, and saves the settings. A restore would take the newest point, whichever
// deployment it is of.
func (r *runner) claim(ctx context.Context) error {
	stored, err := r.settings(ctx)
	if err != nil && !errors.Is(err, errNoRepository) {
		return err
	}
	if err != nil && r.previous != "" && r.Keep == 0 { // the default may delete points that were to stay
		return usageError{errors.New("the repository has recovery points, but has lost its settings: give --keep")}
	}
	if other := r.otherData(); err != nil && r.previous == "" && other != "" {
		return usageError{fmt.Errorf("the directory has a backup or a server's data (%s): name a new directory for the repository", other)}
	}
	own, unchanged := r.sources(), stored
	if newest, ok := parseBatch(r.previous); err != nil && ok {
		stored.Generation = newest.generation
	}
	if r.NewSource {
		stored = stored.withoutSource()
	}
	if len(stored.Sources) > 0 && r.previous != "" && stored.OneShard == (r.finder.mode == nodeinfo.Cluster) {
		return usageError{errors.New("only one of this deployment and the repository's is a cluster. If this one replaces that one, add --new-source")}
	}
	if len(stored.Sources) > 0 && !stored.names(own) {
		related, err := r.continuesRepository(ctx, stored.Generation)
		switch {
		case err != nil:
			return err
		case !related:
			return usageError{fmt.Errorf("the repository has the backup of another deployment (%s), or has no recovery point yet that shows it to be this one. "+
				"Give each deployment its own; if this one replaces that one, add --new-source", strings.Join(stored.Sources, ", "))}
		}
	}

	s := stored.withSource(r.finder.mode, own)
	now := time.Now().UnixMilli()
	s.retention = stored.change(r.Keep.Milliseconds(), now, r.ShortenNow || r.previous == "")
	if err := r.saveSettings(ctx, unchanged, s); err != nil {
		return err
	}
	r.generation, r.Keep = s.Generation, milliseconds(s.KeepMs)
	r.log.Noticef("Backing up %s; recovery points are kept for %s", strings.Join(r.Seeds, ", "), FormatDuration(r.Keep))
	if s.NextKeepMs != 0 {
		r.log.Warningf("%s", s.pending(now))
	}
	return nil
}

// sources returns the seeds in a form that differs between deployments.
func (d *Deployment) sources() (list []string) {
	for _, seed := range d.Seeds {
		if host, _, err := net.SplitHostPort(seed); err != nil || reach.IsLoopback(host) {
			machine, _ := os.Hostname() // without one, the addresses decide
			seed += " on " + machine
		}
		if d.MasterName != "" {
			seed = d.MasterName + " at " + seed
		}
		list = append(list, seed)
	}
	return list
}

// continuesRepository reports whether a master has a replication ID of the newest point, and that is of a generation. A former ID
// proves nothing: a copy of the deployment has it, too.
func (r *runner) continuesRepository(ctx context.Context, generation string) (bool, error) {
	if newest, ok := parseBatch(r.previous); !ok || newest.generation != generation {
		return false, nil
	}
	select {
	case <-r.finder.found:
	case <-time.After(askTimeout):
		return false, errors.New(r.finder.Problem())
	}
	var problem error
	for _, master := range mastersOf(r.finder.current()) {
		l, err := r.open(ctx, master)
		if err != nil {
			problem = fmt.Errorf("master %s: %w", master, err)
			continue
		}
		l.close()
		if slices.ContainsFunc(r.lastPoint.Shards, func(s shard) bool { return l.info.Position.SameStream(lineage.Position{ID: s.ID}) }) {
			return true, nil
		}
	}
	return false, problem
}

// takePoints is the main loop. It returns when ctx ends, or with the error that has ended the uploads.
func (r *runner) takePoints(ctx, work context.Context, rs *rounds, uploaded <-chan error) error {
	select {
	case <-r.finder.found:
	case <-ctx.Done():
	}
	points, uploads := time.NewTicker(r.PointEvery), time.NewTicker(r.UploadEvery)
	defer points.Stop()
	defer uploads.Stop()
	r.began = time.Now()
	var logged string
	var good time.Time // of the last round with a point
	for {
		if problem := r.takePoint(work, rs); problem == nil {
			if logged != "" {
				r.log.Noticef("Taking recovery points again")
			}
			logged, good = "", time.Now()
		} else if problem.Error() != logged && time.Since(good).Milliseconds() > gapMs/2 {
			logged = problem.Error()
			r.log.Warningf("No recovery points are taken: %s", logged)
		}
		if r.awaitsFirstCut() && time.Since(r.began) < logWaitAfter {
			r.cutAll()
		}
		for ready := false; !ready; {
			select {
			case <-ctx.Done():
				return nil
			case err := <-uploaded:
				return err
			case <-uploads.C:
				r.cutAll()
			case <-points.C:
				ready = true
			}
		}
	}
}

// takePoint reads the masters, and has their streams followed. It returns why there is no point.
func (r *runner) takePoint(ctx context.Context, rs *rounds) error {
	round := rs.take(ctx)
	r.follow(ctx, round.follow, round.readings...)
	if round.problem == nil {
		round.point.Shared = r.sharedNow()
		r.addPoint(round.point)
		r.lastPoint = round.point
		r.forgetSkipped(round.readings)
	}
	return round.problem
}

// cutAll ends the present segments, and queues the points that are complete then.
func (r *runner) cutAll() {
	if !r.full() {
		for _, s := range r.streams {
			s.cut()
		}
	}
	if waits := r.commit(); waits > logWaitAfter && time.Since(r.waitLoggedAt) > pruneEveryMax {
		r.waitLoggedAt = time.Now()
		r.log.Warningf("No recovery point has been completed for %v: a master's base or stream is missing so far", waits.Round(time.Second))
	}
}

// follow starts and ends streams, so that there is one for each of some masters.
func (r *runner) follow(ctx context.Context, masters []string, readings ...*reading) {
	for address, s := range r.streams {
		if !slices.Contains(masters, address) {
			s.cancel()
			select {
			case <-s.done: // its last segment is in the catalog, where the stream of the next master finds it
			case <-time.After(askTimeout): // it hangs in the store
			}
			r.streamsMu.Lock()
			delete(r.streams, address)
			r.streamsMu.Unlock()
		}
	}
	latest := map[string]*reading{}
	for _, reading := range readings {
		latest[reading.address] = reading
	}
	for _, address := range masters {
		s := r.streams[address]
		if s == nil {
			streamCtx, cancel := context.WithCancel(ctx)
			s = &stream{r: r, master: address, cancel: cancel, done: make(chan struct{}), former: r.formerID(address, latest[address])}
			r.streamsMu.Lock()
			r.streams[address] = s
			r.streamsMu.Unlock()
			go s.run(streamCtx)
		}
		s.mu.Lock()
		s.latest = latest[address]
		s.mu.Unlock()
	}
}

// formerID returns the replication ID that a master's shard had in the last point, or "". now may be nil.
func (r *runner) formerID(address string, now *reading) string {
	for _, s := range r.lastPoint.Shards {
		if len(s.Slots) == 0 {
			continue
		}
		hasItsSlots := now != nil && now.slots.Has(s.Slots[0][0])
		if r.finder.mode != nodeinfo.Cluster || s.Master == address || hasItsSlots {
			return s.ID
		}
	}
	return ""
}

func (r *runner) allStreams() []*stream {
	r.streamsMu.Lock()
	defer r.streamsMu.Unlock()
	return slices.Collect(maps.Values(r.streams))
}

// segmentBytes returns the size at which a stream cuts a segment.
func (r *runner) segmentBytes() int {
	return min(max(segmentsBytesMax/max(len(r.finder.current().Shards), 1), segmentBytesMin), segmentBytesMax)
}

// admitBase waits until a base may be transferred, and checks that the store takes it. release may be called several times.
func (r *runner) admitBase(ctx context.Context) (release func(), err error) {
	select {
	case r.bases <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	release = sync.OnceFunc(func() { <-r.bases })
	if err := r.probe(ctx); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// warnOfCommand reports a command at which a restore would fail.
func (r *runner) warnOfCommand(name []byte) {
	r.stats.Unsupported.Add(1)
	if r.unknowns.Load() >= unknownLoggedMax {
		return
	}
	if _, logged := r.unknown.LoadOrStore(string(name), nil); !logged {
		r.unknowns.Add(1)
		r.log.Warningf("The stream has the command %.40q, which this version of kvorum does not know: later points cannot be restored "+
			"until a new base is stored, which is now scheduled", name)
	}
}
