//go:build !amd64 && !arm64

package bitmap

// On this processor the callers do everything word by word.

func inBlocks(combination, []byte, []byte) int { return 0 }

func countBlocks([]byte) (ones int64, size int) { return 0, 0 }

func skipBlocks([]byte, uint64) (size int) { return 0 }
