//go:build !race && !memdebug

package mem

import "testing"

func TestCopyInOfOtherProcessorsCopiesExactly(t *testing.T) {
	slowStreaming = !slowStreaming
	defer func() { slowStreaming = !slowStreaming }()
	TestCopyInCopiesExactlyAtEveryAlignment(t)
}
