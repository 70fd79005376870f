// Package keptfile has the names of the files in which a server keeps data that it no longer serves. Servers write them, and tools
// recognize them.
package keptfile

import (
	"regexp"
	"strings"
	"time"
)

// DivergedTime is the layout of the time in the name of a diverged-* file, in UTC.
const DivergedTime = "20060102T150405.000"

var divergedName = regexp.MustCompile(`^diverged-([0-9T.]+)-[-0-9a-z]+\.(?:aof|rdb)$`)

// DivergedAt returns when such a file was written. ok is false for any other name.
func DivergedAt(name string) (at time.Time, ok bool) {
	match := divergedName.FindStringSubmatch(name)
	if match == nil {
		return time.Time{}, false
	}
	at, err := time.Parse(DivergedTime, match[1])
	return at, err == nil
}

// BeforeRecovery begins the names of the files from which a master's last recovery started.
const BeforeRecovery = "before-recovery"

// IsBeforeRecovery reports whether a name in a data directory is one of those.
func IsBeforeRecovery(name string) bool { return strings.HasPrefix(name, BeforeRecovery) }
