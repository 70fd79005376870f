//go:build amd64 || arm64

package bitmap

const (
	blockSize = 64 // bytes that one turn of the loops in assembly reads
	// callBytesMax bounds the bytes that one call in assembly reads: the Go runtime
	// cannot interrupt it.
	callBytesMax = 64 << 10
)

// These functions in assembly combine n bytes at dst with n bytes at src and write the
// result to dst. n must be a positive multiple of blockSize.

//go:noescape
func andBlocks(dst, src *byte, n int)

//go:noescape
func orBlocks(dst, src *byte, n int)

//go:noescape
func xorBlocks(dst, src *byte, n int)

// inBlocks combines all whole blocks of src with dst, 16 bytes per instruction, and returns
// how many bytes it combined. The caller combines the rest.
func inBlocks(how combination, dst, src []byte) int {
	done := 0
	for len(src)-done >= blockSize {
		n := min(len(src)-done, callBytesMax) &^ (blockSize - 1)
		switch d, s := &dst[done], &src[done]; how {
		case and:
			andBlocks(d, s, n)
		case or:
			orBlocks(d, s, n)
		case xor:
			xorBlocks(d, s, n)
		}
		done += n
	}
	return done
}

// These functions in assembly read n bytes at p. n must be a positive multiple of blockSize.

//go:noescape
func countVectors(p *byte, n int) (ones int64)

//go:noescape
func skipVectors(p *byte, n int, word uint64) (size int)

// countBlocks counts the ones in the first size bytes of b: in all whole blocks if canScan, else in none.
func countBlocks(b []byte) (ones int64, size int) {
	for canScan() && len(b)-size >= blockSize {
		n := min(len(b)-size, callBytesMax) &^ (blockSize - 1)
		ones += countVectors(&b[size], n)
		size += n
	}
	return ones, size
}

// skipBlocks returns the size of the whole blocks at the start of b that only repeat word, or 0 unless canScan.
func skipBlocks(b []byte, word uint64) (size int) {
	for canScan() && len(b)-size >= blockSize {
		n := min(len(b)-size, callBytesMax) &^ (blockSize - 1)
		skipped := skipVectors(&b[size], n, word)
		size += skipped
		if skipped < n {
			break
		}
	}
	return size
}
