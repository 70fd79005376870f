package ingest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"kvorum/admin/plan"
	"kvorum/admin/watch"
	"kvorum/admin/wire"
	"kvorum/base/glob"
	"kvorum/base/slot"
	"kvorum/base/vfs"
	"kvorum/client"
)

// Job says what is copied, and how.
type Job struct {
	Out     Messages
	What    string    // what is imported, for the journal
	Masters []*Server // masters of the cluster
	Sources []*Server // servers that are copied; none for a file
	// Databases are those that are copied. nil stands for all.
	Databases []int
	Layout    Layout
	Pattern   string // only keys that match; "" for all
	Replace   bool   // keys of the cluster are overwritten
	Move      bool   // the servers are emptied at the end
	Journal   string // path of the journal
	Resume    bool   // an import with this journal was interrupted, and goes on
	Strays    string // "take" also imports the keys that masters of a cluster's backup had in slots of others

	DropSearchIndexes bool // a source with search indexes is accepted
	AllowDifferences  bool // so is an AOF whose commands fail, or whose result is uncertain

	Target string // what messages call the masters; "" is "cluster"
	// Confirm, if set, must succeed before the import does, and before a source is emptied. It gets each connection that has written keys.
	Confirm func(master client.Sender) error

	home    func(key []byte) int // index in Masters of the old server that gets a key; nil unless a pool moves back
	inPool  bool                 // the keys of a pool move, to the cluster or back
	journal *Journal
	shown   *progress
	copied  atomic.Int64 // keys that were copied from a snapshot or a file
	pauses  atomic.Bool  // a source can let its writers wait
	lacking atomic.Bool  // see warnOfLack

	mu      sync.Mutex // held to change parts, and to use what follows
	parts   []*part
	stopped bool // somebody has interrupted the import
	ending  bool // writers wait: the import cannot be interrupted any more
}

const (
	fewKeys             = 1000    // written keys that may be left to copy while writers wait
	turnsBeforePauseMax = 50      // turns over written keys before the pause comes anyway
	listedMax           = 1 << 20 // differences that are listed
)

// part copies one source. One goroutine at a time uses it.
type part struct {
	*Job
	src   *source // nil for a file
	sinks []*sink
	owner [slot.Count]*sink
	sent  sentKeys // empty with Job.Replace
	large []name   // keys that are too large to be copied from the snapshot

	libraries []string // functions of a file
	value     []byte   // memory for the value of a key

	left    int   // keys of a file whose types the cluster does not have
	leftFor error // why the first of them was left out

	ending
}

// newPart connects to all masters.
func (j *Job) newPart(src *source) (*part, error) {
	p := &part{Job: j, src: src}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.parts = append(j.parts, p)
	if j.stopped {
		return nil, errInterrupted
	}
	for _, m := range j.Masters {
		k, err := newSink(m, j.journal)
		if err != nil {
			return nil, err
		}
		k.byCommands = j.home != nil
		p.sinks = append(p.sinks, k)
		for number := m.Slots.Next(0); number < slot.Count; number = m.Slots.Next(number + 1) {
			p.owner[number] = k
		}
	}
	return p, nil
}

func (j *Job) close() {
	var unwritten []uint64
	for _, p := range j.parts {
		for _, k := range p.sinks {
			k.close()
			unwritten = append(unwritten, k.unwritten...)
		}
		if p.src != nil {
			p.src.close()
		}
	}
	if len(unwritten) == 0 {
		return
	}
	if err := vfs.Gone(disown(j.Journal, unwritten)); err != nil {
		j.Out.Warn("*** The journal cannot be corrected, so --resume may overwrite keys that the cluster has refused: %s\n", err)
	}
}

// errInterrupted ends an import that somebody has interrupted. finish says what to do then.
var errInterrupted = errors.New("interrupted")

// errUntouched is what the user reads after an interruption that came before the first key was copied.
var errUntouched = errors.New("*** Interrupted: nothing was imported.")

// Interrupt ends the import soon, unless it is about to end anyway. Any goroutine may call it.
func (j *Job) Interrupt() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.ending {
		return
	}
	j.stopped = true
	for _, p := range j.parts { // whoever waits for a reply gets an error
		for _, k := range p.sinks {
			k.to.Close()
		}
		if p.src != nil {
			p.src.conn.Close()
			p.src.link.Close()
		}
	}
}

// interrupted returns errInterrupted after Interrupt, and nil before.
func (j *Job) interrupted() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.stopped {
		return errInterrupted
	}
	return nil
}

// mayEnd reports whether the last step may begin, which nobody can interrupt.
func (j *Job) mayEnd() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.ending = !j.stopped
	return j.ending
}

// TargetName returns what messages call the masters.
func (j *Job) TargetName() string { return cmp.Or(j.Target, "cluster") }

// confirm calls Confirm. No request may be under way.
func (j *Job) confirm() error {
	if j.Confirm == nil {
		return nil
	}
	return j.each(func(p *part) error {
		return eachOf(p.sinks, func(k *sink) error { return j.Confirm(k.to.Do) })
	})
}

// each calls f for all parts at the same time, and waits.
func (j *Job) each(f func(p *part) error) error { return eachOf(j.parts, f) }

// begin opens the journal.
func (j *Job) begin() (err error) {
	if j.Resume {
		j.journal, err = openJournal(j.Journal, j.Masters)
		return err
	}
	if !j.Replace && Exists(j.Journal) && !wentElsewhere(j.Journal, j.Masters) {
		return wire.Failf("There was an import with this source and this %s that is not complete. --resume continues it; --replace starts over, and overwrites keys of the %[1]s.", j.TargetName())
	}
	var own []uint64
	if !j.Replace { // else every key may be overwritten
		for _, m := range j.Masters {
			r, err := m.dial()
			if err != nil {
				return err
			}
			err = r.scanAll(func(db int, keys []string) error {
				for _, k := range keys {
					own = append(own, name{db, k}.hash())
				}
				return nil
			})
			r.Close()
			if err != nil {
				return err
			}
		}
	}
	j.journal, err = newJournal(j.Journal, j.What, j.Masters, own)
	return err
}

// finish closes the journal after an import that has ended with err.
func (j *Job) finish(err error) error {
	stopped := j.interrupted() != nil
	if j.journal == nil && stopped {
		return errUntouched
	}
	if j.journal == nil {
		return err
	}
	if err == nil && j.journal.stays {
		return j.journal.close()
	}
	if err == nil && j.lacking.Load() {
		return errors.Join(wire.Failf("The import has ended, but is not complete: see the warnings above."), j.journal.remove())
	}
	if err == nil {
		return j.journal.remove()
	}
	if !j.Resume && !j.journal.sends { // nothing needs to be continued
		if stopped {
			err = errUntouched
		}
		return errors.Join(err, j.journal.remove())
	}
	if stopped {
		err = fmt.Errorf("*** Interrupted after %d keys. The same command with --resume continues.", j.copied.Load())
	}
	return errors.Join(err, j.journal.close())
}

// warnOfLack names something that the import was asked to bring, and that the target may lack. The import goes on, and fails at its end.
func (j *Job) warnOfLack(format string, args ...any) {
	j.lacking.Store(true)
	j.Out.Warn(format, args...)
}

// Run imports running servers.
func (j *Job) Run() (err error) {
	defer j.close()
	if err := j.begin(); err != nil {
		return err
	}
	defer func() { err = j.finish(err) }()
	if err := j.connect(); err != nil {
		return err
	}
	_ = j.watchTargets() // a master that refuses INFO is not watched
	if err := j.copy(); err != nil {
		return err
	}
	err = j.compare()
	j.warnOfLosses() // also the cause of a difference
	if err != nil {
		return err
	}
	if j.Move && j.lacking.Load() {
		return wire.Failf("The source was not emptied. The same command with --resume copies what is missing.")
	}
	if err := j.confirm(); err != nil { // replicas catch up now, and not while writers wait
		return err
	}
	return j.cutOver()
}

// watchTargets precedes the copy. The comparison misses a key that its new server loses after the key's turn.
func (j *Job) watchTargets() error {
	return eachOf(j.parts[0].sinks, func(k *sink) (err error) {
		k.target, err = watch.Begin(k.to.Address, k.to.Do)
		return err
	})
}

// warnOfLosses names the masters that have lost keys since watchTargets.
func (j *Job) warnOfLosses() {
	for _, k := range j.parts[0].sinks {
		losses, err := k.target.Losses(k.to.Do)
		if err != nil {
			j.Out.Warn("*** Imported keys may be missing: %v\n", err)
		}
		for _, loss := range losses {
			advice := ""
			if loss.Kind == plan.Evicted {
				advice = " Raise its maxmemory."
			}
			j.warnOfLack("*** %s during the import, so imported keys may be missing.%s\n", loss, advice)
		}
	}
}

// connect makes a part for each source, and finds out what the sources refuse.
func (j *Job) connect() error {
	for _, s := range j.Sources {
		src, err := openSource(s, j.Databases, j.Layout)
		if err != nil {
			return err
		}
		p, err := j.newPart(src)
		if err != nil {
			return err
		}
		if err := src.unmoved(); err != nil {
			return err
		}
		if err := src.mayRead(); err != nil {
			return err
		}
		if j.inPool { // a pool's writers are refused instead of paused, and a pool's databases are never merged
			continue
		}
		if err := p.mayPause(); err != nil {
			return err
		}
		if err := src.compareDatabases(); err != nil {
			return err
		}
		if j.Move {
			if err := src.mayMove(); err != nil {
				return err
			}
		}
	}
	return nil
}

// showProgress starts the progress bar of a pass over all keys of the sources. The caller ends it.
func (j *Job) showProgress(verb string) error {
	total := int64(0)
	for _, p := range j.parts {
		keys, err := p.size()
		if err != nil {
			return err
		}
		total += keys
	}
	j.shown = j.Out.start(verb, total)
	return nil
}

// copy copies everything but the newest writes.
func (j *Job) copy() error {
	if err := j.showProgress("copied"); err != nil {
		return err
	}
	defer j.shown.end()
	return j.each(func(p *part) error {
		data, err := p.src.snapshot()
		if reply := refusal(err); reply != "" {
			return p.copyByScan(reply)
		}
		if err != nil {
			return err
		}
		if p.noPause != "" {
			p.shown.note("*** " + p.noPause + " The import ends in the first moment in which nobody writes.\n")
		}
		if err := p.load(data, nil, nil); err != nil {
			return err
		}
		if _, err := io.Copy(io.Discard, data); err != nil { // the end mark, behind which the stream begins
			return p.src.link.Failed(nil, err)
		}
		p.src.follow()
		if err := p.again(p.large); err != nil {
			return err
		}
		if err := p.forget(); err != nil {
			return err
		}
		return p.catchUp()
	})
}

// size returns the number of keys of the source.
func (p *part) size() (keys int64, err error) {
	info, err := p.src.conn.info("keyspace")
	sizes := info.Databases
	for _, db := range p.src.databases() {
		keys += sizes[db]
	}
	return keys, err
}

// catchUp copies the keys that were written meanwhile until few are left.
func (p *part) catchUp() error {
	for range turnsBeforePauseMax {
		written, err := p.src.take()
		if err != nil {
			return err
		}
		if err := p.again(written); err != nil {
			return err
		}
		if len(written) <= fewKeys {
			break
		}
	}
	return nil
}

// forget deletes keys that an interrupted import has brought and the source does not have any more.
func (p *part) forget() error {
	if len(p.journal.brought) == 0 {
		return nil
	}
	for _, k := range p.sinks {
		if err := k.to.scanAll(func(db int, keys []string) error {
			if !p.src.every && len(p.src.feeding(db)) == 0 { // the import leaves this database out
				return nil
			}
			brought := slices.DeleteFunc(keys, func(key string) bool { return !p.covers(key) || !p.journal.hasBrought(name{db, key}) })
			there := make([]bool, len(brought))
			for _, from := range p.src.feeding(db) {
				if err := p.src.conn.use(from); err != nil {
					return err
				}
				some, err := p.src.conn.exist(brought)
				if err != nil {
					return err
				}
				for i, yes := range some {
					there[i] = there[i] || yes
				}
			}
			var gone []string
			for i, key := range brought {
				if !there[i] {
					gone = append(gone, key)
				}
			}
			return p.againIn(db, gone)
		}); err != nil {
			return err
		}
	}
	return nil
}

// covers reports whether a key belongs to the source of the part: by its slot, or by its place in a pool.
func (p *part) covers(key string) bool {
	if has := p.src.server.has; has != nil && !has([]byte(key)) {
		return false
	}
	served := &p.src.server.Slots
	return served.Len() == 0 || served.Has(slot.Of([]byte(key)))
}

// ownerOf returns the way to the master of a key.
func (p *part) ownerOf(key []byte) *sink {
	if p.home != nil {
		return p.sinks[p.home(key)]
	}
	return p.owner[slot.Of(key)]
}

// wants reports whether a key is copied. While somebody moves slots of a cluster, two of its nodes may have a key.
func (p *part) wants(key []byte) bool {
	return (p.Pattern == "" || glob.Match([]byte(p.Pattern), key)) && (p.src == nil || p.covers(string(key)))
}

// restore writes a key, in the form that sink.restore takes.
func (p *part) restore(n name, value []byte, expiresAt int64, replace bool) error {
	p.journal.brings(n)
	return p.ownerOf([]byte(n.key)).restore(n, value, expiresAt, replace)
}

// again copies keys as they are now, also those that are gone.
func (p *part) again(names []name) error { return eachDatabase(names, p.againIn) }

// againIn is again for keys of one database of the cluster.
func (p *part) againIn(db int, keys []string) error {
	keys = slices.DeleteFunc(keys, func(k string) bool { return !p.wants([]byte(k)) })
	portions, err := p.src.portions(p.src.conn, db, keys, batchKeys)
	if err != nil {
		return err
	}
	for some := range portions {
		values, err := p.src.dump(p.src.conn, db, some)
		if err != nil {
			return err
		}
		for i, k := range some {
			switch n := (name{db, k}); {
			case values[i].value != nil:
				err = p.restore(n, values[i].value, values[i].expiresAt, p.mayReplace(n))
				p.noteSent(n, true)
			case p.mayReplace(n):
				err = p.ownerOf([]byte(k)).unlink(n)
				p.noteSent(n, false)
			}
			if err != nil {
				return err
			}
		}
	}
	return p.flush()
}

// flush waits until the cluster has executed all requests.
func (p *part) flush() error {
	for _, k := range p.sinks {
		if err := k.finish(); err != nil {
			return err
		}
	}
	return nil
}

// functions gives the libraries of functions of the first source to the cluster.
func (j *Job) functions() error {
	v, err := j.parts[0].src.conn.Do("FUNCTION", "LIST", "WITHCODE")
	var reply *client.ReplyError
	if errors.As(err, &reply) {
		src, warn := j.parts[0].src.conn, j.Out.Warn
		if info, _ := src.info("memory"); info.Libraries > 0 { // a server that does not tell may have none
			warn = j.warnOfLack
		}
		if err := src.explainRefusal(errors.New(reply.Text)); !errors.Is(err, errNoFunctions) {
			warn("*** Function libraries are not copied: %s\n", err)
		}
		return nil
	}
	if err != nil {
		return err
	}
	for i := range v.Elems {
		if code, ok := client.Fields(v.Elems[i])["library_code"]; ok {
			if err := j.function(code); err != nil {
				return err
			}
		}
	}
	return nil
}

// function gives a library of functions to all masters. A library that they have already stays, unless it is to be replaced.
func (j *Job) function(code string) error {
	words := []string{"FUNCTION", "LOAD", code}
	if j.Replace || j.Resume {
		words = []string{"FUNCTION", "LOAD", "REPLACE", code}
	}
	for _, k := range j.parts[0].sinks {
		_, err := k.to.Do(words...)
		var reply *client.ReplyError
		switch {
		case errors.As(err, &reply) && strings.HasPrefix(reply.Text, "ERR Library") && strings.HasSuffix(reply.Text, "already exists"):
			j.Out.Warn("*** A function library is unchanged in %s: %s\n", k.to.Address, reply.Text)
		case reply != nil:
			j.warnOfLack("*** %s does not take a function library: %s\n", k.to.Address, reply.Text)
		case err != nil:
			return err
		}
	}
	return nil
}
