//go:build portable

package lab

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// timeline has the logs of all processes, and what the test and its clients have done, in the order of time.
type timeline struct {
	mu    sync.Mutex
	began time.Time
	text  strings.Builder
}

// logPrefix is the process ID and the time in a line of a log. The role and the level stay.
var logPrefix = regexp.MustCompile(`^\d+:(\w) \d\d \w+ \d{4} [\d:.]+`)

func (tl *timeline) note(source, format string, args ...any) {
	tl.mu.Lock()
	defer tl.mu.Unlock()
	for line := range strings.Lines(fmt.Sprintf(format, args...)) {
		line = logPrefix.ReplaceAllString(strings.TrimRight(line, "\n"), "$1")
		fmt.Fprintf(&tl.text, "%8s %-13s %s\n", tl.stamp(time.Now()), source, line)
	}
}

// stamp returns a time as the timeline shows it.
func (tl *timeline) stamp(t time.Time) string { return fmt.Sprintf("%.3f", t.Sub(tl.began).Seconds()) }

// String returns all lines.
func (tl *timeline) String() string {
	tl.mu.Lock()
	defer tl.mu.Unlock()
	return tl.text.String()
}

// logWriter puts the output of a process into a timeline.
type logWriter struct {
	timeline *timeline
	source   string
	muted    atomic.Bool
}

// Write implements io.Writer.
func (w *logWriter) Write(b []byte) (int, error) {
	if !w.muted.Load() {
		w.timeline.note(w.source, "%s", b)
	}
	return len(b), nil
}
