package mem

import (
	"slices"
	"sync"
	"unsafe"
)

// A value of hundreds of megabytes would be in memory twice while it is copied from the
// buffer in which it came to its block. If the buffer is single-use input, which nobody
// reads after the copy, CopyIn gives the pages of the buffer back to the system as it goes:
//
//	buffer: | copied, no memory | being copied | still to copy |
//	block:  | copied            | being copied | no memory yet |

const (
	// SingleUseMin is the size of the smallest input whose pages CopyIn gives back. Where less memory would be
	// saved, the next request should find the pages in place: getting new ones takes longer than the copy.
	SingleUseMin = 8 << 20

	streamMin  = 64 << 10 // smallest value that is stored past the CPU's caches
	copyInPart = 2 << 20  // bytes that are there twice while a value is copied
	clearMin   = 1 << 20  // smallest memory that the system clears
)

// singleUse is the input that may be given back as it is copied. Engines have several loops.
var singleUse struct {
	mu     sync.Mutex
	inputs [][]byte
}

// SingleUse lets CopyIn destroy what it copies out of input, but for its first 4 KB, until
// EndSingleUse is called with the same input.
func SingleUse(input []byte) {
	singleUse.mu.Lock()
	defer singleUse.mu.Unlock()
	singleUse.inputs = append(singleUse.inputs, input)
}

// EndSingleUse ends SingleUse.
func EndSingleUse(input []byte) {
	singleUse.mu.Lock()
	defer singleUse.mu.Unlock()
	singleUse.inputs = slices.DeleteFunc(singleUse.inputs, func(in []byte) bool { return &in[0] == &input[0] })
}

// isSingleUse reports whether all of b, which is not empty, lies in single-use input.
func isSingleUse(b []byte) bool {
	singleUse.mu.Lock()
	defer singleUse.mu.Unlock()
	at := uintptr(unsafe.Pointer(&b[0]))
	return slices.ContainsFunc(singleUse.inputs, func(in []byte) bool {
		from := uintptr(unsafe.Pointer(&in[0]))
		return at >= from && at+uintptr(len(b)) <= from+uintptr(len(in))
	})
}

// CopyIn copies src, an argument of a command, to the start of dst, which has room for it.
// The caller does not read src afterwards.
func CopyIn(dst, src []byte) {
	if len(src) < streamMin {
		copy(dst, src)
		return
	}
	if len(src) < SingleUseMin || !isSingleUse(src) {
		streamCopy(dst, src)
		return
	}
	const kept = 4 << 10 // the slow log shows the beginning of each argument
	for given, at := kept, 0; at < len(src); {
		at += copy(dst[at:], src[at:min(at+copyInPart, len(src))])
		if from, to := wholePages(src[given:at]); from < to {
			dropPages(src[given+from : given+to])
			given += to
		}
	}
}

// Clear sets all bytes of b, a part of a block, to zero. Memory that is not resident stays so.
func Clear(b []byte) {
	if len(b) < clearMin {
		clear(b)
		return
	}
	from, to := wholePages(b)
	if !zeroPages(b[from:to]) {
		from = to
	}
	clear(b[:from])
	clear(b[to:])
}

// wholePages is wholeSystemPages for the indexes of b.
func wholePages(b []byte) (from, to int) {
	at := uintptr(unsafe.Pointer(unsafe.SliceData(b)))
	start, end := wholeSystemPages(at, at+uintptr(len(b)))
	return int(start - at), int(end - at)
}
