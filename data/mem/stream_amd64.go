//go:build !race && !memdebug

package mem

import "unsafe"

// streamCopy copies src, which is longer than two cache lines and does not overlap dst, with non-temporal stores. They neither read
// the old bytes of dst from memory nor displace src, a buffer that is used again, from the CPU's caches.
func streamCopy(dst, src []byte) {
	const line = 64
	dst = dst[:len(src)]
	from := int(-uintptr(unsafe.Pointer(&dst[0])) % line)
	lines := (len(src) - from) / line
	to := from + lines*line
	copy(dst[:from], src)
	copy(dst[to:], src[to:])
	if slowStreaming {
		prefetchLines(&dst[from], &src[from], lines)
		return
	}
	streamLines(&dst[from], &src[from], lines)
}

// streamLines copies at least one cache line to dst, which is aligned to one. It ends with a store fence.
//
//go:noescape
func streamLines(dst, src *byte, lines int)
