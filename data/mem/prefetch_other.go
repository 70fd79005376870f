//go:build !amd64 && !arm64

package mem

import "unsafe"

// Prefetch does nothing on this processor: it is only a hint.
func Prefetch(p unsafe.Pointer) {}

// PrefetchForWrite does nothing on this processor: it is only a hint.
func PrefetchForWrite(p unsafe.Pointer) {}

// Prefetch16 does nothing on this processor: it is only a hint.
func Prefetch16(addrs *[16]uintptr, n int) {}

// PrefetchValue is Prefetch for a value in Go's own memory.
func PrefetchValue[T any](p *T) { Prefetch(unsafe.Pointer(p)) }

// PrefetchValueForWrite is PrefetchForWrite for a value in Go's own memory.
func PrefetchValueForWrite[T any](p *T) { PrefetchForWrite(unsafe.Pointer(p)) }
