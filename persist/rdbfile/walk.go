package rdbfile

import (
	"kvorum/data/rdb"
	"kvorum/data/snapshot"
)

// Size is the number of keys in a database, and of those with a TTL.
type Size struct{ keys, volatile int64 }

// Sizes returns the sizes of all databases. No command runs meanwhile.
func (d *Dumps) Sizes() (out []Size) {
	for i := range d.ks.DBCount() {
		db := d.ks.DB(i)
		out = append(out, Size{db.Len(), db.VolatileLen()})
	}
	return out
}

// fromSnapshot passes the keys of a snapshot on to the sink of a walk.
type fromSnapshot struct {
	to    Sink
	sizes []Size // at the cut
	db    int    // database of the last key, -1 at the start
	open  bool   // the last frames were not the end of their key
}

// Keys implements snapshot.Sink.
func (f *fromSnapshot) Keys(db int, frames []byte, more bool) error {
	if f.open {
		f.open = more
		return f.to.Frames(frames, 0)
	}
	f.open = more
	if db != f.db {
		f.db = db
		if err := f.to.Database(db, f.sizes[db].keys, f.sizes[db].volatile); err != nil {
			return err
		}
	}
	return f.to.Frames(frames, 1)
}

// WalkOf returns a walk that hands out a snapshot. The event loops do the steps of the snapshot.
// sizes are the sizes of the databases at its cut.
func WalkOf(snap *snapshot.Snapshot, sizes []Size) Walk {
	return func(_ *rdb.Form, to Sink) error {
		return snap.Run(&fromSnapshot{to: to, sizes: sizes, db: -1})
	}
}

// exclusiveStep is how many bytes WalkExclusive copies between two checks of the encoder.
const exclusiveStep = 256 << 10

// WalkExclusive walks over the data while no command runs. The caller copies the keys, and another
// goroutine encodes and writes them.
func (d *Dumps) WalkExclusive(form *rdb.Form, to Sink) error {
	snap, err := snapshot.Begin(d.ks, nil, form)
	if err != nil {
		return d.walkPlain(form, to) // the other snapshots need their walks
	}
	all, result := WalkOf(snap, d.Sizes()), make(chan error, 1)
	go d.guard(func() { result <- all(form, to) })
	for more := true; more; {
		var n int
		if n, more = snap.Step(exclusiveStep); more && n == 0 {
			<-snap.Drained()
		}
	}
	return <-result
}
