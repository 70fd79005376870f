package persist

import (
	"sync"
	"sync/atomic"
)

// aofSizes counts the bytes of the AOF's files. Any goroutine.
//
//	| base | incr 1 | incr 2 | incr 3 |
//	 └──── complete ───┘└─ growing ──┘
//
// After a rewrite the AOF is its new base and the newest incr file, also while the writer still
// writes the incr files before it.
type aofSizes struct {
	mu       sync.Mutex
	complete int64           // bytes of the files that were complete when the newest base, or the AOF, was begun
	growing  []*atomic.Int64 // bytes of each later file; the writer changes them
}

// begin says that the AOF has complete files of the given size, and perhaps a file that grows.
func (s *aofSizes) begin(complete int64, growing ...*atomic.Int64) {
	s.mu.Lock()
	s.complete, s.growing = complete, growing
	s.mu.Unlock()
}

// add says that the AOF has another file, to which the writer will come.
func (s *aofSizes) add(file *atomic.Int64) {
	s.mu.Lock()
	s.growing = append(s.growing, file)
	s.mu.Unlock()
}

// rebase says that a new base file has replaced all files but the newest one.
func (s *aofSizes) rebase(base int64) {
	s.mu.Lock()
	s.complete = base
	if n := len(s.growing); n > 1 {
		s.growing = append([]*atomic.Int64(nil), s.growing[n-1])
	}
	s.mu.Unlock()
}

// total returns the size of all files.
func (s *aofSizes) total() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.complete
	for _, file := range s.growing {
		n += file.Load()
	}
	return n
}
