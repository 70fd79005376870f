package repl

import "testing"

// The number of files stays limited, however long the stream on disk is.
func TestStreamIsOfFewFiles(t *testing.T) {
	const largest = 1 << 40
	for _, limit := range []int64{0, 1 << 30, largest} {
		n := 0
		for taken := int64(0); taken < largest; n++ {
			taken += segmentSize(limit, largest, taken)
		}
		if n > 800 {
			t.Errorf("%d files with a limit of %d", n, limit)
		}
	}
}
