//go:build !linux

package datadir

import "os"

// Only Linux has the exit lock.

func lockShared(*os.File)    {}
func isLocked(*os.File) bool { return false }
