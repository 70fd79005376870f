//go:build !linux || portable

package region

// Set has no regions in this build: large input buffers are on Go's heap like all others.
type Set struct{}

// CanGrow reports whether a limit of the address space leaves room for a buffer of size bytes on Go's heap, which never unmaps
// the smaller buffers before it.
func (Set) CanGrow(_ []byte, size int) bool { return 2*int64(size) <= FreeAddressSpace() }

// Take returns nil.
func (Set) Take(int) []byte { return nil }

// Grow returns nil.
func (Set) Grow([]byte, int) []byte { return nil }

// Put reports that a buffer lies in no region.
func (Set) Put([]byte) bool { return false }

// Trim does nothing.
func (Set) Trim() {}

// Close does nothing.
func (Set) Close() {}
