package backup

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/term"

	"kvorum/admin/backup"
	"kvorum/admin/bar"
)

// The times of the lines about a step, where the output is no terminal.
const (
	firstLineAfter = 2 * time.Second
	lineEvery      = 10 * time.Second
)

// display shows the steps of a command: as a bar on a terminal, else as a line from time to time.
type display struct {
	out io.Writer
	bar *bar.Bar // of the present step, or nil
}

// Show makes a restore print its progress and its remarks.
func Show(r *backup.Restore, out io.Writer) {
	d := &display{out: out}
	r.Progress, r.Say = d.begin, d.say
}

// step implements backup.Step.
type step struct {
	done, total atomic.Int64
	end         func()
}

func (s *step) Add(n int64) { s.done.Add(n) }

func (s *step) Set(done, total int64) {
	s.done.Store(done)
	s.total.Store(total)
}

func (s *step) End() { s.end() }

// begin is a backup.Progress.
func (d *display) begin(title string, total int64, unit string) backup.Step {
	s := &step{}
	s.total.Store(total)
	words := func() string {
		if s.total.Load() == 0 && s.done.Load() == 0 { // nothing is measured yet
			return title
		}
		if s.total.Load() == 0 {
			return fmt.Sprintf("%s: %d %s", title, s.done.Load(), unit)
		}
		return fmt.Sprintf("%s: %d of %d %s", title, s.done.Load(), s.total.Load(), unit)
	}
	if f, ok := d.out.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		d.bar = bar.Start(d.out, func(took time.Duration) string {
			if s.total.Load() == 0 {
				return words()
			}
			done := s.done.Load()
			return bar.Text(float64(done)/float64(max(s.total.Load(), done, 1)), words(), done, unit, took)
		})
		s.end = func() {
			d.bar.End()
			d.bar = nil
		}
		return s
	}
	ended := make(chan struct{})
	go func() {
		for t := time.NewTimer(firstLineAfter); ; t.Reset(lineEvery) {
			select {
			case <-ended:
				return
			case <-t.C:
				fmt.Fprintln(d.out, words())
			}
		}
	}()
	s.end = func() { ended <- struct{}{} }
	return s
}

// say prints a line.
func (d *display) say(format string, args ...any) {
	if line := strings.TrimSuffix(fmt.Sprintf(format, args...), ".") + ".\n"; d.bar != nil {
		d.bar.Note(line)
	} else {
		fmt.Fprint(d.out, line)
	}
}
