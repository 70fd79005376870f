//go:build !amd64 || race || memdebug

package mem

// streamCopy is an ordinary copy on this processor, and in checked builds: the race detector does not see assembly.
func streamCopy(dst, src []byte) { copy(dst, src) }
