package rdbfile

import (
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/rdb"
)

const (
	loadBatchBytes = 64 << 10 // size of a batch
	loadBatchKeys  = 256      // most keys of a batch
	prefetchKeys   = 16       // keys whose buckets are prefetched together
	loadQueue      = 8        // batches per worker that may wait
)

// loadWorker makes the records of one part of the shards.
type loadWorker struct {
	batches chan *loadBatch // on their way to the worker
	free    chan *loadBatch // empty batches for reuse
	filling *loadBatch      // only the scanner uses it
}

// loadBatch holds keys on their way to a worker. raw contains the bytes of the items.
type loadBatch struct {
	items  []rdb.Item
	hashes []uint64 // of the keys
	raw    []byte
}

func (l *loader) startWorkers() {
	for range min(processorsUsed(), keyspace.PartsMax) {
		w := &loadWorker{batches: make(chan *loadBatch, loadQueue), free: make(chan *loadBatch, loadQueue+2)}
		w.filling = w.newBatch()
		l.workers = append(l.workers, w)
		l.working.Add(1)
		go l.d.guard(func() { l.work(w) })
	}
}

// endWorkers returns when the workers have finished the batches that were sent.
func (l *loader) endWorkers() {
	for _, w := range l.workers {
		close(w.batches)
	}
	l.working.Wait()
}

// queue adds a key to the batch of its worker.
func (l *loader) queue(it *rdb.Item) error {
	hash := l.d.ks.Hash(it.Key)
	w := l.workers[keyspace.PartOf(hash, len(l.workers))]
	if b := w.filling; len(b.items) == loadBatchKeys || len(b.raw)+len(it.Key)+len(it.Value) > cap(b.raw) && len(b.items) > 0 {
		w.send()
		if failed := l.failed.Load(); failed != nil {
			return *failed
		}
		if l.stopped() {
			l.fail(ErrStopped) // the workers need not make the keys that still wait
			return ErrStopped
		}
		l.progress.Done.Store(l.scan.Offset())
		l.logProgress()
	}
	b := w.filling
	from := len(b.raw)
	b.raw = append(b.raw, it.Key...)
	mid := len(b.raw)
	b.raw = append(b.raw, it.Value...)
	b.items, b.hashes = append(b.items, *it), append(b.hashes, hash)
	kept := &b.items[len(b.items)-1]
	kept.Key, kept.Value = b.raw[from:mid:mid], b.raw[mid:]
	return nil
}

// sendAll sends the batches that are not full.
func (l *loader) sendAll() {
	for _, w := range l.workers {
		w.send()
	}
}

func (w *loadWorker) send() {
	if len(w.filling.items) > 0 {
		w.batches <- w.filling
		w.filling = w.newBatch()
	}
}

func (w *loadWorker) newBatch() *loadBatch {
	select {
	case b := <-w.free:
		b.items, b.hashes, b.raw = b.items[:0], b.hashes[:0], b.raw[:0]
		return b
	default:
		return &loadBatch{raw: make([]byte, 0, loadBatchBytes)}
	}
}

// work makes the records of the keys in a worker's batches until there are no more.
func (l *loader) work(w *loadWorker) {
	defer l.working.Done()
	builder := rdb.Builder{Limits: l.limits, NowMs: l.access.NowMs}
	var compressor loadCompressor
	pass := l.pass()
	defer pass.Close()
	for b := range w.batches {
		if l.stopped() { // the scanner may have queued the whole file already
			l.fail(ErrStopped)
		}
		if l.failed.Load() != nil {
			continue
		}
		pass.Enter()
		compressor.beginBatch(l, len(b.raw))
		if err := l.makeAll(&builder, &compressor, b); err != nil {
			l.fail(err)
		}
		pass.Leave()
		l.delayKeys(len(b.items))
		if cap(b.raw) == loadBatchBytes {
			select {
			case w.free <- b:
			default:
			}
		}
	}
}

// makeAll makes the records of a batch.
func (l *loader) makeAll(builder *rdb.Builder, c *loadCompressor, b *loadBatch) error {
	count := int64(0)
	defer func() { l.loaded.Add(count) }() // once: all workers write to this counter
	for i := range b.items {
		if i%prefetchKeys == 0 {
			l.prefetch(b, i)
		}
		it := &b.items[i]
		added, err := l.make(builder, c, keyspace.Key{Bytes: it.Key, Hash: b.hashes[i]}, it, nil)
		if err != nil {
			err = l.skipKey(it, err)
		}
		if err != nil {
			return err
		}
		if added {
			count++
		}
	}
	return nil
}

// prefetch fetches the buckets of the next keys of a batch at once. The bucket of a new key is hardly ever in the processor's cache.
func (l *loader) prefetch(b *loadBatch, from int) {
	var buckets [prefetchKeys]uintptr
	n := min(prefetchKeys, len(b.items)-from)
	for i := range n {
		buckets[i] = l.database(&b.items[from+i]).Hint(b.hashes[from+i]).Bucket()
	}
	mem.Prefetch16(&buckets, n)
}
