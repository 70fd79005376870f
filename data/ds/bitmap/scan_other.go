//go:build !amd64

package bitmap

// On this processor the callers read everything word by word.

func countBlocks([]byte) (ones int64, size int) { return 0, 0 }

func skipBlocks([]byte, uint64) (size int) { return 0 }
