package ingest

import (
	"kvorum/base/slot"
	"kvorum/data/rdb"
)

// writerConns is the number of a Writer's connections to each master. A sink waits for the replies to a batch before it sends the next,
// so with one connection the master would idle in between, and use only one of its event loops.
const writerConns = 4

// Writer restores keys of RDB files on the masters of a deployment, in no certain order. It keeps no journal. One goroutine uses it.
type Writer struct {
	sinks   []*sink            // writerConns for each master
	turns   []int              // by master: which of its sinks fills a batch
	owner   [slot.Count]uint16 // the master of each slot
	replace bool
	payload []byte
}

// NewWriter connects to masters that have all slots between them. Without replace, a key that a master has stays as it is.
func NewWriter(masters []*Server, replace bool) (*Writer, error) {
	w := &Writer{replace: replace, turns: make([]int, len(masters))}
	for i, m := range masters {
		for range writerConns {
			k, err := newSink(m, nil)
			if err != nil {
				w.Close()
				return nil, err
			}
			k.keepsOthers = true
			w.sinks = append(w.sinks, k)
		}
		for number := m.Slots.Next(0); number < slot.Count; number = m.Slots.Next(number + 1) {
			w.owner[number] = uint16(i)
		}
	}
	return w, nil
}

// Write sends a key; value is as for rdb.AppendPayload. The error may be that of an earlier key.
func (w *Writer) Write(it *rdb.Item, value []byte) error {
	w.payload = rdb.AppendPayload(w.payload[:0], it, value)
	master := int(w.owner[slot.Of(it.Key)])
	turn := w.turns[master]
	if len(w.payload) > keepBytes { // large values wait in one queue, which bounds their memory
		turn = 0
	}
	k := w.sinks[master*writerConns+turn]
	err := k.restore(name{it.DB, string(it.Key)}, w.payload, it.Expiry, w.replace)
	if len(k.next.keys) == 0 { // the batch has been handed over
		w.turns[master] = (turn + 1) % writerConns
	}
	return err
}

// Finish waits for all replies, and returns how many keys the masters had already.
func (w *Writer) Finish() (kept int64, err error) {
	for _, k := range w.sinks {
		if err := k.finish(); err != nil {
			return kept, err
		}
		kept += k.kept
	}
	return kept, nil
}

// Close ends the connections.
func (w *Writer) Close() {
	for _, k := range w.sinks {
		k.to.Close() // ends the wait for a master that hangs
		k.close()
	}
}
