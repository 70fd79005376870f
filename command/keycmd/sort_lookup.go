package keycmd

import (
	"bytes"

	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/data/object/hash"
	"kvorum/resp"
)

// lookupHere looks up keys whose shards the command has locked: it sees all of them at one moment.
type lookupHere struct {
	c      *command.Ctx
	key    []byte
	copied []byte // copy of a value that was compressed
	kept   bool   // a key was one that cannot be removed now, so a replay may see what has expired here
}

func (l *lookupHere) find(p *sortPattern, elem []byte) (value []byte, ok bool) {
	if !p.derived {
		return nil, false
	}
	l.key = p.appendKey(l.key[:0], elem)
	k := l.c.KS.Key(l.key)
	mark, feed := l.c.Lookups(), l.c.Feed
	if l.c.Kept(k) {
		// SORT does not wait for a long command on this key. That may be a write, which is fed later and needs the key then.
		l.c.Feed, l.kept = nil, true
	}
	e := l.c.ReadKey(k)
	if p.field != nil && e.OK() {
		l.c.PurgeExpiredField(k, &e, p.field)
	}
	l.c.Feed = feed
	value, ok = p.valueOf(e, l.c.FieldsNow(), l.c.Scratch[:])
	if l.c.Lookups() > mark {
		l.copied = append(l.copied[:0], value...)
		value = l.copied
		l.c.EndLookups(mark)
	}
	return value, ok
}

func (l *lookupHere) pause() {}

// valueOf returns the string that the pattern names in the entry: borrowed, or formatted into
// scratch. A field of a hash that expired before nowMs counts as absent.
func (p *sortPattern) valueOf(e keyspace.Entry, nowMs int64, scratch []byte) (value []byte, ok bool) {
	switch {
	case !e.OK():
		return nil, false
	case p.field == nil:
		if e.Type() != object.String {
			return nil, false
		}
		return object.StringView(e.Rec, scratch), true
	case e.Type() != object.Hash:
		return nil, false
	}
	h := hash.OpenAt(e.Rec, nowMs)
	return h.Get(p.field, scratch)
}

// sortTask is a SORT that has left the loop. It copies the source in slices, so that others are
// served meanwhile, and begins again if the source changes between two slices: so the elements are
// those of one moment. Keys that BY and GET name are looked up one by one, each at a moment of its
// own.
//
// COMPAT: sort-moment: the keys that BY and GET name may change during a long SORT.
type sortTask struct {
	sorter
	pass    command.Pass
	out     *resp.Writer // writer of the reply
	key     keyspace.Key
	sess    *command.Session
	cluster bool   // the source may be migrated
	refusal string // error in place of an empty result, if the source does not exist any more
	need    int    // bytes of working memory
	watcher keyspace.Watcher
	views   keyspace.Views // of compressed values, while their shard is locked

	name    []byte // name of the key that is looked up
	copied  []byte // copy of its value
	left    int    // look-ups that may still be made before the gate may close
	steps   uint   // calls of shareProcessor
	scratch [64]byte
}

const (
	// loadSlice is the number of elements that are copied in one slice, under one lock.
	loadSlice = 500
	// loadTries is how often it tries to copy a source in slices while the source changes. After
	// that the source is copied under one lock.
	loadTries = 4
	// passSlice is the number of look-ups after which the gate may close.
	passSlice = 64
	// restSteps is the number of elements, or comparisons, after which other goroutines may run.
	restSteps = 64
)

const errSortMoved = "-TRYAGAIN The key was deleted or migrated during the SORT"

// leave has the rest of a SORT go on off the loop.
func (s *sorter) leave(c *command.Ctx) {
	s.keep()
	t := &sortTask{sorter: *s, pass: c.World.Pass(), sess: c.Sess, cluster: c.InCluster(), need: c.ExpectedMemory()}
	t.forget()
	t.key = keyspace.Key{Bytes: bytes.Clone(c.Args[1]), Hash: c.Keys[0].Hash}
	c.Sess.Task = t.run
	if t.cluster && t.derives() {
		c.Sess.Task = t.whileSlotStays(c.Host.Cluster)
	}
}

// whileSlotStays returns a task that withholds the result if the slot has got another owner during the SORT: the keys
// that its patterns name may have been deleted here before they were looked up.
func (t *sortTask) whileSlotStays(node command.ClusterHost) command.Task {
	slot := keyspace.SlotOf(t.key.Hash)
	before := node.View().Owner(slot)
	return func(w *resp.Writer) {
		result := resp.Writer{Proto: w.Proto, InPieces: true, Grown: w.Grown}
		t.run(&result)
		if after := node.View().Owner(slot); before == nil || after == nil || before.ID != after.ID {
			t.sess.Unfinished.Refused = true
			w.Err(errSortMoved)
			return
		}
		w.Move(&result)
	}
}

func (t *sortTask) run(w *resp.Writer) {
	defer t.pass.Close()
	t.pass.Reserve(t.need, w)
	if !w.AskWanted() {
		return
	}
	t.step, t.out = t.shareProcessor, w
	if !t.load() {
		w.Err(command.ErrWrongType)
		return
	}
	if t.refusal != "" {
		t.sess.Unfinished.Refused = true
		w.Err(t.refusal)
		return
	}
	ok := t.arrange(t)
	if ok {
		t.reply(w, t)
	} else {
		w.Err(errNotDouble)
	}
}

// shareProcessor lets other goroutines run now and then, and ends the sorter if the client has left.
// During look-ups their slices let others run.
func (t *sortTask) shareProcessor() {
	t.steps++
	if t.steps%restSteps != 0 {
		return
	}
	t.ended = !t.out.AskWanted()
	if t.left == 0 {
		t.pass.Rest()
	}
}

// load copies the source as it is at one moment. It returns false if the source has another type by
// now.
func (t *sortTask) load() (ok bool) {
	for range loadTries {
		done, ok := t.loadSlices(loadSlice)
		if done {
			return ok
		}
	}
	_, ok = t.loadSlices(1 << 62)
	return ok
}

// loadSlices copies the source in slices. done is false if the source has changed meanwhile.
func (t *sortTask) loadSlices(slice int) (done, ok bool) {
	defer func() {
		t.pass.Enter()
		t.ks.Unwatch(&t.watcher)
		t.pass.Leave()
	}()
	options := t.sortOptions
	for at := 0; at >= 0; {
		t.lock()
		e := t.views.Plain(t.ks, t.db.Find(t.key))
		switch {
		case t.watcher.Dirty():
			t.unlock()
			t.sortOptions = options
			return false, false
		case at == 0 && t.watcher.Len() == 0:
			if !e.OK() || e.Expired(t.now) {
				t.refusal = t.pass.Refusal()
				if t.refusal == "" && t.cluster {
					t.refusal = errSortMoved // the next try is routed anew
				}
				t.unlock()
				t.forget()
				t.from, t.to = 0, 0
				return true, true
			}
			if !sortable(e) {
				t.unlock()
				return true, false
			}
			t.begin(e)
			t.db.Watch(t.key, &t.watcher, t.now)
		}
		at = t.loadSome(e, at, slice)
		t.unlock()
	}
	return true, true
}

func (t *sortTask) lock() {
	t.pass.Enter()
	t.ks.Lock(keyspace.ShardOf(t.key.Hash))
}

func (t *sortTask) unlock() {
	t.views.Release(t.ks, 0)
	t.ks.Unlock(keyspace.ShardOf(t.key.Hash))
	t.pass.Leave()
}

// find implements lookup. It locks the shard of the one key.
func (t *sortTask) find(p *sortPattern, elem []byte) (value []byte, ok bool) {
	if !p.derived {
		return nil, false
	}
	if t.left == 0 {
		t.pass.Enter()
		t.left = passSlice
	}
	t.name = p.appendKey(t.name[:0], elem)
	k := t.ks.Key(t.name)
	shard := keyspace.ShardOf(k.Hash)
	t.ks.Lock(shard)
	e := t.db.Find(k)
	if e.OK() && e.Expired(t.now) {
		e = keyspace.Entry{}
	}
	value, ok = p.valueOf(t.views.Plain(t.ks, e), t.now, t.scratch[:])
	t.copied = append(t.copied[:0], value...)
	t.views.Release(t.ks, 0)
	t.sess.Unfinished.CountLookup(e.OK())
	t.ks.Unlock(shard)
	t.left--
	if t.left == 0 {
		t.pass.Leave()
	}
	return t.copied, ok
}

// pause ends the slice of look-ups that is under way.
func (t *sortTask) pause() {
	if t.left > 0 {
		t.left = 0
		t.pass.Leave()
	}
}
