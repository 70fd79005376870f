package ingest

import (
	"kvorum/base/slot"
	"kvorum/data/rdb"
)

// Writer restores keys of RDB files on the masters of a deployment. It keeps no journal. One goroutine uses it.
type Writer struct {
	sinks   []*sink
	owner   [slot.Count]*sink
	replace bool
	payload []byte
}

// NewWriter connects to masters that have all slots between them. Without replace, a key that a master has stays as it is.
func NewWriter(masters []*Server, replace bool) (*Writer, error) {
	w := &Writer{replace: replace}
	for _, m := range masters {
		k, err := newSink(m, nil)
		if err != nil {
			w.Close()
			return nil, err
		}
		k.keepsOthers = true
		w.sinks = append(w.sinks, k)
		for number := m.Slots.Next(0); number < slot.Count; number = m.Slots.Next(number + 1) {
			w.owner[number] = k
		}
	}
	return w, nil
}

// Write sends a key; value is as for rdb.AppendPayload. The error may be that of an earlier key.
func (w *Writer) Write(it *rdb.Item, value []byte) error {
	w.payload = rdb.AppendPayload(w.payload[:0], it, value)
	return w.owner[slot.Of(it.Key)].restore(name{it.DB, string(it.Key)}, w.payload, it.Due, w.replace)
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
