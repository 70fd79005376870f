//go:build !compressall

package engine

// compressAll is set by the build tag compressall.
const compressAll = false
