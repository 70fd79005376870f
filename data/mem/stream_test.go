package mem

import (
	"bytes"
	"testing"
)

func TestCopyInCopiesExactlyAtEveryAlignment(t *testing.T) {
	src := bytes.Repeat([]byte("0123456"), streamMin/6)
	for at := range 64 {
		for _, size := range []int{streamMin, streamMin + 1, streamMin + 63} {
			have, want := make([]byte, len(src)), make([]byte, len(src))
			copy(want[at:], src[3:][:size])
			CopyIn(have[at:], src[3:][:size])
			if !bytes.Equal(have, want) {
				t.Fatalf("%d bytes at offset %d differ", size, at)
			}
		}
	}
}
