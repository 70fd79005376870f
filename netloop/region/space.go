package region

import (
	"bytes"
	"math"
	"os"
	"strconv"
	"syscall"
)

// FreeAddressSpace returns how many more bytes the process may map under ulimit -v; math.MaxInt64 without such a limit, or if
// the system does not tell. Any goroutine may call it.
func FreeAddressSpace() int64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_AS, &limit) != nil || limit.Cur >= math.MaxInt64 {
		return math.MaxInt64
	}
	statm, _ := os.ReadFile("/proc/self/statm") // an empty text has no number either
	first, _, _ := bytes.Cut(statm, []byte(" "))
	pages, err := strconv.ParseInt(string(first), 10, 64)
	if err != nil {
		return math.MaxInt64
	}
	return max(int64(limit.Cur)-pages*int64(os.Getpagesize()), 0)
}
