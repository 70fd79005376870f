//go:build compressall

package engine

// compressAll puts debug-value-compression in force in all servers and engines, so that any test exercises compressed values.
const compressAll = true
