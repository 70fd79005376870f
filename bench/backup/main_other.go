//go:build !linux

// Backup measures what kvorum backup costs. It reads /proc, so it runs only on Linux.
package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "backup: needs Linux (/proc)")
	os.Exit(2)
}
