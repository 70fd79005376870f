package upkeep

import "kvorum/data/keyspace"

// A load compresses each value with the dictionary that it has at that time, and may end above the limit. A refit then sweeps
// without pauses. It extends the dictionary (data/compress/grow.go) and tries the result on all values, round after round.

const (
	refitSpareShare = 64  // a refit ends when this part of the capacity is free ...
	refitGainShare  = 256 // ... or a round has freed less than this part
	refitSteps      = 64  // steps of the sweep in one Step
)

// Refit compresses loaded data until they fit. It belongs to one goroutine; the zero value is at the beginning.
type Refit struct {
	compressor keyspace.Compressor
	begun      bool
	groups     int   // finished in this round
	saved      int64 // in this round
	quiet      int   // groups that were finished since the last training
}

// ExpectRefit suspends eviction, unless the data grow by a 16th of the limit, until EndRefit. A replica may be promoted during its refit.
func (s *Shared) ExpectRefit(l *Limit) {
	s.compression.ceiling.Store(s.UsedMemory() + l.Max/excessShare)
}

// EndRefit ends what ExpectRefit has begun.
func (s *Shared) EndRefit() { s.compression.ceiling.Store(0) }

// Step does a few milliseconds of the work, and reports whether more is left. Train follows it. The caller holds a pass, and no lock.
func (r *Refit) Step(s *Shared, l *Limit) (more bool) {
	capacity, store := s.capacity(l), s.ks.Dictionaries()
	if l.Compression != CompressionOn || s.UsedMemory() <= capacity-capacity/refitSpareShare {
		return false
	}
	if s.ks.ReclaimNow(clearBudget) { // the data that were replaced
		return true
	}
	if !r.begun {
		r.begun = true
		store.ExpectOtherData()
	}
	s.ks.SetHeadroom(0)
	store.GrowAnyway()
	for n := 0; n < refitSteps && !store.SampleReady(); n++ {
		swept := r.compressor.SweepStep(s.ks, keyspace.SweepThorough)
		s.noteSwept(swept, false)
		r.groups += swept.Groups
		r.quiet += swept.Groups
		r.saved += int64(swept.Saved)
	}
	if r.quiet > keyspace.GroupCount {
		store.OfferedAll()
	}
	if r.groups < roundGroups {
		return true
	}
	more = r.saved >= max(capacity/refitGainShare, 1)
	r.groups, r.saved = 0, 0
	return more
}

// Train trains a dictionary if a sample is ready, or waits for one that another goroutine trains. The caller needs no pass.
func (r *Refit) Train(s *Shared) {
	store := s.ks.Dictionaries()
	if !store.Growing() {
		r.quiet = 0
	}
	store.Train()
}
