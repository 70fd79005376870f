package bitmap

import "golang.org/x/sys/cpu"

// canScan reports whether the processor has the instructions of countVectors and skipVectors.
func canScan() bool { return cpu.X86.HasAVX2 }
