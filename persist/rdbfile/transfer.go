package rdbfile

import (
	"io"

	"kvorum/base/slot"
	"kvorum/data/keyspace"
	"kvorum/data/rdb"
	"kvorum/data/snapshot"
	"kvorum/script/library"
)

// Transfer is a snapshot of all data for replicas, in the RDB format.
type Transfer struct {
	d         *Dumps
	set       Settings
	form      *rdb.Form
	functions bool               // include the libraries of functions
	snap      *snapshot.Snapshot // nil: without keys
	sizes     []Size             // at the cut
	head      Head
}

// NewTransfer prepares a transfer; Cut sets its moment later. functions says whether to include the
// libraries of functions, and valkey whether Valkey 9 has to read hashes with TTLs on fields.
func (d *Dumps) NewTransfer(functions, valkey bool) *Transfer {
	t := &Transfer{d: d, set: *d.Settings.Load(), functions: functions}
	t.set.SyncOften = true
	if valkey {
		t.set.Version = rdb.VersionValkey
	} else if t.set.Version == rdb.VersionValkey { // Redis would flush its data, and then fail to load the snapshot
		t.set.Version = rdb.VersionDefault
	}
	t.form = d.Form(&t.set)
	return t
}

// Cut makes the present moment that of the transfer. Without data the transfer has no keys, but
// only what precedes them in the file. It is called while no command runs. Error:
// keyspace.ErrWalks; Cut may then be called again later.
func (t *Transfer) Cut(data bool) (err error) {
	if data {
		if t.snap, err = t.d.eng.BeginSnapshot(t.form); err != nil {
			return err
		}
	} else {
		t.form.Version = t.set.Version // only keys need a newer one
	}
	t.sizes, t.head = t.d.Sizes(), t.d.Head()
	return nil
}

// Snapshot returns the snapshot of the keys, nil if there is none.
func (t *Transfer) Snapshot() *snapshot.Snapshot { return t.snap }

// Cancel gives up a transfer after Cut if WriteTo is not called.
func (t *Transfer) Cancel(why error) {
	if t.snap != nil {
		t.snap.Cancel(why)
	}
}

// WriteTo writes the whole file. stopped reports whether nobody needs the file any more.
func (t *Transfer) WriteTo(to Target, stopped func() bool) error {
	o := WriteOptions{Settings: &t.set, Head: t.head, NoFunctions: !t.functions, Stopped: stopped}
	if t.snap == nil {
		return t.d.Write(to, t.form, func(*rdb.Form, Sink) error { return nil }, o)
	}
	err := t.d.Write(to, t.form, WalkOf(t.snap, t.sizes), o)
	if err != nil {
		t.snap.Cancel(err)
	}
	return err
}

// Payload describes the data of a master that have been loaded into databases of their own.
type Payload struct {
	Keys         int64
	ReplPosition ReplPosition
	Libraries    library.List
	Hidden       *slot.Set // slots whose keys clients do not see; nil: none
}

// LoadPayload loads the data that a master sends into the databases dbs, beside the data of the
// server. It calls alive from time to time, and begin before the first key, with the memory in bytes that
// the master uses, 0 if unknown. Errors are written to the server's log.
func (d *Dumps) LoadPayload(in io.Reader, dbs []*keyspace.DB, alive func(), begin func(usedMem int64)) (Payload, error) {
	l := d.newLoader(in, "of the master", LoadOptions{dbs: dbs, KeepExpired: true, alive: alive, begin: begin}, &Progress{StartMs: d.clock.NowMs()})
	d.log.Noticef("MASTER <-> REPLICA sync: Loading DB in memory")
	err := l.run()
	if err == nil {
		_, err = io.Copy(io.Discard, in) // the payload is complete only when its last byte has come
	}
	d.KeysLoaded.Store(l.loaded.Load())
	d.KeysExpired.Store(l.expired.Load())
	if err != nil {
		l.explain(err)
		return Payload{}, err
	}
	d.log.Noticef("Done loading RDB, keys loaded: %d, keys expired: %d.", l.loaded.Load(), l.expired.Load())
	return Payload{Keys: l.loaded.Load(), ReplPosition: l.replPosition, Libraries: l.libraries, Hidden: l.hidden}, nil
}

// ReplPosition is the replication ID and offset that an RDB file names for its data.
type ReplPosition struct {
	ID     string // replication id, "" if the file names none
	Offset int64
	DB     int // database that the stream has selected at Offset
}
