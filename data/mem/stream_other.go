//go:build !amd64 || race

package mem

// streamCopy is an ordinary copy on this processor, and for the race detector, which does not see assembly.
func streamCopy(dst, src []byte) { copy(dst, src) }
