package backup

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"kvorum/base/logx"
	"kvorum/client/topology"
	"kvorum/process"
)

const (
	queueBytesMax   = 48 << 20 // of objects that wait for the store; then the streams are disconnected
	objectOverhead  = 512      // what an object in the queue costs besides its bytes
	waitingMax      = 600      // points that wait for their bases or segments
	uploaders       = 4
	retryPauseFirst = 100 * time.Millisecond
	retryPauseMax   = 5 * time.Second
)

// archive is the writing side of a repository: the upload queue, and what is stored or queued. Any goroutine may use it.
type archive struct {
	Repository
	log        *logx.Logger
	stats      *Stats
	writer     string
	generation string // which the settings must have
	everyMs    int64  // see batch
	wake       chan struct{}

	mu       sync.Mutex
	catalog  *catalog // has the queued objects, too: a point that follows them in the queue is stored after them
	added    []string // names given to catalog since a listing began; nil while there is none
	queue    []object
	size     int     // of queue
	waiting  []point // oldest first
	previous string  // name of the newest batch
}

type object struct {
	name   string
	data   []byte
	newest int64 // of a batch: the time of its last point; else 0
}

// note adds a name to the catalog. mu is held.
func (a *archive) note(name string) {
	a.catalog.add(name)
	if a.added != nil {
		a.added = append(a.added, name)
	}
}

// withCatalog calls f with the catalog.
func (a *archive) withCatalog(f func(*catalog)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f(a.catalog)
}

// reload replaces the catalog by a new listing, which shows what other processes have stored and what has been deleted. list
// returns nil if it has none.
func (a *archive) reload(list func() (*catalog, error)) error {
	a.mu.Lock()
	a.added = []string{}
	for _, o := range a.queue {
		a.added = append(a.added, o.name)
	}
	a.mu.Unlock()
	listed, err := list()
	a.mu.Lock()
	defer a.mu.Unlock()
	if listed != nil {
		for _, name := range a.added {
			listed.add(name)
		}
		a.catalog = listed
	}
	a.added = nil
	return err
}

// full reports whether the queue takes no more segments.
func (a *archive) full() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.size >= queueBytesMax
}

// addSegment queues a segment.
func (a *archive) addSegment(s segment, content []byte) { a.addObject(s.name(), content) }

// addFlaw queues the record of a flaw.
func (a *archive) addFlaw(f flaw) { a.addObject(f.name(), nil) }

func (a *archive) addObject(name string, content []byte) {
	o := object{name: name}
	o.data = slices.Clone(seal(o.name, content)) // without the spare capacity
	a.mu.Lock()
	defer a.mu.Unlock()
	a.note(o.name)
	a.enqueue(o)
}

// enqueue adds an object to the queue. mu is held.
func (a *archive) enqueue(o object) {
	a.queue = append(a.queue, o)
	a.size += len(o.data) + objectOverhead
	a.stats.QueuedBytes.Store(int64(a.size))
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// addPoint keeps a point until commit finds its segments.
func (a *archive) addPoint(p point) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting = append(a.waiting[max(len(a.waiting)+1-waitingMax, 0):], p)
}

// commit queues the points for which everything is stored or queued. Older ones are dropped: a failover has lost their last bytes.
// It returns the time that the points span which still wait.
func (a *archive) commit() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	var ready []point
	rest := a.waiting
	for i, p := range a.waiting {
		if !a.covers(p) {
			continue
		}
		if n := len(ready); n > 0 && (p.Time-ready[n-1].Time > gapMs || p.Time < ready[n-1].Time) { // the clock may be set back
			a.addBatch(ready)
			ready = nil
		}
		ready, rest = append(ready, p), a.waiting[i+1:]
	}
	a.waiting = slices.Clone(rest)
	if ready != nil {
		a.addBatch(ready)
	}
	if len(rest) == 0 {
		return 0
	}
	return time.Duration(rest[len(rest)-1].Time-rest[0].Time) * time.Millisecond
}

// covers reports whether a point fulfills invariants 1 and 2 of the package. mu is held.
func (a *archive) covers(p point) bool {
	return !slices.ContainsFunc(p.Shards, func(s shard) bool {
		return a.catalog.plan(s.position) == nil || a.catalog.byReplID[s.ID].newest < p.Time
	})
}

func (a *archive) addBatch(points []point) {
	id := batchID{points[0].Time, points[len(points)-1].Time, a.generation, a.writer}
	a.enqueue(object{id.name(), sealJSON(id.name(), batch{a.previous, points, a.everyMs}), id.last})
	a.previous = id.name()
	a.stats.BaseMs.Store(a.catalog.baseTime(points[len(points)-1]))
}

// awaitsFirstCut reports whether this process has queued no point yet, although each shard of the newest one has a base.
func (a *archive) awaitsFirstCut() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if newest, _ := parseBatch(a.previous); newest.writer == a.writer || len(a.waiting) == 0 {
		return false
	}
	return !slices.ContainsFunc(a.waiting[len(a.waiting)-1].Shards, func(s shard) bool {
		_, ok := a.catalog.reach(s.position)
		return !ok
	})
}

// upload stores the queued objects until the context ends, or until the queue is empty after last is closed.
func (a *archive) upload(ctx context.Context, last <-chan struct{}) error {
	failing := false
	for wait := retryPauseFirst; ; {
		ending := false
		if !failing {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-a.wake:
			case <-last:
				ending = true
			}
		}
		switch err := a.drain(ctx); {
		case errors.Is(err, errNoRepository):
			return errors.New("the repository has disappeared: it was deleted, or its file system is not mounted")
		case errors.Is(err, errTaken):
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			if !failing {
				a.log.Warningf("The store fails, so there are no new recovery points; retrying: %v", err)
			}
			a.stats.StoreErrors.Add(1)
			process.Pause(ctx, wait)
			failing, wait = true, min(2*wait, retryPauseMax)
		case ending:
			return nil
		case failing:
			a.log.Noticef("The store works again")
			failing, wait = false, retryPauseFirst
		}
	}
}

// drain stores the objects that are queued now: first all segments, then the points in their order.
func (a *archive) drain(ctx context.Context) error {
	a.mu.Lock()
	var segments, batches []object
	for _, o := range a.queue {
		if o.newest == 0 {
			segments = append(segments, o)
		} else {
			batches = append(batches, o)
		}
	}
	a.mu.Unlock()
	if segments == nil && batches == nil {
		return nil
	}
	if s, err := a.settings(ctx); err != nil { // points in an emptied repository would have no base
		return err
	} else if s.Generation != a.generation {
		return errTaken
	}
	for some := range slices.Chunk(segments, uploaders) {
		for _, err := range topology.AskAll(some, func(o object) error { return a.store(ctx, o) }) {
			if err != nil {
				return err
			}
		}
	}
	for _, o := range batches {
		if err := a.store(ctx, o); err != nil {
			return err
		}
		a.stats.NewestPointMs.Store(o.newest)
	}
	return nil
}

// store uploads a queued object, and removes it from the queue.
func (a *archive) store(ctx context.Context, o object) error {
	if err := a.put(ctx, o.name, o.data); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	at := slices.IndexFunc(a.queue, func(queued object) bool { return queued.name == o.name })
	a.queue = slices.Delete(a.queue, at, at+1)
	a.size -= len(o.data) + objectOverhead
	a.stats.QueuedBytes.Store(int64(a.size))
	return nil
}

func (a *archive) put(ctx context.Context, name string, data []byte) error {
	if err := a.Store.Put(ctx, name, data); err != nil {
		return &objectError{name, err}
	}
	a.stats.UploadedBytes.Add(int64(len(data)))
	return nil
}
