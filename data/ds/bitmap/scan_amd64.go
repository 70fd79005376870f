package bitmap

import "golang.org/x/sys/cpu"

// The functions in assembly read n bytes at p. n must be a positive multiple of blockSize.

//go:noescape
func countAVX2(p *byte, n int) (ones int64)

//go:noescape
func skipAVX2(p *byte, n int, word uint64) (size int)

// countBlocks counts the ones in the first size bytes of b: in all whole blocks if the processor has AVX2, else in none.
func countBlocks(b []byte) (ones int64, size int) {
	for cpu.X86.HasAVX2 && len(b)-size >= blockSize {
		n := min(len(b)-size, callBytesMax) &^ (blockSize - 1)
		ones += countAVX2(&b[size], n)
		size += n
	}
	return ones, size
}

// skipBlocks returns the size of the whole blocks at the start of b that only repeat word, or 0 if the processor lacks AVX2.
func skipBlocks(b []byte, word uint64) (size int) {
	for cpu.X86.HasAVX2 && len(b)-size >= blockSize {
		n := min(len(b)-size, callBytesMax) &^ (blockSize - 1)
		skipped := skipAVX2(&b[size], n, word)
		size += skipped
		if skipped < n {
			break
		}
	}
	return size
}
