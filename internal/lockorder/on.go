//go:build race || memdebug || invariants

package lockorder

import (
	"sync/atomic"

	"kvorum/internal/invariants"
)

// Enabled is true in test builds.
const Enabled = true

// goroutinesMax is the size of the table: more than there are goroutines at a time in any test.
const goroutinesMax = 1 << 16

// entry is the Holder of a goroutine. The address of an ended goroutine is that of a later one.
type entry struct {
	of     atomic.Uintptr
	holder Holder
}

var table [goroutinesMax]entry

// Here returns what the calling goroutine has.
func Here() *Holder {
	g := goroutine()
	const fibonacci = 0x9e3779b97f4a7c15
	for i := uint64(g) * fibonacci >> 48; ; i++ {
		e := &table[i%goroutinesMax]
		if of := e.of.Load(); of == g || of == 0 && e.of.CompareAndSwap(0, g) {
			return &e.holder
		} else if of == 0 {
			i-- // another goroutine was quicker: look who
		}
	}
}

// Held is what a goroutine has handed over.
type Held struct{ has []thing }

// HandOver takes from the calling goroutine all that it has, for another one that goes on with its work.
//
//go:norace
func HandOver() (h Held) {
	here := Here()
	h.has, here.has = here.has, nil
	return h
}

// Accept gives the calling goroutine what another one has handed over.
//
//go:norace
func Accept(h Held) {
	here := Here()
	if len(here.has) > 0 {
		invariants.Fail("lockorder: a goroutine that has %s %d goes on with the work of another one", here.has[0].kind, here.has[0].number)
	}
	here.has = h.has
}
