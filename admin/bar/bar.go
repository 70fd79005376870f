// Package bar shows the progress of long work as one line on a terminal, which is drawn again and again until the work
// ends. Messages appear above the line.
//
// A Bar may be used by any goroutine. The package must not know what the work is, nor decide whether the output is a
// terminal.
package bar

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

const (
	drawEvery = 200 * time.Millisecond
	width     = 20 // characters of the bar
)

// Bar is a line that is being drawn. Its methods may be called by any goroutine.
type Bar struct {
	mu    sync.Mutex // held while something is written to out
	out   io.Writer
	line  func(took time.Duration) string
	began time.Time
	ended bool
	end   sync.Once
	stop  chan struct{}
}

// Start draws what line returns, until End. line gets the time since Start, and is called by another goroutine.
func Start(out io.Writer, line func(took time.Duration) string) *Bar {
	b := &Bar{out: out, line: line, began: time.Now(), stop: make(chan struct{})}
	go func() {
		t := time.NewTicker(drawEvery)
		defer t.Stop()
		for {
			select {
			case <-b.stop:
				return
			case <-t.C:
				b.draw("")
			}
		}
	}()
	return b
}

// draw replaces the line. Errors of the terminal could be told to nobody.
func (b *Bar) draw(end string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ended {
		return
	}
	b.ended = end != ""
	fmt.Fprintf(b.out, "\r%s\x1b[K%s", b.line(time.Since(b.began)), end)
}

// Note prints a message, which ends with a newline, above the bar.
func (b *Bar) Note(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	fmt.Fprintf(b.out, "\r\x1b[K%s", text)
}

// End draws the line for the last time. Further calls do nothing.
func (b *Bar) End() {
	b.end.Do(func() {
		close(b.stop)
		b.draw("\n")
	})
}

// Text returns a bar of which a part is full, and the words behind it. took is how long the work has lasted; done
// counts what was moved of the kind called unit. The rest of the time is shown as long as the work is not complete.
func Text(part float64, words string, done int64, unit string, took time.Duration) string {
	full := int(min(part, 1) * width)
	text := fmt.Sprintf("[%s%s] %s", strings.Repeat("#", full), strings.Repeat(" ", width-full), words)
	if seconds := took.Seconds(); seconds > 0 && part > 0 {
		text += fmt.Sprintf(", %.0f %s/s", float64(done)/seconds, unit)
		if part < 1 {
			text += fmt.Sprintf(", %.0f s left", seconds/part-seconds)
		}
	}
	return text
}
