//go:build !race && !memdebug

package mem

// slowStreaming is true on Intel's Skylake and Cascade Lake servers (family 6, model 85). Measured there, one core stores 4.4 GB/s
// with non-temporal writes, and 6 to 8 GB/s with ordinary ones whose destination is prefetched.
var slowStreaming = cpuSignature()&familyAndModel == skylakeServer

const (
	familyAndModel = 0x0fff0ff0
	skylakeServer  = 0x00050650
)

// cpuSignature returns EAX of CPUID leaf 1.
func cpuSignature() uint32

// prefetchLines is streamLines with ordinary stores.
//
//go:noescape
func prefetchLines(dst, src *byte, lines int)
