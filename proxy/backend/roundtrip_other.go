//go:build !linux

package backend

import "time"

// roundTrip returns 0: only Linux is asked how long the way to a server takes.
func roundTrip(int) time.Duration { return 0 }
