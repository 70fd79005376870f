package bitmap

// canScan reports whether the processor has the instructions of countVectors and skipVectors. Go itself requires NEON.
func canScan() bool { return true }
