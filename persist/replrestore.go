package persist

import (
	"sync"

	"kvorum/feed"
	"kvorum/persist/rdbfile"
	"kvorum/rules/repl"
)

// If the RDB file that a server loads at its start names the replication ID of the data, the
// server continues under this ID. A replica asks its master for the rest of the stream. A master
// takes a new ID, under which the replicas of the old one can continue: the deletions of keys that
// expired in the meantime are in its stream.

// restoring continues the replication history of an RDB file that is being loaded.
type restoring struct {
	s            *Store
	replPosition rdbfile.ReplPosition
	replica      bool // the server is a replica
	begun        bool // the file has named a replication ID

	mu   sync.Mutex // guards the following fields: several goroutines make the keys of the file
	ring *feed.Ring // takes the deletions; nil on a replica
	name []byte     // DEL or UNLINK
}

// loadRestoring loads the configured RDB file when the server starts.
func (s *Store) loadRestoring() error {
	t := &restoring{s: s, replica: s.eng.IsReplica()}
	last := s.Recalled()
	mayRecover := len(last.Replicas) > 0 && !last.Stopped // a replica's stream can continue only the data as they were saved
	damaged, err := s.dumps.Load(rdbfile.LoadOptions{Optional: true, KeepExpired: t.replica || mayRecover, ReplPosition: t.begin, Expired: t.noteExpired})
	if err != nil {
		return err
	}
	t.end(damaged)
	return nil
}

// begin is called with the replication position that the file names, before the first key.
func (t *restoring) begin(h rdbfile.ReplPosition) {
	if t.begun || len(h.ID) != repl.IDLen || h.Offset < 0 || h.DB < 0 {
		return
	}
	t.begun, t.replPosition = true, h
	s := t.s
	s.eng.Exclusive(func() {
		s.eng.Feed.Reset(h.Offset)
		s.Record(ForReplicas, true)
	})
	if !t.replica {
		t.ring, t.name = s.eng.Feed.NewRing(), []byte("DEL")
		if s.eng.Settings().LazyExpire {
			t.name = []byte("UNLINK")
		}
	}
}

// noteExpired adds to the stream that an expired key was deleted. key is borrowed.
func (t *restoring) noteExpired(db int, key []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ring != nil {
		t.ring.Append(db, t.name, key)
		t.ring.FlushLazy()
		t.ring.Throttle()
	}
}

// end continues the history when everything is loaded. damaged says that something in the file was
// left out.
func (t *restoring) end(damaged bool) {
	if !t.begun {
		return
	}
	if t.ring != nil {
		t.ring.Flush()
		t.ring.Close()
	}
	if damaged { // incomplete data are not a state of the history that the file names
		t.s.eng.Exclusive(func() { t.s.Record(ForReplicas, false) })
		return
	}
	if db := t.s.ks.DB(t.replPosition.DB); db != nil {
		t.s.repl.SelectDB(db)
	}
	t.s.AOF.resetReplID(t.s.repl.Restore(t.replPosition.ID, t.replPosition.Offset, nil), t.replPosition.Offset)
}
