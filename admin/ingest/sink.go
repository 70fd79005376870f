package ingest

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"sync"

	"kvorum/admin/watch"
	"kvorum/admin/wire"
	"kvorum/base/capability"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/data/rdb"
	"kvorum/resp"
)

const (
	batchBytes = 64 << 10 // a batch is sent when it is this large
	batchKeys  = 512      // or has this many requests
	batchQueue = 4        // batches that wait for a master
	keepBytes  = 1 << 20  // a batch whose memory is larger gives it back
)

// batch is some requests for one master, each about one key of the same database.
type batch struct {
	db       int
	requests []byte
	keys     []string
	created  []uint64 // hashes of the keys that are restored without REPLACE
}

// sink sends requests about keys to a master of the cluster while further ones are being made. One goroutine calls
// its methods.
type sink struct {
	to         *reader
	peer       capability.Peer
	target     watch.Target // the server before the copy
	byCommands bool         // the server may be too old for the payloads, so all keys but streams are written by ordinary commands
	bulkMax    int          // the server's proto-max-bulk-len; 0 if it does not tell
	recoder    rdb.Recoder
	journal    *Journal  // learns of the keys before they are sent; nil for a Writer
	shown      *progress // display for the result of each key, or nil; needs no lock, because showKeys is called only when all batches are done
	next       *batch
	queue      chan *batch
	free       chan *batch    // batches whose memory can be used again
	wg         sync.WaitGroup // batches that are not done
	mu         sync.Mutex
	err        error // the first error

	// unwritten has the hashes of keys that the journal has, although a key of this name in the cluster is not the import's: the master
	// had one already, or the request was never sent. It may be read after close.
	unwritten []uint64

	keepsOthers bool  // a key that the master has is no error
	kept        int64 // number of these; it may be read after finish
}

// newSink connects to a master.
func newSink(m *Server, j *Journal) (*sink, error) {
	to, err := m.dial()
	if err != nil {
		return nil, err
	}
	info, err := to.info("server")
	if err != nil {
		to.Close()
		return nil, err
	}
	k := &sink{to: to, peer: capability.Of(info), journal: j,
		next: &batch{}, queue: make(chan *batch, batchQueue), free: make(chan *batch, batchQueue+2)}
	bulkMax, _, _ := client.AskSetting(to.Do, "proto-max-bulk-len") // CONFIG may be renamed or forbidden
	k.bulkMax, _ = strconv.Atoi(bulkMax)
	for range cap(k.free) {
		k.free <- &batch{}
	}
	go func() {
		for b := range k.queue {
			if k.failed() == nil {
				k.note(k.send(b))
			} else {
				k.unwritten = append(k.unwritten, b.created...)
			}
			b.requests = b.requests[:0]
			if cap(b.requests) > keepBytes {
				b.requests = nil
			}
			b.keys, b.created = b.keys[:0], b.created[:0]
			k.free <- b
			k.wg.Done()
		}
	}()
	return k, nil
}

func (k *sink) note(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.err == nil {
		k.err = err
	}
}

func (k *sink) failed() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.err
}

// send sends a batch and reads the replies.
func (k *sink) send(b *batch) error {
	if err := k.to.use(b.db); err != nil {
		return wire.Failf("Node %s takes no keys of database %d: %w", k.to.Address, b.db, err)
	}
	k.to.busy.Lock()
	defer k.to.busy.Unlock()
	if err := k.to.Send(b.requests); err != nil {
		return k.to.Failed(nil, err)
	}
	var first error
	for _, key := range b.keys {
		line, err := k.reply()
		if err != nil {
			return k.to.Failed(nil, err)
		}
		if k.shown != nil && !k.byCommands {
			k.shown.restored(key, k.to.Address, line)
		}
		if bytes.HasPrefix(line, []byte("-BUSYKEY")) {
			if k.keepsOthers {
				k.kept++
				continue
			}
			k.unwritten = append(k.unwritten, name{b.db, key}.hash())
		}
		if first == nil && bytes.HasPrefix(line, []byte("-")) {
			first = wire.Failf("Node %s has refused the key %q: %s", k.to.Address, key, line[1:])
			if bytes.HasPrefix(line, []byte("-BUSYKEY")) {
				first = fmt.Errorf("%w --replace overwrites keys of the cluster.", first)
			}
		}
	}
	return first
}

// reply reads a reply, and returns its line if it is an error or the reply to RESTORE.
func (k *sink) reply() ([]byte, error) {
	if !k.byCommands {
		return k.to.Line()
	}
	v, err := k.to.Read()
	if v.IsError() {
		return append([]byte{'-'}, v.Str...), err
	}
	return nil, err
}

// restore adds a request that writes a key. value is its type and its bytes, as an RDB file has them, and the end of a
// payload. expiresAt is a Unix time in milliseconds, or negative.
func (k *sink) restore(n name, value []byte, expiresAt int64, replace bool) error {
	if err := k.turnTo(n.db); err != nil {
		return err
	}
	if k.byCommands {
		// Commands cannot make pending entries whose messages are deleted, or the times of consumers, and those for the counters need Redis 7.0.
		stream, err := k.recoder.Stream(value, k.peer.RDBVersion(), k.peer.Has(capability.StreamState))
		if err != nil {
			return wire.Failf("The value of the key %q cannot be read: %w", n.key, err)
		}
		if stream == nil {
			return k.rebuild(n.key, value, expiresAt)
		}
		value = stream
	} else if k.peer.Product != nodeinfo.Kvorum { // kvorum reads the payloads of all servers
		value = k.recoder.For(k.peer.Has(capability.ValkeyFormats), value)
	}
	if len(value) > cmp.Or(k.bulkMax, resp.DefaultMaxBulk) {
		value = k.recoder.Compressed(value)
	}
	if k.bulkMax > 0 && len(value) > k.bulkMax {
		return wire.Failf("The value of the key %q has %d bytes, but proto-max-bulk-len of node %s is %d. Raise it and client-query-buffer-limit there.",
			n.key, len(value), k.to.Address, k.bulkMax)
	}
	words := 4
	if expiresAt >= 0 {
		words++
	}
	if replace {
		words++
	}
	b := resp.AppendArrayHead(k.next.requests, words)
	b = append(b, "$7\r\nRESTORE\r\n"...)
	b = resp.AppendBulk(b, []byte(n.key))
	var digits [20]byte
	b = resp.AppendBulk(b, strconv.AppendInt(digits[:0], max(expiresAt, 0), 10))
	b = resp.AppendBulk(b, value)
	if expiresAt >= 0 {
		b = append(b, "$6\r\nABSTTL\r\n"...)
	}
	if replace {
		b = append(b, "$7\r\nREPLACE\r\n"...)
	} else if !k.keepsOthers {
		k.next.created = append(k.next.created, n.hash())
	}
	return k.add(n.key, b)
}

// rebuild does what restore does, by commands that make the value anew.
func (k *sink) rebuild(key string, value []byte, expiresAt int64) error {
	b := resp.AppendCommandStrings(k.next.requests, "DEL", key)
	from := len(b)
	b, err := k.recoder.AppendCommands(b, []byte(key), value)
	if err != nil {
		return wire.Failf("The value of the key %q cannot be read: %w", key, err)
	}
	if expiresAt >= 0 {
		b = resp.AppendCommandStrings(b, "PEXPIREAT", key, strconv.FormatInt(expiresAt, 10))
	}
	for from < len(b) { // each command has a reply
		var c resp.ReplyCutter
		n, _, _ := c.Next(b[from:]) // a command has the form of an array
		from, k.next.keys = from+n, append(k.next.keys, key)
	}
	return k.add(key, b)
}

// unlink adds a request that deletes a key.
func (k *sink) unlink(n name) error {
	if err := k.turnTo(n.db); err != nil {
		return err
	}
	if k.byCommands { // Redis before 4.0 has no UNLINK
		return k.add(n.key, resp.AppendCommandStrings(k.next.requests, "DEL", n.key))
	}
	return k.add(n.key, resp.AppendCommandStrings(k.next.requests, "UNLINK", n.key))
}

// turnTo makes the next batch one for a database. Requests about another database are handed over first.
func (k *sink) turnTo(db int) error {
	if k.next.db == db {
		return nil
	}
	if err := k.flush(); err != nil {
		return err
	}
	k.next.db = db
	return nil
}

// add takes the requests of the next batch, to which one about a key was added.
func (k *sink) add(key string, requests []byte) error {
	k.next.requests = requests
	k.next.keys = append(k.next.keys, key)
	if len(requests) < batchBytes && len(k.next.keys) < batchKeys {
		return nil
	}
	return k.flush()
}

// flush hands over the requests made so far. It returns the error of an earlier batch.
func (k *sink) flush() error {
	if len(k.next.keys) > 0 {
		if k.journal != nil {
			if err := k.journal.flush(); err != nil {
				return err
			}
		}
		k.wg.Add(1)
		k.queue <- k.next
		k.next = <-k.free
	}
	return k.failed()
}

// finish waits until all requests are done.
func (k *sink) finish() error {
	if err := k.flush(); err != nil {
		return err
	}
	k.wg.Wait()
	return k.failed()
}

func (k *sink) close() {
	close(k.queue)
	k.wg.Wait()
	k.unwritten = append(k.unwritten, k.next.created...)
	k.recoder.Close()
	k.to.Close()
}
