package server

import (
	"runtime/debug"
	"sync/atomic"

	"kvorum/data/keyspace"
	"kvorum/engine/upkeep"
	"kvorum/process"
)

// The server's part of value compression: it trains dictionaries off the event loops, tells the engine how much memory the
// machine can spare, and estimates the saving for MEMORY DOCTOR.

// compression is the state of that part.
type compression struct {
	training   atomic.Bool // a goroutine is training a dictionary
	estimating atomic.Bool // a client is waiting for an estimate
}

// compressionMode reads the mode from the configuration. cfgMu is held.
func (s *Server) compressionMode() upkeep.Compression {
	switch {
	case s.cfg.Bool("debug-value-compression"):
		return upkeep.CompressionStress
	case s.cfg.Bool("value-compression"):
		return upkeep.CompressionOn
	}
	return upkeep.CompressionOff
}

// compresses reports whether value compression is on.
func (s *Server) compresses() bool {
	return s.eng.Settings().Memory.Compression != upkeep.CompressionOff
}

// tendCompression is called in each round of cron. rarely is true in one round of availableTicks.
func (s *Server) tendCompression(rarely bool) {
	store := s.ks.Dictionaries()
	if !s.compresses() && !store.Used() {
		return
	}
	if rarely {
		s.noteCapacity()
	}
	if !store.SampleReady() || !s.compression.training.CompareAndSwap(false, true) {
		return
	}
	s.done.Go(func() {
		s.guard(nil, store.Train)
		if s.ownsProcess {
			debug.FreeOSMemory() // the trainer's tables
		}
		s.compression.training.Store(false)
	})
}

// noteCapacity tells the engine how large the data may become without maxmemory: three quarters of what this process can have,
// or of what other processes have left to it.
func (s *Server) noteCapacity() {
	free, total := process.FreeMemory()
	if free > 0 {
		total = min(total, s.eng.UsedMemory()+free)
	}
	s.eng.NoteCapacity(total / 4 * 3)
}

// CompressionSaving implements command.ReportHost.
func (r *reports) CompressionSaving() int64 {
	s := r.s
	if s.compresses() || !s.compression.estimating.CompareAndSwap(false, true) { // an estimate takes some MB
		return 0
	}
	defer s.compression.estimating.Store(false)
	var estimate keyspace.Estimate
	pass := s.eng.Pass()
	for shard, more := 0, true; more && shard < keyspace.ShardCount; shard++ {
		pass.Enter()
		more = estimate.Collect(s.ks, shard)
		pass.Leave()
	}
	pass.Close()
	return estimate.Saving()
}

// savedBytes returns how many more bytes the compressed values would take as plain ones.
func (r *report) savedBytes() int64 {
	_, saved := r.s.ks.Compressed()
	return saved
}
