package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"kvorum/data/rdb"
	"kvorum/process"
)

const (
	partBytes        = 8 << 20
	basesAtOnce      = 2                // transfers of RDB files: each needs memory here, and a fork in Redis
	partRetryTimeout = 45 * time.Second // how long a part is retried; a server gives up a transfer that stalls for its repl-timeout
)

// storeBase stores the RDB file of a position, which it reads to its end. server is for messages.
func (a *archive) storeBase(ctx context.Context, at position, data io.Reader, server string) error {
	began := time.Now()
	w := &partWriter{ctx: ctx, a: a, part: part{baseID: baseID{at, began.UnixMilli(), a.writer}}, buffer: make([]byte, 0, partBytes)}
	in := &firstError{Reader: io.TeeReader(data, w)}
	indexes, unusable := checkRDB(in)
	_, _ = io.Copy(io.Discard, in) // in keeps the error
	if in.err != nil {
		return in.err
	}
	w.last = true
	if w.flush() != nil {
		return w.err
	}
	if unusable != nil {
		a.addFlaw(w.flaw())
	}
	a.mu.Lock()
	for _, name := range w.stored {
		a.note(name)
	}
	a.mu.Unlock()
	a.stats.Bases.Add(1)
	a.log.Noticef("Stored a base of %s: %d bytes in %.1f seconds", server, w.size, time.Since(began).Seconds())
	if indexes {
		a.log.Warningf("The base of %s has search indexes, which kvorum does not support: a restore needs --drop-search-indexes, "+
			"and restores only the keys", server)
	}
	if unusable != nil {
		a.stats.Unsupported.Add(1)
		a.log.Warningf("This version of kvorum cannot restore the base of %s: %v", server, unusable)
	}
	return nil
}

// checkRDB returns whether an RDB file has search indexes, and why a restore would fail at it, as far as a scanner can tell.
func checkRDB(data io.Reader) (indexes bool, err error) {
	in := rdb.NewScanner(data, true)
	for {
		it, err := in.Next()
		switch {
		case err != nil || it.Kind == rdb.KindEnd:
			return indexes, err
		case it.Kind == rdb.KindModule:
			indexes = indexes || it.SearchIndexes
		case it.Kind == rdb.KindKey:
			if err := it.Lacks(); err != nil {
				return indexes, err
			}
			if err := in.PassLarge(it); err != nil {
				return indexes, err
			}
		}
	}
}

// firstError is a reader that ends for good with its first error, and keeps it unless it is io.EOF.
type firstError struct {
	io.Reader
	err   error
	ended bool
}

func (r *firstError) Read(p []byte) (int, error) {
	if r.ended {
		return 0, cmp.Or(r.err, io.EOF)
	}
	n, err := r.Reader.Read(p)
	r.ended = err != nil
	if err != io.EOF { // an error that only wraps io.EOF is a failure, such as a request that got no reply
		r.err = err
	}
	return n, err
}

// partWriter stores what is written to it as parts of a base.
type partWriter struct {
	ctx context.Context
	a   *archive
	part
	buffer []byte
	stored []string
	size   int64
	err    error
}

func (w *partWriter) Write(p []byte) (n int, err error) {
	for n < len(p) && w.err == nil {
		if len(w.buffer) == partBytes && w.flush() != nil {
			break
		}
		some := min(len(p)-n, partBytes-len(w.buffer))
		w.buffer, n = append(w.buffer, p[n:n+some]...), n+some
	}
	return n, w.err
}

func (w *partWriter) flush() error {
	name, began := w.name(), time.Now()
	data := seal(name, w.buffer)
	for wait := retryPauseFirst; ; wait = min(2*wait, retryPauseMax) {
		w.err = w.a.put(w.ctx, name, data)
		if w.err == nil {
			w.a.stats.basePartMs.Store(time.Now().UnixMilli())
			break
		}
		w.a.stats.StoreErrors.Add(1)
		if time.Since(began) > partRetryTimeout || !process.Pause(w.ctx, wait) {
			return w.err
		}
	}
	w.stored, w.size = append(w.stored, name), w.size+int64(len(w.buffer))
	w.number, w.buffer = w.number+1, w.buffer[:0]
	return nil
}

// probe writes an object without meaning. A server is spared a snapshot that the store would not take.
func (a *archive) probe(ctx context.Context) error {
	name := fmt.Sprintf("%s%013d-%s", probesDir, time.Now().UnixMilli(), newName())
	if err := a.put(ctx, name, seal(name, nil)); err != nil {
		a.stats.StoreErrors.Add(1)
		return err
	}
	_ = a.Store.Delete(ctx, name) // retention deletes what a lock on the bucket protects now
	return nil
}
