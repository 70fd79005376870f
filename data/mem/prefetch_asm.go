//go:build amd64 || arm64

package mem

import "unsafe"

// Prefetch asks the processor to load the cache line at p. It never faults,
// whatever p is, and costs a call of about 1.5 ns.
//
//go:noescape
func Prefetch(p unsafe.Pointer)

// PrefetchForWrite is Prefetch that also takes the line away from other cores.
//
//go:noescape
func PrefetchForWrite(p unsafe.Pointer)

// Prefetch16 prefetches the cache line of each of the first n addresses,
// n <= 16. It never faults, whatever the addresses are.
//
//go:noescape
func Prefetch16(addrs *[16]uintptr, n int)

// PrefetchValue is Prefetch for a value in Go's own memory.
func PrefetchValue[T any](p *T) { Prefetch(unsafe.Pointer(p)) }

// PrefetchValueForWrite is PrefetchForWrite for a value in Go's own memory.
func PrefetchValueForWrite[T any](p *T) { PrefetchForWrite(unsafe.Pointer(p)) }
