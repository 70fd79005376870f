//go:build !linux

package process

// UnmapStartupPages does nothing: only Linux tells which pages are as in the program's file.
func UnmapStartupPages() {}
