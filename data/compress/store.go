package compress

import (
	"sync"
	"sync/atomic"

	"kvorum/internal/invariants"
)

// ID names a dictionary of a Store.
type ID uint8

const (
	// NoDictionary is the ID of compression without a dictionary.
	NoDictionary ID = 0
	// IDBits is the number of bits of an ID.
	IDBits = 5
	// DictionariesMax is the number of IDs, including NoDictionary.
	DictionariesMax = 1 << IDBits

	// retireFrom is the number of dictionaries in use from which each new one retires the least used one.
	retireFrom = DictionariesMax / 2
)

// Store has the dictionaries of a keyspace, and decides when a new one is needed (learn.go). The zero value is ready for
// use, and takes no memory before the first value.
type Store struct {
	table [DictionariesMax]atomic.Pointer[Dictionary] // changed under mu
	used  atomic.Bool                                 // see Used
	epoch atomic.Uint64                               // see Epoch
	ready atomic.Bool                                 // see SampleReady

	growing atomic.Bool // the sample is for an extension (grow.go); changed under mu

	training sync.Mutex // held during Train; taken before mu

	mu      sync.Mutex
	current ID  // the dictionary for new data
	holds   int // see Hold
	learner learner
	resets  int   // calls of Reset, after which a training that is under way is discarded
	trained int64 // calls of Train that had a sample
}

// withoutDictionary returns a new Dictionary that has no content.
func withoutDictionary() *Dictionary {
	d, err := newDictionary(nil)
	if err != nil {
		invariants.Fail("compress: %v", err)
	}
	return d
}

// Acquire returns the dictionary for new data, with a reference that the caller must Release.
func (s *Store) Acquire() *Dictionary {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used.Store(true)
	d := s.table[s.current].Load()
	if d == nil { // only NoDictionary is made on demand
		d = withoutDictionary()
		s.table[NoDictionary].Store(d)
	}
	d.Retain()
	return d
}

// Retain adds a reference. The caller has one already.
func (d *Dictionary) Retain() { d.refs.Add(1) }

// Release ends a reference. Collect drops dictionaries without any.
func (d *Dictionary) Release() {
	if n := d.refs.Add(-1); n < 0 {
		invariants.Fail("compress: dictionary %d has %d references", d.id, n)
	}
}

// Get returns a dictionary that has a reference, or that had one since the caller's Hold.
func (s *Store) Get(id ID) *Dictionary {
	d := s.table[id].Load()
	if d == nil {
		invariants.Fail("compress: there is no dictionary %d", id)
	}
	return d
}

// References returns the number of references to a dictionary, 0 if there is none with this ID.
func (s *Store) References(id ID) int64 {
	if d := s.table[id].Load(); d != nil {
		return d.refs.Load()
	}
	return 0
}

// Hold is a reference to all dictionaries, also to later ones, until Unhold. It is for snapshots, whose copies of data
// outlive the values.
func (s *Store) Hold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holds++
}

// Unhold ends a Hold.
func (s *Store) Unhold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holds--
}

// Collect drops the dictionaries that nobody needs.
func (s *Store) Collect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.collectLocked()
}

func (s *Store) collectLocked() {
	if s.holds > 0 {
		return
	}
	used := s.learner.sample.Len() > 0 || s.learner.lastValues > 0 || s.learner.watching
	for id := range s.table {
		d := s.table[id].Load()
		switch {
		case d == nil:
		case d.refs.Load() > 0 || ID(id) == s.current && used:
			used = true
		case ID(id) != s.current || ID(id) == NoDictionary:
			s.table[id].Store(nil)
		}
	}
	s.used.Store(used || s.current != NoDictionary)
}

// Trim frees the encoders that several goroutines have needed at the same time, except for one of the current dictionary.
func (s *Store) Trim() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.table {
		d := s.table[id].Load()
		switch {
		case d == nil:
		case ID(id) == s.current:
			d.dropEncoders(1)
		default:
			d.dropEncoders(0)
		}
	}
}

// Reset forgets the sample and the current dictionary. Dictionaries stay only while data refer to them.
func (s *Store) Reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resets++
	s.current, s.learner = NoDictionary, learner{}
	s.ready.Store(false)
	s.growing.Store(false)
	s.collectLocked()
}

// Used reports whether the store may have a dictionary or a sample. It takes no lock.
func (s *Store) Used() bool { return s.used.Load() }

// Epoch returns a number that changes with each new dictionary.
func (s *Store) Epoch() uint64 { return s.epoch.Load() }

// Retiring reports whether the values of the dictionary should get the current one, even if they grow.
func (d *Dictionary) Retiring() bool { return d.retiring.Load() }

// Stats returns the number of dictionaries, without NoDictionary, and the number of trainings since the start.
func (s *Store) Stats() (dictionaries int, trainings int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := NoDictionary + 1; id < DictionariesMax; id++ {
		if s.table[id].Load() != nil {
			dictionaries++
		}
	}
	return dictionaries, s.trained
}

// adoptLocked makes d the current dictionary, and reports whether there was an ID for it.
func (s *Store) adoptLocked(d *Dictionary) bool {
	s.collectLocked()
	var leastUsed *Dictionary
	free, count := NoDictionary, 0
	for id := NoDictionary + 1; id < DictionariesMax; id++ {
		other := s.table[id].Load()
		if other == nil {
			free = id
			continue
		}
		count++
		if id != s.current && !other.Retiring() && (leastUsed == nil || other.refs.Load() < leastUsed.refs.Load()) {
			leastUsed = other
		}
	}
	if count >= retireFrom && leastUsed != nil {
		leastUsed.retiring.Store(true)
	}
	s.epoch.Add(1) // also without a free ID: the next sweep frees some
	if free == NoDictionary {
		return false
	}
	if previous := s.table[s.current].Load(); previous != nil {
		previous.dropEncoders(0)
	}
	d.id, s.current = free, free
	s.table[free].Store(d)
	return true
}
