//go:build race || memdebug

package table

import "kvorum/data/mem"

// Hint stands for the place where the search for a hash will begin. It is always empty here.
type Hint struct{}

// Hint returns an empty hint in builds with the tag race or memdebug. These builds report
// reads without a lock, so the hint must not read anything.
func (t *Table) Hint(uint64) Hint { return Hint{} }

// Header returns 0: there is nothing to prefetch.
func (t *Table) Header() uintptr { return 0 }

// Directory returns 0: there is nothing to prefetch.
func (t *Table) Directory(uint64) uintptr { return 0 }

// Bucket returns 0: there is nothing to prefetch.
func (h Hint) Bucket() uintptr { return 0 }

// Record returns 0, 0: there is nothing to prefetch.
func (h Hint) Record() (first, second uintptr) { return 0, 0 }

// Candidate returns 0: there is nothing to prefetch.
func (h Hint) Candidate() mem.Handle { return 0 }
